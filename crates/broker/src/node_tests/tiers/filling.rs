//! Disks that fill faster than their records are uploaded.

use super::{FILE, REMOTE, Site, TIERED, batch, produce_request, tiered};
use crate::node_tests::requests::create_request;
use cluster::config::ResourceKind;
use seglog::disk::Disk as _;
use wire::ErrorCode;
use wire::record::BatchMeta;

impl Site {
    fn leave_free(&self, bytes: u64) {
        let space = self.disk(1).space().unwrap();
        self.disk(1).set_capacity(Some(space.total - space.free + bytes));
    }
}

#[test]
fn a_backlog_that_fills_the_disk_is_reported_with_its_cause_before_writes_fail() {
    for (quota, cause) in [(1 << 30, "is open since offset 0"), (100_000, "do not keep up")] {
        let file = format!("{FILE} remote.log.manager.copy.max.bytes.per.second={quota}");
        let mut site = Site::start(&[&file]).with_coordinators();
        site.create("t", &[1], &format!("{TIERED} segment.ms=600000"));
        site.leave_free(100 << 20);
        site.run(500);
        let abort = (quota > 100_000).then(|| site.open_transaction());
        (0..30).for_each(|_| site.fill(1, 1_000_000).run(100));
        assert_eq!(site.findings(1), "[]");
        (0..40).for_each(|_| site.fill(1, 1_000_000).run(400));
        let findings = site.findings(1);
        assert!(findings.contains(cause) && findings.contains("is full in about"), "{findings}");
        assert!(site.node(1).unwrap().shared.health.is_store_failing());
        if let Some(abort) = abort {
            assert_eq!(site.at_coordinator(|site| site.ask(5, &abort)).error_code, 0);
            site.run(5_000);
            assert_eq!(site.findings(1), "[]");
        }
    }
}

#[test]
fn a_raised_quota_applies_at_once() {
    let mut site = tiered(1, &[1], REMOTE);
    let limit = |site: &mut Site, kind: &str, rate: u64| {
        site.set(ResourceKind::Broker, "", &format!("remote.log.manager.{kind}.max.bytes.per.second={rate}"));
    };
    limit(&mut site, "copy", 1);
    limit(&mut site, "fetch", 1);
    assert!(site.stream(30).usage(1).tier_end < 20);
    limit(&mut site, "copy", 1 << 30);
    site.run(5_000);
    assert!(site.usage(1).local_start > 20);
    site.poll(0);
    limit(&mut site, "fetch", 1 << 30);
    assert!(site.timed(|site| site.has_exactly(0..30)) < 5_000);
}

#[test]
fn a_lowered_quota_releases_no_upload() {
    let mut site = tiered(1, &[1], REMOTE);
    site.set(ResourceKind::Broker, "", "remote.log.manager.copy.max.bytes.per.second=10");
    let uploaded = site.stream(30).data_objects();
    site.set(ResourceKind::Broker, "", "remote.log.manager.copy.max.bytes.per.second=1");
    site.run(60_000);
    assert_eq!(site.data_objects(), uploaded);
}

#[test]
fn a_quota_below_one_is_refused() {
    let mut site = tiered(1, &[1], REMOTE);
    for (kind, rate) in [("copy", 0), ("copy", -1), ("fetch", 0), ("fetch", -1)] {
        let setting = format!("remote.log.manager.{kind}.max.bytes.per.second={rate}");
        assert_eq!(site.try_set(ResourceKind::Broker, "", &setting).0, ErrorCode::InvalidRequest as i16);
    }
}

#[test]
fn the_active_segments_of_many_partitions_do_not_fill_a_disk() {
    let mut site = Site::start(&[FILE]);
    let mut create = create_request("t", &[], &format!("{TIERED} segment.ms=600000"));
    (create.topics[0].num_partitions, create.topics[0].replication_factor) = (100, 1);
    assert_eq!(site.ask(7, &create).topics[0].error_code, 0);
    site.run(1_000);
    site.leave_free(40 << 20);
    for index in (0..100).cycle().take(800) {
        let records = batch(BatchMeta::default(), site.now(), b"key", Some(&vec![0; 100_000])).finish();
        let mut request = produce_request(records);
        request.topic_data[0].partition_data[0].index = index;
        assert_eq!(site.ask(9, &request).responses[0].partition_responses[0].error_code, 0);
        site.run(100);
        let space = site.disk(1).space().unwrap();
        assert!(site.usage(1).tier_end > 0 || space.free > space.total / 4, "uploads begin too late");
    }
    site.has_exactly(0..8);
}

#[test]
fn a_filling_disk_drops_uploaded_segments_and_keeps_the_others() {
    let mut site = tiered(1, &[1], &format!("{TIERED} segment.ms=600000"));
    site.leave_free(60 << 20);
    (0..200).for_each(|_| site.fill(1, 500_000).run(500));
    site.store.fails = Some(|_| true);
    let mut written = 200;
    while site.write_aged(0, b"key", Some(&vec![0; 500_000])) == 0 {
        written += 1;
        site.run(1_000);
    }
    assert!(site.log.iter().any(|line| line.contains("is full in")), "{:#?}", site.log);
    site.store.fails = None;
    site.run(70_000);
    site.fill(1, 10).has_exactly(0..written + 1);
}

#[test]
fn a_disk_that_other_data_keeps_above_its_limit_causes_no_tiny_segments() {
    let mut site = tiered(1, &[1], &format!("{TIERED} segment.ms=600000"));
    let ballast = site.disk(1).open("other-data", seglog::disk::OpenMode::Create).unwrap();
    ballast.truncate(300 << 20).unwrap();
    site.leave_free(55 << 20);
    let tier_ends: std::collections::BTreeSet<_> = (0..40)
        .map(|_| {
            site.fill(1, 600_000).run(2_000);
            site.usage(1).tier_end
        })
        .collect();
    assert!((2..=6).contains(&tier_ends.len()) && site.usage(1).local_start > 0, "{tier_ends:?}");
}

#[test]
fn a_hanging_upload_becomes_a_fault_when_the_disk_is_crowded() {
    let mut site = tiered(1, &[1], TIERED);
    site.stream(10).leave_free(100 << 20);
    site.store.delay = 600_000;
    site.stream(10).run(15_000);
    site.reports(1, "is_fault: false, what: \"A request to");
    site.fill(85, 1_000_000).run(5_000);
    site.reports(1, "is_fault: true, what: \"A request to");
}

#[test]
fn a_backlog_is_compared_with_its_own_disk() {
    let file = format!("{FILE} log.dirs=data,second ottla.remote.disk.free.percent=0");
    let mut site = Site::start(&[&format!("{file} remote.log.manager.copy.max.bytes.per.second=1000")]);
    site.create("t", &[1], TIERED);
    assert_eq!(site.move_to("second"), ErrorCode::None);
    site.run(1_000);
    site.set(ResourceKind::Broker, "1", "cordoned.log.dirs=second");
    site.create("u", &[1], TIERED);
    (0..30).for_each(|_| site.fill(1, 1_000_000).run(200));
    for free in (10..20).rev() {
        site.leave_free(free << 20);
        site.run(1_000);
    }
    assert!(!site.findings(1).contains("do not keep up"), "{}", site.findings(1));
}
