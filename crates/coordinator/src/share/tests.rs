use super::*;
use crate::Token;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::plant::{Bug, arm};
use base::{Instant, LeaderEpoch, Machine, Now, Rng, Span, Timestamp, Uuid};
use cluster::config::{DeliveryConfig, Layers, Overrides};
use core::ops::Range;
use wire::ErrorCode;

fn at(millis: u32) -> Now {
    Now { mono: Instant::ZERO + Span::from_millis(millis.into()), wall: Timestamp(millis.into()) }
}

/// A share coordinator whose records pass through the codec.
#[derive(Default)]
struct Coordinator {
    hard: BTreeMap<ShareKey, StoredPartition>,
    log: Vec<StateRecord>,
}

impl Coordinator {
    fn with_leader(epoch: i32) -> Self {
        let mut coordinator = Self::default();
        coordinator.ask(StateOperation::Initialize { state_epoch: 1, start: 0 }).unwrap();
        coordinator.read(epoch);
        coordinator
    }

    fn ask(&mut self, operation: StateOperation) -> StateReply {
        let key = ShareKey { group: "g".into(), topic: TopicId(Uuid::ZERO), partition: PartitionIndex(0) };
        let mut decision = StateMachine::decide(&self.hard, &mut (), at(0), Some((Token(1), key, operation)));
        for record in &decision.records {
            let Ok(crate::record::Encoded::Plain { key, value }) = codec::encode(record) else {
                panic!("{record:?}")
            };
            let record = codec::decode(key, value).unwrap().unwrap();
            StateMachine::replay(&mut self.hard, &record);
            self.log.push(record);
        }
        decision.replies.remove(0).1
    }

    fn read(&mut self, epoch: i32) -> Deliveries {
        self.ask(StateOperation::Read(LeaderEpoch(epoch))).unwrap().deliveries
    }

    fn write(&mut self, epoch: i32, range: Range<i64>, delivery: Delivery) -> Result<(), ErrorCode> {
        let mut changes = Deliveries::starting_at(0);
        changes.raise(range, delivery);
        self.ask(StateOperation::Write { state_epoch: 1, leader_epoch: LeaderEpoch(epoch), changes })
            .map(drop)
    }
}

fn fences_an_earlier_leader() -> bool {
    Coordinator::with_leader(5).write(4, 0..1, Delivery::Finished) == Err(ErrorCode::FencedLeaderEpoch)
}

fn ignores_a_delayed_write() -> bool {
    let mut coordinator = Coordinator::with_leader(5);
    coordinator.write(5, 3..4, Delivery::Finished).unwrap();
    coordinator.write(5, 3..4, Delivery::Available(1)).unwrap();
    coordinator.read(6).finished() == 1
}

#[test]
fn without_their_rules_stale_writes_would_count() {
    for (bug, holds) in
        [(Bug::H2, fences_an_earlier_leader as fn() -> bool), (Bug::H5, ignores_a_delayed_write)]
    {
        assert!(holds(), "{bug:?}");
        arm(Some(bug));
        assert!(!holds(), "{bug:?}");
        arm(None);
    }
}

#[test]
fn a_compacted_log_gives_the_same_state() {
    let (mut coordinator, mut rng) = (Coordinator::with_leader(1), Rng::new(base::seed(1)));
    let mut updates = 0;
    for _ in 0..500 {
        let first = i64::try_from(rng.below(400)).unwrap();
        let delivery =
            [Delivery::Available(1), Delivery::Available(2), Delivery::Archiving(2), Delivery::Finished]
                [rng.index(4)];
        coordinator.write(1, first..first + 2, delivery).unwrap();
        let last = |is_update| {
            coordinator.log.iter().rposition(|it| matches!(it, StateRecord::Update(..)) == is_update)
        };
        let mut kept: Vec<_> = [last(false), last(true)].into_iter().flatten().collect();
        updates += usize::from(last(true) > last(false));
        kept.sort_unstable();
        let mut loaded = Coordinator::default();
        kept.into_iter().for_each(|at| StateMachine::replay(&mut loaded.hard, &coordinator.log[at]));
        assert_eq!(loaded.read(1), coordinator.read(1));
    }
    assert!(updates > 100, "{updates}");
}

fn partition(settings: &[(&str, &str)]) -> SharePartition {
    let none = Overrides::new();
    let group = settings.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
    let config =
        DeliveryConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &none }, &group, false);
    SharePartition::new(config, &Deliveries::starting_at(0), Instant::ZERO, Rng::new(1))
}

/// Acquires records of a log with batches of 16 and one key, until `end`.
fn fetch(partition: &mut SharePartition, count: u64, end: i64, now: Now) -> Vec<(Range<i64>, i16)> {
    partition.tick(now.mono);
    let mut acquisition = Acquisition::new("a".into(), count, true);
    while let Some(wanted) = partition.wanted().filter(|wanted| *wanted < end && acquisition.left() > 0) {
        let range = wanted / 16 * 16..wanted / 16 * 16 + 16;
        let keys: Vec<_> = range.clone().map(|offset| (offset, Some(&b"key"[..]))).collect();
        let batch = OfferedBatch { range, timestamp: Timestamp(0), is_skipped: false, keys: &keys };
        partition.offer(wanted, &batch, &mut acquisition, now);
    }
    acquisition.acquired
}

fn acknowledge(partition: &mut SharePartition, range: Range<i64>, what: Acknowledgement, now: Now) {
    partition.acknowledge(&"a".into(), &[(range, what)], now.mono).unwrap();
}

#[test]
fn one_locked_record_does_not_stop_its_partition() {
    let mut partition = partition(&[]);
    assert_eq!(fetch(&mut partition, 1, 16, at(0)), [(0..1, 1)]);
    for first in (1..1_000_000).step_by(500) {
        assert_eq!(fetch(&mut partition, 500, i64::MAX, at(0)), [(first..first + 500, 1)]);
        acknowledge(&mut partition, first..first + 500, Acknowledgement::Accept, at(0));
    }
    assert_eq!((partition.start(), partition.begin_write().unwrap().range_count()), (0, 1));
}

#[test]
fn a_worker_that_never_acknowledges_holds_a_bounded_number_of_records() {
    let mut partition = partition(&[("ottla.share.retry.backoff.ms", "3600000")]);
    for minute in 0..50 {
        fetch(&mut partition, u64::MAX, i64::MAX, at(minute * 60_000));
        assert!(partition.locked() <= 2_000 && partition.waiting() <= WAITING_MAX + 2_000);
    }
    assert!(partition.is_full() && partition.wanted().is_none());
}

#[test]
fn a_hot_key_fills_only_the_waiting_records() {
    let mut partition = partition(&[("ottla.share.ordering", "key")]);
    assert_eq!(fetch(&mut partition, 500, i64::MAX, at(0)), [(0..1, 1)]);
    assert_eq!(partition.waiting(), WAITING_MAX);
}

#[test]
fn a_key_is_held_until_its_acknowledgement_is_committed() {
    let before_and_after_the_commit = |bug| {
        arm(bug);
        let mut partition = partition(&[("ottla.share.ordering", "key")]);
        assert_eq!(fetch(&mut partition, 16, 16, at(0)), [(0..1, 1)]);
        acknowledge(&mut partition, 0..1, Acknowledgement::Accept, at(0));
        partition.begin_write().unwrap();
        let before = fetch(&mut partition, 16, 16, at(0)).len();
        partition.end_write(true);
        (before, fetch(&mut partition, 16, 16, at(0)).len())
    };
    assert_eq!(before_and_after_the_commit(Some(Bug::H4)), (1, 0));
    assert_eq!(before_and_after_the_commit(None), (0, 1));
}

#[test]
fn the_backoff_doubles_up_to_its_maximum() {
    let mut partition =
        partition(&[("ottla.share.retry.backoff.ms", "1000"), ("ottla.share.retry.backoff.max.ms", "3000")]);
    let mut now = 0;
    assert_eq!(fetch(&mut partition, 1, 1, at(now)), [(0..1, 1)]);
    for (count, wait) in (2..).zip([1_000, 2_000, 3_000, 3_000]) {
        acknowledge(&mut partition, 0..1, Acknowledgement::Release, at(now));
        assert_eq!(fetch(&mut partition, 1, 1, at(now + wait - 1)), []);
        now += wait + wait / 5;
        assert_eq!(fetch(&mut partition, 1, 1, at(now)), [(0..1, count)]);
    }
    acknowledge(&mut partition, 0..1, Acknowledgement::Release, at(now));
    assert_eq!(partition.take_tally().dropped, [(0..1, Cause::DeliveryLimit)]);
}

#[test]
fn a_bad_record_does_not_take_its_batch_along() {
    for limit in ["2", "3", "4", "5", "10"] {
        let mut partition = partition(&[("share.delivery.count.limit", limit)]);
        while let Some((range, _)) = fetch(&mut partition, 500, 16, at(0)).pop() {
            let what = if range.contains(&5) { Acknowledgement::Release } else { Acknowledgement::Accept };
            acknowledge(&mut partition, range, what, at(0));
        }
        let tally = partition.take_tally();
        assert_eq!((tally.accepted, tally.dropped), (15, [(5..6, Cause::DeliveryLimit)].into()), "{limit}");
    }
}

#[test]
fn a_lowered_backoff_applies_to_waiting_records() {
    let mut partition = partition(&[("ottla.share.retry.backoff.ms", "600000")]);
    fetch(&mut partition, 1, 1, at(0));
    acknowledge(&mut partition, 0..1, Acknowledgement::Release, at(0));
    partition.configure(
        DeliveryConfig { backoff: Span::from_millis(100), ..partition.config().clone() },
        at(50).mono,
    );
    assert_eq!(fetch(&mut partition, 1, 1, at(200)), [(0..1, 2)]);
}
