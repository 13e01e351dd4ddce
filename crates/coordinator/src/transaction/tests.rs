#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use super::codec::{decode, encode};
use super::*;
use crate::group::TopicName;
use crate::{Encoded, Producer, Token};
use alloc::vec::Vec;
use base::plant::{Bug, arm};
use base::{Decision, Instant, Machine, Now, PartitionIndex, ProducerEpoch, ProducerId, Span, Timestamp};
use wire::record::EndTxn::{self, Abort, Commit};

const V0: TransactionVersion = TransactionVersion::V0;
const V2: TransactionVersion = TransactionVersion::V2;

/// A machine with its log.
#[derive(Default)]
struct World {
    durable: Durable,
    volatile: Volatile,
    log: Vec<Record>,
    seconds: u64,
    next_id: i64,
    /// Markers that were asked for and are not written.
    markers: Vec<Markers>,
}

impl World {
    fn now(&self) -> Now {
        let wall = Timestamp(1_000_000 + i64::try_from(self.seconds).unwrap() * 1_000);
        Now { mono: Instant::from_nanos(0) + Span::from_secs(self.seconds), wall }
    }

    fn run(&mut self, command: Command) -> Option<Reply> {
        self.volatile.provide_producer_id(|| {
            self.next_id += 1;
            Some(ProducerId(self.next_id))
        });
        let now = self.now();
        let Decision { records, replies, .. } =
            TransactionMachine::decide(&self.durable, &mut self.volatile, now, command);
        for record in records {
            self.durable.replay(&through_the_log(&record));
            self.log.push(record);
        }
        let mut response = None;
        for (token, reply) in replies {
            if let Reply::WriteMarkers(markers) = reply {
                assert_eq!(token, Token::OWNER);
                self.markers.push(markers);
            } else {
                assert!(response.replace(reply).is_none(), "one reply per command");
            }
        }
        response
    }

    fn init(&mut self, current: Option<Producer>) -> Result<Producer, InitError> {
        let request = InitProducer { id: "t".into(), timeout: Span::from_secs(60), current };
        let Some(Reply::Init(result)) = self.run(Command::Init(Token(0), request)) else { panic!() };
        result
    }

    fn add(
        &mut self,
        producer: Producer,
        index: i32,
        version: TransactionVersion,
    ) -> Result<(), AddPartitionsError> {
        let request = AddPartitions { id: "t".into(), producer, partitions: partitions(&[index]), version };
        let Some(Reply::AddPartitions(result)) = self.run(Command::AddPartitions(Token(0), request)) else {
            panic!()
        };
        result
    }

    fn end(
        &mut self,
        producer: Producer,
        end: EndTxn,
        version: TransactionVersion,
    ) -> Result<Producer, EndError> {
        let request = EndTransaction { id: "t".into(), producer, end, version };
        let Some(Reply::End(result)) = self.run(Command::End(Token(0), request)) else { panic!() };
        result
    }

    fn write_markers(&mut self) {
        for Markers { id, producer, .. } in core::mem::take(&mut self.markers) {
            assert_eq!(self.run(Command::MarkersWritten { id, producer }), None);
        }
    }

    fn state(&self) -> State {
        self.durable.get("t").unwrap().state
    }

    /// Another node loads the log.
    fn fail_over(&mut self) {
        self.durable = Durable::default();
        self.log.iter().for_each(|record| self.durable.replay(record));
        self.volatile = Volatile::default();
        self.markers.clear();
        assert_eq!(self.run(Command::Tick), None);
    }
}

/// The record as another node reads it.
fn through_the_log(record: &Record) -> Record {
    let Encoded::Plain { key, value } = encode(record).unwrap() else { panic!() };
    let read = decode(key, value).unwrap().unwrap();
    assert_eq!(read, *record);
    read
}

fn partitions(indexes: &[i32]) -> Partitions {
    let topic = TopicName::from("orders");
    indexes.iter().map(|index| (&topic, PartitionIndex(*index))).collect()
}

const fn producer(id: i64, epoch: i16) -> Producer {
    Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

#[test]
fn a_transaction_ends_when_its_markers_are_written() {
    let mut world = World::default();
    let first = world.init(None).unwrap();
    assert_eq!(first, producer(1, 0));
    assert_eq!(world.add(first, 0, V2), Ok(()));
    assert_eq!(world.add(first, 1, V2), Ok(()));
    let next = world.end(first, Commit, V2).unwrap();
    assert_eq!(next, producer(1, 1), "the next transaction has an epoch of its own");
    assert_eq!(world.state(), State::PrepareCommit);
    let markers = world.markers[0].clone();
    assert_eq!((markers.producer, markers.end, markers.version), (next, Commit, V2));
    assert_eq!(markers.partitions, partitions(&[0, 1]));
    assert_eq!(world.add(next, 0, V2), Err(AddPartitionsError::ConcurrentTransactions));
    assert_eq!(world.end(first, Commit, V2), Err(EndError::ConcurrentTransactions));
    assert_eq!(world.init(None), Err(InitError::ConcurrentTransactions));
    world.write_markers();
    assert_eq!(world.state(), State::CompleteCommit);
    assert_eq!(world.end(first, Commit, V2), Ok(next), "a repeated request gets the same answer");
    assert_eq!(world.end(first, Abort, V2), Err(EndError::InvalidTxnState));
    assert_eq!(world.add(next, 0, V2), Ok(()));
    assert_eq!(world.end(first, Abort, V2), Err(EndError::ProducerFenced), "C2: a late request");
}

#[test]
fn without_the_rule_a_transaction_would_begin_before_the_last_has_its_markers() {
    let mut world = World::default();
    let first = world.init(None).unwrap();
    assert_eq!(world.add(first, 0, V2), Ok(()));
    let next = world.end(first, Commit, V2).unwrap();
    assert_eq!(world.add(next, 0, V2), Err(AddPartitionsError::ConcurrentTransactions));
    arm(Some(Bug::C4));
    let begun = world.add(next, 0, V2);
    arm(None);
    assert_eq!((begun, world.markers.len()), (Ok(()), 1), "planted bug C4 does its harm");
}

#[test]
fn clients_of_older_versions_keep_their_epoch() {
    let mut world = World::default();
    let first = world.init(None).unwrap();
    assert_eq!(world.end(first, Commit, V0), Err(EndError::InvalidTxnState));
    for end in [Commit, Abort] {
        assert_eq!(world.add(first, 0, V0), Ok(()));
        assert_eq!(world.end(first, end, V0), Ok(first));
        assert_eq!(world.markers[0].version, V0);
        assert_eq!(world.end(first, end, V0), Err(EndError::ConcurrentTransactions));
        world.write_markers();
        assert_eq!(world.end(first, end, V0), Ok(first));
    }
    assert_eq!(world.end(first, Commit, V0), Err(EndError::InvalidTxnState));
}

/// The table in the documentation of KIP-890, for transactions that have ended and for none.
#[test]
fn a_client_may_always_abort_in_its_own_epoch() {
    for (ended, again_commit, again_abort) in [
        (Some(Commit), Ok(()), Err(EndError::InvalidTxnState)),
        (Some(Abort), Err(EndError::InvalidTxnState), Ok(())),
        (None, Err(EndError::ProducerFenced), Err(EndError::ProducerFenced)),
    ] {
        let mut world = World::default();
        let mut current = world.init(None).unwrap();
        let mut earlier = producer(1, -1);
        if let Some(end) = ended {
            world.add(current, 0, V2).unwrap();
            earlier = current;
            current = world.end(current, end, V2).unwrap();
            world.write_markers();
        }
        assert_eq!(world.end(earlier, Commit, V2).map(drop), again_commit, "{ended:?}");
        assert_eq!(world.end(earlier, Abort, V2).map(drop), again_abort, "{ended:?}");
        assert_eq!(world.end(current, Commit, V2), Err(EndError::InvalidTxnState), "{ended:?}");
        let next = world.end(current, Abort, V2).unwrap();
        assert_eq!(next.epoch.0, current.epoch.0 + 1, "{ended:?}");
        assert_eq!(world.state(), State::CompleteAbort, "nothing needs a marker");
        assert!(world.markers.is_empty());
    }
}

#[test]
fn a_new_producer_fences_the_old_one_and_aborts_its_transaction() {
    let mut world = World::default();
    let old = world.init(None).unwrap();
    world.add(old, 0, V2).unwrap();
    assert_eq!(world.init(None), Err(InitError::ConcurrentTransactions));
    assert_eq!((world.state(), world.markers[0].producer), (State::PrepareAbort, producer(1, 1)));
    world.write_markers();
    assert_eq!(world.init(None), Ok(producer(1, 2)), "nobody ever had the epoch of the marker");
    assert_eq!(world.add(old, 0, V2), Err(AddPartitionsError::ProducerFenced));
    assert_eq!(world.end(old, Commit, V2), Err(EndError::ProducerFenced));
    assert_eq!(world.init(Some(old)), Err(InitError::ProducerFenced));
}

#[test]
fn a_fenced_producer_does_not_get_the_epoch_of_an_older_client() {
    let mut world = World::default();
    let fenced = world.init(None).unwrap();
    let current = world.init(None).unwrap();
    world.add(current, 0, V0).unwrap();
    assert_eq!(world.end(current, Abort, V0), Ok(current));
    world.write_markers();
    assert_eq!(world.state(), State::CompleteAbort);
    assert_eq!(world.end(fenced, Abort, V2), Err(EndError::ProducerFenced));
}

#[test]
fn a_producer_that_continues_gets_the_same_answer_twice() {
    let mut world = World::default();
    let first = world.init(None).unwrap();
    let second = world.init(Some(first)).unwrap();
    assert_eq!(second, producer(1, 1));
    assert_eq!(world.init(Some(first)), Ok(second), "its first answer was lost");
    assert_eq!(world.init(None), Ok(producer(1, 2)));
    assert_eq!(world.init(Some(first)), Err(InitError::ProducerFenced));
    assert_eq!(world.init(Some(second)), Err(InitError::ProducerFenced));
    assert_eq!(world.init(Some(producer(9, 0))), Err(InitError::ProducerFenced));
}

#[test]
fn a_used_up_epoch_is_followed_by_a_new_producer_id() {
    for version in [V0, V2] {
        let mut world = World::default();
        let mut current = world.init(None).unwrap();
        let known = world.durable.get("t").unwrap().clone();
        current.epoch = ProducerEpoch(i16::MAX - 1);
        let record = Record { id: "t".into(), transaction: Some(Transaction { producer: current, ..known }) };
        world.durable.replay(&record);
        world.add(current, 0, version).unwrap();
        let next = world.end(current, Commit, version).unwrap();
        world.write_markers();
        let new_id = ProducerId(2);
        if version == V2 {
            assert_eq!(next, Producer { id: new_id, epoch: ProducerEpoch(0) });
            assert_eq!(world.end(current, Commit, V2), Ok(next), "a retry with the old id");
        } else {
            assert_eq!(next, current);
            assert_eq!(world.init(Some(current)).map(|it| (it.id, it.epoch.0)), Ok((new_id, 0)));
            assert_eq!(world.init(Some(current)).map(|it| (it.id, it.epoch.0)), Ok((new_id, 0)));
        }
    }
}

#[test]
fn an_open_transaction_ends_with_its_timeout_whoever_coordinates_it() {
    let mut world = World::default();
    let first = world.init(None).unwrap();
    world.add(first, 0, V2).unwrap();
    world.seconds = 40;
    world.add(first, 1, V2).unwrap();
    world.fail_over();
    assert_eq!(world.volatile.wake_at(), Some(Instant::ZERO + Span::from_secs(60)));
    world.seconds = 59;
    world.run(Command::Tick);
    assert_eq!(world.state(), State::Ongoing);
    world.seconds = 60;
    world.run(Command::Tick);
    assert_eq!(world.state(), State::PrepareAbort);
    assert_eq!(world.volatile.take_events(), [Event::TimedOut("t".into())]);
    assert_eq!(world.end(first, Commit, V2), Err(EndError::ConcurrentTransactions));
    world.write_markers();
    assert_eq!(world.end(first, Commit, V2), Err(EndError::InvalidTxnState));
    assert_eq!(world.volatile.wake_at(), None);
}

#[test]
fn markers_are_written_again_after_a_fail_over() {
    let mut world = World::default();
    let first = world.init(None).unwrap();
    world.add(first, 0, V2).unwrap();
    world.end(first, Abort, V2).unwrap();
    let requested = world.markers.clone();
    world.fail_over();
    assert_eq!(world.markers, requested);
    world.write_markers();
    assert_eq!(world.state(), State::CompleteAbort);
    let [Markers { id, producer, .. }] = &requested[..] else { panic!() };
    let records = world.log.len();
    world.run(Command::MarkersWritten { id: id.clone(), producer: *producer });
    assert_eq!(world.log.len(), records, "C8: there is one completion");
}

#[test]
fn partitions_are_verified_one_by_one() {
    let mut world = World::default();
    let first = world.init(None).unwrap();
    world.add(first, 0, V0).unwrap();
    let mut verify = |producer| {
        let partitions = partitions(&[0, 1]);
        let request = AddPartitions { id: "t".into(), producer, partitions, version: V0 };
        let Some(Reply::VerifyPartitions(all)) = world.run(Command::VerifyPartitions(Token(0), request))
        else {
            panic!()
        };
        all.into_iter().map(|(_, _, error)| error).collect::<Vec<_>>()
    };
    assert_eq!(verify(first), [None, Some(PartitionError::TransactionAbortable)]);
    assert_eq!(verify(producer(1, 1)), [Some(PartitionError::ProducerFenced); 2]);
    assert_eq!(verify(producer(2, 0)), [Some(PartitionError::InvalidProducerIdMapping); 2]);
}

#[test]
fn unused_ids_expire_and_open_transactions_do_not() {
    let mut world = World::default();
    let day = 24 * 3_600;
    for (name, is_open) in [("idle", false), ("open", true)] {
        let request = InitProducer { id: name.into(), timeout: Span::from_secs(900), current: None };
        let Some(Reply::Init(Ok(producer))) = world.run(Command::Init(Token(0), request)) else { panic!() };
        if is_open {
            let partitions = partitions(&[0]);
            let request = AddPartitions { id: name.into(), producer, partitions, version: V2 };
            world.run(Command::AddPartitions(Token(0), request));
        }
    }
    let expire = |world: &mut World| world.run(Command::Expire(Token(0)));
    world.seconds = 7 * day - 1;
    assert_eq!(expire(&mut world), Some(Reply::Expired { is_more: false }));
    assert_eq!(world.durable.iter().count(), 2);
    world.seconds = 7 * day;
    assert_eq!(expire(&mut world), Some(Reply::Expired { is_more: false }));
    let left: Vec<_> = world.durable.iter().map(|(id, _)| id.as_str()).collect();
    assert_eq!(left, ["open"]);
}

#[test]
fn limits_are_answered_and_not_written() {
    let mut world = World::default();
    let long = InitProducer { id: "t".into(), timeout: Span::from_secs(901), current: None };
    let refused = Reply::Init(Err(InitError::InvalidTransactionTimeout));
    assert_eq!(world.run(Command::Init(Token(0), long)), Some(refused));
    let first = world.init(None).unwrap();
    let many = partitions(&(0..300_000).collect::<Vec<_>>());
    let request = AddPartitions { id: "t".into(), producer: first, partitions: many, version: V2 };
    let refused = Reply::AddPartitions(Err(AddPartitionsError::UnknownServerError));
    assert_eq!(world.run(Command::AddPartitions(Token(0), request)), Some(refused));
    assert_eq!(world.log.len(), 1);
}

#[test]
fn records_have_kafkas_bytes() {
    let known = Transaction {
        producer: producer(7, 3),
        previous_id: Some(ProducerId(7)),
        next_id: None,
        timeout: Span::from_secs(60),
        state: State::Ongoing,
        partitions: partitions(&[1]),
        started_at: Timestamp(5),
        updated_at: Timestamp(6),
        version: V2,
    };
    let record = Record { id: "t".into(), transaction: Some(known) };
    let Encoded::Plain { key, value } = encode(&record).unwrap() else { panic!() };
    assert_eq!(key[..], [0, 0, 0, 1, b't']);
    let fields = [
        &[0, 1][..],               // version
        &7_i64.to_be_bytes(),      // producer id
        &3_i16.to_be_bytes(),      // epoch
        &60_000_i32.to_be_bytes(), // timeout
        &[1],                      // Ongoing
        &[2, 7],
        b"orders",
        &[2, 0, 0, 0, 1, 0],  // one topic with one partition
        &6_i64.to_be_bytes(), // last update
        &5_i64.to_be_bytes(), // start
        &[2, 0, 8],
        &7_i64.to_be_bytes(), // tags: the previous producer id
        &[2, 2, 0, 2],        // and the client's version
    ];
    assert_eq!(value.unwrap()[..], fields.concat());
}
