//! The gateway in whole clusters.

use crate::owner::Owner;
use crate::owner::effects::Input;
use crate::owner::mail::{GatewayCall, GatewayError, GatewayMail, Mail, Target};
use crate::security::caller::{Caller, Principal};
use crate::test_cluster::TestCluster;
use base::{BrokerId, Span};
use std::sync::{Arc, Mutex};
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::describe_groups::DescribeGroupsRequest;
use wire::describe_log_dirs::DescribeLogDirsRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};
use wire::{Records, Request};

const TIMEOUT: Span = Span::from_secs(5);

fn caller() -> Arc<Caller> {
    let principal = Principal::user("jana");
    Arc::new(Caller { principal, ..Caller::new([10, 0, 0, 9].into(), "HTTP".into()) })
}

fn call<R: Request + Send + 'static>(
    cluster: &mut TestCluster,
    at: usize,
    target: Target,
    request: R,
) -> Result<R::Response, GatewayError> {
    call_as(cluster, (at, caller()), target, request)
}

/// Sends a request of a client through the gateway of a node.
pub(crate) fn call_as<R: Request + Send + 'static>(
    cluster: &mut TestCluster,
    (at, caller): (usize, Arc<Caller>),
    target: Target,
    request: R,
) -> Result<R::Response, GatewayError> {
    let slot = Arc::new(Mutex::new(None));
    let own = slot.clone();
    let callback = move |response| *own.lock().unwrap() = Some(response);
    let call = GatewayCall::new(target, caller, request, TIMEOUT, callback);
    cluster.deliver(at, Owner::Gateway, Input::Mail(Mail::Gateway(GatewayMail::Call(call))));
    cluster.wait(R::KEY.name(), |_| slot.lock().unwrap().is_some());
    let response = slot.lock().unwrap().take().unwrap();
    response.map(|response| response.decode::<R>().unwrap())
}

fn broker(id: usize) -> Target {
    Target::Broker(BrokerId(i32::try_from(id).unwrap()))
}

fn cluster_with_topic() -> (TestCluster, usize) {
    let mut cluster = TestCluster::new(3, &[]);
    cluster.all_serve();
    let topic =
        CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 3, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() };
    let other = (1..=3).find(|id| Some(*id) != cluster.controller()).unwrap();
    let response = call(&mut cluster, other, Target::Own, request).unwrap();
    assert_eq!(response.topics[0].error_code, 0, "{response:?}");
    cluster.run(500);
    let view = cluster.node(1).unwrap().latest_view.lock().unwrap().clone();
    let leader = view.image.topic("t").unwrap().partitions[0].leader.unwrap();
    (cluster, usize::try_from(leader.0).unwrap())
}

#[test]
fn every_node_sends_requests_to_every_broker() {
    let (mut cluster, leader) = cluster_with_topic();
    let id = cluster.node(1).unwrap().latest_view.lock().unwrap().image.topic("t").unwrap().id;
    let mut batch = BatchBuilder::new(BatchMeta::default());
    batch.push(&RecordFields { timestamp: 9, value: Some(b"hello"), ..Default::default() });
    let records = Some(Records::Bytes(batch.finish().into()));
    let partition_data = vec![PartitionProduceData { index: 0, records, ..Default::default() }];
    let topic_data =
        vec![TopicProduceData { name: "t".into(), topic_id: id.0, partition_data, ..Default::default() }];
    let produce = ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() };
    let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
    let topics =
        vec![ListOffsetsTopic { name: "t".into(), partitions: vec![partition], ..Default::default() }];
    let list = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topics = vec![FetchTopic {
        topic: "t".into(),
        topic_id: id.0,
        partitions: vec![partition],
        ..Default::default()
    }];
    let fetch = FetchRequest { max_bytes: 1 << 20, session_epoch: -1, topics, ..Default::default() };
    for at in 1..=3 {
        let response = call(&mut cluster, at, broker(leader), produce.clone()).unwrap();
        let produced = &response.responses[0].partition_responses[0];
        assert_eq!(produced.error_code, 0, "{response:?}");
        let response = call(&mut cluster, at, broker(leader), list.clone()).unwrap();
        assert_eq!(response.topics[0].partitions[0].offset, produced.base_offset + 1);
        let response = call(&mut cluster, at, broker(leader), fetch.clone()).unwrap();
        let fetched = response.responses[0].partitions[0].records.as_ref().unwrap();
        assert!(fetched.len() > 60 * at, "{response:?}");
        for to in 1..=3 {
            let response = call(&mut cluster, at, broker(to), DescribeLogDirsRequest::default()).unwrap();
            assert_eq!(response.results[0].error_code, 0);
        }
        let groups = DescribeGroupsRequest { groups: vec!["g".into()], ..Default::default() };
        let response = call(&mut cluster, at, Target::Group("g".into()), groups).unwrap();
        assert_eq!(response.groups.len(), 1);
    }
}

#[test]
fn brokers_that_do_not_respond_are_named() {
    let (mut cluster, _) = cluster_with_topic();
    let ask = |cluster: &mut TestCluster, to| {
        call(cluster, 1, broker(to), DescribeLogDirsRequest::default()).map(|response| response.error_code)
    };
    assert_eq!(ask(&mut cluster, 3), Ok(0));
    cluster.stop(3);
    let before = cluster.time();
    assert_eq!(ask(&mut cluster, 3), Err(GatewayError::Unavailable(BrokerId(3))));
    assert!(cluster.time().since(before) < TIMEOUT + Span::from_millis(10));
    cluster.kill(2, 100);
    assert_eq!(ask(&mut cluster, 2), Err(GatewayError::Unavailable(BrokerId(2))));
    assert_eq!(ask(&mut cluster, 9), Err(GatewayError::Unavailable(BrokerId(9))));
    assert_eq!(ask(&mut cluster, 1), Ok(0));
}
