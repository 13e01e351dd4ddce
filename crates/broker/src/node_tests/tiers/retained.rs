//! A log that stops being a replica has the last intact copy of an object.

use super::{Site, TIERED, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use seglog::disk::Disk as _;
use wire::ErrorCode;

impl Site {
    fn former_replicas(&self, id: usize) -> usize {
        self.disk(id).list("").unwrap().iter().filter(|entry| entry.name.starts_with("t-0.")).count()
    }

    /// The object, which has been corrupted once, gets its original content, and then the files go.
    #[track_caller]
    fn puts_back(&mut self, id: usize, object: &str) {
        self.run(60_000);
        assert!(self.store.objects.0[object] == self.store.originals[object], "{}", self.findings(id));
        assert_eq!(self.former_replicas(id), 0);
        assert!(!self.findings(id).contains("Retained"), "{}", self.findings(id));
    }
}

#[test]
fn a_reassignment_keeps_the_last_copy() {
    for is_down in [false, true] {
        let mut site = tiered(3, &[2, 3], &format!("{TIERED} min.insync.replicas=1"));
        let object = site.stream(30).data_objects().pop().unwrap();
        site.store.corrupt(&object);
        // Only the second replica can put it back.
        site.store.hidden_from = Some(2);
        is_down.then(|| site.take_down(3));
        site.reassign(&[1]);
        site.run(5_000);
        assert_eq!(site.partition().replicas.len(), 1);
        is_down.then(|| site.bring_up(3));
        site.puts_back(3, &object);
        assert_eq!(site.former_replicas(2), 1);
    }
}

#[test]
fn a_replica_that_starts_over_at_the_tier_end_keeps_the_last_copy() {
    for is_unclean in [false, true] {
        let mut site = tiered(
            3,
            &[2, 3],
            &format!("{TIERED} min.insync.replicas=1 unclean.leader.election.enable=true"),
        );
        let own = site.stream(20).data_objects().remove(0);
        site.take_down(3);
        site.stream(20).expire_locally();
        // Its files cannot replace a later object, so they do not wait for it.
        let later = site.data_objects().pop().unwrap();
        [&own, &later].into_iter().for_each(|object| site.store.corrupt(object));
        is_unclean.then(|| site.take_down(2));
        site.bring_up(3);
        site.run(30_000);
        assert!(site.partition().isr.contains(&base::BrokerId(3)) && site.replica(3).end.0 == 40);
        site.puts_back(3, &own);
    }
}

#[test]
fn a_follower_that_its_leader_cannot_compare_with_keeps_the_last_copy() {
    let mut site = tiered(3, &[2, 3], &format!("{TIERED} min.insync.replicas=1"));
    let object = site.stream(20).data_objects().remove(0);
    site.take_down(3);
    site.expire_locally();
    site.set(ResourceKind::Topic, "t", "local.retention.ms=-2");
    site.restart(2);
    site.stream(10).store.corrupt(&object);
    site.bring_up(3);
    site.puts_back(3, &object);
    assert!(site.partition().isr.len() == 2 && !site.has_logged("records are lost"), "{:#?}", site.log);
}

#[test]
fn an_object_is_put_back_with_an_abort_whose_marker_follows_it() {
    let mut site = tiered(2, &[2], TIERED).with_coordinators();
    let abort = site.open_transaction();
    assert_eq!(site.stream(20).at_coordinator(|site| site.ask(5, &abort)).error_code, 0);
    site.run(2_000);
    let object = site.data_objects().remove(0);
    site.store.corrupt(&object);
    site.reassign(&[1]);
    site.puts_back(2, &object);
}

#[test]
fn files_that_do_not_reproduce_the_object_stay_until_it_is_back() {
    let mut site = tiered(2, &[2], TIERED);
    let object = site.stream(20).data_objects().remove(0);
    site.store.corrupt(&object);
    site.disk(2).flip_bit("t-0/00000000000000000000.log", 500 * 8).unwrap();
    site.reassign(&[1]);
    for _ in 0..2 {
        site.run(40_000);
        site.reports(2, "A former replica of t-0 is kept");
        assert_eq!(site.former_replicas(2), 1);
        assert_eq!(site.node(2).unwrap().shared.health.take_losses().len(), 1);
        site.restart(2);
    }
    site.store.corrupt(&object);
    site.run(40_000);
    assert_eq!((site.former_replicas(2), &*site.findings(2)), (0, "[]"));
}

#[test]
fn the_files_outlast_the_deletion_of_their_topic_until_its_purge() {
    for restores in [true, false] {
        let mut site = tiered(2, &[2], TIERED);
        site.set(ResourceKind::Topic, "t", "file.delete.delay.ms=60000");
        let object = site.stream(20).data_objects().remove(0);
        site.store.corrupt(&object);
        site.store.hidden_from = Some(2);
        site.reassign(&[1]);
        site.run(10_000);
        site.via = 1;
        site.delete("t");
        site.restart(2);
        site.run(10_000);
        if restores {
            let deleted = site.deleted().remove(0);
            assert_eq!(site.restore(&deleted, 1), ErrorCode::None);
        }
        site.restart(2);
        site.run(100_000);
        assert_eq!(site.former_replicas(2), usize::from(restores));
        site.store.hidden_from = None;
        restores.then(|| site.puts_back(2, &object));
    }
}

#[test]
fn without_its_rule_a_former_replica_would_take_the_last_copy_along() {
    assert_caught(Bug::T27, a_reassignment_keeps_the_last_copy);
    assert_caught(Bug::T27, a_replica_that_starts_over_at_the_tier_end_keeps_the_last_copy);
    assert_caught(Bug::T27, a_follower_that_its_leader_cannot_compare_with_keeps_the_last_copy);
}
