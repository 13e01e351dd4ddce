//! Demotions, wrong clocks, and followers and coordinators that are half broken.

use super::coordinators::commit;
use super::{Case, Site, Trial, case, check};
use crate::health::{Check, Standing};
use crate::test_cluster::TestCluster;
use crate::{Lane, Owner};
use base::plant::{self, Bug};
use base::{BrokerId, Timestamp};
use cluster::config::ResourceKind;
use wire::ErrorCode;
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::offset_fetch::OffsetFetchRequest;

const DAY: i64 = 86_400_000;

#[rustfmt::skip]
const CASES: &[Case] = &[
    case("ottla.auto.demotion.enable", "false", leads_with_a_wrong_clock),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

fn leads_with_a_wrong_clock(trial: &Trial) -> bool {
    let mut site = trial.cluster(3, "", &[2, 3, 1], "");
    site.clock_offsets.insert(2, -DAY);
    site.run(10_000);
    site.leader() == Some(2)
}

fn has_finding(site: &Site, node: usize, check: Check) -> bool {
    site.node(node).unwrap().shared.health.findings().iter().any(|(own, _)| *own == check)
}

/// The scenario returns true, and false with the bug.
fn depends_on(bug: Bug, scenario: fn() -> bool) {
    assert!(scenario());
    plant::arm(Some(bug));
    let holds = scenario();
    plant::arm(None);
    assert!(!holds, "{bug:?} is not caught");
}

#[test]
fn a_demoted_broker_leads_only_as_the_last_in_sync_replica() {
    let mut site = Site::start(&["leader.imbalance.check.interval.seconds=1"; 3]);
    site.create("t", &[2, 3], "");
    site.set(ResourceKind::Broker, "2", "ottla.demoted=true");
    let demoted = site.partition().clone();
    assert_eq!((site.leader(), demoted.isr.len()), (Some(3), 2));
    site.run(20_000);
    assert_eq!(*site.partition(), demoted, "no balancer undoes it");
    site.take_down(2);
    site.bring_up(2);
    site.take_down(3);
    assert_eq!(site.leader(), Some(2));
    site.bring_up(3);
    assert_eq!(site.leader(), Some(3));
    assert!(!site.has_logged("Unclean"));
    site.create("new", &[2, 1], "");
    assert_eq!(site.image().topic("new").unwrap().partitions[0].leader, Some(BrokerId(1)));
    let topic = CreatableTopic {
        name: "single".into(),
        num_partitions: 4,
        replication_factor: 1,
        ..Default::default()
    };
    site.ask(7, &CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() });
    assert!(site.image().topic("single").unwrap().partitions.iter().all(|it| !it.is_on(BrokerId(2))));
    site.set(ResourceKind::Broker, "2", "ottla.demoted=false");
    assert_eq!(site.leader(), Some(2));
}

#[test]
fn a_degraded_broker_stays_out_of_the_isr_until_it_is_needed_or_has_recovered() {
    let mut site = Site::start(&[""; 3]);
    site.create("t", &[2, 1, 3], "");
    site.set(ResourceKind::Broker, "2", "ottla.degraded=slow-disk");
    site.fill(3, 100).run(1_000);
    assert_eq!((site.leader(), &site.partition().isr[..]), (Some(1), &[1, 3].map(BrokerId)[..]));
    site.kill(3, 100);
    site.run(1_000);
    assert_eq!((site.leader(), &site.partition().isr[..]), (Some(1), &[2, 1].map(BrokerId)[..]));
    site.run(30_000);
    assert_eq!(site.leader(), Some(2));
}

#[test]
fn a_broker_with_a_full_disk_hands_its_leaderships_over_until_it_has_space() {
    depends_on(Bug::I20, || {
        let mut site = Site::start(&[""; 3]);
        site.create("t", &[2, 1, 3], "min.insync.replicas=2");
        site.via = 2;
        site.disk(2).set_capacity(Some(4 << 20));
        let write = |site: &mut Site| site.write_aged(0, b"k", Some(&vec![7; 500_000]));
        assert!((0..9).any(|_| write(&mut site) == ErrorCode::KafkaStorageError.code()));
        site.run(12_000);
        if site.leader() != Some(1) {
            return false;
        }
        site.via = 1;
        assert!(site.timed(|site| assert_eq!(write(site), 0)) < 1_000, "the full follower delays no write");
        assert_eq!(site.node(2).unwrap().shared.health.board.status().standing, Standing::Connected);
        site.run(60_000);
        assert_eq!(site.partition().isr, [1, 3].map(BrokerId));
        site.disk(2).set_capacity(None);
        site.run(40_000);
        (site.leader(), site.replica(2).end) == (Some(2), site.replica(1).end)
    });
}

#[test]
fn a_follower_that_has_stopped_fetching_stays_out_of_the_isr() {
    depends_on(Bug::I2, || {
        let mut site = Site::start(&["replica.lag.time.max.ms=2000"; 2]);
        site.create("t", &[1, 2], "min.insync.replicas=2");
        site.fill(1, 100).run(100);
        site.deaf.insert((2, Owner::Replication));
        assert_ne!(site.write_aged(0, b"k", None), 0);
        site.wait("the ISR shrinks", |it| it.log.iter().any(|line| line.ends_with("in-sync replicas are 1")));
        let shrunk = site.partition().clone();
        site.run(10_000);
        shrunk.isr.len() == 1 && *site.partition() == shrunk
    });
}

#[test]
fn the_lag_of_an_idle_partition_begins_with_its_next_record() {
    let mut site = Site::start(&["replica.lag.time.max.ms=4000"; 2]);
    site.create("t", &[1, 2], "");
    site.fill(1, 100).run(21_000);
    site.deaf.insert((2, Owner::Replication));
    let batch = super::requests::batch(Default::default(), site.now(), b"k", None).finish();
    site.send(1, 9, &super::requests::produce_request(batch));
    site.run(1_900);
    assert_eq!(site.partition().isr.len(), 2);
    site.run(5_000);
    assert_eq!(site.partition().isr.len(), 1);
}

fn with_corrupt_offsets() -> Site {
    let mut site = Site::start(&["ottla.balancer.enable=false"; 3]).with_coordinators();
    site.create("t", &[1], "");
    site.via = coordinator(&site);
    (0..20).for_each(|_| assert_eq!(commit(&mut site, 1_000), 0));
    let leader = site.via.to_string();
    site.set(ResourceKind::Broker, &leader, "ottla.demoted=true");
    site.run(500);
    site.disk(site.via).flip_bit("__consumer_offsets-0/00000000000000000000.log", 500 * 8).unwrap();
    site
}

fn coordinator(site: &Site) -> usize {
    let leader = site.image().topic(cluster::OFFSETS_TOPIC).unwrap().partitions[0].leader;
    usize::try_from(leader.unwrap().0).unwrap()
}

#[test]
fn a_coordinator_with_a_corrupt_replica_moves_to_an_intact_one() {
    depends_on(Bug::I9, || {
        let mut site = with_corrupt_offsets();
        let corrupt = site.via;
        site.set(ResourceKind::Broker, &corrupt.to_string(), "ottla.demoted=false");
        site.run(3_000);
        assert!(site.has_logged("load failed"), "{:#?}", site.log);
        site.via = coordinator(&site);
        let serves = commit(&mut site, 1) == 0;
        assert_eq!(has_finding(&site, corrupt, Check::Coordinators), !serves);
        serves
    });
}

#[test]
fn retention_goes_on_by_size_and_by_the_earlier_time_after_a_clock_step() {
    let mut site = Site::start(&["log.retention.check.interval.ms=1000"]);
    site.create("t", &[1], "retention.ms=60000 retention.bytes=1048576 segment.bytes=1048576");
    site.clock_offsets.insert(1, 120_000);
    site.fill(50, 100_000).run(5_000);
    assert!((10..=21).contains(&(50 - site.replica(1).start.0)), "{:?}", site.replica(1));
    assert!(has_finding(&site, 1, Check::Clock));
    site.run(60_000);
    assert_eq!(site.replica(1).start.0, 50);
}

#[test]
fn records_that_were_copied_under_a_slow_clock_do_not_expire_when_it_is_corrected() {
    let mut site = Site::start(&["log.retention.check.interval.ms=1000"; 3]);
    site.create("t", &[1, 2, 3], "");
    site.clock_offsets.insert(2, -10 * DAY);
    site.disk(2).set_clock(Timestamp(site.now() - 10 * DAY));
    site.fill(3, 100).run(1_000);
    site.clock_offsets.clear();
    site.run(5_000);
    assert_eq!(site.replica(2).start.0, 0);
}

#[test]
fn an_offset_that_was_committed_under_a_slow_clock_does_not_expire_at_the_next_coordinator() {
    let mut site = Site::start(&["offsets.retention.check.interval.ms=1000"; 3]).with_coordinators();
    site.create("t", &[1], "");
    site.run(3_000);
    let slow = coordinator(&site);
    site.via = slow;
    site.clock_offsets.insert(slow, -10 * DAY);
    assert_eq!(commit(&mut site, 0), 0);
    site.run(15_000);
    site.via = coordinator(&site);
    assert_ne!(site.via, slow);
    let request = OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() };
    assert_eq!(site.ask(7, &request).topics.len(), 1);
}

#[test]
fn a_node_without_a_quorum_serves_reads_and_is_unready_only_if_the_others_may_run() {
    for (is_killed, standing) in [(true, Standing::Refused), (false, Standing::Isolated)] {
        let mut site = Site::start(&[""; 3]);
        site.create("t", &[3, 1, 2], "");
        site.via = 3;
        site.run(3_000);
        site.fill(2, 100);
        [1, 2].into_iter().for_each(|id| if is_killed { site.kill(id, 100) } else { site.stop(id) });
        site.run(15_000);
        assert_eq!(site.node(3).unwrap().shared.health.board.status().standing, standing);
        assert!(has_finding(&site, 3, Check::Quorum));
        assert_eq!((site.count(), site.look_up("t").topics[0].partitions[0].leader_id), (2, 3));
        assert_eq!(site.write_aged(0, b"k", None), ErrorCode::NotLeaderOrFollower.code());
        assert_eq!(standing.unreadiness().is_none(), is_killed);
    }
}

#[test]
fn a_controller_without_a_majority_steps_down() {
    depends_on(Bug::E3, || {
        let mut cluster = TestCluster::new(3, &[]);
        cluster.all_serve();
        let controller = cluster.controller().unwrap();
        (1..=3).filter(|id| *id != controller).for_each(|id| cluster.stop(id));
        cluster.run(3_000);
        cluster.controller().is_none()
    });
}

#[test]
fn a_corrupt_replica_is_kept_while_it_counts_as_complete() {
    depends_on(Bug::E11, || {
        let mut site = Site::start(&["ottla.scrub.interval.ms=1000"; 2]);
        site.create("t", &[1, 2], "");
        site.fill(3, 1_000).take_down(2);
        site.disk(1).flip_bit("t-0/00000000000000000000.log", 1_500 * 8).unwrap();
        site.run(3_000);
        site.reassign(&[2, 1]);
        site.run(3_000);
        site.node(1).unwrap().view().replicas.values().any(|replica| replica.extent().1.0 == 3)
    });
}

/// Sends the controller a change of the metadata without waiting for it, and returns the controller.
fn begin_change(site: &mut Site) -> usize {
    let topic =
        CreatableTopic { name: "new".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    let controller = site.controller().unwrap();
    site.send(
        controller,
        7,
        &CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, ..Default::default() },
    );
    controller
}

#[test]
fn a_controller_outlasts_slow_writes_on_all_voters() {
    depends_on(Bug::I10, || {
        let mut site = Site::of_voters("");
        site.slow_lanes.extend((1..=3).map(|id| (id, Lane::Metadata, 4_000)));
        let controller = begin_change(&mut site);
        site.run(4_500);
        site.controller() == Some(controller) && site.image().topic("new").is_some()
    });
}

#[test]
fn no_broker_is_fenced_while_its_heartbeat_waits_for_a_slow_commit() {
    let mut site = Site::of_voters("");
    site.create("t", &[1, 2, 3], "");
    site.run(1_000);
    site.slow_lanes.extend((1..=3).flat_map(|id| [(id, Lane::Flush, 3_000), (id, Lane::Metadata, 15_000)]));
    site.run(8_000);
    let (before, controller) = (site.partition().clone(), begin_change(&mut site));
    site.run(40_000);
    assert_eq!((site.partition(), site.controller()), (&before, Some(controller)));
    assert!(site.image().topic("new").is_some());
}

#[test]
fn a_controller_whose_write_is_stalled_is_replaced_without_a_demotion() {
    let mut site = Site::of_voters("ottla.auto.demotion.enable=false");
    let stalled = begin_change(&mut site);
    site.slow_lanes.push((stalled, Lane::Metadata, 900_000));
    site.run(9_000);
    assert!(site.controller().is_some_and(|id| id != stalled));
}

#[test]
fn a_controller_is_elected_although_votes_take_longer_than_the_election_timeout() {
    depends_on(Bug::I11, || {
        [[2_500, 2_500], [6_000, 6_000], [1, 6_000], [6_000, 1]].into_iter().all(|millis| {
            let mut site = Site::of_voters("");
            let killed = site.controller().unwrap();
            let others = (1..=3).filter(|id| *id != killed);
            site.slow_lanes.extend(others.zip(millis).map(|(id, millis)| (id, Lane::Metadata, millis)));
            site.kill(killed, 100);
            site.run(50_000);
            assert!(!site.has_logged("cluster recover"));
            site.controller().is_some()
        })
    });
}

/// The smallest ISR while the flushes of a leader and its two followers take so many milliseconds.
fn least_isr_with_flushes_of(millis: [u64; 3], topic: &str) -> usize {
    let mut site = Site::of_voters("replica.lag.time.max.ms=2000");
    site.create("t", &[1, 2, 3], topic);
    site.fill(1, 100).run(1_000);
    site.slow_lanes.extend((1..).zip(millis).map(|(id, millis)| (id, Lane::Flush, millis)));
    site.run(10_000);
    let sizes = (0..60).map(|_| {
        let batch = super::requests::batch(Default::default(), site.now(), b"k", None).finish();
        site.send(1, 9, &super::requests::produce_request(batch));
        site.run(250);
        site.partition().isr.len()
    });
    sizes.min().unwrap()
}

#[test]
fn a_slow_follower_stays_in_an_isr_that_needs_it() {
    depends_on(Bug::I12, || least_isr_with_flushes_of([1, 4_000, 4_000], "min.insync.replicas=1") == 2);
    assert_eq!(least_isr_with_flushes_of([4_000; 3], "min.insync.replicas=3"), 3);
    assert_eq!(least_isr_with_flushes_of([900_000; 3], "min.insync.replicas=1"), 2);
    assert_eq!(least_isr_with_flushes_of([1, 900_000, 900_000], "min.insync.replicas=1"), 1);
}

#[test]
fn a_starting_broker_does_not_answer_from_outdated_metadata() {
    let mut site = Site::start(&["", "process.roles=broker"]);
    site.take_down(2);
    site.create("t", &[1], "");
    site.kill(1, 100);
    crate::test_cluster::TestCluster::start(&mut site, 2);
    site.run(1_000);
    let request = wire::metadata::MetadataRequest { topics: None, ..Default::default() };
    let asked =
        [site.send(2, 0, &wire::api_versions::ApiVersionsRequest::default()), site.send(2, 12, &request)];
    site.run(1_000);
    assert_eq!(asked.map(|conn| site.has_response(2, conn)), [true, false]);
    site.bring_up(1);
    site.all_serve();
    assert_eq!(site.call(2, 12, &request).topics.len(), 1);
}

#[test]
fn without_the_rule_a_starting_broker_would_answer() {
    base::plant::assert_caught(
        base::plant::Bug::I8,
        a_starting_broker_does_not_answer_from_outdated_metadata,
    );
}
