//! A failback cuts a partition below its tier end.

use super::{REMOTE, Site, TIERED, tiered};
use base::plant::{Bug, assert_caught};
use base::{EndOffset, PartitionIndex};
use cluster::config::ResourceKind;
use tier::Operation;

const STOP: &str = "ottla.mirror.state=stopped";

impl Site {
    /// Where the leader would cut a log that diverges at an offset.
    fn cut_for(&mut self, diverges_at: i64) -> i64 {
        for _ in 0..10 {
            let view = self.node(self.via).unwrap().view();
            let replica = view.replica(view.image.topic("t").unwrap().id, PartitionIndex(0)).unwrap();
            if let Ok(cut) = replica.cut_for(EndOffset(diverges_at)) {
                return cut.0;
            }
            self.run(600);
        }
        panic!("the tier cannot be read");
    }

    fn try_cut(&mut self, offset: i64, suffix: &str) -> (i16, String) {
        let epoch = self.partition().leader_epoch.0 + 1;
        self.try_set(ResourceKind::Topic, "t", &format!("ottla.mirror.cuts=0:{offset}:{epoch}{suffix}"))
    }

    /// Writes 40 records after a cut, and checks that they replace the removed ones.
    #[track_caller]
    fn continues_at(&mut self, cut: i64) {
        self.set(ResourceKind::Topic, "t", "ottla.mirror.state=copying");
        self.run(3_000);
        for _ in 0..40 {
            assert_eq!(self.write_aged(0, b"new", Some(&[0; 230])), 0);
            self.run(30);
        }
        self.run(3_000);
        self.has_new_from(cut);
    }

    #[track_caller]
    fn has_new_from(&mut self, cut: i64) {
        let found = self.read_all().unwrap().into_iter().map(|(offset, key, _)| (offset, key == b"new"));
        assert_eq!(
            Vec::from_iter(found),
            Vec::from_iter((0..cut + 40).map(|offset| (offset, offset >= cut)))
        );
    }
}

#[test]
fn the_records_before_a_cut_stay_and_the_objects_after_it_go() {
    for (settings, diverges_at) in [(REMOTE, 3), (REMOTE, 25), (REMOTE, 61), (REMOTE, 95), (TIERED, 61)] {
        let mut site = tiered(1, &[1], settings);
        site.stream(100).set(ResourceKind::Topic, "t", STOP);
        let (cut, before) = (site.cut_for(diverges_at), site.data_objects());
        assert!((diverges_at - 7..=diverges_at).contains(&cut), "{cut} for {diverges_at}");
        assert_eq!(site.try_cut(cut, ":tier").0, 0);
        site.continues_at(cut);
        site.restart(1);
        site.run(3_000);
        site.has_new_from(cut);
        assert!(site.usage(1).tier_end > cut && !site.data_objects().contains(before.last().unwrap()));
        assert_eq!(site.findings(1), "[]");
    }
}

#[test]
fn the_objects_after_a_cut_are_deleted_without_a_download() {
    let mut site = tiered(1, &[1], TIERED);
    site.stream(100).set(ResourceKind::Topic, "t", STOP);
    let (cut, before) = (site.cut_for(30), site.data_objects());
    site.store.fails = Some(|it| matches!(it, Operation::Get(path, _) if path.ends_with(".data")));
    assert_eq!(site.try_cut(cut, ":tier").0, 0);
    site.continues_at(cut);
    site.stream(60).trim(cut + 90);
    site.set(ResourceKind::Topic, "t", "ottla.mirror.cuts=");
    site.run(2_000);
    site.restart(1);
    site.store.fails = None;
    site.run(200_000);
    assert_eq!(site.findings(1), "[]");
    assert!(site.data_objects().iter().all(|path| !before.contains(path)));
    site.has_exactly(cut + 90..cut + 100);
}

#[test]
fn a_cut_at_zero_lowers_the_log_start() {
    for is_disabled in [false, true] {
        let mut site = tiered(1, &[1], &format!("{REMOTE} remote.log.delete.on.disable=true"));
        site.stream(100).trim(60);
        site.run(2_000);
        site.set(ResourceKind::Topic, "t", &format!("remote.storage.enable={}", !is_disabled));
        site.set(ResourceKind::Topic, "t", STOP);
        assert_eq!(site.try_cut(0, "").0, 0);
        site.continues_at(0);
        assert_eq!(site.findings(1), "[]");
    }
}

#[test]
fn an_empty_log_is_cut_once() {
    for (settings, is_moved) in [("", false), (TIERED, false), (TIERED, true)] {
        let mut site = tiered(2, &[1], settings);
        site.stream(30).trim(30);
        if is_moved {
            site.reassign(&[2]);
            site.via = 2;
        }
        site.run(5_000);
        site.set(ResourceKind::Topic, "t", STOP);
        assert_eq!(site.try_cut(0, "").0, 0);
        site.continues_at(0);
        site.trim(40);
        site.run(2_000);
        site.restart(site.via);
        site.run(2_000);
        assert_eq!(site.offset(-1), Ok(40), "{settings} {is_moved}");
    }
}

#[test]
fn a_cut_survives_an_outage_of_the_store_and_reaches_a_replica_that_was_down() {
    let mut site = tiered(3, &[2, 3], &format!("{REMOTE} min.insync.replicas=1"));
    site.stream(100).take_down(3);
    site.set(ResourceKind::Topic, "t", STOP);
    let cut = site.cut_for(50);
    site.store.fails = Some(|_| true);
    assert_eq!(site.try_cut(cut, ":tier").0, 0);
    site.run(1_000);
    site.restart(2);
    site.run(5_000);
    assert!(site.read_all().is_err() && site.findings(2).contains("failback"), "{}", site.findings(2));
    site.store.fails = None;
    site.run(70_000);
    site.continues_at(cut);
    site.bring_up(3);
    site.run(5_000);
    site.take_down(2);
    site.run(2_000);
    site.via = 3;
    site.has_new_from(cut);
}

#[test]
fn a_cut_that_was_not_chosen_for_the_tier_removes_nothing() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(100).set(ResourceKind::Topic, "t", STOP);
    let within = (50..60).find(|offset| site.cut_for(*offset) < *offset).unwrap();
    assert!(site.try_cut(within, "").1.contains("cannot be cut"));
    assert_eq!(site.try_cut(within, ":tier").0, 0);
    site.run(10_000);
    assert!(site.findings(1).contains("lies within an object"), "{}", site.findings(1));
    site.set(ResourceKind::Topic, "t", "ottla.mirror.cuts=");
    site.run(10_000);
    site.has_exactly(0..site.usage(1).tier_end);
    assert!(site.usage(1).tier_end > 90);
}

#[test]
fn the_tier_end_stays_while_a_failback_chooses_its_cuts() {
    let mut site = tiered(1, &[1], &format!("{TIERED} remote.log.copy.disable=true"));
    site.stream(30).set(ResourceKind::Topic, "t", STOP);
    site.set(ResourceKind::Topic, "t", "ottla.mirror.link=west");
    site.set(ResourceKind::Topic, "t", "remote.log.copy.disable=false");
    site.run(3_000);
    assert_eq!(site.usage(1).tier_end, 0);
    site.set(ResourceKind::Topic, "t", "ottla.mirror.state=comparing");
    site.run(3_000);
    assert!(site.usage(1).tier_end > 20);
}

#[test]
fn a_cut_lies_before_a_transaction_whose_marker_it_removes() {
    let mut site = tiered(1, &[1], REMOTE).with_coordinators();
    let abort = site.stream(20).open_transaction();
    assert_eq!(site.stream(30).ask(5, &abort).error_code, 0);
    site.stream(20).set(ResourceKind::Topic, "t", STOP);
    assert!((13..=20).contains(&site.cut_for(45)));
    assert!((58..=65).contains(&site.cut_for(65)));
}

#[test]
fn without_their_rules_a_failback_would_keep_diverged_records() {
    assert_caught(Bug::T19, the_tier_end_stays_while_a_failback_chooses_its_cuts);
    assert_caught(Bug::T20, the_records_before_a_cut_stay_and_the_objects_after_it_go);
    assert_caught(Bug::T21, a_cut_lies_before_a_transaction_whose_marker_it_removes);
}
