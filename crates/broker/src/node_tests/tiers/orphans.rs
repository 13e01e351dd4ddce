//! A new leader finds objects that the metadata do not list.

use super::manifests::is_manifest_put;
use super::{Site, TIERED, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use cluster::tier::CheckAge;
use std::collections::{BTreeMap, BTreeSet};
use tier::Operation;
use wire::ErrorCode;

pub(super) const UNCLEAN: &str = "min.insync.replicas=1 unclean.leader.election.enable=true";

pub(super) type Files = BTreeMap<String, bytes::Bytes>;

pub(super) fn is_among(path: &str, files: &Files) -> bool {
    files.keys().any(|name| path.ends_with(name))
}

pub(super) fn is_data_read(operation: &Operation) -> bool {
    matches!(operation, Operation::Get(path, _) if path.ends_with(".data"))
}

impl Site {
    /// The data objects, by file name.
    pub(super) fn files(&self) -> Files {
        let file =
            |path: String| (path.rsplit('/').next().unwrap().to_owned(), self.store.objects.0[&path].clone());
        self.data_objects().into_iter().map(file).collect()
    }

    pub(super) fn paths(&self, is_wanted: impl Fn(&str) -> bool) -> BTreeSet<String> {
        self.store.objects.0.keys().filter(|path| is_wanted(path)).cloned().collect()
    }

    /// The objects that some work adds.
    pub(super) fn uploaded_by(&mut self, work: impl FnOnce(&mut Self)) -> Files {
        let earlier = self.files();
        work(self);
        let new = Files::from_iter(self.files().into_iter().filter(|(name, _)| !earlier.contains_key(name)));
        assert!(!new.is_empty());
        new
    }

    /// Uploads these records in one round, which never gets its manifest. One more record closes their segment.
    pub(super) fn upload_without_commit(&mut self, count: usize) {
        self.upload_after_pause(count, ["remote.log.copy.disable=true", "remote.log.copy.disable=false"]);
    }

    fn upload_after_pause(&mut self, count: usize, [pause, resume]: [&str; 2]) {
        self.set(ResourceKind::Topic, "t", pause);
        self.stream(count).stream(1).store.fails = Some(is_manifest_put);
        self.set(ResourceKind::Topic, "t", resume);
        self.run(2_000);
    }

    /// Does what `ottla storage gc --apply --discard-unverified` would, for the orphans below the log start offset.
    pub(super) fn delete_orphans(&mut self) {
        let start = self.offset(-2).unwrap();
        self.store.objects.0.retain(|path, content| {
            let entry = tier::parse_data_path(path).and_then(|name| tier::Entry::of_content(name, content));
            entry.is_none_or(|(entry, _)| entry.end.0 > start)
        });
        self.run(65_000);
    }

    pub(super) fn keeps(&self, files: &Files) -> bool {
        let own = self.files();
        files.keys().all(|name| own.contains_key(name))
    }

    /// Returns them by path.
    pub(super) fn remove(&mut self, files: &Files) -> Files {
        self.store.objects.0.extract_if(.., |path, _| is_among(path, files)).collect()
    }

    /// The store loses them and the manifest, and keeps later objects.
    fn loses_next_uploads(&mut self, records: usize, late: Files) {
        let lost = self.uploaded_by(|site| site.stream(records).run(0));
        self.stream(10).expire_locally();
        self.remove(&lost);
        self.store.objects.0.extend(late);
        self.restart_without(|_| false);
        assert_eq!(self.read_all(), Err(ErrorCode::KafkaStorageError));
    }

    /// Broker 3 takes over from broker 2.
    pub(super) fn fail_over(&mut self, fails: Option<fn(&Operation) -> bool>) {
        self.take_down(2);
        (self.store.fails, self.via) = (fails, 3);
        if self.node(3).is_none() {
            self.bring_up(3);
        }
        self.run(20_000);
    }
}

/// Only broker 2 and the returned orphans have the offsets 10 to 29.
pub(super) fn with_lone_leader(settings: &str) -> (Site, Files) {
    let mut site = tiered(3, &[2, 3], &format!("{TIERED} {UNCLEAN} {settings}"));
    site.set(ResourceKind::Broker, "", "ottla.remote.upload.interval.ms=500");
    site.stream(10).take_down(3);
    let orphans = site.uploaded_by(|site| site.upload_without_commit(20));
    (site, orphans)
}

/// Both brokers have the records of the returned orphans.
fn with_interrupted_round() -> (Site, Files) {
    let mut site = tiered(3, &[2, 3], &format!("{TIERED} {UNCLEAN}"));
    let orphans = site.stream(10).uploaded_by(|site| site.upload_without_commit(20));
    (site, orphans)
}

#[test]
fn the_orphans_of_a_clean_failover_are_deleted_as_duplicates() {
    let (mut site, orphans) = with_interrupted_round();
    site.fail_over(None);
    site.has_recovered(0..31);
    assert!(site.files().keys().all(|name| !orphans.contains_key(name)));
}

#[test]
fn the_orphans_of_an_unclean_election_stay_and_are_counted_while_uploads_go_on() {
    for (written, start) in [(0, 0), (25, 0), (25, 35)] {
        let (mut site, orphans) = with_lone_leader("");
        site.fail_over(None);
        site.stream(written).trim(start);
        for _ in 0..2 {
            site.restart(3);
            site.run(70_000);
            assert!(site.keeps(&orphans));
            site.reports(3, &format!("The store has {} orphaned objects", orphans.len()));
            site.reports(3, "`ottla storage gc file:///tier/");
        }
        site.remove(&orphans);
        site.run(70_000);
        site.has_recovered(start..10 + i64::try_from(written).unwrap());
    }
}

#[test]
fn orphans_stay_if_their_offsets_are_deleted_before_the_comparison() {
    let (mut site, orphans) = with_interrupted_round();
    site.trim(31);
    site.fail_over(None);
    site.run(70_000);
    assert!(site.keeps(&orphans));
    site.reports(3, "orphaned objects");
}

#[test]
fn a_corrupt_orphan_stays() {
    let faults: [fn(&mut Vec<u8>); 3] = [|it| it[70] ^= 1, |it| *it.last_mut().unwrap() ^= 1, Vec::clear];
    for corrupt in faults {
        let (mut site, _) = with_interrupted_round();
        let path = site.data_objects().pop().unwrap();
        let mut content = site.store.objects.0[&path].to_vec();
        corrupt(&mut content);
        site.store.objects.0.insert(path.clone(), content.into());
        site.fail_over(None);
        site.run(100_000);
        assert!(site.data_objects().contains(&path));
        site.reports(3, "The store has 1 orphaned objects");
    }
}

#[test]
fn a_hanging_check_delays_no_upload() {
    let (mut site, orphans) = with_interrupted_round();
    site.store.delay = 120_000;
    site.store.is_prompt = Some(|it| !is_data_read(it));
    site.fail_over(None);
    site.stream(25).run(70_000);
    assert!(site.usage(3).tier_end >= 55 && site.keeps(&orphans));
    assert_eq!(site.node(3).unwrap().shared.health.tier_coverage().unwrap().sweep, CheckAge::Unknown);
    site.store.delay = 0;
    site.run(120_000);
    site.has_recovered(0..56);
}

#[test]
fn an_orphan_stays_while_its_committed_copy_cannot_be_read() {
    for is_corrupt in [false, true] {
        let (mut site, orphans) = with_interrupted_round();
        let (orphan, content) = site.remove(&orphans).pop_first().unwrap();
        site.fail_over(None);
        site.expire_locally();
        let twin =
            site.data_objects().into_iter().find(|path| site.store.objects.0[path] == content).unwrap();
        if is_corrupt {
            site.store.corrupt(&twin);
        } else {
            site.store.archived = Some(twin.clone());
        }
        site.store.objects.0.insert(orphan.clone(), content.clone());
        site.run(130_000);
        assert!(site.data_objects().contains(&orphan));
        site.reports(3, if is_corrupt { "is corrupt" } else { "it is away" });
        site.store.objects.0.insert(twin, content);
        site.store.archived = None;
        site.restart(3);
        site.run(130_000);
        site.has_recovered(0..31);
        assert!(!site.data_objects().contains(&orphan));
    }
}

#[test]
fn an_orphan_waits_for_the_upload_of_its_offsets_without_a_finding() {
    let (pause, resume) = ("remote.copy.lag.ms=600000", "remote.copy.lag.ms=0");
    let mut site = tiered(1, &[1], TIERED);
    let orphans = site.stream(10).uploaded_by(|site| site.upload_after_pause(20, [pause, resume]));
    site.set(ResourceKind::Topic, "t", pause);
    site.kill(1, 100);
    site.store.fails = None;
    site.bring_up(1);
    site.run(70_000);
    assert!(site.keeps(&orphans) && site.findings(1) == "[]");
    site.set(ResourceKind::Topic, "t", resume);
    site.run(20_000);
    assert!(site.files().keys().all(|name| !orphans.contains_key(name)));
}

#[test]
fn an_orphan_that_arrives_after_the_takeover_does_not_replace_a_lost_object() {
    let (mut site, orphans) = with_lone_leader("file.delete.delay.ms=3600000");
    let late = site.remove(&orphans);
    site.fail_over(None);
    site.loses_next_uploads(20, late);
    site.reports(3, "records before offset 30 ");
}

#[test]
fn the_log_does_not_continue_an_orphan_of_another_epoch() {
    let (mut site, orphans) = with_lone_leader("");
    let earlier = site.store.objects.0.clone();
    site.remove(&orphans);
    site.fail_over(None);
    site.stream(20).expire_locally();
    site.set(ResourceKind::Topic, "t", "local.retention.ms=-2");
    site.stream(10).store.objects.0 = earlier;
    site.restart(3);
    site.run(30_000);
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.reports(3, "records before offset 30 ");
}

#[test]
fn an_orphan_that_is_about_to_be_deleted_does_not_enter_a_rebuilt_page() {
    let mut site = tiered(1, &[1], &format!("{TIERED} file.delete.delay.ms=100000"));
    let orphans = site.uploaded_by(|site| site.upload_without_commit(60));
    site.kill(1, 100);
    site.store.fails = None;
    site.bring_up(1);
    site.run(10_000);
    site.expire_locally();
    // The leader has the first page in memory.
    let committed =
        site.data_objects().into_iter().filter(|path| path.contains("/0000000002-")).nth(5).unwrap();
    site.store.objects.0.retain(|path, _| !path.ends_with(".page") && *path != committed);
    site.run(300_000);
    assert!(site.keeps(&orphans));
    site.reports(1, "is missing");
}

#[test]
fn without_their_rules_orphans_would_be_lost_or_adopted() {
    assert_caught(Bug::T29, the_orphans_of_an_unclean_election_stay_and_are_counted_while_uploads_go_on);
    assert_caught(Bug::T33, an_orphan_that_arrives_after_the_takeover_does_not_replace_a_lost_object);
}
