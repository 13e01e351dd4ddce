//! Stores that fail, are not shared or have lost objects, and replicas that are behind them.

use super::{FILE, REMOTE, Site, TIERED, batch, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use seglog::disk::Disk as _;
use std::collections::BTreeSet;
use tier::Operation;
use wire::ErrorCode;

use wire::record::BatchMeta;

#[test]
fn an_outage_fails_old_reads_and_deletes_nothing() {
    let mut site = tiered(1, &[1], REMOTE);
    let before = site.stream(30).usage(1);
    site.store.fails = Some(|_| true);
    let during = site.stream(30).usage(1);
    assert!(during.local_start <= before.tier_end && during.lag_bytes > Some(8_000), "{during:?}");
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.run(20_000);
    assert!(site.findings(1).contains("it is away"), "{}", site.findings(1));
    site.store.fails = None;
    site.run(70_000);
    site.has_exactly(0..60);
    assert!(site.usage(1).local_start > 50);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn a_consumer_that_predates_the_storage_error_gets_another_retriable_one() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(30).store.fails = Some(|_| true);
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    let codes = [4, 5, 6].map(|version| site.fetch_with(version, 0).responses[0].partitions[0].error_code);
    let (old, new) = (ErrorCode::NotLeaderOrFollower.code(), ErrorCode::KafkaStorageError.code());
    assert_eq!(codes, [old, old, new]);
}

#[test]
fn a_partition_whose_uploads_alone_fail_is_not_reported_as_unreadable() {
    let mut site = tiered(1, &[1], REMOTE);
    site.create("a", &[1], REMOTE);
    site.stream(30).store.fails = Some(|_| true);
    site.run(70_000);
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.run(1_000);
    site.reports(1, "Consumers cannot read the remote records of t-0:");
    site.reports(1, "is_fault: false, what: \"The store fails for a-0");
}

#[test]
fn an_outage_is_reported_for_as_long_as_it_lasts_also_without_traffic() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(30).run(10_000);
    site.store.fails = Some(|_| true);
    site.run(70_000);
    for _ in 0..100 {
        assert!(site.findings(1).contains("The store fails for t-0"), "{}", site.findings(1));
        site.run(1_000);
    }
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.run(1_000);
    assert!(
        site.findings(1).contains("Consumers cannot read")
            && site.node(1).unwrap().shared.health.is_store_failing()
    );
    site.store.fails = None;
    site.run(7_000);
    assert_eq!((&*site.findings(1), site.node(1).unwrap().shared.health.is_store_failing()), ("[]", false));
}

#[test]
fn a_missing_or_corrupt_object_is_named_with_its_offsets() {
    for (is_missing, word) in [(true, "missing"), (false, "corrupt")] {
        let mut site = tiered(1, &[1], REMOTE);
        let path = site.stream(30).data_objects().remove(1);
        let content = site.store.objects.0.remove(&path).unwrap();
        let mut changed = content.to_vec();
        changed[100] ^= 1;
        site.store.objects.0.extend((!is_missing).then(|| (path.clone(), changed.into())));
        assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
        site.run(2_000);
        let text = format!("{} is {word} (offsets ", path.split_once('/').unwrap().1);
        assert!(site.findings(1).contains(&text), "{}", site.findings(1));
        site.store.objects.0.insert(path, content);
        site.run(10_000);
        site.has_exactly(0..30);
    }
}

#[test]
fn an_empty_store_is_not_taken_for_a_lost_object_and_can_be_marked_again() {
    let mut site = tiered(1, &[1], REMOTE);
    let end = site.stream(30).usage(1).tier_end;
    let marker = std::mem::take(&mut site.store.objects.0).into_keys().find(|path| path.ends_with("/marker"));
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.run(2_000);
    let findings = site.findings(1);
    assert!(findings.contains("is mounted") && !findings.contains("delete-records"), "{findings}");
    site.restart(1);
    site.store.objects.0.insert(marker.unwrap(), bytes::Bytes::new());
    site.stream(10).run(70_000);
    assert!(site.findings(1).contains(&format!("before offset {end} ")), "{}", site.findings(1));
    site.trim(end);
    site.run(70_000);
    assert!(site.usage(1).local_start > end);
    site.has_exactly(end..40);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn the_loss_of_a_store_is_reported_without_any_traffic_and_after_it_is_marked_again() {
    for pause in [0, 70_000] {
        let mut site = tiered(1, &[1], TIERED);
        site.stream(30).run(5_000);
        let marker =
            std::mem::take(&mut site.store.objects.0).into_keys().find(|path| path.ends_with("/marker"));
        site.run(pause);
        assert_eq!(site.findings(1).contains("lacks the marker"), pause > 0, "{}", site.findings(1));
        site.store.objects.0.insert(marker.unwrap(), bytes::Bytes::new());
        site.run(70_000);
        let findings = site.findings(1);
        assert!(
            findings.contains("is missing") && findings.contains("saved/t-0 --topic t --as NEW"),
            "{findings}"
        );
    }
}

#[test]
fn a_replica_with_another_store_keeps_its_segments() {
    let mut site = tiered(2, &[1, 2], REMOTE);
    site.store.hidden_from = Some(2);
    site.stream(30).run(20_000);
    assert_eq!((site.usage(1).local_start > 0, site.usage(2).local_start), (true, 0));
    assert!(site.findings(2).contains("marker"), "{}", site.findings(2));
}

#[test]
fn segments_are_kept_while_the_store_lists_their_objects_but_does_not_return_them() {
    for reads_back in [true, false] {
        let mut site = tiered(1, &[1], REMOTE);
        site.set(ResourceKind::Broker, "", &format!("ottla.remote.read.back.enable={reads_back}"));
        site.store.fails =
            Some(|operation| matches!(operation, Operation::Get(_, Some(_)) | Operation::Scan(_)));
        let usage = site.stream(30).usage(1);
        assert!(usage.tier_end > 0 && usage.local_start == 0, "{usage:?}");
        site.run(70_000);
        assert!(site.findings(1).contains("it is away"), "{}", site.findings(1));
        site.store.fails = None;
        site.run(70_000);
        assert!(site.usage(1).local_start > 0);
        site.has_exactly(0..30);
    }
}

#[test]
fn a_former_leader_with_an_unreplicated_batch_rejoins_without_the_store() {
    let mut site =
        tiered(3, &[2, 3], &format!("{REMOTE} min.insync.replicas=1 unclean.leader.election.enable=true"));
    site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=500");
    let meta = BatchMeta { producer_id: 7, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let idempotent = batch(meta, site.now(), b"key", None).finish();
    assert_eq!(site.produce(idempotent.clone()), 0);
    site.stream(9).expire_locally();
    site.store.fails = Some(|_| true);
    site.take_down(3);
    site.stream(1);
    assert_eq!((site.replica(2).local_start.0, site.replica(2).end.0), (10, 11));
    site.kill(2, 100);
    site.bring_up(3);
    site.via = 3;
    site.run(20_000);
    site.stream(5).bring_up(2);
    site.run(20_000);
    assert_eq!(site.partition().isr.len(), 2, "{:#?}", site.log);
    site.take_down(3);
    (site.via, site.store.fails) = (2, None);
    site.run(20_000);
    assert_eq!(site.produce(idempotent), 0);
    site.has_exactly(0..15);
}

#[test]
fn a_store_without_tiers_can_be_removed() {
    let mut site = tiered(1, &[1], &format!("{TIERED} remote.log.delete.on.disable=true"));
    site.stream(10).set(ResourceKind::Topic, "t", "remote.storage.enable=false");
    site.run(15 * 60_000);
    site.edit_file(1, "ottla.remote.storage.url", "");
    site.store.fails = Some(|_| true);
    site.restart(1);
    site.run(70_000);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn a_lost_object_is_no_finding_once_its_records_are_deleted() {
    let mut site = tiered(1, &[1], REMOTE);
    let lost = site.stream(20).data_objects().remove(0);
    site.store.objects.0.remove(&lost);
    site.run(70_000);
    site.reports(1, "is missing");
    site.store.delay = 60_000;
    site.trim(15);
    site.run(5_000);
    assert!(!site.findings(1).contains("is missing"), "{}", site.findings(1));
}

#[test]
fn an_outage_counts_only_partitions() {
    let mut site = tiered(1, &[1], TIERED);
    site.stream(10).store.fails = Some(|_| true);
    site.restart(1);
    site.run(70_000);
    site.reports(1, "The store fails for t-0: ");
}

#[test]
fn an_unclean_leader_continues_at_the_tier_end() {
    let mut site =
        tiered(3, &[2, 3], &format!("{REMOTE} min.insync.replicas=1 unclean.leader.election.enable=true"));
    site.stream(5).take_down(3);
    let end = site.stream(30).usage(2).tier_end;
    site.take_down(2);
    site.store.delay = 3_000;
    site.bring_up(3);
    site.wait("an election", |cluster| {
        cluster.node(1).unwrap().view().image.topic("t").unwrap().partitions[0].leader.is_some()
    });
    site.via = 3;
    site.run(500);
    assert_ne!(site.write_aged(0, b"early", None), 0);
    site.store.delay = 0;
    site.run(15_000);
    site.stream(3).has_exactly(0..end + 3);
}

#[test]
fn a_disk_from_an_old_snapshot_stops_tiering() {
    let mut site = tiered(1, &[1], TIERED);
    let snapshot = site.stream(10).disk(1).crash_clone(&mut base::Rng::new(0), 100);
    site.stream(30).stream(30).kill(1, 100);
    let objects = site.store.objects.0.clone();
    site.replace_disk(1, snapshot);
    site.bring_up(1);
    site.stream(10).run(20_000);
    assert!(site.store.objects.0 == objects);
    assert!(site.findings(1).contains("newer than the metadata"), "{}", site.findings(1));
}

#[test]
fn damage_below_the_tier_end_is_repaired_without_another_replica() {
    let mut site = Site::start(&[&format!("{FILE} ottla.scrub.interval.ms=1000")]);
    site.create("t", &[1], TIERED);
    site.stream(30).disk(1).flip_bit("t-0/00000000000000000000.log", 500 * 8).unwrap();
    site.run(30_000);
    site.has_exactly(0..30);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn uploads_that_are_disabled_during_an_outage_do_not_lag() {
    let mut site = tiered(1, &[1], TIERED);
    site.stream(10).store.fails = Some(|it| matches!(it, Operation::Put(..)));
    site.stream(10).set(ResourceKind::Topic, "t", "remote.log.copy.disable=true");
    site.store.fails = None;
    site.run(130_000);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn a_deletion_frees_a_store_that_accepts_no_more_data() {
    for (policy, start) in [("delete", 20), ("delete", 35), ("compact,delete", 35)] {
        let mut site = tiered(1, &[1], &format!("{TIERED} cleanup.policy={policy}"));
        let before = site.stream(30).data_objects().len();
        site.store.fails = Some(|it| matches!(it, Operation::Put(path, _) if path.ends_with(".data")));
        site.stream(20).trim(start);
        site.run(20_000);
        assert!(site.data_objects().len() <= if start < 30 { before / 2 } else { 0 });
        site.reports(1, "it is away");
        site.store.fails = None;
        site.run(10_000);
        assert!(site.usage(1).tier_end > 40 && site.findings(1) == "[]");
        (policy == "delete").then(|| site.has_recovered(start..50));
    }
}

#[test]
fn a_corrupt_batch_that_an_upload_finds_is_not_served() {
    let mut site = tiered(1, &[1], &format!("{TIERED} remote.log.copy.disable=true"));
    site.stream(30).disk(1).flip_bit("t-0/00000000000000000000.log", 500 * 8).unwrap();
    site.set(ResourceKind::Topic, "t", "remote.log.copy.disable=false");
    site.run(3_000);
    let codes = [0, 1, 2].map(|offset| ErrorCode::from_code(site.poll(offset).error_code));
    assert_eq!(codes, [ErrorCode::None, ErrorCode::KafkaStorageError, ErrorCode::None]);
}

#[test]
fn an_upload_skips_no_records_after_a_raised_base_offset_at_the_end_of_a_segment() {
    let (mut site, segment) =
        (tiered(1, &[1], &format!("{TIERED} remote.log.copy.disable=true")), "t-0/00000000000000000000.log");
    let content = seglog::durable::read_small(site.stream(10).disk(1), segment).unwrap().unwrap();
    let last = wire::record::parse_batches(&content).last().unwrap().unwrap();
    let (offset, position) = (last.header().base_offset, (content.len() - last.bytes().len()) as u64);
    assert_eq!(offset, 3, "it becomes the last offset of the next segment");
    site.disk(1).flip_bit(segment, (position + 7) * 8 + 2).unwrap();
    site.set(ResourceKind::Topic, "t", "remote.log.copy.disable=false");
    site.run(3_000);
    assert!(site.usage(1).tier_end <= offset && site.has_logged("A batch of t-0 is damaged"));
    assert!(site.node(1).unwrap().view().replicas.values().any(|it| it.has_flaws()), "{:#?}", site.log);
    let codes = [0, offset - 1, offset].map(|at| ErrorCode::from_code(site.poll(at).error_code));
    assert_eq!(codes, [ErrorCode::None, ErrorCode::None, ErrorCode::KafkaStorageError]);
}

#[test]
fn later_damage_does_not_keep_an_upload_from_quarantining_a_batch() {
    let mut site = tiered(1, &[1], &format!("{TIERED} remote.log.copy.disable=true segment.ms=600000"));
    site.stream(30).disk(1).flip_bit("t-0/00000000000000000000.log", 3_200 * 8).unwrap();
    site.run(70_000);
    assert!(site.has_logged("The scrubber has found damage in t-0: offsets 10 to 10"));
    site.disk(1).flip_bit("t-0/00000000000000000000.log", 500 * 8).unwrap();
    site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=500");
    site.set(ResourceKind::Topic, "t", "remote.log.copy.disable=false");
    site.run(3_000);
    assert_eq!(ErrorCode::from_code(site.poll(1).error_code), ErrorCode::KafkaStorageError);
}

#[test]
fn a_truncated_segment_does_not_make_a_leader_epoch_unknown() {
    let mut site = tiered(1, &[1], &format!("{TIERED} segment.ms=600000"));
    let file =
        site.stream(10).disk(1).open("t-0/00000000000000000000.log", seglog::disk::OpenMode::Write).unwrap();
    file.truncate(400).unwrap();
    let view = site.node(1).unwrap().view();
    let replica = view.replica(view.image.topic("t").unwrap().id, base::PartitionIndex(0)).unwrap();
    let epoch = base::LeaderEpoch(0);
    assert_eq!(replica.end_of_epoch(epoch), Some((epoch, base::EndOffset(10))));
}

#[test]
fn a_corrupt_batch_is_served_from_the_store_before_its_segment_is_deleted() {
    let mut site = Site::start(&[&format!("{FILE} ottla.scrub.interval.ms=1000")]);
    site.create("t", &[1], TIERED);
    site.store.fails = Some(|operation| matches!(operation, Operation::Scan(_)));
    site.stream(30).disk(1).flip_bit("t-0/00000000000000000000.log", 500 * 8).unwrap();
    site.run(30_000);
    assert_eq!(site.usage(1).local_start, 0);
    site.has_exactly(0..30);
}

#[test]
fn a_follower_joins_a_restarted_leader_whose_high_watermark_is_below_the_log_start() {
    let mut site = tiered(3, &[2, 3], &format!("{TIERED} min.insync.replicas=2"));
    site.fill(10, 230);
    site.run(100);
    // Both replicas lose power before they have applied the new log start offset.
    let via = site.via;
    site.send(via, 1, &super::trim_request(10));
    site.wait("the commit", |cluster| {
        let view = cluster.node(1).unwrap().view();
        let tier = view.image.tiers.iter().next().unwrap().id;
        view.image.tiers.point(tier, base::PartitionIndex(0)).unwrap().start.0 == 10
    });
    [2, 3].into_iter().for_each(|id| site.kill(id, 0));
    site.run(11_000);
    [2, 3].into_iter().for_each(|id| (*site).start(id));
    site.run(60_000);
    assert_eq!(site.partition().isr.len(), 2);
}

#[test]
fn without_its_rule_the_isr_would_not_expand() {
    assert_caught(Bug::T26, a_follower_joins_a_restarted_leader_whose_high_watermark_is_below_the_log_start);
}

#[test]
fn a_missing_segment_is_a_fault_only_above_the_tier_end() {
    for is_uploaded in [true, false] {
        let mut site = tiered(1, &[1], &format!("{TIERED} remote.log.copy.disable={}", !is_uploaded));
        site.stream(30).kill(1, 100);
        let files = site.disk(1).list("t-0").unwrap().into_iter().map(|file| file.name);
        let segment =
            BTreeSet::from_iter(files.filter(|name| name.ends_with(".log"))).into_iter().nth(2).unwrap();
        site.disk(1).remove(&format!("t-0/{segment}")).unwrap();
        site.bring_up(1);
        let _early = site.read_all();
        site.run(30_000);
        assert_eq!(site.findings(1).contains("is damaged"), !is_uploaded, "{}", site.findings(1));
        assert_eq!(site.read_all().map(|records| records.len()).ok(), is_uploaded.then_some(30));
    }
}

#[test]
fn without_their_rules_a_bad_store_would_lose_records() {
    assert_caught(Bug::T12, a_replica_with_another_store_keeps_its_segments);
    assert_caught(Bug::T13, an_outage_fails_old_reads_and_deletes_nothing);
    assert_caught(Bug::T15, an_unclean_leader_continues_at_the_tier_end);
    assert_caught(Bug::T17, a_disk_from_an_old_snapshot_stops_tiering);
}
