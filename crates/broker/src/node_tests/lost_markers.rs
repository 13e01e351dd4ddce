//! A partition loses a marker, and the producer continues in the same epoch, as librdkafka does.

use super::Site;
use super::coordinators::init;
use super::requests::{batch, produce_request};
use base::plant::{Bug, assert_caught};
use wire::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use wire::end_txn::EndTxnRequest;
use wire::produce::ProduceRequest;
use wire::record::EndTxn::{self, Abort, Commit};
use wire::record::{BatchMeta, parse_batches};
use wire::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};
use wire::{ErrorCode, Records};

const FILE: &str = "ottla.balancer.enable=false auto.leader.rebalance.enable=false";
const UNCLEAN: &str = "min.insync.replicas=1 unclean.leader.election.enable=true";
/// Versions of EndTxn.
const SAME_EPOCH: i16 = 3;
const NEXT_EPOCH: i16 = 5;

/// Node 1 has the coordinator, and 2 and 3 have the topic.
struct Producer {
    site: Site,
    id: i64,
    sequence: i32,
}

impl Producer {
    /// Has written a record.
    fn new(settings: &str) -> Self {
        let mut site = Site::start(&[FILE]).with_coordinators();
        (0..2).for_each(|_| site.join(FILE));
        site.create("t", &[2, 3], settings);
        site.run(1_000);
        let id = init(&mut site, "x").producer_id;
        site.via = 2;
        let mut producer = Self { site, id, sequence: 0 };
        assert_eq!(producer.write(), 0);
        producer
    }

    fn write(&mut self) -> i16 {
        let topic = AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![0], ..Default::default() };
        let add = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: "x".into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        self.site.at_coordinator(|site| site.ask(3, &add));
        let (producer_id, base_sequence) = (self.id, self.sequence);
        let meta = BatchMeta {
            transactional: true,
            producer_id,
            producer_epoch: 0,
            base_sequence,
            ..Default::default()
        };
        let request = produce_request(batch(meta, self.site.now(), b"k", None).finish());
        let written = self.site.ask(9, &ProduceRequest { transactional_id: Some("x".into()), ..request });
        let code = written.responses[0].partition_responses[0].error_code;
        self.sequence += i32::from(code == 0);
        code
    }

    fn end(&mut self, version: i16, end: EndTxn) {
        let (producer_id, committed) = (self.id, end == Commit);
        let request =
            EndTxnRequest { transactional_id: "x".into(), producer_id, committed, ..Default::default() };
        assert_eq!(self.site.at_coordinator(|site| site.ask(version, &request)).error_code, 0);
        self.site.run(200);
    }

    /// Node 3 misses what `meanwhile` does, and then leads.
    fn after_unclean_election(meanwhile: impl FnOnce(&mut Self)) -> Self {
        let mut producer = Self::new(UNCLEAN);
        producer.site.take_down(3);
        meanwhile(&mut producer);
        producer.site.take_down(2);
        producer.site.bring_up(3);
        producer.site.via = 3;
        producer
    }

    /// The outcome of each record.
    fn outcomes(&mut self) -> Vec<EndTxn> {
        let part = self.site.fetch(0).responses.remove(0).partitions.remove(0);
        let Some(Records::Bytes(bytes)) = &part.records else { panic!("{part:?}") };
        let (mut outcomes, mut records) = (Vec::new(), 0);
        for batch in parse_batches(bytes) {
            match seglog::marker_of(&batch.unwrap()) {
                Some(marker) => outcomes.resize(records, marker.end),
                None => records += 1,
            }
        }
        outcomes
    }

    fn has_reported_a_loss(&self) -> bool {
        self.site.has_logged("from offset 0 on is aborted")
    }
}

#[test]
fn an_abort_survives_a_power_failure_of_a_replicated_topic() {
    let mut producer = Producer::new("flush.messages=9223372036854775807");
    // A restart flushes the record.
    for node in [3, 2] {
        producer.site.take_down(node);
        producer.site.bring_up(node);
    }
    producer.end(SAME_EPOCH, Abort);
    let site = &mut producer.site;
    assert_eq!(site.replica(3).high_watermark.0, 2);
    [2, 3].into_iter().for_each(|node| site.kill(node, 0));
    site.run(11_000);
    for node in [2, 3] {
        site.bring_up(node);
        assert_eq!(site.replica(node).end.0, 2);
    }
    site.run(6_000);
    site.via = site.leader().unwrap().try_into().unwrap();
    assert_eq!(producer.write(), 0);
    producer.end(SAME_EPOCH, Commit);
    assert_eq!(producer.outcomes(), [Abort, Commit]);
}

#[test]
fn a_producer_has_to_abort_after_an_unclean_election_also_under_a_later_leader() {
    let mut producer = Producer::after_unclean_election(|it| it.end(SAME_EPOCH, Abort));
    assert_eq!(producer.write(), ErrorCode::InvalidTxnState as i16);
    producer.site.bring_up(2);
    producer.site.take_down(3);
    producer.site.via = 2;
    assert_eq!(producer.write(), ErrorCode::InvalidTxnState as i16);
    producer.end(SAME_EPOCH, Abort);
    assert_eq!(producer.write(), 0);
    producer.end(SAME_EPOCH, Commit);
    assert_eq!((producer.outcomes(), producer.has_reported_a_loss()), (vec![Abort, Commit], true));
}

#[test]
fn the_commit_of_a_lost_transaction_does_not_commit_an_earlier_one() {
    let mut producer = Producer::after_unclean_election(|it| {
        it.end(SAME_EPOCH, Abort);
        assert_eq!(it.write(), 0);
    });
    producer.end(SAME_EPOCH, Commit);
    assert_eq!((producer.outcomes(), producer.has_reported_a_loss()), (vec![Abort], true));
}

#[test]
fn a_transaction_in_doubt_is_committed_by_its_own_marker_or_by_an_operator() {
    let mut producer = Producer::after_unclean_election(|_| {});
    producer.end(NEXT_EPOCH, Commit);
    assert_eq!((producer.outcomes(), producer.has_reported_a_loss()), (vec![Commit], false));

    let mut producer = Producer::after_unclean_election(|it| it.end(SAME_EPOCH, Commit));
    let topics =
        vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0], ..Default::default() }];
    let marker = WritableTxnMarker {
        producer_id: producer.id,
        transaction_result: true,
        topics,
        ..Default::default()
    };
    producer.site.ask(1, &WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() });
    assert_eq!((producer.outcomes(), producer.has_reported_a_loss()), (vec![Commit], false));
}

#[test]
fn a_clean_election_leaves_no_doubt() {
    let mut producer = Producer::new(UNCLEAN);
    producer.site.take_down(2);
    producer.site.via = 3;
    assert_eq!(producer.write(), 0);
    producer.end(SAME_EPOCH, Commit);
    assert_eq!(producer.outcomes(), [Commit, Commit]);
}

#[test]
fn without_their_rules_aborted_records_would_be_committed() {
    assert_caught(Bug::C20, an_abort_survives_a_power_failure_of_a_replicated_topic);
    assert_caught(Bug::C21, the_commit_of_a_lost_transaction_does_not_commit_an_earlier_one);
}
