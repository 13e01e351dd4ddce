//! The scrubber.

use super::coordinators::commit;
use super::{Case, Site, case, check};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use seglog::disk::{Disk as _, Fault, OpenMode, Operation};
use std::sync::atomic::Ordering;
use wire::ErrorCode;

const SEGMENT: &str = "t-0/00000000000000000000.log";
const FOUND: &str = "The scrubber has found damage in t-0: offsets 1 to 1";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("ottla.scrub.bytes.per.second", "0", |t| !finds_damage(t.node(), 0)),
    case("ottla.scrub.bytes.per.second", "100000", |t| (500_000..2_000_000).contains(&scrubbed_in_ten_seconds(t.node()))),
    case("ottla.scrub.interval.ms", "30000", |t| finds_damage(t.node(), 70_000)),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

/// Damages a record in the second of three batches on a node.
fn damage(site: &mut Site, node: usize) {
    site.disk(node).flip_bit(SEGMENT, 1_500 * 8).unwrap();
}

fn finds_damage(mut site: Site, after: u64) -> bool {
    site.fill(3, 1_000).run(after);
    damage(&mut site, 1);
    site.run(70_000);
    site.has_logged(FOUND)
}

fn scrubbed(site: &Site) -> u64 {
    site.node(1).unwrap().shared.counters.scrubbed_bytes.load(Ordering::Relaxed)
}

fn scrubbed_in_ten_seconds(mut site: Site) -> u64 {
    site.fill(100, 50_000).run(70_000);
    scrubbed(&site)
}

fn fetch_error(site: &mut Site, offset: i64) -> i16 {
    site.fetch(offset).responses[0].partitions[0].error_code
}

#[test]
fn a_damaged_record_is_repaired_from_another_replica() {
    for node in [1, 2] {
        let mut site =
            Site::start(&["ottla.scrub.interval.ms=1000 leader.imbalance.check.interval.seconds=1"; 3]);
        site.create("t", &[1, 2, 3], "");
        site.fill(3, 1_000);
        damage(&mut site, node);
        site.run(20_000);
        assert_eq!(site.log.iter().filter(|line| line.contains(FOUND)).count(), 1, "{:#?}", site.log);
        assert_eq!((site.leader(), site.partition().isr.len(), site.count()), (Some(1), 3, 3));
        let bytes = |node| seglog::durable::read_small(site.disk(node), SEGMENT).unwrap();
        assert_eq!(bytes(node), bytes(3));
        assert_eq!(replaced(&site, node), 0);
    }
}

#[test]
fn a_corrupt_batch_that_compaction_finds_is_reported_and_not_served() {
    let mut site =
        Site::start(&["ottla.scrub.bytes.per.second=0 log.cleaner.backoff.ms=100 log.roll.ms=1000"]);
    site.create("t", &[1], "cleanup.policy=compact");
    site.fill(3, 1_000);
    damage(&mut site, 1);
    site.run(2_000);
    site.fill(1, 1_000).run(70_000);
    assert!(findings(&site).contains("t-0 is damaged at offsets 1 to 1"), "{:#?}", site.log);
    assert_eq!(fetch_error(&mut site, 1), ErrorCode::KafkaStorageError as i16);
}

/// Flips a bit in one of four equal batches on node 1.
fn flip(site: &Site, batch: u64, bit: u64) {
    let size = seglog::durable::read_small(site.disk(1), SEGMENT).unwrap().unwrap().len() as u64 / 4;
    site.disk(1).flip_bit(SEGMENT, batch * size * 8 + bit).unwrap();
}

/// Raises its base offset by 4 or by 65,536.
pub(super) fn raise_base_offset(site: &Site, batch: u64, is_far: bool) {
    flip(site, batch, if is_far { 5 * 8 } else { 7 * 8 + 2 });
}

/// Four batches, and perhaps a second segment with eight.
pub(super) fn fill_segments(site: &mut Site, has_second: bool) {
    site.fill(4, 1_000).run(2_000);
    site.fill(if has_second { 8 } else { 0 }, 1_000).run(2_000);
}

#[test]
fn a_corrupt_batch_that_a_follower_finds_is_not_copied_or_served() {
    for (batch, is_far, has_second) in [
        (1, None, false),
        (1, Some(false), true),
        (1, Some(true), false),
        (3, Some(false), true),
        (3, Some(true), true),
        (3, Some(false), false),
    ] {
        let mut site = Site::start(&["ottla.scrub.bytes.per.second=0 log.roll.ms=1000"; 3]);
        site.create("t", &[1, 2], "min.insync.replicas=1");
        site.take_down(2);
        fill_segments(&mut site, has_second);
        match is_far {
            Some(is_far) => raise_base_offset(&site, batch, is_far),
            None => damage(&mut site, 1),
        }
        site.bring_up(2);
        site.run(30_000);
        let offset = batch.cast_signed();
        assert_eq!((site.replica(2).end.0, site.batches(0).len() as u64), (offset, batch), "{:#?}", site.log);
        assert_eq!(fetch_error(&mut site, offset), ErrorCode::KafkaStorageError as i16);
        assert!(findings(&site).contains("t-0 is damaged at offsets"));
    }
}

#[test]
fn without_its_rule_a_raised_base_offset_would_skip_records() {
    assert_caught(Bug::B42, a_corrupt_batch_that_a_follower_finds_is_not_copied_or_served);
}

#[test]
fn a_new_replica_gets_the_intact_copy_of_a_batch_with_a_corrupt_leader_epoch() {
    for (batch, has_second) in [(0, false), (1, false), (3, false), (3, true)] {
        let mut site = Site::start(&["ottla.scrub.bytes.per.second=0 log.roll.ms=1000"; 3]);
        site.create("t", &[1, 2], "");
        fill_segments(&mut site, has_second);
        let intact = seglog::durable::read_small(site.disk(2), SEGMENT).unwrap().unwrap();
        flip(&site, batch, 13 * 8);
        site.reassign(&[1, 2, 3]);
        site.run(30_000);
        assert_eq!(site.partition().isr.len(), 3, "{:#?}", site.log);
        for node in 1..=3 {
            assert!(
                seglog::durable::read_small(site.disk(node), SEGMENT).unwrap().unwrap().starts_with(&intact)
            );
        }
        assert!(!site.has_logged("records are lost"), "{:#?}", site.log);
    }
}

#[test]
fn a_consumer_finds_a_corrupt_header_among_the_last_batches() {
    // A lowered and a raised base offset, and a leader epoch.
    for (batch, bit, offset) in [(3, 7 * 8, 3), (1, 7 * 8, 1), (2, 7 * 8, 3), (3, 13 * 8, 3)] {
        let mut site = Site::start(&["ottla.scrub.bytes.per.second=0"]);
        site.create("t", &[1], "");
        fill_segments(&mut site, false);
        flip(&site, batch, bit);
        assert_eq!(fetch_error(&mut site, offset), ErrorCode::KafkaStorageError as i16, "batch {batch}");
        site.run(1_000);
        assert!(findings(&site).contains("t-0 is damaged"));
    }
}

#[test]
fn corruption_past_the_flush_point_is_logged_or_quarantined() {
    for (bit, text) in [(100 * 8, "t-0 is truncated to offset 2"), (13 * 8, "damage in t-0: offsets 2 to 2")]
    {
        let mut site = Site::start(&["ottla.durability=replicated ottla.scrub.interval.ms=1000"]);
        site.create("t", &[1], "");
        site.fill(4, 1_000).kill(1, 100);
        flip(&site, 2, bit);
        site.bring_up(1);
        site.run(5_000);
        assert!(site.has_logged(text), "{:#?}", site.log);
    }
}

#[test]
fn no_follower_truncates_its_copy_of_a_batch_whose_leader_epoch_is_corrupt_on_the_leader() {
    // Above the leader's epoch, and negative.
    for bit in [13 * 8, 12 * 8 + 7] {
        let mut site = Site::start(&["ottla.durability=replicated ottla.scrub.bytes.per.second=0"; 3]);
        site.create("t", &[1], "min.insync.replicas=1");
        site.fill(3, 1_000).take_down(1);
        site.bring_up(1);
        site.reassign(&[1, 2]);
        site.run(3_000);
        site.fill(1, 1_000).kill(2, 100);
        site.run(200);
        site.kill(1, 100);
        flip(&site, 3, bit);
        site.bring_up(1);
        site.bring_up(2);
        site.run(20_000);
        assert!(findings(&site).contains("t-0 is damaged"), "{:#?}", site.log);
        assert_eq!(site.replica(2).end.0, 4);
    }
}

#[test]
fn without_their_rules_corrupt_headers_would_be_trusted() {
    assert_caught(Bug::B43, a_new_replica_gets_the_intact_copy_of_a_batch_with_a_corrupt_leader_epoch);
    assert_caught(
        Bug::B43,
        no_follower_truncates_its_copy_of_a_batch_whose_leader_epoch_is_corrupt_on_the_leader,
    );
    assert_caught(Bug::B44, a_consumer_finds_a_corrupt_header_among_the_last_batches);
}

#[test]
fn a_corrupt_batch_that_a_coordinator_finds_is_quarantined() {
    let mut site = Site::start(&["ottla.scrub.bytes.per.second=0"]).with_coordinators();
    site.create("t", &[1], "");
    (0..20).for_each(|_| assert_eq!(commit(&mut site, 1_000), 0));
    site.take_down(1);
    site.disk(1).flip_bit("__consumer_offsets-0/00000000000000000000.log", 500 * 8).unwrap();
    site.bring_up(1);
    site.run(3_000);
    assert!(site.node(1).unwrap().view().replicas.values().any(|replica| replica.has_flaws()));
}

#[test]
fn without_the_quarantine_corrupt_batches_would_be_served() {
    assert_caught(Bug::B41, a_corrupt_batch_that_compaction_finds_is_reported_and_not_served);
    assert_caught(Bug::B41, a_corrupt_batch_that_a_follower_finds_is_not_copied_or_served);
    assert_caught(Bug::B41, a_corrupt_batch_that_a_coordinator_finds_is_quarantined);
}

fn replaced(site: &Site, node: usize) -> usize {
    let entries = seglog::disk::Disk::list(site.disk(node), "").unwrap();
    entries.iter().filter(|entry| entry.name.ends_with("-replaced")).count()
}

#[test]
fn no_batch_is_lost_if_both_replicas_are_damaged_at_different_offsets() {
    let mut site = Site::start(&[""; 3]);
    site.create("t", &[1, 2], "");
    site.fill(3, 1_000).run(70_000);
    let epoch = site.partition().leader_epoch;
    damage(&mut site, 1);
    site.disk(2).flip_bit(SEGMENT, 2_600 * 8).unwrap();
    site.set(ResourceKind::Broker, "2", "ottla.scrub.interval.ms=1000");
    for _ in 0..2_000 {
        site.run(5);
        let view = site.node(2).unwrap().latest_view.lock().unwrap().clone();
        let is_whole = view.replicas.values().all(|replica| replica.extent().1.0 == 3);
        assert!(is_whole || site.partition().isr.len() == 1, "an empty replica is in sync");
    }
    assert!(site.partition().leader_epoch > epoch);
    site.kill(2, 100);
    site.bring_up(2);
    site.run(60_000);
    assert_eq!(
        (site.leader(), site.replica(1).end.0, replaced(&site, 1), replaced(&site, 2)),
        (Some(1), 3, 0, 1)
    );
    site.delete("t");
    site.run(2_000);
    assert_eq!(replaced(&site, 2), 0);
}

#[test]
fn the_only_copy_serves_its_other_batches_and_is_healthy_once_retention_has_deleted_the_damage() {
    let mut site = Site::start(&["ottla.scrub.interval.ms=1000 log.retention.check.interval.ms=1000"]);
    site.create("t", &[1], "");
    site.fill(3, 1_000);
    damage(&mut site, 1);
    site.run(3_000);
    let faults = |site: &Site| site.node(1).unwrap().shared.health.findings().len();
    assert_eq!((site.batches(0).len(), site.batches(2).len(), faults(&site)), (1, 1, 1));
    assert_eq!(fetch_error(&mut site, 1), ErrorCode::KafkaStorageError as i16);
    site.set(ResourceKind::Topic, "t", "retention.ms=1");
    site.run(3_000);
    assert_eq!(faults(&site), 0);
}

#[test]
fn a_pass_continues_after_a_restart_and_is_not_repeated_before_its_interval() {
    let mut site = Site::start(&["ottla.scrub.bytes.per.second=100000 log.segment.bytes=1048576"]);
    site.create("t", &[1], "");
    site.fill(200, 50_000).run(130_000);
    let restart = |site: &mut Site| {
        site.kill(1, 100);
        site.bring_up(1);
        site.run(200_000);
        scrubbed(site)
    };
    assert!((3_000_000..6_000_000).contains(&restart(&mut site)), "{}", scrubbed(&site));
    assert_eq!(restart(&mut site), 0);
}

fn without_its_segment(settings: &str) -> Site {
    let mut site = Site::start(&[settings]);
    site.create("t", &[1], "");
    site.fill(3, 1_000).run(20_000);
    seglog::disk::Disk::remove(site.disk(1), SEGMENT).unwrap();
    seglog::disk::Disk::sync_dir(site.disk(1), "t-0").unwrap();
    site
}

#[test]
fn a_removed_active_segment_is_written_back_by_the_scrubber_or_after_a_write() {
    for (settings, writes, total) in [
        ("ottla.scrub.interval.ms=1000", 0, 5),
        ("log.retention.check.interval.ms=1000", 0, 5),
        ("ottla.scrub.bytes.per.second=0", 1, 6),
    ] {
        let mut site = without_its_segment(settings);
        site.fill(writes, 1_000).run(6_000);
        assert!(site.has_logged("is written back from the open file"), "{settings}");
        assert_eq!(site.node(1).unwrap().shared.health.findings().len(), 0);
        site.fill(2, 1_000).kill(1, 0);
        site.bring_up(1);
        assert_eq!(site.count(), total);
    }
}

#[test]
fn a_removed_segment_that_cannot_be_written_back_takes_no_writes_until_it_is() {
    let mut site = without_its_segment("");
    site.fill(1, 1_000);
    site.disk(1).inject(Operation::Rename, 0, Fault::NoSpace);
    site.run(6_000);
    assert_eq!(site.write_aged(0, b"", None), ErrorCode::KafkaStorageError as i16);
    let findings = format!("{:?}", site.node(1).unwrap().shared.health.findings());
    assert!(findings.contains("ottla backup create"), "{findings}");
    assert_eq!(site.count(), 4);
    site.run(6_000);
    site.fill(1, 1_000).kill(1, 0);
    site.bring_up(1);
    assert_eq!(site.count(), 5);
}

#[test]
fn a_missing_segment_is_a_fault_right_after_the_start() {
    let mut site = Site::start(&["ottla.scrub.bytes.per.second=0 log.segment.bytes=1048576"]);
    site.create("t", &[1], "");
    site.fill(5, 600_000).run(20_000);
    site.kill(1, 100);
    seglog::disk::Disk::remove(site.disk(1), "t-0/00000000000000000001.log").unwrap();
    site.bring_up(1);
    site.run(1_000);
    assert!(findings(&site).contains("t-0 is damaged"));
    assert_eq!(
        [0, 1, 2].map(|offset| fetch_error(&mut site, offset)),
        [0, ErrorCode::KafkaStorageError as i16, 0]
    );
}

#[test]
fn an_unfinished_first_inventory_is_a_finding() {
    use crate::test_node::{Hold, TestNode};
    let is_reported =
        |node: &TestNode| format!("{:?}", node.shared().health.findings()).contains("missing segments");
    let mut node = TestNode::new();
    node.restart(Hold::Inventories);
    node.advance(6);
    assert!(is_reported(&node));
    node.release();
    node.advance(6);
    assert!(!is_reported(&node));
}

fn findings(site: &Site) -> String {
    format!("{:?}", site.node(1).unwrap().shared.health.findings())
}

#[test]
fn a_rotated_segment_is_written_back_and_an_emptied_one_is_not_served() {
    let mut site = without_its_segment("ottla.scrub.bytes.per.second=0");
    site.disk(1).open(SEGMENT, OpenMode::Create).unwrap();
    site.fill(1, 1_000).run(6_000);
    site.kill(1, 0);
    site.bring_up(1);
    assert_eq!(site.count(), 4);
    site.disk(1).open(SEGMENT, OpenMode::Replace).unwrap();
    site.fill(1, 1_000).run(6_000);
    assert!(findings(&site).contains("t-0 is damaged"));
    assert_eq!(fetch_error(&mut site, 0), ErrorCode::KafkaStorageError as i16);
}

#[test]
fn a_fetch_of_a_removed_segment_starts_an_inventory() {
    let mut site = Site::start(&["ottla.scrub.bytes.per.second=0 log.segment.bytes=1048576"]);
    site.create("t", &[1], "");
    site.fill(8, 600_000).run(20_000);
    [SEGMENT, "metadata-snapshot"].iter().for_each(|file| site.disk(1).remove(file).unwrap());
    assert_eq!(fetch_error(&mut site, 0), ErrorCode::KafkaStorageError as i16);
    site.run(6_000);
    assert!(
        ["t-0 is damaged", "metadata-snapshot is missing"].iter().all(|text| findings(&site).contains(text))
    );
}

#[test]
fn a_directory_that_overrules_the_configured_voters_is_a_finding() {
    let mut site = Site::start(&[""]);
    site.kill(1, 100);
    site.edit_file(1, "controller.quorum.voters", "2@other:9093");
    site.bring_up(1);
    site.run(3_000);
    assert!(findings(&site).contains("Its settings name other controllers"));
}

#[test]
fn the_former_files_of_a_replica_outlast_its_unclean_election() {
    let mut site = Site::start(&["process.roles=controller", "process.roles=broker", "process.roles=broker"]);
    site.via = 2;
    site.create("t", &[2, 3], "");
    site.fill(3, 10).run(2_000);
    site.take_down(3);
    site.fill(1, 10).take_down(2);
    site.disk(3).open(SEGMENT, OpenMode::Write).unwrap().truncate(100).unwrap();
    site.bring_up(3);
    site.via = 3;
    site.set(ResourceKind::Topic, "t", "unclean.leader.election.enable=true");
    site.run(3_000);
    assert_eq!(site.leader(), Some(3));
    let kept =
        site.disk(3).list("").unwrap().into_iter().find(|entry| entry.name.ends_with("-stray")).unwrap();
    assert_eq!(site.disk(3).length(&SEGMENT.replace("t-0", &kept.name)), Ok(100));
}

#[test]
fn without_their_rules_files_would_be_lost_unnoticed() {
    use base::plant::{Bug, assert_caught};
    assert_caught(Bug::A24, the_former_files_of_a_replica_outlast_its_unclean_election);
    assert_caught(Bug::B33, a_missing_segment_is_a_fault_right_after_the_start);
}

#[test]
fn the_first_fetch_after_a_restart_gets_a_transaction_of_a_hundred_segments() {
    use super::requests::{batch, produce_request};
    use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
    let mut site = Site::start(&[""]).with_coordinators();
    site.create("t", &[1], "segment.ms=1000");
    let transactional_id = Some("x".into());
    let init = wire::init_producer_id::InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    let producer = site.ask(5, &init);
    let (producer_id, producer_epoch) = (producer.producer_id, producer.producer_epoch);
    for base_sequence in 0..100 {
        let meta = wire::record::BatchMeta {
            transactional: true,
            producer_id,
            producer_epoch,
            base_sequence,
            ..Default::default()
        };
        let mut request = produce_request(batch(meta, site.now(), b"", None).finish());
        request.transactional_id.clone_from(&init.transactional_id);
        assert_eq!(site.ask(12, &request).responses[0].partition_responses[0].error_code, 0);
        site.run(1_100);
    }
    site.ask(5, &init);
    site.run(1_000);
    assert!(site.segments("t") >= 100);
    let node = site.node(1).unwrap();
    crate::close(&node.shared, &node.latest_view);
    site.kill(1, 100);
    site.bring_up(1);
    let partitions = vec![FetchPartition { partition_max_bytes: 1_000, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let response = site.ask(11, &FetchRequest { isolation_level: 1, topics, ..Default::default() });
    assert_eq!(response.responses[0].partitions[0].aborted_transactions.as_ref().map(Vec::len), Some(1));
}
