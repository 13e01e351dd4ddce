//! What is deleted from the store, and when.

use super::{REMOTE, TIERED, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use tier::Operation;
use wire::ErrorCode;

#[test]
fn retention_by_size_counts_each_record_once() {
    let mut site = tiered(1, &[1], &format!("{TIERED} retention.bytes=30000"));
    site.stream(80).restart(1);
    site.run(2_000);
    site.has_exactly(0..80);
    let start = site.stream(120).stream(1).offset(-2).unwrap();
    assert!((90..=102).contains(&start), "{start}");
    site.has_exactly(start..201);
    assert!(site.usage(1).remote_bytes < 36_000);
}

#[test]
fn uploads_from_the_active_segment_do_not_overlap() {
    let mut site = tiered(1, &[1], &format!("{TIERED} segment.ms=600000"));
    site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=100");
    let usage = site.stream(3).stream(3).usage(1);
    let bytes: u64 = site.batches(0).iter().map(wire::record::BatchHeader::total_bytes).sum();
    assert_eq!((usage.tier_end, usage.remote_bytes, usage.lag_bytes), (6, bytes, Some(0)));
}

#[test]
fn expired_objects_stay_until_the_commit() {
    let mut site = tiered(2, &[2], &format!("{REMOTE} retention.ms=4000"));
    let objects = site.stream(20).data_objects();
    site.stop(1);
    site.run(6_000);
    assert!(!objects.is_empty() && objects.iter().all(|path| site.store.objects.0.contains_key(path)));
    site.restart(1);
    site.run(30_000);
    assert_eq!((site.offset(-2), site.data_objects()), (Ok(20), Vec::new()));
}

#[test]
fn a_manifest_stays_until_its_successor_is_committed() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(20).store.fails = Some(is_manifest_put);
    site.stream(20).run(10_000);
    site.restart(1);
    site.has_exactly(0..40);
}

fn is_manifest_put(operation: &Operation) -> bool {
    matches!(operation, Operation::Put(path, _) if path.contains("/manifests/"))
}

#[test]
fn deleting_records_needs_no_store() {
    let mut site = tiered(1, &[1], REMOTE);
    let before = site.stream(60).data_objects().len();
    site.store.fails = Some(|_| true);
    site.trim(45);
    site.store.fails = None;
    site.restart(1);
    site.run(10_000);
    site.has_exactly(45..60);
    assert!(site.data_objects().len() < before / 2);
    let end = site.usage(1).tier_end;
    assert!(site.list_offset(9, -5).leader_epoch >= 0);
    site.trim(end);
    site.run(5_000);
    assert_eq!((site.offset(-5), site.data_objects()), (Ok(end - 1), Vec::new()));
    assert_eq!(site.list_offset(9, -5).leader_epoch, -1);
}

#[test]
fn a_new_leader_removes_what_the_former_one_has_not_committed() {
    let mut site = tiered(1, &[1], REMOTE);
    let committed = site.stream(10).data_objects();
    site.store.fails = Some(is_manifest_put);
    let mut orphans = site.stream(10).data_objects();
    orphans.retain(|path| !committed.contains(path));
    site.kill(1, 100);
    site.store.fails = None;
    site.bring_up(1);
    site.stream(10).run(10_000);
    assert!(!orphans.is_empty() && !orphans.iter().any(|path| site.store.objects.0.contains_key(path)));
    site.has_exactly(0..30);
}

#[test]
fn a_deleted_topic_is_restored_with_its_tier_or_purged() {
    let mut site = tiered(1, &[1], &format!("{REMOTE} file.delete.delay.ms=20000"));
    site.stream(40).delete("t");
    site.store.fails = Some(|_| true);
    site.store.loses_responses = true;
    site.run(5_000);
    let deleted = site.deleted().remove(0);
    assert_eq!(site.restore(&deleted, 1), ErrorCode::None);
    site.store.fails = None;
    site.run(30_000);
    site.stream(10).has_exactly(0..50);
    site.delete("t");
    site.run(60_000);
    let left = Vec::from_iter(site.store.objects.0.keys().filter_map(|path| path.rsplit('/').next()));
    assert_eq!(left, [tier::CATALOG, tier::MARKER]);
    site.run(660_000);
    assert_eq!(site.image().tiers.iter().count(), 0);
}

#[test]
fn disabling_moves_the_log_start_to_the_tier_end() {
    let mut site = tiered(1, &[1], &format!("{TIERED} remote.log.delete.on.disable=true"));
    let end = site.stream(40).usage(1).tier_end;
    site.set(ResourceKind::Topic, "t", "remote.storage.enable=false");
    site.run(20_000);
    site.has_exactly(end..40);
    assert!(end > 30 && site.data_objects().is_empty());
    site.set(ResourceKind::Topic, "t", TIERED);
    assert!(site.stream(40).usage(1).tier_end > 70);
    site.has_exactly(end..80);
}

#[test]
fn without_their_rules_too_much_or_too_little_would_be_deleted() {
    assert_caught(Bug::T1, retention_by_size_counts_each_record_once);
    assert_caught(Bug::T3, uploads_from_the_active_segment_do_not_overlap);
    assert_caught(Bug::T4, a_manifest_stays_until_its_successor_is_committed);
    assert_caught(Bug::T5, a_new_leader_removes_what_the_former_one_has_not_committed);
    assert_caught(Bug::T6, a_new_leader_removes_what_the_former_one_has_not_committed);
    assert_caught(Bug::T7, a_deleted_topic_is_restored_with_its_tier_or_purged);
    assert_caught(Bug::T18, a_deleted_topic_is_restored_with_its_tier_or_purged);
}

/// A survey can announce the new start of a tiered follower before it is durable, and nothing announces it again.
#[test]
fn a_deletion_ends_although_the_start_of_an_idle_follower_has_advanced_without_notice() {
    let mut site = tiered(3, &[2, 3], "");
    let view = site.stream(10).node(3).unwrap().view();
    let follower = view.replica(view.image.topic("t").unwrap().id, base::PartitionIndex(0)).unwrap();
    let later = base::Now { wall: base::Timestamp(site.now() + 30 * 86_400_000), ..site.clock() };
    assert!(follower.apply_retention(later).unwrap());
    site.trim(2);
}

#[test]
fn an_upload_that_lands_after_the_purge_is_deleted_unless_that_is_forgotten() {
    for (is_disabled, restarts, is_much_later) in
        [(false, false, false), (true, false, false), (false, true, false), (true, false, true)]
    {
        let mut site = tiered(1, &[1], &format!("{TIERED} remote.log.delete.on.disable=true"));
        let path = site.stream(10).data_objects().remove(0);
        let content = site.store.objects.0[&path].clone();
        if is_disabled {
            site.set(ResourceKind::Topic, "t", "remote.storage.enable=false");
        } else {
            site.delete("t");
        }
        site.run(if is_much_later { 800_000 } else { 100_000 });
        assert!(site.data_objects().is_empty());
        site.store.objects.0.insert(path, content);
        restarts.then(|| site.restart(1));
        site.run(70_000);
        assert_eq!(site.data_objects().len(), usize::from(is_much_later));
        assert_eq!(site.findings(1).contains("has folders of no tier"), is_much_later);
    }
}
