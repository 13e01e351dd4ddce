//! Fetches partitions from the node that leads them: the fetch session, and the position of each partition.
//!
//! A partition with an error is removed from the session for a while. Otherwise the leader would answer every fetch
//! with the error at once, and delay the other partitions.

use super::Key;
use super::donors::Recoveries;
use super::grouping::{forgotten_of, topics_of};
use super::losses::{send_to_tier, truncate_or_copy_again, warn_of_lost_records};
use crate::node::shared::Shared;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::StorageMail;
use base::{BrokerId, EndOffset, Instant, LeaderEpoch, Now, PartitionIndex, Span, TopicId, hit};
use bytes::Bytes;
use cluster::config::ReplicationConfig;
use cluster::partition::{EpochEnd, Incarnation, Position};
use replica::{Copied, Fetched, FetchedError, Replica, Stored, Truncation};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use wire::fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData, ReplicaState};
use wire::{ErrorCode, Records};

/// How long a response may take beyond `max_wait_ms`.
const RESPONSE_TIMEOUT: Span = Span::from_secs(10);
/// The first pause of a partition in trouble; it doubles with each further one.
const BACKOFF_MIN: Span = Span::from_millis(20);
/// The epoch of a request that begins a session.
const FIRST_EPOCH: i32 = 0;

/// The fetcher for one leader node.
#[derive(Debug)]
pub(super) struct Fetcher {
    leader: BrokerId,
    /// The id of the fetch session, and the epoch of the next request.
    session: (i32, i32),
    /// Fetches without a response, in order. One waits at the leader. There can be a second one, which ends the wait of
    /// the first because a partition was added.
    in_flight: VecDeque<InFlightRequest>,
    partitions: BTreeMap<Key, FollowedPartition>,
    /// Damaged batches that the leader has sent.
    damaged: Vec<(Key, LeaderEpoch, EndOffset)>,
    /// Partitions whose position is not in the session.
    changed: BTreeSet<Key>,
    /// The leader's log start offsets that are not confirmed yet. Maintenance deletes records without notice.
    awaited_starts: BTreeMap<Key, EndOffset>,
    /// Partitions to remove from the session.
    forgotten: BTreeSet<Key>,
    /// Partitions that are paused, and until when.
    backoffs: BTreeSet<(Instant, Key)>,
    /// Partitions that are throttled.
    throttled: BTreeSet<Key>,
    /// Throttled partitions are out of the session until this time.
    held_until: Option<Instant>,
    /// The session was refused: no request is sent until this time.
    session_backoff_until: Option<Instant>,
    failures: u32,
    /// Requests so far.
    requests: u64,
    backoff_max: Span,
}

#[derive(Clone, Copy, Debug)]
struct InFlightRequest {
    number: i32,
    /// The number of the request.
    request: u64,
    until: Instant,
}

/// A partition that is fetched.
#[derive(Debug)]
struct FollowedPartition {
    replica: Arc<Replica>,
    epoch: LeaderEpoch,
    phase: Phase,
    /// The position in the session, and the number of the request that set it.
    requested: Option<(Position, u64)>,
    /// The position before: a response to an earlier request belongs to that one (A4).
    previous: Option<Position>,
    /// The log start offset that was last sent to the leader.
    reported_start: EndOffset,
    /// The leader waits for the next log start offset.
    is_urgent: bool,
    failures: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Ready,
    /// Its log is being truncated.
    Truncating,
    Backoff(Instant),
}

impl Fetcher {
    pub(super) const fn new(leader: BrokerId, backoff_max: Span) -> Self {
        Self {
            leader,
            session: (0, FIRST_EPOCH),
            in_flight: VecDeque::new(),
            partitions: BTreeMap::new(),
            damaged: Vec::new(),
            changed: BTreeSet::new(),
            awaited_starts: BTreeMap::new(),
            forgotten: BTreeSet::new(),
            backoffs: BTreeSet::new(),
            throttled: BTreeSet::new(),
            held_until: None,
            session_backoff_until: None,
            failures: 0,
            requests: 0,
            backoff_max,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Key> + '_ {
        self.partitions.keys().copied()
    }

    pub(super) fn replica(&self, key: Key) -> Option<&Arc<Replica>> {
        self.partitions.get(&key).map(|partition| &partition.replica)
    }

    /// Fetches a partition in this leader epoch. Returns true if it is new.
    pub(super) fn want(&mut self, key: Key, replica: &Arc<Replica>, epoch: LeaderEpoch) -> bool {
        let known =
            self.partitions.get_mut(&key).filter(|partition| Arc::ptr_eq(&partition.replica, replica));
        if let Some(partition) = known {
            if partition.epoch == epoch {
                return false;
            }
            // The position in the session is kept: a response in flight belongs to the epoch before.
            partition.epoch = epoch;
            partition.failures = 0;
            if let Phase::Backoff(until) = partition.phase {
                self.backoffs.remove(&(until, key));
                partition.phase = Phase::Ready;
            }
        } else {
            self.drop_partition(key);
            let phase = Phase::Ready;
            let partition = FollowedPartition {
                replica: replica.clone(),
                epoch,
                phase,
                requested: None,
                previous: None,
                reported_start: EndOffset::ZERO,
                is_urgent: false,
                failures: 0,
            };
            self.partitions.insert(key, partition);
        }
        self.changed.insert(key);
        true
    }

    /// The log start offset of a partition may have advanced, for which a DeleteRecords request may wait.
    pub(super) fn check_log_start(&mut self, key: Key) {
        let Some(partition) = self.partitions.get_mut(&key) else { return };
        if partition
            .replica
            .follower_position(self.leader)
            .is_some_and(|position| position.log_start > partition.reported_start)
        {
            partition.is_urgent = true;
            self.changed.insert(key);
        }
    }

    pub(super) fn drop_partition(&mut self, key: Key) {
        let Some(partition) = self.partitions.remove(&key) else { return };
        self.changed.remove(&key);
        self.throttled.remove(&key);
        if partition.requested.is_some() {
            self.forgotten.insert(key);
        }
        if let Phase::Backoff(until) = partition.phase {
            self.backoffs.remove(&(until, key));
        }
    }

    /// The link or the broker epoch is new: the leader has no session for this node.
    pub(super) fn reset_session(&mut self) {
        self.session = (0, FIRST_EPOCH);
        self.in_flight.clear();
        self.forgotten.clear();
        for (key, partition) in &mut self.partitions {
            (partition.requested, partition.previous) = (None, None);
            self.changed.insert(*key);
        }
    }

    pub(super) fn is_overdue(&self, now: Instant) -> bool {
        self.in_flight.front().is_some_and(|oldest| oldest.until <= now)
    }

    /// The log of a partition has been truncated.
    pub(super) fn truncated(&mut self, key: Key) {
        if let Some(partition) = self.partitions.get_mut(&key)
            && partition.phase == Phase::Truncating
        {
            partition.phase = Phase::Ready;
            self.changed.insert(key);
        }
    }

    /// When something is due.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        let overdue = self.in_flight.front().map(|oldest| oldest.until);
        let backoffs = self.backoffs.first().map(|(until, _)| *until);
        let held = self.held_until.filter(|_| !self.throttled.is_empty());
        overdue.into_iter().chain(backoffs).chain(held).chain(self.session_backoff_until).min()
    }

    // --- requests ---

    /// The next fetch, if there is anything to fetch.
    pub(super) fn next_request(
        &mut self,
        own: Incarnation,
        (now, held_until): (Instant, Option<Instant>),
        config: &ReplicationConfig,
    ) -> Option<FetchRequest> {
        self.end_backoffs(now);
        self.hold(held_until);
        self.session_backoff_until = self.session_backoff_until.filter(|until| *until > now);
        if self.session_backoff_until.is_some() || !self.may_send() {
            return None;
        }
        self.requests += 1;
        self.drop_throttled();
        let changed_partitions = self.changed_partitions(config);
        if !self.partitions.values().any(|partition| partition.requested.is_some()) {
            // The leader evicts the session, if there is one.
            self.session = (0, FIRST_EPOCH);
            self.forgotten.clear();
            return None;
        }
        let request = FetchRequest {
            replica_state: ReplicaState {
                replica_id: own.id.0,
                replica_epoch: own.epoch,
                ..ReplicaState::default()
            },
            max_wait_ms: millis(config.fetch_wait_max),
            min_bytes: config.fetch_bytes_min,
            max_bytes: config.fetch_response_bytes_max,
            session_id: self.session.0,
            session_epoch: self.next_epoch(),
            topics: topics_of(changed_partitions),
            forgotten_topics_data: forgotten_of(core::mem::take(&mut self.forgotten)),
            ..FetchRequest::default()
        };
        let wait = config.fetch_wait_max + RESPONSE_TIMEOUT;
        self.in_flight.push_back(InFlightRequest { number: 0, request: self.requests, until: now + wait });
        Some(request)
    }

    /// There is one fetch in flight, or two if a partition is missing in the first one.
    fn may_send(&self) -> bool {
        let has_come = |key: &Key| {
            let partition = self.partitions.get(key);
            let is_ready = partition.is_some_and(|partition| {
                partition.phase == Phase::Ready && (partition.requested.is_none() || partition.is_urgent)
            });
            is_ready && !self.is_held(key)
        };
        match self.in_flight.len() {
            0 => true,
            1 if self.session.0 != 0 && self.changed.iter().any(has_come) => {
                hit!(follower_does_not_wait);
                true
            }
            _ => false,
        }
    }

    /// The epoch of the next request, which counts as sent.
    fn next_epoch(&mut self) -> i32 {
        let epoch = self.session.1;
        if self.session.0 != 0 {
            self.session.1 = epoch.checked_add(1).unwrap_or(FIRST_EPOCH + 1);
        }
        epoch
    }

    /// Notes the correlation id of the request, or that it could not be sent.
    pub(super) fn request_sent(&mut self, number: Option<i32>) {
        match (number, self.in_flight.back_mut()) {
            (Some(number), Some(latest)) => latest.number = number,
            (_, _) => self.reset_session(),
        }
    }

    /// Sets which partitions are throttled.
    pub(super) fn throttle(&mut self, all: &BTreeSet<Key>) {
        let mine: BTreeSet<Key> =
            all.iter().filter(|key| self.partitions.contains_key(key)).copied().collect();
        if mine != self.throttled {
            self.changed.extend(core::mem::replace(&mut self.throttled, mine));
        }
    }

    /// Sets until when throttled partitions are not fetched. Responses in flight are still stored.
    fn hold(&mut self, until: Option<Instant>) {
        if self.held_until.is_some() && until.is_none() {
            self.changed.extend(&self.throttled);
        }
        self.held_until = until;
    }

    /// Removes throttled partitions from the session.
    fn drop_throttled(&mut self) {
        if self.held_until.is_none() {
            return;
        }
        for key in &self.throttled {
            let Some(partition) =
                self.partitions.get_mut(key).filter(|partition| partition.requested.is_some())
            else {
                continue;
            };
            hit!(follower_throttled);
            (partition.requested, partition.previous) = (None, None);
            self.forgotten.insert(*key);
        }
    }

    fn is_held(&self, key: &Key) -> bool {
        self.held_until.is_some() && self.throttled.contains(key)
    }

    fn end_backoffs(&mut self, now: Instant) {
        while let Some((until, key)) = self.backoffs.first().copied()
            && until <= now
        {
            self.backoffs.pop_first();
            if let Some(partition) = self.partitions.get_mut(&key) {
                partition.phase = Phase::Ready;
                self.changed.insert(key);
            }
        }
    }

    /// The partitions in the next request: all in the first one of a session, then those whose position has changed.
    fn changed_partitions(&mut self, config: &ReplicationConfig) -> Vec<(Key, FetchPartition)> {
        let mut awaited = core::mem::take(&mut self.awaited_starts);
        awaited.retain(|key, start| self.partitions.get(key).is_some_and(|it| it.reported_start < *start));
        awaited.keys().for_each(|key| self.check_log_start(*key));
        self.awaited_starts = awaited;
        let changed = core::mem::take(&mut self.changed);
        let mut changed_partitions = Vec::new();
        let all = self.session.1 == FIRST_EPOCH;
        let keys: Vec<Key> =
            if all { self.partitions.keys().copied().collect() } else { changed.into_iter().collect() };
        for key in keys {
            // Throttled partitions are added again when the throttle ends.
            if self.is_held(&key) {
                continue;
            }
            let Some(partition) =
                self.partitions.get_mut(&key).filter(|partition| partition.phase == Phase::Ready)
            else {
                continue;
            };
            // If the role has changed, the next view will contain it.
            let Some(position) = partition.replica.follower_position(self.leader) else { continue };
            partition.previous = partition.requested.map(|(position, _)| position);
            partition.requested = Some((position.position, self.requests));
            (partition.reported_start, partition.is_urgent) = (position.log_start, false);
            let part = FetchPartition {
                partition: key.1.0,
                current_leader_epoch: position.position.leader_epoch.0,
                fetch_offset: position.position.offset.0,
                last_fetched_epoch: position.position.last_epoch.map_or(-1, |epoch| epoch.0),
                log_start_offset: position.log_start.0,
                partition_max_bytes: config.fetch_bytes_max,
                high_watermark: position.high_watermark.0,
                ..FetchPartition::default()
            };
            changed_partitions.push((key, part));
        }
        changed_partitions
    }

    // --- responses ---

    /// Handles a response. Responses arrive in the order of the requests.
    pub(super) fn handle_response(&mut self, number: i32, response: FetchResponse, cx: &mut Context<'_>) {
        let Some(oldest) = self.in_flight.front().copied().filter(|oldest| oldest.number == number) else {
            return;
        };
        self.in_flight.pop_front();
        if response.error_code != 0 {
            hit!(follower_session_refused);
            self.reset_session();
            self.session_backoff_until = Some(cx.now.mono + backoff(self.failures, self.backoff_max));
            self.failures = self.failures.saturating_add(1);
            return;
        }
        self.failures = 0;
        if response.session_id == 0 {
            self.session = (0, FIRST_EPOCH);
        } else if self.session.0 == 0 {
            self.session = (response.session_id, FIRST_EPOCH + 1);
        }
        for topic in response.responses {
            for data in topic.partitions {
                let key = (TopicId(topic.topic_id), PartitionIndex(data.partition_index));
                self.handle_partition(key, oldest.request, &data, cx);
            }
        }
    }

    fn handle_partition(&mut self, key: Key, request: u64, data: &PartitionData, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get(&key).filter(|partition| partition.phase == Phase::Ready)
        else {
            return;
        };
        let Some((requested, named_by)) = partition.requested else { return };
        let Some(requested) = (if named_by <= request { Some(requested) } else { partition.previous }) else {
            return;
        };
        if data.error_code == ErrorCode::None as i16 {
            self.store_records(key, requested, data, cx);
        } else if [ErrorCode::OffsetOutOfRange, ErrorCode::CorruptMessage]
            .contains(&ErrorCode::from_code(data.error_code))
            && partition.replica.donor().is_some()
        {
            self.leave_donor(key, requested, cx);
        } else if data.error_code == ErrorCode::OffsetOutOfRange as i16 {
            self.start_over(key, requested, data, cx);
        } else {
            if data.error_code == ErrorCode::OffsetMovedToTieredStorage as i16 {
                send_to_tier(&partition.replica, requested.leader_epoch, cx.fx);
            }
            hit!(follower_refused);
            self.back_off(key, cx.now.mono);
        }
    }

    fn store_records(&mut self, key: Key, requested: Position, data: &PartitionData, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get_mut(&key) else { return };
        let empty = Bytes::new();
        let records = match &data.records {
            Some(Records::Bytes(bytes)) => bytes,
            Some(Records::Elsewhere { .. }) | None => &empty,
        };
        if self.throttled.contains(&key) {
            cx.shared.throttles.follower.record(cx.now.mono, records.len() as u64);
        }
        let diverging = EpochEnd {
            epoch: LeaderEpoch(data.diverging_epoch.epoch),
            end: EndOffset(data.diverging_epoch.end_offset),
        };
        let fetched = Fetched {
            requested,
            diverging: (diverging.end >= EndOffset::ZERO).then_some(diverging),
            high_watermark: EndOffset(data.high_watermark),
            log_start: EndOffset(data.log_start_offset),
            repairs: data.repairs.as_deref().map(seglog::Repairs::decode).unwrap_or_default(),
            records,
        };
        if fetched.log_start > partition.reported_start {
            self.awaited_starts.insert(key, fetched.log_start);
        }
        match partition.replica.store_fetched(&fetched, cx.now) {
            Ok(Stored::Nothing) => {
                self.changed.insert(key);
            }
            Ok(Stored::DonorUnfit) => self.leave_donor(key, requested, cx),
            Ok(Stored::Truncate(truncation)) => {
                warn_of_lost_records(&partition.replica, (self.leader, fetched.log_start), truncation, cx.fx);
                self.truncate(key, requested.leader_epoch, truncation, cx);
            }
            Ok(Stored::Copied(copied)) => {
                partition.failures = 0;
                if copied.bytes > 0 {
                    self.changed.insert(key);
                }
                cx.copied(key, &partition.replica, copied);
            }
            Err(error) => {
                hit!(fetched_records_refused);
                if matches!(error, FetchedError::Damaged(_)) {
                    self.damaged.push((key, requested.leader_epoch, requested.offset));
                }
                cx.failed(&partition.replica, &error);
                self.back_off(key, cx.now.mono);
            }
        }
    }

    fn leave_donor(&mut self, key: Key, requested: Position, cx: &mut Context<'_>) {
        cx.recoveries.exhausted.push((key, (self.leader, requested.leader_epoch)));
        self.back_off(key, cx.now.mono);
    }

    /// The damaged batches to report to the leader: partition, epoch and offset.
    pub(super) fn damaged(&mut self) -> Vec<(Key, LeaderEpoch, EndOffset)> {
        core::mem::take(&mut self.damaged)
    }

    /// The leader has no records at the end of this log: it has deleted them, or never had them.
    fn start_over(&mut self, key: Key, requested: Position, data: &PartitionData, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get(&key) else { return };
        let is_now = partition
            .replica
            .follower_position(self.leader)
            .is_some_and(|position| position.position == requested);
        if !is_now {
            self.changed.insert(key);
            return;
        }
        let start = EndOffset(data.log_start_offset);
        match partition.replica.start_over_at(start) {
            Some((epoch, at)) if epoch == requested.leader_epoch => {
                hit!(follower_starts_over);
                let text = format!(
                    "Replica {}-{} starts again at offset {at}: its leader has deleted all earlier records",
                    partition.replica.name, partition.replica.index
                );
                cx.fx.log(Level::Info, text);
                self.truncate(key, epoch, Truncation::StartOver(at), cx);
            }
            Some(_) | None => self.back_off(key, cx.now.mono),
        }
    }

    fn truncate(&mut self, key: Key, epoch: LeaderEpoch, truncation: Truncation, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get_mut(&key) else { return };
        partition.phase = Phase::Truncating;
        (partition.requested, partition.previous) = (None, None);
        self.forgotten.insert(key);
        if !truncate_or_copy_again(partition.replica.clone(), (epoch, truncation), cx.now, cx.fx) {
            self.back_off(key, cx.now.mono);
        }
    }

    /// Removes a partition from the session for a while.
    fn back_off(&mut self, key: Key, now: Instant) {
        let Some(partition) = self.partitions.get_mut(&key) else { return };
        let until = now + backoff(partition.failures, self.backoff_max);
        partition.failures = partition.failures.saturating_add(1);
        partition.phase = Phase::Backoff(until);
        (partition.requested, partition.previous) = (None, None);
        self.forgotten.insert(key);
        self.backoffs.insert((until, key));
    }
}

/// What is needed to handle a response.
pub(super) struct Context<'a> {
    pub(super) now: Now,
    pub(super) shared: &'a Shared,
    /// Partitions whose progress is to be reported to the leader.
    pub(super) due: &'a mut BTreeSet<Key>,
    pub(super) recoveries: &'a mut Recoveries,
    pub(super) fx: &'a mut Effects,
}

impl Context<'_> {
    fn copied(&mut self, key: Key, replica: &Arc<Replica>, copied: Copied) {
        if copied.reports {
            self.due.insert(key);
        }
        self.fx.with_replica(|fx| self.shared.data_dir.copied(replica, copied, self.now, fx));
    }

    fn failed(&mut self, replica: &Arc<Replica>, error: &FetchedError) {
        let (name, index) = (&replica.name, replica.index);
        match error {
            FetchedError::Damaged(error) => {
                self.fx.log(
                    Level::Warn,
                    format!("Replica {name}-{index}: the leader sent a damaged batch: {error}"),
                );
            }
            FetchedError::Repaired => self.fx.send(StorageMail::Repaired(replica.clone())),
            FetchedError::Append(seglog::AppendError::ShuttingDown) => {}
            FetchedError::Append(error) => {
                self.fx.log(Level::Warn, format!("Replica {name}-{index}: append failed: {error}"));
            }
        }
        self.shared.end_if_fenced(self.fx);
    }
}

fn backoff(failures: u32, longest: Span) -> Span {
    (BACKOFF_MIN * (1 << failures.min(10))).min(longest)
}

fn millis(span: Span) -> i32 {
    i32::try_from(span.as_millis()).unwrap_or(i32::MAX)
}
