//! Requests that wait instead of getting a retriable error (`docs/internals/design/requests.md`): the effect,
//! the bounds and the order.

use crate::node::request::WAIT_MAX;
use crate::runtime::WAITING_MAX;
use crate::test_cluster::TestCluster;
use crate::test_node::{Hold, Sent, TestNode};
use wire::add_offsets_to_txn::AddOffsetsToTxnRequest;
use wire::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest};
use wire::describe_transactions::DescribeTransactionsRequest;
use wire::end_txn::EndTxnRequest;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use wire::metadata::{MetadataRequest, MetadataRequestTopic};
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use wire::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic};
use wire::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};
use wire::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::{ErrorCode, Records};

const CONCURRENT: i16 = ErrorCode::ConcurrentTransactions.code();
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// A producer's id and epoch.
type Producer = (i64, i16);

fn find(key_type: i8, key: &str) -> FindCoordinatorRequest {
    FindCoordinatorRequest { key_type, key: key.into(), ..Default::default() }
}

fn init(id: &str) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    }
}

fn add((producer_id, producer_epoch): Producer) -> AddOffsetsToTxnRequest {
    let (transactional_id, group_id) = ("x".into(), "g".into());
    AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id, ..Default::default() }
}

fn stage((producer_id, producer_epoch): Producer, committed_offset: i64) -> TxnOffsetCommitRequest {
    let partitions = vec![TxnOffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![TxnOffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let (transactional_id, group_id) = ("x".into(), "g".into());
    TxnOffsetCommitRequest {
        transactional_id,
        group_id,
        producer_id,
        producer_epoch,
        topics,
        ..Default::default()
    }
}

fn end((producer_id, producer_epoch): Producer) -> EndTxnRequest {
    EndTxnRequest {
        transactional_id: "x".into(),
        producer_id,
        producer_epoch,
        committed: true,
        ..Default::default()
    }
}

fn commit(committed_offset: i64) -> OffsetCommitRequest {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() }
}

fn stable_offset() -> OffsetFetchRequest {
    let topic =
        OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
    OffsetFetchRequest {
        group_id: "g".into(),
        topics: Some(vec![topic]),
        require_stable: true,
        ..Default::default()
    }
}

fn produce(topic: &str, index: i32, meta: BatchMeta) -> ProduceRequest {
    let transactional_id = meta.transactional.then(|| "x".into());
    let mut batch = BatchBuilder::new(meta);
    batch.push(&RecordFields { timestamp: 1, value: Some(b"v"), ..RecordFields::default() });
    let records = Some(Records::Bytes(batch.finish().into()));
    let partition_data = vec![PartitionProduceData { index, records, ..Default::default() }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    ProduceRequest { transactional_id, acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() }
}

fn produced(response: &ProduceResponse) -> (ErrorCode, i64) {
    let partition = &response.responses[0].partition_responses[0];
    (ErrorCode::from_code(partition.error_code), partition.base_offset)
}

// --- in a coordinator ---

/// A node whose producer `x` has an open transaction with the offset 7 of the group `g`.
fn in_transaction() -> (TestNode, Producer) {
    let mut node = TestNode::new();
    node.call(3, &find(TRANSACTION, "x"));
    let begun = node.call(4, &init("x"));
    let producer = (begun.producer_id, begun.producer_epoch);
    assert_eq!(node.call(3, &add(producer)).error_code, 0);
    assert_eq!(node.call(3, &stage(producer, 7)).topics[0].partitions[0].error_code, 0);
    (node, producer)
}

/// The same while the transaction ends and nothing is flushed.
fn ending() -> (TestNode, Producer) {
    let (mut node, producer) = in_transaction();
    node.hold = Hold::Flushes;
    node.send(3, &end(producer));
    (node, producer)
}

fn added(node: &mut TestNode, sent: Sent) -> i16 {
    node.reply::<AddOffsetsToTxnRequest>(sent).unwrap().error_code
}

fn fetched(node: &mut TestNode, sent: Sent) -> Option<(ErrorCode, i64)> {
    let response = node.reply::<OffsetFetchRequest>(sent)?;
    let partition = &response.topics[0].partitions[0];
    Some((ErrorCode::from_code(partition.error_code), partition.committed_offset))
}

fn state(node: &mut TestNode) -> String {
    let request = DescribeTransactionsRequest { transactional_ids: vec!["x".into()], ..Default::default() };
    node.call(0, &request).transaction_states[0].transaction_state.to_string()
}

#[test]
fn the_next_transaction_waits_for_the_markers_of_the_previous_one() {
    let (mut node, producer) = ending();
    let next = node.send(3, &add(producer));
    node.release();
    assert_eq!(added(&mut node, next), 0);
    assert_eq!(state(&mut node), "Ongoing");
}

#[test]
fn a_commit_does_not_overtake_the_offsets_that_were_sent_before_it() {
    let (mut node, producer) = ending();
    node.release();
    assert_eq!(node.call(3, &add(producer)).error_code, 0);
    node.hold = Hold::Flushes;
    let staged = node.send(3, &stage(producer, 8));
    let ended = node.send_on(staged.conn, 3, &end(producer));
    let read = node.send_on(staged.conn, 7, &stable_offset());
    assert_eq!(node.reactor().in_flight(staged.conn), 1);
    node.release();
    assert_eq!(node.reply::<TxnOffsetCommitRequest>(staged).unwrap().topics[0].partitions[0].error_code, 0);
    assert_eq!(node.reply::<EndTxnRequest>(ended).unwrap().error_code, 0);
    assert_eq!(fetched(&mut node, read), Some((ErrorCode::None, 8)));
}

#[test]
fn requests_of_one_connection_wait_together_and_keep_their_order() {
    let (mut node, producer) = ending();
    let first = node.send(3, &add(producer));
    let second = node.send_on(first.conn, 3, &add(producer));
    let third = node.send_on(first.conn, 3, &EndTxnRequest { committed: false, ..end(producer) });
    node.release();
    assert_eq!([added(&mut node, first), added(&mut node, second)], [0, 0]);
    assert_eq!(node.reply::<EndTxnRequest>(third).unwrap().error_code, 0);
    assert_eq!(state(&mut node), "CompleteAbort");
}

#[test]
fn offsets_of_version_2_wait_for_the_markers_of_the_previous_transaction() {
    let (mut node, (id, epoch)) = in_transaction();
    node.hold = Hold::Flushes;
    node.send(5, &end((id, epoch)));
    let next = node.send(5, &stage((id, epoch + 1), 8));
    node.release();
    assert_eq!(node.reply::<TxnOffsetCommitRequest>(next).unwrap().topics[0].partitions[0].error_code, 0);
}

#[test]
fn after_its_time_a_request_gets_the_error_and_has_no_effect() {
    let (mut node, producer) = ending();
    let next = node.send(3, &add(producer));
    node.pass(WAIT_MAX);
    node.release();
    assert_eq!(added(&mut node, next), CONCURRENT);
    assert_eq!(state(&mut node), "CompleteCommit");
}

#[test]
fn requests_beyond_the_limit_of_a_shard_do_not_wait() {
    let (mut node, producer) = ending();
    let sent: Vec<_> = (0..=WAITING_MAX).map(|_| node.send(3, &add(producer))).collect();
    node.release();
    let codes: Vec<_> = sent.into_iter().map(|sent| added(&mut node, sent)).collect();
    assert_eq!(codes, [vec![0; WAITING_MAX], vec![CONCURRENT]].concat());
}

#[test]
fn a_duplicate_end_does_not_end_the_transaction_that_waits_before_it() {
    let (mut node, producer) = ending();
    let next = node.send(3, &add(producer));
    let duplicate = node.send(3, &end(producer));
    node.release();
    assert_eq!(added(&mut node, next), 0);
    assert_eq!(node.reply::<EndTxnRequest>(duplicate).unwrap().error_code, 0);
    assert_eq!(state(&mut node), "Ongoing");
}

#[test]
fn a_new_producer_takes_over_in_one_request_and_fences_one_that_waits() {
    let (mut node, old) = in_transaction();
    node.hold = Hold::Flushes;
    let new = node.send(4, &init("x"));
    let late = node.send(3, &add(old));
    node.release();
    let new = node.reply::<InitProducerIdRequest>(new).unwrap();
    assert!(new.error_code == 0 && new.producer_epoch > old.1, "{new:?}");
    assert_eq!(added(&mut node, late), ErrorCode::ProducerFenced.code());
    assert_eq!(state(&mut node), "Empty");
}

#[test]
fn the_first_offsets_of_a_cluster_may_be_those_of_a_transaction() {
    let mut node = TestNode::new();
    node.delete(cluster::OFFSETS_TOPIC);
    node.call(3, &find(TRANSACTION, "x"));
    let begun = node.call(4, &init("x"));
    assert_eq!(node.call(3, &add((begun.producer_id, begun.producer_epoch))).error_code, 0);
}

#[test]
fn a_waiting_request_is_refused_when_its_shard_is_lost() {
    let (mut node, producer) = ending();
    let next = node.send(3, &add(producer));
    node.delete(cluster::TRANSACTIONS_TOPIC);
    assert_eq!(added(&mut node, next), ErrorCode::NotCoordinator.code());
}

#[test]
fn a_stable_offset_waits_for_the_end_of_its_transaction() {
    let (mut node, producer) = in_transaction();
    let first = node.send(7, &stable_offset());
    node.pass(WAIT_MAX);
    assert_eq!(fetched(&mut node, first), Some((ErrorCode::UnstableOffsetCommit, -1)));
    let second = node.send(7, &stable_offset());
    assert_eq!(fetched(&mut node, second), None);
    node.call(3, &end(producer));
    assert_eq!(fetched(&mut node, second), Some((ErrorCode::None, 7)));
}

#[test]
fn a_later_request_does_not_overtake_a_waiting_one() {
    let (mut node, _) = in_transaction();
    let first = node.send(7, &stable_offset());
    let second = node.send_on(first.conn, 8, &commit(9));
    node.pass(WAIT_MAX);
    assert_eq!(fetched(&mut node, first), Some((ErrorCode::UnstableOffsetCommit, -1)));
    assert!(node.reply::<OffsetCommitRequest>(second).is_some());
}

#[test]
fn requests_wait_in_order_while_their_shard_is_loaded() {
    let (mut node, producer) = in_transaction();
    node.call(3, &end(producer));
    node.restart(Hold::Loads);
    let before = node.send(7, &stable_offset());
    let change = node.send_on(before.conn, 8, &commit(9));
    let after = node.send_on(before.conn, 7, &stable_offset());
    assert_eq!(fetched(&mut node, before), None);
    node.release();
    assert_eq!(fetched(&mut node, before), Some((ErrorCode::None, 7)));
    assert_eq!(node.reply::<OffsetCommitRequest>(change).unwrap().topics[0].partitions[0].error_code, 0);
    assert_eq!(fetched(&mut node, after), Some((ErrorCode::None, 9)));
}

// --- in a cluster ---

/// Three nodes, the controller, and another node.
fn three_nodes() -> (TestCluster, usize, usize) {
    let settings = [("transaction.state.log.num.partitions", "3"), ("ottla.balancer.enable", "false")];
    let mut cluster = TestCluster::new(3, &settings);
    cluster.all_serve();
    cluster.run(100);
    let controller = cluster.controller().unwrap();
    (cluster, controller, controller % 3 + 1)
}

/// A topic with a partition for each list of replicas.
fn create(name: &str, replicas: &[&[usize]]) -> CreateTopicsRequest {
    let assignment = |(partition_index, ids): (i32, &&[usize])| CreatableReplicaAssignment {
        partition_index,
        broker_ids: ids.iter().map(|id| i32::try_from(*id).unwrap()).collect(),
        ..Default::default()
    };
    let assignments = (0..).zip(replicas).map(assignment).collect();
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() }
}

#[test]
fn a_node_waits_for_the_topic_that_it_has_asked_the_controller_for() {
    let (mut cluster, _, other) = three_nodes();
    cluster.stall_storage(other, true);
    let topics = Some(vec![MetadataRequestTopic { name: Some("t".into()), ..Default::default() }]);
    let metadata = cluster.send(other, 12, &MetadataRequest { topics, ..Default::default() });
    let coordinator = cluster.send(other, 3, &find(GROUP, "g"));
    cluster.run(100);
    cluster.stall_storage(other, false);
    assert_eq!(cluster.await_response::<MetadataRequest>(other, 12, metadata).topics[0].error_code, 0);
    assert_eq!(cluster.await_response::<FindCoordinatorRequest>(other, 3, coordinator).error_code, 0);
}

#[test]
fn a_leader_that_lags_behind_a_new_topic_takes_its_records_in_order() {
    let (mut cluster, controller, other) = three_nodes();
    cluster.call(controller, 7, &create("old", &[&[other]]));
    cluster.run(100);
    cluster.stall_storage(other, true);
    cluster.opening_time = base::Span::from_millis(100);
    cluster.call(controller, 7, &create("new", &[&[other]]));
    let mut both = produce("old", 0, BatchMeta::default());
    both.topic_data.extend(produce("new", 0, BatchMeta::default()).topic_data);
    let conn = cluster.send(other, 9, &both);
    cluster.send_on((other, conn), 9, &produce("old", 0, BatchMeta::default()));
    let partitions = vec![ListOffsetsPartition { timestamp: -2, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "new".into(), partitions, ..Default::default() }];
    let listing =
        cluster.send(other, 5, &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
    cluster.run(20);
    cluster.stall_storage(other, false);
    let first = cluster.await_response::<ProduceRequest>(other, 9, conn);
    assert_eq!(produced(&first), (ErrorCode::None, 0), "the second request has not overtaken it");
    assert_eq!(first.responses[1].partition_responses[0].error_code, 0);
    let listed = cluster.await_response::<ListOffsetsRequest>(other, 5, listing);
    assert_eq!(listed.topics[0].partitions[0].error_code, 0);
}

#[test]
fn a_node_that_does_not_become_the_leader_in_time_refuses_records() {
    let (mut cluster, controller, other) = three_nodes();
    let write = |cluster: &mut TestCluster, topic| {
        produced(&cluster.call(other, 9, &produce(topic, 0, BatchMeta::default()))).0
    };
    assert_eq!(write(&mut cluster, "t"), ErrorCode::UnknownTopicOrPartition);
    cluster.call(controller, 7, &create("followed", &[&[controller, other]]));
    assert_eq!(write(&mut cluster, "followed"), ErrorCode::NotLeaderOrFollower);
    cluster.opening_time = WAIT_MAX * 4;
    cluster.send(controller, 7, &create("slow", &[&[other]]));
    cluster.run(10);
    assert_eq!(write(&mut cluster, "slow"), ErrorCode::NotLeaderOrFollower);
}

#[test]
fn the_successor_of_a_leader_waits_for_the_metadata_that_its_client_has() {
    let (mut cluster, controller, successor) = three_nodes();
    let leader = successor % 3 + 1;
    cluster.call(controller, 7, &create("t", &[&[leader, successor, controller]]));
    cluster.run(500);
    cluster.stall_storage(successor, true);
    let shutdown = crate::owner::mail::MetadataMail::ControlledShutdown;
    cluster.deliver(
        leader,
        crate::Owner::Metadata,
        crate::Input::Mail(crate::owner::mail::Mail::Metadata(shutdown)),
    );
    cluster.wait("moved", |cluster| {
        let view = cluster.node(controller).unwrap().view();
        view.image.topic("t").unwrap().partitions[0]
            .leader
            .is_some_and(|id| usize::try_from(id.0) == Ok(successor))
    });
    let conn = cluster.send(successor, 9, &produce("t", 0, BatchMeta::default()));
    cluster.run(20);
    cluster.stall_storage(successor, false);
    assert_eq!(produced(&cluster.await_response::<ProduceRequest>(successor, 9, conn)), (ErrorCode::None, 0));
}

#[test]
fn transactions_get_no_retriable_error_from_the_first_use_of_a_cluster_on() {
    let (mut cluster, controller, other) = three_nodes();
    cluster.call(controller, 7, &create("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]));
    cluster.opening_time = base::Span::from_millis(100);
    let found = cluster.call(other, 3, &find(TRANSACTION, "x"));
    let coordinator = usize::try_from(found.node_id).unwrap();
    let begun = cluster.call(coordinator, 4, &init("x"));
    assert_eq!(begun.error_code, 0);
    let (producer_id, mut producer_epoch) = (begun.producer_id, begun.producer_epoch);
    for first in 0..6 {
        for index in [first % 3, (first + 1) % 3] {
            let meta = BatchMeta {
                transactional: true,
                producer_id,
                producer_epoch,
                base_sequence: 0,
                ..Default::default()
            };
            let leader = usize::try_from(index).unwrap() + 1;
            assert_eq!(produced(&cluster.call(leader, 12, &produce("t", index, meta))).0, ErrorCode::None);
        }
        let ended = cluster.call(coordinator, 5, &end((producer_id, producer_epoch)));
        assert_eq!(ended.error_code, 0);
        producer_epoch = ended.producer_epoch;
    }
}
