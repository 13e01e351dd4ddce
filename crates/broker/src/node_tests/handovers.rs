//! Planned changes of the leader while a client writes with `acks=1`. Node 1 is the controller, and has no replica.

use super::Site;
use super::requests::{batch, produce_request};
use crate::owner::Owner;
use crate::owner::effects::Input;
use crate::owner::mail::{Mail, MetadataMail};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;
use wire::ErrorCode;
use wire::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use wire::produce::ProduceRequest;
use wire::record::BatchMeta;

/// A follower gets one batch for each fetch, so it needs many round trips for a burst.
const FILE: &str = "ottla.balancer.enable=false replica.fetch.max.bytes=1";
const BURST: usize = 200;

fn led_by_node_2() -> Site {
    let mut site = Site::start(&[FILE; 4]);
    site.create("t", &[2, 3, 4], "");
    site.run(1_000);
    site
}

/// Sends writes to node 2 all at once. Returns how many it acknowledges.
fn burst(site: &mut Site) -> i32 {
    let records = batch(BatchMeta::default(), site.now(), b"key", Some(b"value")).finish();
    let request = ProduceRequest { acks: 1, ..produce_request(records) };
    let connections: Vec<_> = (0..BURST).map(|_| site.send(2, 9, &request)).collect();
    let mut acknowledged = 0;
    for connection in connections {
        let response = site.await_response::<ProduceRequest>(2, 9, connection);
        let code = ErrorCode::from_code(response.responses[0].partition_responses[0].error_code);
        assert!([ErrorCode::None, ErrorCode::NotLeaderOrFollower].contains(&code), "{code}");
        acknowledged += i32::from(code == ErrorCode::None);
    }
    acknowledged
}

/// The next leader has exactly the records that were acknowledged before and during the handover that `begin` starts.
fn assert_lossless(mut site: Site, begin: fn(&mut Site)) {
    let mut acknowledged = burst(&mut site);
    assert!(site.replica(3).end.0 < i64::from(acknowledged) / 2, "the follower has to lag");
    begin(&mut site);
    for _ in 0..3 {
        site.run(5);
        acknowledged += burst(&mut site);
    }
    site.run(5_000);
    assert_eq!(
        (site.leader(), site.partition().successor, site.partition().is_moving()),
        (Some(3), None, false)
    );
    site.via = 3;
    assert_eq!(site.count(), acknowledged);
}

fn elect_node_3(site: &mut Site) {
    site.reassign(&[3, 2, 4]);
    let topic = TopicPartitions { topic: "t".into(), partitions: vec![0], ..Default::default() };
    let response =
        site.ask(2, &ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() });
    assert_eq!(response.replica_election_results[0].partition_result[0].error_code, 0);
}

#[test]
fn a_shutdown_loses_no_acknowledged_record() {
    assert_lossless(led_by_node_2(), |site| {
        site.deliver(2, Owner::Metadata, Input::Mail(Mail::Metadata(MetadataMail::ControlledShutdown)));
    });
}

#[test]
fn a_preferred_election_loses_no_acknowledged_record() {
    assert_lossless(led_by_node_2(), elect_node_3);
}

#[test]
fn a_reassignment_loses_no_acknowledged_record() {
    assert_lossless(led_by_node_2(), |site| site.reassign(&[3, 4]));
}

#[test]
fn a_demotion_by_hand_loses_no_acknowledged_record() {
    assert_lossless(led_by_node_2(), |site| {
        site.set(ResourceKind::Broker, "2", &format!("{}=true", cluster::config::DEMOTED_KEY));
    });
}

#[test]
fn a_leader_refuses_writes_that_its_successor_may_not_get() {
    let mut site = led_by_node_2();
    burst(&mut site);
    elect_node_3(&mut site);
    site.run(5);
    assert_eq!((site.leader(), burst(&mut site)), (Some(2), 0));
}

#[test]
fn without_their_rules_handovers_would_lose_acknowledged_records() {
    assert_caught(Bug::A29, a_preferred_election_loses_no_acknowledged_record);
    assert_caught(Bug::A29, a_reassignment_loses_no_acknowledged_record);
    assert_caught(Bug::A30, a_shutdown_loses_no_acknowledged_record);
    assert_caught(Bug::A31, a_leader_refuses_writes_that_its_successor_may_not_get);
}

#[test]
fn a_reassignment_ends_although_the_leader_fails_during_the_handover() {
    let mut site = led_by_node_2();
    site.stop(2);
    site.reassign(&[3, 4]);
    site.run(100);
    assert_eq!(site.leader(), Some(2));
    site.run(11_000);
    let state = site.partition();
    assert_eq!((site.leader(), state.successor, state.replicas.len()), (Some(3), None, 2));
}
