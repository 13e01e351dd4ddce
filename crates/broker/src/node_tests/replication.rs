//! Followers, throttles and elections.

use super::requests::create_request;
use super::{Case, Site, Trial, case, check};
use base::Span;
use wire::ErrorCode;

const LEADER_RATE: &str = "leader.replication.throttled.rate=20000";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate=20000";
const LEADERS: &str = "leader.replication.throttled.replicas=*";
const FOLLOWERS: &str = "follower.replication.throttled.replicas=*";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("min.insync.replicas", "2", write_needs_the_follower),
    case("unclean.leader.election.enable", "True", |t| only_stale_replica(t.cluster(3, "", &[2, 3], "")).leader() == Some(3)),
    case("leader.replication.throttled.rate", "20000", |t| copying(t, "", LEADERS).partition().is_moving()),
    case("follower.replication.throttled.rate", "20000", |t| copying(t, "", FOLLOWERS).partition().is_moving()),
    case("leader.replication.throttled.replicas", "0:1", |t| copying(t, LEADER_RATE, "").partition().is_moving()),
    case("follower.replication.throttled.replicas", "0:2", |t| copying(t, FOLLOWER_RATE, "").partition().is_moving()),
    case("replication.quota.window.num replication.quota.window.size.seconds", "60", rate_is_remembered),
    case("replica.fetch.max.bytes replica.fetch.response.max.bytes", "15000", follower_gets_small_responses),
    case("replica.fetch.min.bytes", "100000", |t| pair(t, "").timed(|site| site.fill(3, 10).now()) > 500),
    case("replica.fetch.wait.max.ms", "50", |t| responses_in_five_seconds(pair(t, "")) > 50),
    case("replica.fetch.backoff.ms", "20", follower_retries_often),
    case("replica.lag.time.max.ms", "2000", silent_follower_leaves),
    case("broker.session.timeout.ms", "3000", silent_follower_leaves),
    case("broker.heartbeat.interval.ms", "20000", broker_misses_its_session),
    case("leader.imbalance.check.interval.seconds", "5", |t| preferred_leader_returns(t, "")),
    case("auto.leader.rebalance.enable", "false", |t| !preferred_leader_returns(t, "leader.imbalance.check.interval.seconds=5")),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

fn pair(trial: &Trial, file: &str) -> Site {
    trial.cluster(2, file, &[1, 2], "")
}

fn write_needs_the_follower(trial: &Trial) -> bool {
    let mut site = pair(trial, "");
    site.take_down(2);
    site.write_aged(0, b"", None) == ErrorCode::NotEnoughReplicas as i16
}

/// Of the replicas on nodes 2 and 3, only the one that has missed an acknowledged record is up.
pub(super) fn only_stale_replica(mut site: Site) -> Site {
    site.take_down(3);
    site.via = 2;
    site.fill(1, 10).take_down(2);
    site.bring_up(3);
    site.via = 3;
    site
}

/// Three seconds after a replica was added to a partition of 200 kB.
fn copying(trial: &Trial, file: &str, topic: &str) -> Site {
    let mut site = trial.cluster(2, &format!("{file} replica.fetch.max.bytes=15000"), &[1], topic);
    site.fill(20, 10_000).reassign(&[1, 2]);
    site.run(3_000);
    site
}

fn rate_is_remembered(trial: &Trial) -> bool {
    let mut site = copying(trial, LEADER_RATE, LEADERS);
    site.run(30_000);
    site.node(1).unwrap().shared.throttles.leader.byte_rate(site.time()) > 0
}

fn follower_gets_small_responses(trial: &Trial) -> bool {
    let mut site = trial.cluster(2, "", &[1], "");
    site.fill(10, 10_000).reassign(&[1, 2]);
    site.run(1_000);
    assert_eq!(site.replica(2).end.0, 10);
    site.replicated.iter().all(|bytes| *bytes < 16_000)
}

fn responses_in_five_seconds(mut site: Site) -> usize {
    site.replicated.clear();
    site.run(5_000);
    site.replicated.len()
}

/// The leader of a new partition takes a minute to open it, and the follower does not.
fn follower_retries_often(trial: &Trial) -> bool {
    let mut site = trial.cluster(2, "", &[1], "");
    let usual = std::mem::replace(&mut site.opening_time, Span::from_secs(60));
    site.send(1, 7, &create_request("slow", &[1, 2], ""));
    site.run(100);
    site.kill(2, 100);
    site.opening_time = usual;
    site.bring_up(2);
    responses_in_five_seconds(site) > 50
}

fn silent_follower_leaves(trial: &Trial) -> bool {
    let mut site = pair(trial, "");
    site.stop(2);
    site.write_aged(0, b"", None);
    site.partition().isr.len() == 1
}

fn broker_misses_its_session(trial: &Trial) -> bool {
    let mut site = pair(trial, "");
    site.run(15_000);
    site.has_logged("Broker 2 is fenced")
}

fn preferred_leader_returns(trial: &Trial, file: &str) -> bool {
    let mut site = trial.cluster(2, file, &[2, 1], "");
    site.take_down(2);
    site.bring_up(2);
    site.run(25_000);
    site.leader() == Some(2)
}
