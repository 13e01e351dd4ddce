//! The scrubber detects corrupt and archived objects without a consumer.

use super::compaction::compacted;
use super::{REMOTE, Site, TIERED, Trial, tiered};
use base::Span;
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use cluster::tier::CheckAge;
use std::sync::atomic::Ordering;
use tier::Operation;
use wire::ErrorCode;

impl Site {
    fn scrub_every(&mut self, millis: u64) {
        self.set(ResourceKind::Broker, "", &format!("ottla.remote.scrub.interval.ms={millis}"));
    }

    /// One request in so many seconds.
    fn scrub_slowly(&mut self, seconds: u64) {
        self.set(
            ResourceKind::Broker,
            "",
            &format!("ottla.remote.scrub.bytes.per.second={}", (256 << 10) / seconds),
        );
    }

    fn scrub_age(&self) -> CheckAge {
        self.node(1).unwrap().shared.health.tier_coverage().unwrap().scrub
    }

    fn scrubbed_bytes(&self) -> u64 {
        self.node(1).unwrap().shared.counters.remote_scrubbed_bytes.load(Ordering::Relaxed)
    }

    fn flags(&self) -> usize {
        self.store.objects.0.keys().filter(|path| path.ends_with(".suspect")).count()
    }

    #[track_caller]
    fn reports_corrupt(&self, id: usize, path: &str) {
        self.reports(id, &format!("{} is corrupt (offsets", path.split_once('/').unwrap().1));
    }
}

/// A leader without a checkpoint begins a pass.
pub(super) fn finds_corruption(trial: &Trial, restarts: bool) -> bool {
    let mut site = trial.tiered(REMOTE);
    let path = site.stream(20).data_objects().remove(1);
    site.store.corrupt(&path);
    restarts.then(|| site.restart(1));
    site.run(10_000);
    site.findings(1).contains("is corrupt")
}

#[test]
fn corruption_stays_reported_across_failovers_until_it_is_repaired_or_deleted() {
    let mut site = tiered(3, &[2, 3], &format!("{REMOTE} min.insync.replicas=1"));
    let objects = site.stream(60).data_objects();
    let corrupt = [&objects[1], objects.last().unwrap()];
    corrupt.into_iter().for_each(|path| site.store.corrupt(path));
    site.scrub_every(1_000);
    site.run(10_000);
    corrupt.into_iter().for_each(|path| site.reports_corrupt(2, path));
    site.set(ResourceKind::Broker, "", "ottla.remote.scrub.bytes.per.second=0");
    site.take_down(2);
    site.run(30_000);
    corrupt.into_iter().for_each(|path| site.reports_corrupt(3, path));
    site.store.corrupt(corrupt[1]);
    site.run(130_000);
    assert_eq!(site.flags(), 1);
    site.reports_corrupt(3, corrupt[0]);
    site.bring_up(2);
    site.run(10_000);
    site.via = 3;
    site.trim(30);
    site.run(70_000);
    assert_eq!((site.flags(), &*site.findings(3)), (0, "[]"));
}

#[test]
fn what_a_consumer_has_found_outlasts_a_restart() {
    let mut site = tiered(1, &[1], REMOTE);
    site.set(ResourceKind::Broker, "", "ottla.remote.scrub.bytes.per.second=0");
    let path = site.stream(30).data_objects().remove(1);
    site.store.corrupt(&path);
    assert_eq!(site.read_all(), Err(ErrorCode::KafkaStorageError));
    site.run(1_000);
    site.restart(1);
    site.run(5_000);
    site.reports_corrupt(1, &path);
}

#[test]
fn a_leader_replaces_what_a_former_replica_cannot_put_back() {
    let mut site = tiered(2, &[1, 2], TIERED);
    site.set(ResourceKind::Broker, "", "ottla.remote.scrub.bytes.per.second=0");
    let path = site.stream(20).data_objects().remove(0);
    site.store.corrupt(&path);
    site.disk(2).flip_bit("t-0/00000000000000000000.log", 500 * 8).unwrap();
    site.reassign(&[1]);
    site.run(140_000);
    assert!(!site.data_objects().contains(&path));
    assert_eq!((site.flags(), &*site.findings(2)), (0, "[]"));
}

#[test]
fn an_object_that_is_put_back_with_other_content_stays_reported() {
    let mut site = tiered(1, &[1], REMOTE);
    let path = site.stream(30).data_objects().remove(1);
    site.store.corrupt(&path);
    let content = site.store.objects.0.remove(&path).unwrap();
    site.run(70_000);
    site.store.objects.0.insert(path.clone(), content);
    site.run(40_000);
    site.reports_corrupt(1, &path);
}

#[test]
fn an_archived_object_is_a_fault_also_if_it_is_not_the_oldest() {
    for key in ["ottla.remote.scrub.interval.ms", "ottla.remote.sweep.interval.ms"] {
        let mut site = tiered(1, &[1], REMOTE);
        site.store.archived = Some(site.stream(30).data_objects().remove(2));
        site.set(ResourceKind::Broker, "", &format!("{key}=1000"));
        site.run(100_000);
        site.set(ResourceKind::Broker, "", &format!("{key}=60000"));
        site.restart(1);
        site.run(5_000);
        site.reports(1, "is_fault: true, what: \"Consumers cannot read the remote records of t-0: offsets");
        site.store.archived = None;
        site.run(10_000);
        assert_eq!((site.flags(), &*site.findings(1)), (0, "[]"));
    }
}

#[test]
fn a_pass_continues_after_restarts_and_is_not_repeated() {
    let mut site = tiered(1, &[1], REMOTE);
    assert!(site.stream(60).data_objects().len() > 10);
    site.scrub_slowly(16);
    let mut restarts = 0;
    while restarts == 0 || site.scrub_age() == CheckAge::Unknown {
        site.restart(1);
        site.run(70_000);
        restarts += 1;
        assert!(restarts < 12);
    }
    site.restart(1);
    site.run(70_000);
    assert!(restarts > 2 && site.scrubbed_bytes() == 0);
    let seconds = |count| CheckAge::Known(Span::from_secs(count));
    assert!((seconds(70 * restarts)..seconds(70 * restarts + 140)).contains(&site.scrub_age()));

    let checkpoint = site.store.objects.0.keys().find(|path| path.ends_with("/scrub")).unwrap().clone();
    site.store.corrupt(&checkpoint);
    site.restart(1);
    site.run(30_000);
    assert!(site.scrubbed_bytes() > 0 && site.findings(1) == "[]");
    site.store.archived = Some(checkpoint);
    site.restart(1);
    site.run(80_000);
    assert!(site.scrubbed_bytes() > 0 && site.findings(1) == "[]");
}

#[test]
fn a_pass_that_exceeds_its_interval_is_a_warning() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(30).scrub_slowly(100_000);
    site.scrub_every(1_000);
    site.run(610_000);
    site.reports(1, "is_fault: false, what: \"Scrubbing the objects of t-0 takes longer");
    site.scrub_slowly(1);
    site.run(30_000);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn outages_and_compaction_are_no_losses() {
    let mut site = compacted();
    site.scrub_every(1_000);
    site.store.delay = 200;
    for round in 0..3 {
        (0..40).for_each(|key| site.put(key / 2, true));
        site.run(30_000);
        site.store.fails = (round == 0).then_some(|operation| matches!(operation, Operation::Scan(_)));
        site.store.hidden_from = (round == 1).then_some(1);
        site.run(30_000);
        assert!(site.flags() <= 1);
        (site.store.fails, site.store.hidden_from) = (None, None);
    }
    site.run(70_000);
    assert_eq!((site.flags(), &*site.findings(1)), (0, "[]"));
    assert!(site.scrubbed_bytes() > 0 && !site.has_logged("delete-records"), "{:#?}", site.log);
}

#[test]
fn a_new_leader_claims_no_sweep_before_it_reports_a_flagged_object() {
    let mut site = tiered(1, &[1], REMOTE);
    let path = site.stream(30).data_objects().remove(1);
    site.store.corrupt(&path);
    assert!(site.read_all().is_err());
    site.run(10_000);
    site.store.delay = 700;
    site.restart(1);
    for _ in 0..300 {
        site.run(100);
        assert!(site.sweep_age() == Some(CheckAge::Unknown) || site.findings(1).contains("is corrupt"));
    }
    site.reports(1, "is corrupt");
}

#[test]
fn without_its_rule_the_scrubber_would_miss_corruption() {
    assert_caught(Bug::T32, corruption_stays_reported_across_failovers_until_it_is_repaired_or_deleted);
}
