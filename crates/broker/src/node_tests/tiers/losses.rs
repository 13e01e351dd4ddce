//! A store loses or corrupts objects after their upload.

use super::compaction::compacted;
use super::{FILE, REMOTE, Site, TIERED, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use cluster::tier::CheckAge;
use tier::Operation;
use wire::ErrorCode;

impl Site {
    pub(super) fn expire_locally(&mut self) {
        self.set(ResourceKind::Topic, "t", "local.retention.ms=200");
        self.run(40_000);
    }

    #[track_caller]
    pub(super) fn reports(&self, id: usize, text: &str) {
        assert!(self.findings(id).contains(text), "{}", self.findings(id));
    }

    pub(super) fn sweep_age(&self) -> Option<CheckAge> {
        self.node(1).unwrap().shared.health.tier_coverage().map(|coverage| coverage.sweep)
    }
}

#[test]
fn corrupt_objects_are_uploaded_again_before_their_segments_are_deleted() {
    let mut site = tiered(2, &[1, 2], TIERED);
    let objects = site.stream(60).data_objects();
    let corrupt = Vec::from_iter(objects.iter().step_by(3));
    corrupt.iter().for_each(|path| site.store.corrupt(path));
    site.expire_locally();
    site.has_exactly(0..60);
    for id in [1, 2] {
        assert_eq!((site.usage(id).local_start, &*site.findings(id)), (60, "[]"));
    }
    assert!(corrupt.len() > 2 && corrupt.iter().all(|path| !site.store.objects.0.contains_key(*path)));
    let losses = format!("{:?}", site.node(1).unwrap().shared.health.take_losses());
    assert!(
        losses.contains(&format!("uploaded again ({} so far on this broker)", corrupt.len())),
        "{losses}"
    );
}

#[test]
fn an_object_that_is_uploaded_again_keeps_its_aborted_transactions() {
    let mut site = tiered(1, &[1], TIERED).with_coordinators();
    let abort = site.open_transaction();
    assert_eq!(site.stream(20).ask(5, &abort).error_code, 0);
    let first = site.stream(10).data_objects().remove(0);
    site.store.corrupt(&first);
    site.expire_locally();
    assert_eq!(site.usage(1).local_start, 32);
    assert_eq!(site.poll(0).aborted_transactions.unwrap()[0].first_offset, 0);
}

#[test]
fn a_store_that_corrupts_every_data_object_gets_no_segment_deleted() {
    let mut site = tiered(1, &[1], REMOTE);
    site.store.corrupts = Some(|path| path.ends_with(".data"));
    let objects = site.stream(30).data_objects().len();
    site.run(300_000);
    site.reports(1, "right after its upload");
    assert!(!site.findings(1).contains("delete-records") && site.data_objects().len() <= objects + 2);
    assert_eq!(site.usage(1).local_start, 0);
    site.store.corrupts = None;
    site.run(90_000);
    assert_eq!((site.usage(1).local_start, &*site.findings(1)), (30, "[]"));
    site.has_exactly(0..30);
}

#[test]
fn a_follower_keeps_the_last_copy_and_uploads_it_as_the_leader() {
    let mut site = tiered(3, &[2, 3], &format!("{REMOTE} min.insync.replicas=1"));
    site.store.hidden_from = Some(3);
    let path = site.stream(30).data_objects().remove(1);
    site.store.corrupt(&path);
    site.store.hidden_from = None;
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.run(30_000);
    site.reports(2, "make a replica whose");
    site.reports(3, "the last copy");
    site.take_down(2);
    site.run(30_000);
    site.via = 3;
    assert_eq!(site.usage(3).local_start, 30);
    site.has_exactly(0..30);
}

#[test]
fn a_replica_with_other_batches_does_not_replace_an_object() {
    let cleaning = format!("{FILE} log.cleaner.backoff.ms=100");
    let mut site = Site::start(&[FILE, &cleaning, &format!("{FILE} log.cleaner.backoff.ms=100000000")]);
    let topic =
        "cleanup.policy=compact delete.retention.ms=100 min.cleanable.dirty.ratio=0.01 min.insync.replicas=1";
    assert_eq!(site.create("t", &[2, 3], topic), 0);
    site.run(500);
    site.via = 2;
    // Only the first leader compacts key 0 and its tombstone away.
    assert_eq!(site.write_aged(0, &[0; 4], Some(b"")), 0);
    (1..40).for_each(|key| site.put(key, true));
    site.put(0, false);
    site.stream(10).stream(10).stream(10);
    site.set(ResourceKind::Topic, "t", "min.compaction.lag.ms=100000000");
    site.set(ResourceKind::Topic, "t", TIERED);
    site.run(5_000);
    let first = site.data_objects().remove(0);
    site.store.objects.0.remove(&first);
    site.take_down(2);
    site.run(70_000);
    site.reports(3, "saved/t-0 --topic t --as NEW");
}

#[test]
fn a_missing_object_is_reported_without_a_reader_until_it_is_back() {
    let mut site = tiered(1, &[1], REMOTE);
    let (objects, all) = (site.stream(60).data_objects(), site.store.objects.0.clone());
    site.run(600_000);
    assert!(site.sweep_age().is_some_and(|age| age < CheckAge::Known(base::Span::from_secs(62))));
    objects[1..5].iter().for_each(|path| drop(site.store.objects.0.remove(path)));
    site.run(65_000);
    [&objects[1], &objects[4]].into_iter().for_each(|path| site.reports(1, path.split_once('/').unwrap().1));
    site.restart(1);
    site.run(5_000);
    assert_eq!(site.sweep_age(), Some(CheckAge::Unknown));
    site.store.objects.0.extend(all);
    site.run(35_000);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn a_broker_with_many_partitions_sweeps_less_often() {
    let mut site = tiered(1, &[1], TIERED);
    (0..89).for_each(|number| assert_eq!(site.create(&format!("t{number}"), &[1], TIERED), 0));
    site.run(10_000);
    let before = site.store.lists;
    site.run(360_000);
    assert_eq!(site.store.lists - before, 6 * 30);
}

#[test]
fn lost_objects_and_their_manifest_are_replaced_while_their_records_are_local() {
    for lost in ["/manifests/", ".data", "/0/"] {
        let mut site = tiered(1, &[1], TIERED);
        site.stream(10).run(5_000);
        site.store.objects.0.retain(|path, _| !path.contains(lost));
        site.run(70_000);
        assert!(site.has_logged("have been uploaded again"), "{lost}: {}", site.findings(1));
        site.restart(1);
        site.expire_locally();
        assert_eq!((site.usage(1).local_start, &*site.findings(1)), (10, "[]"));
        site.has_exactly(0..10);
    }
}

#[test]
fn a_manifest_that_a_deletion_misses_is_replaced_at_once() {
    let mut site = tiered(1, &[1], TIERED);
    site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=100");
    site.stream(10).store.objects.0.retain(|path, _| !path.contains("/manifests/"));
    site.expire_locally();
    assert!(site.usage(1).local_start == 10 && !site.has_logged("delete-records"), "{:#?}", site.log);
}

#[test]
fn a_share_that_was_not_mounted_has_lost_nothing() {
    let mut site = tiered(1, &[1], TIERED);
    let objects = site.stream(10).data_objects();
    site.store.hidden_from = Some(1);
    site.run(130_000);
    site.reports(1, "lacks the marker");
    site.store.hidden_from = None;
    site.run(10_000);
    assert_eq!((site.data_objects(), &*site.findings(1)), (objects, "[]"));
}

#[test]
fn the_remedy_for_a_partly_local_object_keeps_its_local_records() {
    let mut site = tiered(1, &[1], "");
    site.stream(6).stream(1).set(ResourceKind::Topic, "t", "local.retention.bytes=600");
    site.set(ResourceKind::Topic, "t", TIERED);
    site.run(5_000);
    let (start, objects) = (site.usage(1).local_start, site.data_objects());
    assert!(objects.len() == 1 && (1..6).contains(&start), "{:?}", site.usage(1));
    site.store.objects.0.remove(&objects[0]);
    site.run(70_000);
    site.reports(1, &format!("for good, give up all records before offset {start} "));
    site.trim(start);
    site.expire_locally();
    assert_eq!((site.usage(1).local_start, &*site.findings(1)), (7, "[]"));
    site.has_exactly(start..7);
}

#[test]
fn a_corrupt_manifest_or_page_is_not_committed() {
    let kinds: [fn(&str) -> bool; 2] = [|path| path.contains("/manifests/"), |path| path.ends_with(".page")];
    for corrupts in kinds {
        let mut site = tiered(1, &[1], REMOTE);
        site.stream(10).store.corrupts = Some(corrupts);
        site.stream(50).run(10_000);
        site.reports(1, "right after its upload");
        site.restart(1);
        site.has_exactly(0..60);
        site.store.corrupts = None;
        site.run(20_000);
        assert_eq!((site.usage(1).local_start, &*site.findings(1)), (60, "[]"));
    }
}

#[test]
fn compaction_keeps_the_objects_whose_replacements_are_corrupt() {
    let mut site = compacted();
    site.set(ResourceKind::Topic, "t", "min.compaction.lag.ms=20000");
    (0..40).for_each(|key| site.put(key / 2, true));
    site.run(10_000);
    site.store.corrupts = Some(|path| path.ends_with(".data"));
    site.run(100_000);
    site.has_exactly(0..40);
    site.reports(1, "right after its upload");
    site.store.corrupts = None;
    site.run(60_000);
    assert_eq!((site.read_all().unwrap().len(), &*site.findings(1)), (20, "[]"));
}

#[test]
fn a_corrupt_object_of_a_compacted_topic_is_reported_until_it_is_back() {
    let mut site = compacted();
    (0..40).for_each(|key| site.put(key, true));
    site.run(30_000);
    let path = site.data_objects().remove(0);
    site.store.corrupt(&path);
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.store.fails = Some(|operation| matches!(operation, Operation::Get(_, Some(_))));
    site.run(100_000);
    site.store.fails = None;
    site.run(300_000);
    site.reports(1, "is corrupt");
    assert_eq!(site.node(1).unwrap().shared.health.take_losses().len(), 1);
    site.store.corrupt(&path);
    site.run(40_000);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn a_read_back_that_lags_is_reported() {
    let mut site = tiered(1, &[1], TIERED);
    site.stream(600).store.delay = 9_000;
    site.expire_locally();
    site.run(600_000);
    site.reports(1, "until their objects are read back");
    site.store.delay = 0;
    site.run(60_000);
    assert_eq!((site.usage(1).local_start, &*site.findings(1)), (600, "[]"));
}

#[test]
fn the_object_of_another_topic_is_not_accepted() {
    let mut site = tiered(1, &[1], TIERED);
    let upload = |site: &mut Site, value: &[u8]| {
        site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=100");
        assert_eq!(site.write_aged(0, b"key", Some(value)), 0);
        site.run(3_000);
        let path = site.data_objects().remove(0);
        (site.store.objects.0[&path].clone(), path)
    };
    let (own, path) = upload(&mut site, b"own value");
    // The size of a footer varies with its checksums.
    let mut others = (0..).map(|byte| upload(&mut tiered(1, &[1], TIERED), &[byte; 9]).0);
    site.store.objects.0.insert(path, others.find(|other| other.len() == own.len()).unwrap());
    site.expire_locally();
    assert_eq!(site.usage(1).local_start, 1);
    assert!(super::records(&site.poll(0)).windows(9).any(|it| it == b"own value"));
}

#[test]
fn a_store_that_refuses_range_requests_is_reported_and_gets_no_segment_deleted() {
    let mut site = tiered(1, &[1], TIERED);
    site.stream(20).store.fails = Some(|operation| matches!(operation, Operation::Get(_, Some(_))));
    site.run(70_000);
    site.reports(1, "it is away");
    site.expire_locally();
    assert_eq!(site.usage(1).local_start, 0);
}

#[test]
fn archived_objects_without_a_local_copy_are_a_fault_without_a_reader() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(20).run(10_000);
    site.store.fails =
        Some(|operation| matches!(operation, Operation::Get(path, _) if path.ends_with(".data")));
    site.run(70_000);
    site.reports(1, "is_fault: true, what: \"Consumers cannot read");
}

#[test]
fn records_that_the_store_refuses_stay_reported_after_their_reader_is_gone() {
    let mut site = tiered(1, &[1], REMOTE);
    // Footers stay readable, so no sweep notices it.
    site.stream(20).store.fails =
        Some(|operation| matches!(operation, Operation::Get(_, Some(range)) if range.start == 0));
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.run(600_000);
    site.reports(1, "Consumers cannot read");
    site.store.fails = None;
    site.run(7_000);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn without_their_rules_the_only_intact_copy_would_be_deleted() {
    assert_caught(Bug::T23, corrupt_objects_are_uploaded_again_before_their_segments_are_deleted);
    assert_caught(Bug::T24, a_corrupt_manifest_or_page_is_not_committed);
    assert_caught(Bug::T24, compaction_keeps_the_objects_whose_replacements_are_corrupt);
    assert_caught(Bug::T28, the_object_of_another_topic_is_not_accepted);
    assert_caught(Bug::T25, a_replica_with_other_batches_does_not_replace_an_object);
}
