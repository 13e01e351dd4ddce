//! Streams groups.

use super::coordinators::{ready, rejects};
use super::{Case, Site, Trial, case, check};
use wire::ErrorCode;
use wire::streams_group_describe::{DescribedGroup, StreamsGroupDescribeRequest};
use wire::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, Subtopology, TopicInfo, Topology,
};

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("group.streams.max.assignment.interval.ms", "2000", |t| rejects(t, "streams.assignment.interval.ms=3000")),
    case("group.streams.min.assignment.interval.ms", "500", |t| rejects(t, "streams.assignment.interval.ms=100")),
    case("group.streams.max.heartbeat.interval.ms", "6000", |t| rejects(t, "streams.heartbeat.interval.ms=7000")),
    case("group.streams.min.heartbeat.interval.ms", "100", |t| !rejects(t, "streams.heartbeat.interval.ms=100")),
    case("group.streams.max.session.timeout.ms", "300000", |t| !rejects(t, "streams.session.timeout.ms=300000")),
    case("group.streams.min.session.timeout.ms", "9000", |t| !rejects(t, "streams.session.timeout.ms=9000")),
    case("streams.assignment.interval.ms group.streams.assignment.interval.ms", "15000", assignment_is_delayed),
    case("streams.heartbeat.interval.ms group.streams.heartbeat.interval.ms", "20", |t| join(&mut ready(t, "group.streams.min.heartbeat.interval.ms=1"), "a").heartbeat_interval_ms == 20),
    case("streams.session.timeout.ms group.streams.session.timeout.ms", "60000", silent_member_stays),
    case("group.streams.max.size", "1", |t| join(&mut with_member(t), "b").error_code == ErrorCode::GroupMaxSizeReached as i16),
    case("group.streams.max.standby.replicas", "3", |t| !rejects(t, "streams.num.standby.replicas=3")),
    case("streams.num.standby.replicas group.streams.num.standby.replicas", "1", second_member_gets_a_standby_task),
    case("streams.initial.rebalance.delay.ms group.streams.initial.rebalance.delay.ms", "0", first_member_gets_its_task_early),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

fn with_member(trial: &Trial) -> Site {
    let mut site = ready(trial, "");
    assert_eq!(join(&mut site, "a").error_code, 0);
    site.run(3_500);
    join(&mut site, "a");
    site
}

fn describe(site: &mut Site) -> DescribedGroup {
    site.ask(1, &StreamsGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() })
        .groups
        .remove(0)
}

fn assignment_is_delayed(trial: &Trial) -> bool {
    let mut site = with_member(trial);
    site.run(1_500);
    join(&mut site, "b");
    let group = describe(&mut site);
    group.assignment_epoch < group.group_epoch
}

fn silent_member_stays(trial: &Trial) -> bool {
    let mut site = with_member(trial);
    site.run(55_000);
    !describe(&mut site).members.is_empty()
}

/// With one stateful task.
fn join(site: &mut Site, member: &str) -> StreamsGroupHeartbeatResponse {
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["t".into()],
        state_changelog_topics: vec![TopicInfo { name: "g-changelog".into(), ..Default::default() }],
        ..Default::default()
    };
    let request = StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.into(),
        process_id: Some(member.into()),
        rebalance_timeout_ms: 300_000,
        topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    site.ask(0, &request)
}

fn second_member_gets_a_standby_task(trial: &Trial) -> bool {
    let mut site = with_member(trial);
    site.run(1_500);
    join(&mut site, "b").standby_tasks.is_some_and(|tasks| tasks.len() == 1)
}

fn first_member_gets_its_task_early(trial: &Trial) -> bool {
    let mut site = ready(trial, "");
    join(&mut site, "a");
    site.run(1_500);
    join(&mut site, "a").active_tasks.is_some_and(|tasks| tasks.len() == 1)
}
