//! The share partitions of the partitions that this node leads. One is loaded by its first fetch or by [`Queues::wake`], and
//! dropped when it is unused.

use super::calls::Purpose;
use super::remote::{Answer, Call};
use super::{Context, Queues};
use crate::owner::effects::Level;
use base::{Instant, LeaderEpoch, PartitionIndex, Rng, Span, Timestamp, TopicId};
use cluster::config::{DeliveryConfig, StartAt};
use coordinator::group::{GroupId, MemberId};
use coordinator::share::{
    Acknowledgement, Cause, Deliveries, ShareKey, SharePartition, StateOperation, WAITING_MAX,
};
use core::ops::Range;
use replica::{Isolation, Replica};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use wire::ErrorCode;

/// A share partition without fetches is dropped after this time, if nothing is lost by that.
const IDLE_MAX: Span = Span::from_secs(60);
/// The pause before a share partition is loaded again after a failure.
const RETRY_AFTER: Span = Span::from_millis(200);
/// The shortest interval between two log lines about the dropped records of a share partition.
const LOG_EVERY: Span = Span::from_secs(1);
/// Above this number of waiting records on the node, each share partition may have only a few.
const NODE_WAITING_MAX: u64 = 1_000_000;
const WAITING_MIN: u64 = 100;

/// A share partition on the leader of its topic partition: the [`SharePartition`] once it is loaded, the replica that it
/// reads, and the requests that wait for it.
#[derive(Debug)]
pub(super) struct HostedSharePartition {
    pub(super) key: ShareKey,
    pub(super) replica: Arc<Replica>,
    pub(super) epoch: LeaderEpoch,
    state_epoch: i32,
    /// `None` while it is loaded, and after a failure.
    pub(super) queue: Option<SharePartition>,
    /// Why it is not loaded, and when it is dropped.
    pub(super) failure: Option<(ErrorCode, Instant)>,
    /// The requests that wait for records, the oldest first.
    pub(super) fetches: BTreeSet<u64>,
    /// The requests that wait until a version is committed.
    confirming: VecDeque<(u64, u64)>,
    pub(super) reading: super::cursor::Reading,
    pub(super) letters: super::dead_letters::Letters,
    pub(super) used_at: Instant,
    /// It has to drop its deleted records without waiting for a fetch.
    is_woken: bool,
    alarm: Option<Instant>,
    /// Its part of the node's waiting records.
    counted: u64,
    /// Dropped records that the log does not have yet: their number, and the range in which they lie.
    unlogged: BTreeMap<Cause, (u64, Range<i64>)>,
    logs_at: Instant,
}

impl HostedSharePartition {
    pub(super) fn name(&self) -> String {
        format!("Share group {}, {}-{}", self.key.group, self.replica.name, self.key.partition)
    }
}

impl Queues {
    /// The numbers of a group's share partitions.
    pub(super) fn partition_numbers(&self, group: &GroupId) -> impl Iterator<Item = u64> {
        let first = ShareKey { group: group.clone(), topic: TopicId::ZERO, partition: PartitionIndex(0) };
        self.numbers.range(first..).take_while(move |(key, _)| key.group == *group).map(|(_, number)| *number)
    }

    /// The number of a share partition, which begins to load if necessary.
    pub(super) fn open(&mut self, key: &ShareKey, cx: &Context<'_>) -> Result<u64, ErrorCode> {
        if let Some(number) = self.numbers.get(key) {
            return Ok(*number);
        }
        let (replica, epoch) =
            cx.view.led_replica(key.topic, key.partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
        self.last += 1;
        self.calls.add(
            Call::State(key.clone(), StateOperation::Read(epoch)),
            Purpose::Load(self.last),
            cx.now.mono,
        );
        let partition = HostedSharePartition {
            key: key.clone(),
            replica: replica.clone(),
            epoch,
            state_epoch: 0,
            queue: None,
            failure: None,
            fetches: BTreeSet::new(),
            confirming: VecDeque::new(),
            reading: Default::default(),
            letters: Default::default(),
            used_at: cx.now.mono,
            is_woken: false,
            alarm: None,
            counted: 0,
            unlogged: BTreeMap::new(),
            logs_at: cx.now.mono,
        };
        self.partitions.insert(self.last, partition);
        self.numbers.insert(key.clone(), self.last);
        Ok(self.last)
    }

    /// Makes a share partition write its pending dead letters and drop its deleted records, if this node leads it.
    pub(crate) fn wake(&mut self, key: &ShareKey, cx: &Context<'_>) {
        let Ok(number) = self.open(key, cx) else { return };
        self.verify(key);
        self.partitions.entry(number).and_modify(|partition| partition.is_woken = true);
    }

    pub(super) fn loaded(&mut self, number: u64, answer: Result<Answer, ErrorCode>, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get_mut(&number) else { return };
        let config = cx.view.delivery_config(partition.key.group.as_str());
        let queue = answer.and_then(|answer| {
            let Answer::State(state) = answer else { return Err(ErrorCode::UnknownServerError) };
            partition.state_epoch = state.state_epoch;
            restore(config, &state.deliveries, &partition.replica, self.rng.fork(number), cx)
        });
        match queue {
            Ok(queue) => partition.queue = Some(queue),
            Err(code) => partition.failure = Some((client_error(code), cx.now.mono + RETRY_AFTER)),
        }
        self.touched.insert(number);
    }

    /// Makes sure that the stored state is still the one that a share partition was loaded from.
    pub(super) fn verify(&mut self, key: &ShareKey) {
        let Some(number) = self.numbers.get(key) else { return };
        if let Some(queue) = self.partitions.get_mut(number).and_then(|partition| partition.queue.as_mut()) {
            queue.verify();
            self.touched.insert(*number);
        }
    }

    /// Applies the acknowledgements of a request, which is confirmed later.
    pub(super) fn acknowledge(
        &mut self,
        key: &ShareKey,
        (member, ranges): (&MemberId, &[(Range<i64>, Acknowledgement)]),
        request: u64,
        cx: &Context<'_>,
    ) -> Result<(), ErrorCode> {
        let Some((number, partition)) =
            self.numbers.get(key).and_then(|number| Some((*number, self.partitions.get_mut(number)?)))
        else {
            let leads = cx.view.led_replica(key.topic, key.partition).is_some();
            return Err(if leads {
                ErrorCode::UnknownTopicOrPartition
            } else {
                ErrorCode::NotLeaderOrFollower
            });
        };
        let queue = partition.queue.as_mut().ok_or(ErrorCode::InvalidRecordState)?;
        self.touched.insert(number);
        queue.acknowledge(member, ranges, cx.now.mono)?;
        partition.confirming.push_back((queue.version(), request));
        Ok(())
    }

    pub(super) fn written(&mut self, number: u64, outcome: Result<(), ErrorCode>, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get_mut(&number) else { return };
        partition.queue.iter_mut().for_each(|queue| queue.end_write(outcome.is_ok()));
        self.touched.insert(number);
        match outcome {
            Ok(()) => {}
            Err(ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch | ErrorCode::InvalidRequest) => {
                self.unload(number, cx)
            }
            Err(code) => {
                cx.fx.log(
                    Level::Warn,
                    format!(
                        "{}: its state cannot be stored in __share_group_state: {code}",
                        partition.name()
                    ),
                );
                if !code.is_retriable() {
                    return self.unload(number, cx);
                }
                let part = (partition.key.topic, partition.key.partition);
                for (_, request) in core::mem::take(&mut partition.confirming) {
                    self.confirmed(request, part, Err(ErrorCode::CoordinatorNotAvailable), cx);
                }
            }
        }
    }

    /// Drops the share partitions that this node no longer leads, and gives the others their settings.
    pub(super) fn follow_partitions(&mut self, cx: &mut Context<'_>) {
        let mut configs = BTreeMap::new();
        let mut lost = Vec::new();
        for (number, partition) in &mut self.partitions {
            let current = cx.view.led_replica(partition.key.topic, partition.key.partition);
            if !current.is_some_and(|(replica, epoch)| {
                epoch == partition.epoch && Arc::ptr_eq(replica, &partition.replica)
            }) {
                lost.push(*number);
            } else if let Some(queue) = &mut partition.queue {
                let resolve = || cx.view.delivery_config(partition.key.group.as_str());
                let config: &DeliveryConfig =
                    configs.entry(partition.key.group.clone()).or_insert_with(resolve);
                if config != queue.config() {
                    queue.configure(config.clone(), cx.now.mono);
                    partition.reading.readable();
                    self.touched.insert(*number);
                }
            }
        }
        lost.into_iter().for_each(|number| self.unload(number, cx));
    }

    fn unload(&mut self, number: u64, cx: &mut Context<'_>) {
        let Some(mut partition) = self.partitions.remove(&number) else { return };
        self.numbers.remove(&partition.key);
        if let Some(at) = partition.alarm {
            self.alarms.remove(&(at, number));
        }
        self.waiting_records -= partition.counted;
        partition.replica.unwatch(super::cursor::waiter(number));
        partition.log_dropped(cx);
        for (_, request) in partition.confirming {
            self.confirmed(
                request,
                (partition.key.topic, partition.key.partition),
                Err(ErrorCode::NotLeaderOrFollower),
                cx,
            );
        }
        partition.fetches.into_iter().for_each(|request| self.serve(request, cx));
    }

    /// Does whatever a share partition has to do.
    pub(super) fn advance(&mut self, number: u64, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get_mut(&number) else { return };
        let (now, part) = (cx.now.mono, (partition.key.topic, partition.key.partition));
        let is_idle = partition.fetches.is_empty() && partition.used_at + IDLE_MAX <= now;
        if partition.failure.is_some_and(|(_, until)| until <= now)
            || (is_idle && partition.queue.as_ref().is_some_and(SharePartition::is_at_rest))
        {
            return self.unload(number, cx);
        }
        if let Some(queue) = &mut partition.queue {
            if is_idle {
                // Its group may have been deleted.
                partition.used_at = now;
                queue.verify();
            }
            queue.tick(now);
            if queue.is_verified() && core::mem::take(&mut partition.is_woken) {
                queue.trim(partition.replica.extent().0.0);
            }
            queue.limit_waiting(if self.waiting_records > NODE_WAITING_MAX {
                WAITING_MIN
            } else {
                WAITING_MAX
            });
            let ready = partition.confirming.partition_point(|(version, _)| *version <= queue.committed());
            let confirmed: Vec<_> = partition.confirming.drain(..ready).collect();
            // Fetches that have waited come before those that are only confirmed now.
            self.serve_waiting(number, cx);
            confirmed.into_iter().for_each(|(_, request)| self.confirmed(request, part, Ok(()), cx));
            self.write_dead_letters(number, cx);
        }
        self.store_and_count(number, cx);
    }

    fn store_and_count(&mut self, number: u64, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get_mut(&number) else { return };
        if let Some(queue) = &mut partition.queue {
            if let Some(changes) = queue.begin_write() {
                let write = StateOperation::Write {
                    state_epoch: partition.state_epoch,
                    leader_epoch: partition.epoch,
                    changes,
                };
                self.calls.add(
                    Call::State(partition.key.clone(), write),
                    Purpose::Write(number),
                    cx.now.mono,
                );
            }
            self.waiting_records = self.waiting_records - partition.counted + queue.waiting();
            partition.counted = queue.waiting();
            let tally = queue.take_tally();
            cx.shared.counters.share.add(&tally);
            for (range, cause) in tally.dropped {
                if cause == Cause::Deleted && !base::planted!(I19) {
                    self.losses.add(&partition.key, &range, cx.now.mono);
                }
                let (count, all) = partition.unlogged.entry(cause).or_insert((0, range.clone()));
                (*count, *all) = (
                    *count + range.end.abs_diff(range.start),
                    all.start.min(range.start)..all.end.max(range.end),
                );
            }
        }
        if partition.logs_at <= cx.now.mono {
            partition.log_dropped(cx);
        }
        let times = [
            partition.queue.as_ref().and_then(SharePartition::wake_at),
            partition.queue.as_ref().map(|_| {
                partition.used_at.max(partition.fetches.first().map_or(Instant::ZERO, |_| cx.now.mono))
                    + IDLE_MAX
            }),
            partition.failure.map(|(_, until)| until),
            (!partition.unlogged.is_empty()).then_some(partition.logs_at),
            partition.reading.resumes_at.filter(|at| *at > cx.now.mono),
            partition.letters.retries_at.filter(|at| *at > cx.now.mono),
        ];
        let next = times.into_iter().flatten().min();
        if let Some(at) = core::mem::replace(&mut partition.alarm, next) {
            self.alarms.remove(&(at, number));
        }
        self.alarms.extend(next.map(|at| (at, number)));
    }
}

impl HostedSharePartition {
    fn log_dropped(&mut self, cx: &mut Context<'_>) {
        for (cause, (count, range)) in core::mem::take(&mut self.unlogged) {
            let why = match cause {
                Cause::Rejected => "they were rejected, and the group has no dead-letter topic",
                Cause::DeliveryLimit => {
                    "they reached the delivery limit, and the group has no dead-letter topic"
                }
                Cause::Deleted => "they were deleted from the topic before the group finished them",
            };
            let (first, last) = (range.start, range.end - 1);
            cx.fx.log(
                Level::Warn,
                format!("{}: dropped {count} records at offsets {first} to {last}: {why}", self.name()),
            );
            self.logs_at = cx.now.mono + LOG_EVERY;
        }
    }
}

/// The share partition of a stored state. A new start offset is stored first, or the next leader would choose a later one.
fn restore(
    config: DeliveryConfig,
    stored: &Deliveries,
    replica: &Replica,
    rng: Rng,
    cx: &Context<'_>,
) -> Result<SharePartition, ErrorCode> {
    if stored.start() >= 0 {
        return Ok(SharePartition::new(config, stored, cx.now.mono, rng));
    }
    // A group that starts behind the first records of an open transaction would get only a part of it.
    let isolation =
        if config.reads_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
    let latest = || replica.latest(isolation, true);
    let start = match config.start_at {
        StartAt::Earliest => replica.earliest(),
        StartAt::Latest => latest()?,
        StartAt::Age(age) => {
            let since = Timestamp(cx.now.wall.0.saturating_sub_unsigned(age.as_millis()).max(0));
            let end = latest()?;
            replica.offset_at(since, isolation)?.unwrap_or(end)
        }
    };
    let mut queue = SharePartition::new(config, &Deliveries::starting_at(start.offset.0), cx.now.mono, rng);
    queue.verify();
    Ok(queue)
}

/// The error for the fetches of a share partition that cannot be loaded.
#[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many, these are the exceptions")]
const fn client_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::FencedLeaderEpoch | ErrorCode::OffsetNotAvailable => ErrorCode::NotLeaderOrFollower,
        // The group has no state for the partition.
        ErrorCode::InvalidRequest => ErrorCode::UnknownTopicOrPartition,
        // Clients retry this one. They throw on LEADER_NOT_AVAILABLE and the coordinator's errors.
        _ => ErrorCode::ReplicaNotAvailable,
    }
}
