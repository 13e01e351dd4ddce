//! A manifest or its pages are missing or corrupt.

use super::compaction::compacted;
use super::{REMOTE, Site, TIERED, batch, produce_request, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use tier::{Answer, Manifest, Operation, Request, Response, Task, TierPartition};
use wire::ErrorCode;
use wire::record::BatchMeta;

impl Site {
    pub(super) fn restart_without(&mut self, is_lost: impl Fn(&str) -> bool) {
        let via = self.via;
        self.kill(via, 100);
        self.store.objects.0.retain(|path, _| !is_manifest(path) && !is_lost(path));
        self.bring_up(via);
        self.run(30_000);
    }

    pub(super) fn newest_manifest(&self) -> std::sync::Arc<Manifest> {
        let (path, content) = self.store.objects.0.iter().rfind(|(path, _)| is_manifest(path)).unwrap();
        let task = Task::ReadManifest(tier::parse_manifest_path(path).unwrap());
        let request = Request { cluster: "".into(), place: TierPartition::NONE, task };
        let Ok(Answer::Manifest(manifest)) = request.finish(Ok(Response::Content(Some(content.clone()))))
        else {
            panic!("{path}")
        };
        manifest
    }

    /// Uploads go on, and the store alone has these offsets and ten new ones.
    #[track_caller]
    pub(super) fn has_recovered(&mut self, offsets: std::ops::Range<i64>) {
        self.stream(10).expire_locally();
        assert_eq!((self.usage(self.via).local_start, &*self.findings(self.via)), (offsets.end + 10, "[]"));
        self.has_exactly(offsets.start..offsets.end + 10);
    }

    /// The offset before which the remedy gives up the records.
    #[track_caller]
    fn advised_start(&self) -> i64 {
        self.reports(self.via, "records before offset ");
        let findings = self.findings(self.via);
        findings.split_once("records before offset ").unwrap().1.split(' ').next().unwrap().parse().unwrap()
    }
}

fn is_manifest(path: &str) -> bool {
    path.contains("/manifests/")
}

pub(super) fn is_manifest_put(operation: &Operation) -> bool {
    matches!(operation, Operation::Put(path, _) if is_manifest(path))
}

#[test]
fn a_lost_manifest_is_rebuilt_without_deleted_records_or_another_upload() {
    let mut site = tiered(1, &[1], REMOTE);
    let all = site.stream(60).store.objects.0.clone();
    site.trim(13);
    site.run(5_000);
    let objects = site.files();
    site.store.objects.0.extend(all);
    site.restart_without(|path| path.ends_with(".page"));
    assert!(site.has_logged("have been uploaded again"));
    site.delete_orphans();
    assert!(site.files() == objects);
    site.has_recovered(13..60);
}

#[test]
fn a_corrupt_manifest_is_rebuilt_and_nobody_advises_a_deletion_meanwhile() {
    let mut site = tiered(3, &[2, 3], &format!("{TIERED} min.insync.replicas=1"));
    site.stream(30).take_down(2);
    site.take_down(3);
    let manifest = site.store.objects.0.keys().rfind(|path| is_manifest(path)).unwrap().clone();
    site.store.corrupt(&manifest);
    site.store.delay = 3_000;
    [3, 2].into_iter().for_each(|id| site.bring_up(id));
    site.via = 3;
    site.expire_locally();
    site.reports(3, "It is being rebuilt");
    site.reports(2, "The leader rebuilds");
    site.store.delay = 0;
    site.has_recovered(0..30);
    assert!(!site.has_logged("delete-records"));
}

#[test]
fn an_interrupted_rebuild_is_repeated() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(30);
    site.store.fails = Some(is_manifest_put);
    site.store.loses_responses = true;
    site.restart_without(|_| false);
    site.kill(1, 100);
    site.store.fails = None;
    site.bring_up(1);
    site.has_recovered(0..30);
}

#[test]
fn a_store_that_is_reverted_gets_the_later_records_from_the_log() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(30).set(ResourceKind::Topic, "t", "local.retention.ms=-2");
    let earlier = site.store.objects.0.clone();
    site.restart(1);
    site.stream(30).kill(1, 100);
    site.store.objects.0 = earlier;
    site.bring_up(1);
    site.has_recovered(0..60);
}

#[test]
fn a_lost_folder_is_uploaded_again_unless_uploads_are_disabled() {
    let mut site = tiered(1, &[1], TIERED);
    site.stream(60).set(ResourceKind::Topic, "t", "remote.log.copy.disable=true");
    site.restart_without(|path| path.contains("/0/"));
    site.reports(1, "Set remote.log.copy.disable=false");
    site.reports(1, "saved/t-0 --topic t --as NEW");
    // Every fifth upload fails, so no single round uploads all.
    site.store.fails = Some(
        |operation| matches!(operation, Operation::Put(path, _) if path.ends_with(".data") && path.rsplit('/').next().unwrap()[11..].contains("4-")),
    );
    site.set(ResourceKind::Topic, "t", "remote.log.copy.disable=false");
    site.has_recovered(0..60);
}

#[test]
fn a_rebuild_waits_for_a_lost_object_or_the_deletion_of_its_records() {
    for (is_corrupt, is_put_back) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut site = tiered(1, &[1], REMOTE);
        let lost = site.stream(60).data_objects().remove(2);
        let content = site.store.objects.0[&lost].clone();
        site.store.corrupt(&lost);
        site.restart_without(|path| path == lost && !is_corrupt);
        assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
        site.run(300_000);
        let start = site.advised_start();
        assert!(start < 20, "{start}");
        if is_put_back {
            site.store.objects.0.insert(lost, content);
        } else {
            site.trim(start);
            site.run(70_000);
            site.delete_orphans();
        }
        site.has_recovered(if is_put_back { 0 } else { start }..60);
    }
}

#[test]
fn uploads_resume_once_all_records_of_a_lost_manifest_are_given_up() {
    for is_corrupt in [false, true] {
        let mut site = tiered(1, &[1], REMOTE);
        site.stream(20).run(5_000);
        let manifest = site.store.objects.0.keys().rfind(|path| is_manifest(path)).unwrap().clone();
        site.store.corrupt(&manifest);
        site.store.objects.0.retain(|path, _| !path.contains("/0/") || (is_corrupt && *path == manifest));
        site.restart(1);
        site.run(10_000);
        site.reports(1, "import --replication-factor 1 --accept-gaps --like-original file:");
        site.trim(site.advised_start());
        site.has_recovered(20..20);
    }
}

#[test]
fn objects_that_compaction_has_replaced_are_not_adopted() {
    for loses_replacement in [false, true] {
        let mut site = compacted();
        (0..40).for_each(|key| site.put(key, true));
        let earlier = site.stream(10).store.objects.0.clone();
        (0..15).for_each(|key| site.put(key, false));
        site.stream(10).stream(10).stream(10).run(10_000);
        let (records, current) = (site.read_all().unwrap(), site.files());
        let (first, _) = current.iter().min_by_key(|(_, content)| content[7]).unwrap();
        site.store.objects.0.extend(earlier);
        site.restart_without(|path| loses_replacement && path.ends_with(first));
        if loses_replacement {
            site.reports(1, "do not have the committed size");
            assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
        } else {
            assert!(site.read_all() == Ok(records) && site.keeps(&current));
            site.reports(1, "orphaned objects");
        }
    }
}

#[test]
fn an_orphan_of_a_discarded_branch_does_not_replace_a_lost_object() {
    let mut site =
        tiered(3, &[2, 3], &format!("{TIERED} min.insync.replicas=1 unclean.leader.election.enable=true"));
    site.stream(10).take_down(3);
    site.store.fails = Some(is_manifest_put);
    assert_eq!(site.write_aged(0, b"discarded", Some(b"")), 0);
    let earlier = site.stream(10).store.objects.0.clone();
    site.take_down(2);
    (site.store.fails, site.via) = (None, 3);
    site.bring_up(3);
    site.run(20_000);
    let records = site.stream(20).read_all().unwrap();
    site.store.objects.0 = earlier;
    site.restart_without(|_| false);
    site.reports(3, "1 orphaned objects");
    site.stream(10).expire_locally();
    site.has_exactly(0..40);
    assert_eq!(site.read_all().unwrap()[..30], records);
}

#[test]
fn metadata_from_a_snapshot_rebuild_nothing() {
    for (keeps_manifests, has_term) in [(false, false), (true, false), (false, true)] {
        let mut site = tiered(1, &[1], REMOTE);
        let snapshot = site.stream(10).disk(1).crash_clone(&mut base::Rng::new(0), 100);
        if has_term {
            // Both branches then have the same leader epoch.
            site.restart(1);
        }
        site.stream(1).run(5_000);
        site.kill(1, 100);
        site.store.objects.0.retain(|path, _| keeps_manifests || !is_manifest(path));
        let objects = site.store.objects.0.clone();
        site.replace_disk(1, snapshot);
        site.bring_up(1);
        site.stream(10).restart(1);
        site.run(70_000);
        assert!(site.store.objects.0 == objects);
        site.reports(
            1,
            if has_term { "newer than the metadata" } else { "may have commits that the metadata have lost" },
        );
    }
}

#[test]
fn a_leader_without_a_log_gets_the_outcome_of_a_transaction_from_the_rebuilt_manifest() {
    let mut site =
        tiered(3, &[2, 3], &format!("{TIERED} min.insync.replicas=1 unclean.leader.election.enable=true"))
            .with_coordinators();
    site.take_down(3);
    let abort = site.open_transaction();
    site.stream(10);
    assert_eq!(site.at_coordinator(|site| site.ask(5, &abort)).error_code, 0);
    site.run(5_000);
    assert_eq!(site.usage(2).tier_end, 11);
    site.take_down(2);
    site.store.objects.0.retain(|path, _| !is_manifest(path));
    site.bring_up(3);
    site.via = 3;
    site.run(40_000);
    assert!(site.has_logged("gets 1 lost transaction markers"), "{:#?}", site.log);
    assert_eq!(site.poll(0).aborted_transactions.unwrap()[0].first_offset, 0);
}

#[test]
fn lost_pages_are_rebuilt_unless_one_of_their_objects_is_lost_too() {
    for loses_object in [false, true] {
        let mut site = tiered(1, &[1], REMOTE);
        site.stream(90).trim(7);
        site.run(5_000);
        let object = site.data_objects().remove(5);
        site.store
            .objects
            .0
            .retain(|path, _| !(path.ends_with(".page") || (loses_object && *path == object)));
        site.run(150_000);
        assert_eq!(site.has_logged("delete-records"), loses_object);
        let start = if loses_object { site.advised_start() } else { 7 };
        site.trim(start);
        site.run(60_000);
        site.delete_orphans();
        site.restart(1);
        site.has_recovered(start..90);
    }
}

#[test]
fn an_interrupted_upload_does_not_stop_a_rebuild() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(20).store.fails = Some(is_manifest_put);
    site.stream(10).store.fails = None;
    site.restart_without(|_| false);
    site.has_recovered(0..30);
}

#[test]
fn a_rebuilt_manifest_has_the_epochs_and_the_producers_of_the_lost_one() {
    let mut site = tiered(1, &[1], REMOTE);
    for producer_id in [7, 8] {
        let meta = BatchMeta { producer_id, producer_epoch: 0, base_sequence: 0, ..Default::default() };
        let request = produce_request(batch(meta, site.now(), b"key", None).finish());
        assert_eq!(site.ask(12, &request).responses[0].partition_responses[0].error_code, 0);
        site.stream(20).restart(1);
    }
    site.trim(15);
    site.run(5_000);
    let state = |site: &Site| {
        let tail = &site.newest_manifest().tail;
        (
            tail.epochs.clone(),
            Vec::from_iter(tail.producer_states().iter().map(|(id, it)| (id, it.batches()[0].last_offset))),
        )
    };
    let lost = state(&site);
    site.restart_without(|_| false);
    assert_eq!((lost.0.len(), lost.1.len()), (2, 2));
    assert_eq!(state(&site), lost);
}

#[test]
fn a_changed_setting_reaches_the_manifest_without_an_upload() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(10).set(ResourceKind::Topic, "t", "retention.ms=-1");
    site.run(10_000);
    let manifest = site.newest_manifest();
    assert!(manifest.description.settings.contains(&("retention.ms".into(), "-1".into())));
    site.run(60_000);
    assert_eq!(site.newest_manifest(), manifest);
    site.set(ResourceKind::Broker, "", "log.cleaner.min.compaction.lag.ms=777");
    site.run(10_000);
    let mut inherited = site.newest_manifest().description.settings.clone();
    inherited.retain(|setting| !manifest.description.settings.contains(setting));
    assert_eq!(inherited, [("min.compaction.lag.ms".into(), "777".into())]);
}

#[test]
fn a_leader_behind_a_reverted_store_makes_way_for_the_replica_with_the_records() {
    let mut site =
        tiered(3, &[2, 3], &format!("{TIERED} min.insync.replicas=1 unclean.leader.election.enable=true"));
    site.stream(10).take_down(3);
    let earlier = site.store.objects.0.clone();
    site.stream(20).take_down(2);
    site.store.objects.0 = earlier;
    for id in [3, 2] {
        site.bring_up(id);
        site.run(20_000);
    }
    site.reports(3, "stop this broker until that one leads");
    site.take_down(3);
    site.run(20_000);
    site.has_recovered(0..30);
}

#[test]
fn replaced_objects_stay_while_their_replacement_is_lost() {
    let mut site = compacted();
    (0..20).for_each(|key| site.put(key, true));
    let (replaced, earlier) = (site.stream(10).data_objects(), site.store.objects.0.clone());
    (0..20).for_each(|key| site.put(key, true));
    site.run(20_000);
    let current = std::mem::replace(&mut site.store.objects.0, earlier);
    site.run(200_000);
    assert_eq!(site.data_objects(), replaced);
    site.reports(1, "save any intact records");
    site.store.objects.0.extend(current);
    site.run(100_000);
    assert!(site.read_all().is_ok() && !site.findings(1).contains("is missing"));
}

#[test]
fn a_disk_from_before_the_first_upload_loses_no_object() {
    for keeps_manifests in [false, true] {
        let mut site = tiered(1, &[1], TIERED);
        site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=100");
        site.run(2_000);
        let snapshot = site.disk(1).crash_clone(&mut base::Rng::new(0), 100);
        let objects = site.stream(1).data_objects();
        site.kill(1, 100);
        site.store.objects.0.retain(|path, _| keeps_manifests || !is_manifest(path));
        site.replace_disk(1, snapshot);
        site.bring_up(1);
        site.stream(10).run(70_000);
        if keeps_manifests {
            assert_eq!((site.data_objects(), 1), (objects.clone(), objects.len()));
            site.reports(1, "--topic t --as NEW`.");
        } else {
            let file = objects[0].rsplit('/').next().unwrap();
            assert!(site.data_objects().iter().any(|path| path.ends_with(file)));
            assert!(site.findings(1).contains("1 orphaned objects") && site.usage(1).tier_end == 10);
        }
    }
}

#[test]
fn a_remedy_for_several_topics_names_the_folder_of_each() {
    let mut site = tiered(1, &[1], TIERED);
    assert_eq!(site.create("u", &[1], TIERED), 0);
    site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=100");
    site.run(2_000);
    let snapshot = site.disk(1).crash_clone(&mut base::Rng::new(0), 100);
    for _commit in 0..3 {
        let mut request =
            produce_request(batch(BatchMeta::default(), site.now(), b"key", Some(&[7; 2_000])).finish());
        request.topic_data[0].name = "u".into();
        assert_eq!(site.ask(9, &request).responses[0].partition_responses[0].error_code, 0);
        site.stream(10);
    }
    site.kill(1, 100);
    site.replace_disk(1, snapshot);
    site.bring_up(1);
    site.run(70_000);
    let image = site.image();
    let folder = |topic| tier::tier_folder(image.tiers.active(image.topic(topic).unwrap().id).unwrap().id);
    site.reports(1, "--replication-factor 1 ");
    site.reports(1, &format!("with its folder: t ({}), u ({}).", folder("t"), folder("u")));
}

#[test]
fn without_its_rule_a_rebuild_would_revive_deleted_keys() {
    assert_caught(Bug::T31, objects_that_compaction_has_replaced_are_not_adopted);
}
