//! Which requests wait for which flushes.

use super::*;
use crate::test_node::Sent;
use seglog::disk::{Fault, Operation};
use wire::add_offsets_to_txn::AddOffsetsToTxnRequest;
use wire::add_partitions_to_txn::AddPartitionsToTxnRequest;
use wire::end_txn::EndTxnRequest;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use wire::txn_offset_commit::TxnOffsetCommitRequest;

fn send(node: &mut TestNode, partition: i32, bytes: usize) -> Sent {
    let mut request = producing(batch(-1, 0, bytes, &[node.now.wall.0]).finish());
    (request.acks, request.timeout_ms) = (-1, 30_000);
    (request.topic_data[0].name, request.topic_data[0].partition_data[0].index) = ("wide".into(), partition);
    node.send(9, &request)
}

fn is_acknowledged(node: &mut TestNode, sent: Sent) -> bool {
    node.reply::<ProduceRequest>(sent)
        .is_some_and(|it| it.responses[0].partition_responses[0].error_code == 0)
}

/// The flushes of a large append to partition 0, of the first append to partition 1, and of the upkeep hang.
fn with_hung_flushes() -> (TestNode, [Sent; 2]) {
    let mut node = TestNode::new();
    node.create("wide", 3);
    for partition in [0, 2, 2] {
        send(&mut node, partition, 10);
    }
    node.hold = Hold::Flushes;
    node.advance(1);
    let hung = [send(&mut node, 0, 100_000), send(&mut node, 1, 10)];
    node.hold = Hold::Nothing;
    (node, hung)
}

#[test]
fn small_appends_are_durable_while_other_flushes_hang() {
    let (mut node, hung) = with_hung_flushes();
    let behind = send(&mut node, 0, 10);
    // They fill the journal, which cannot be drained.
    for _ in 0..300 {
        let small = send(&mut node, 2, 100);
        assert!(is_acknowledged(&mut node, small));
    }
    let all = [hung[0], hung[1], behind];
    assert_eq!(all.map(|sent| is_acknowledged(&mut node, sent)), [false; 3]);
    node.release();
    assert_eq!(all.map(|sent| is_acknowledged(&mut node, sent)), [true; 3]);
    node.crash();
    let small = send(&mut node, 2, 100);
    let reply = node.reply::<ProduceRequest>(small).unwrap();
    assert_eq!(reply.responses[0].partition_responses[0].base_offset, 302);
}

#[test]
#[should_panic(expected = "the data directory is fenced")]
fn a_failed_flush_on_one_track_ends_the_node() {
    let (mut node, _) = with_hung_flushes();
    node.disk.inject(Operation::Sync, 0, Fault::LostSync);
    send(&mut node, 2, 10);
}

enum Api {
    Produce,
    AddOffsetsToTxn,
    AddPartitionsToTxn,
    TxnOffsetCommit,
    EndTxn,
}

use Api::{AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, Produce, TxnOffsetCommit};

/// Whether requests on one connection all begin while no flush ends.
fn begin_at_once(apis: &[Api]) -> bool {
    let mut node = node_with(&[]);
    for key_type in [0, 1] {
        node.call(
            4,
            &FindCoordinatorRequest { key_type, coordinator_keys: vec!["id".into()], ..Default::default() },
        );
    }
    let init = InitProducerIdRequest {
        transactional_id: Some("id".into()),
        transaction_timeout_ms: 9_000,
        ..Default::default()
    };
    let InitProducerIdResponse { error_code: 0, producer_id, .. } = node.call(1, &init) else {
        panic!("no producer id")
    };
    let add_offsets = AddOffsetsToTxnRequest {
        transactional_id: "id".into(),
        producer_id,
        group_id: "id".into(),
        ..Default::default()
    };
    let produce = ProduceRequest { acks: -1, timeout_ms: 5_000, ..producing(batch(-1, 0, 1, &[0]).finish()) };
    node.hold = Hold::Flushes;
    let conn = node.connect();
    for api in apis {
        match api {
            Produce => node.send_on(conn, 9, &produce),
            AddOffsetsToTxn => node.send_on(conn, 3, &add_offsets),
            AddPartitionsToTxn => node.send_on(conn, 3, &AddPartitionsToTxnRequest::default()),
            TxnOffsetCommit => node.send_on(conn, 3, &TxnOffsetCommitRequest::default()),
            EndTxn => node.send_on(conn, 3, &EndTxnRequest::default()),
        };
    }
    node.reactor().may_read(conn)
}

#[test]
fn only_the_commuting_requests_of_a_transaction_begin_beside_each_other() {
    assert!(begin_at_once(&[Produce, TxnOffsetCommit, Produce]));
    assert!(!begin_at_once(&[Produce, TxnOffsetCommit, TxnOffsetCommit]));
    assert!(!begin_at_once(&[Produce, TxnOffsetCommit, EndTxn]));
    assert!(!begin_at_once(&[Produce, AddPartitionsToTxn]));
    assert!(begin_at_once(&[AddOffsetsToTxn, AddPartitionsToTxn]));
    assert!(!begin_at_once(&[AddOffsetsToTxn, AddPartitionsToTxn, EndTxn]));
}

#[test]
fn without_its_rule_a_transaction_would_end_before_its_records() {
    base::plant::assert_caught(
        base::plant::Bug::I23,
        only_the_commuting_requests_of_a_transaction_begin_beside_each_other,
    );
}
