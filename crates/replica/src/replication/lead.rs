//! The leader's side of replication: followers fetch and report their progress, and the in-sync replicas follow from it.

use crate::effects::{Effects, Event};
use crate::read::{Read, ReadError, ReadRequest, read_code};
use crate::role::{Lag, Leads, Role};
use crate::{Inner, Notice, Replica, Waiter};
use base::{BrokerId, EndOffset, Instant, LeaderEpoch, PartitionIndex, Span, hit, planted};
use cluster::PartitionState;
use cluster::controller::PartitionChange;
use cluster::health::{Demotions, ISR_MIN};
use cluster::partition::{EpochEnd, Epochs, Incarnation, Position};
use seglog::{EpochStart, Log};
use std::sync::Arc;
use wire::ErrorCode;

/// The follower that fetches.
#[derive(Clone, Copy, Debug)]
pub struct FollowerFetch {
    /// The broker and its epoch.
    pub follower: Incarnation,
    /// The high watermark in the last response; `None` before the first one.
    pub high_watermark: Option<EndOffset>,
    /// The start of the leader's log in the last response.
    pub log_start: Option<EndOffset>,
    /// The start of the follower's log.
    pub own_start: EndOffset,
    /// The replication quota is used up: throttled followers get no records.
    pub is_held: bool,
}

/// The leader epochs in which records were written.
pub(crate) struct Written<'a> {
    starts: &'a [EpochStart],
    log_start: EndOffset,
    log_end: EndOffset,
}

impl<'a> Written<'a> {
    pub(crate) fn of(log: &'a Log) -> Self {
        let (log_start, log_end) = (log.start(), log.end());
        let starts = log.epochs().starts();
        let written = starts.partition_point(|entry| entry.start < log_end);
        Self { starts: &starts[..written], log_start, log_end }
    }
}

impl Epochs for Written<'_> {
    fn latest(&self) -> Option<LeaderEpoch> {
        self.starts.last().map(|entry| entry.epoch)
    }

    /// Epochs whose records are all deleted are not known any more. They have ended where the first known one starts.
    fn end_of(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let after = self.starts.partition_point(|entry| entry.epoch <= epoch);
        let end = self.starts.get(after).map_or(self.log_end, |next| next.start);
        let own = after.checked_sub(1).and_then(|at| self.starts.get(at));
        Some(own.map_or(EpochEnd { epoch, end: self.log_start }, |own| EpochEnd { epoch: own.epoch, end }))
    }
}

impl Leads {
    /// Updates the lag of a follower. Returns true if it may join the in-sync replicas and has not.
    fn note(&mut self, id: BrokerId, now: Instant) -> bool {
        if !self.leader.state().is_on(id) {
            return false;
        }
        let end = self.leader.own().log_end;
        let has = self.leader.durable_end_of(id);
        self.lags.entry(id).or_insert_with(|| Lag::new(now, end)).note(has, end, now);
        let joins = !self.leader.state().isr.contains(&id) && self.may_join(id);
        let is_first = joins && !self.is_noted;
        self.is_noted |= joins;
        is_first
    }

    /// A follower may join if it has all committed records, and none that were deleted by DeleteRecords.
    fn may_join(&self, id: BrokerId) -> bool {
        let start = self.starts.get(&id).copied().unwrap_or_default();
        // After a restart, a tier's log start can be beyond the high watermark, which a follower's start never passes and which
        // stands still until the follower has joined.
        let reachable = if base::planted!(T26) { self.start_min } else { self.leader.high_watermark() };
        self.leader.may_join(id) && start >= self.start_min.min(reachable)
    }

    /// Of the in-sync replicas that are near and have the record at `from`, the one with the longest log; the leader itself if
    /// it is near.
    pub(crate) fn nearest(&self, from: EndOffset, is_near: impl Fn(BrokerId) -> bool) -> Option<BrokerId> {
        let state = self.leader.state();
        let own = state.leader.filter(|own| is_near(*own));
        let has = |id: &BrokerId| {
            let start = self.starts.get(id).copied().unwrap_or(EndOffset(i64::MAX));
            (start..=self.leader.log_end_of(*id)).contains(&from)
        };
        let near = || state.isr.iter().copied().filter(|id| is_near(*id) && has(id));
        own.or_else(|| near().max_by_key(|id| self.leader.log_end_of(*id)))
    }

    /// The lowest log start of the other in-sync replicas.
    fn least_start(&self) -> EndOffset {
        let state = self.leader.state();
        let others = self.leader.maximal_isr().filter(|id| state.leader != Some(*id));
        let starts = others.map(|id| self.starts.get(&id).copied().unwrap_or_default());
        starts.min().unwrap_or(EndOffset(i64::MAX))
    }

    /// Followers do not fetch idle partitions. Their lag begins with the next append, not with their last fetch.
    fn note_idle(&mut self, now: Instant) {
        let end = self.leader.own().log_end;
        for (_, lag) in self.lags.iter_mut().filter(|(id, _)| self.leader.durable_end_of(**id) >= end) {
            lag.note(end, end, now);
        }
    }

    /// Whether a follower has not caught up for longer than `lag_max`.
    fn is_lagging(&self, id: BrokerId, now: Instant, lag_max: Span) -> bool {
        let caught_up = self.lags.get(&id).map_or(Instant::default(), Lag::caught_up_at);
        self.leader.durable_end_of(id) < self.leader.own().log_end && now.since(caught_up) > lag_max
    }

    /// The followers to remove. One that waits for its flush stays if the ISR needs it, unless its disk alone is
    /// stalled (I12).
    fn laggards(&self, now: Instant, lag_max: Span, min_isr: usize, slow: &[BrokerId]) -> Vec<BrokerId> {
        let state = self.leader.state();
        let lags = |id: &BrokerId| state.leader != Some(*id) && self.is_lagging(*id, now, lag_max);
        let mut laggards: Vec<_> = state.isr.iter().copied().filter(lags).collect();
        let needed = min_isr.max(ISR_MIN).saturating_sub(state.isr.len() - laggards.len());
        let is_slow = |id: &mut BrokerId| {
            let flushed = self.leader.durable_end_of(*id);
            let is_leader_as_slow = flushed >= self.leader.own().flushed;
            flushed < self.leader.log_end_of(*id)
                && (slow.contains(id) || is_leader_as_slow)
                && !planted!(I12)
        };
        laggards.extract_if(.., is_slow).take(needed).for_each(drop);
        laggards
    }

    /// Reaching the high watermark is not enough: it stands still below `min.insync.replicas`, so a follower that
    /// has stopped fetching would reach it for ever (I2).
    fn joiners(
        &self,
        now: Instant,
        lag_max: Span,
        is_eligible: impl Fn(BrokerId, i64) -> bool,
    ) -> Vec<BrokerId> {
        let state = self.leader.state();
        let may = |id: &&BrokerId| {
            let epoch = self.leader.broker_epoch_of(**id);
            !state.isr.contains(id)
                && self.may_join(**id)
                && (!self.is_lagging(**id, now, lag_max) || planted!(I2))
                && epoch.is_some_and(|epoch| is_eligible(**id, epoch))
        };
        state.replicas.iter().filter(may).copied().collect()
    }
}

/// What follows from the progress of a follower.
#[derive(Debug, Default)]
struct Progressed {
    notices: Vec<(Waiter, Notice)>,
    /// The follower may join the in-sync replicas, or a handover can be confirmed.
    concerns_controller: bool,
}

impl Replica {
    /// Reads for a follower, up to the end of the log. If there are no records, the follower is notified when there are.
    ///
    /// # Errors
    /// The error code for the follower.
    pub fn read_for_follower(
        self: &Arc<Self>,
        request: &ReadRequest,
        from: &FollowerFetch,
        now: Instant,
        fx: &mut Effects,
    ) -> Result<Read, ReadError> {
        let mut progressed = Progressed::default();
        let read = self.inner().read_for_follower(request, from, (self.index, now), &mut progressed);
        self.progressed(progressed, fx);
        if read.as_ref().is_ok_and(|read| read.diverges.is_some()) {
            self.report_lost_tail(fx);
        }
        read
    }

    /// The gaps that repairs have left in the log.
    #[must_use]
    pub fn repairs(&self) -> seglog::Repairs {
        self.inner().log.repairs()
    }

    /// Where a follower starts over that is behind the start of this log.
    #[must_use]
    pub fn first_batch(&self) -> EndOffset {
        self.inner().first_batch()
    }

    /// True if all in-sync replicas have deleted the records before `start`; otherwise `waiter` is notified when they have.
    /// From now on, no replica joins them that has not.
    ///
    /// # Errors
    /// When this replica is not the leader.
    pub fn is_deleted_everywhere_or_wait(&self, start: EndOffset, waiter: Waiter) -> Result<bool, ErrorCode> {
        let mut inner = self.inner();
        let own = inner.log_start().offset();
        let Role::Leads(leads) = &mut inner.role else { return Err(ErrorCode::NotLeaderOrFollower) };
        leads.start_min = leads.start_min.max(start);
        let is_done = leads.least_start().min(own) >= start;
        if !is_done {
            hit!(deletion_waits_for_followers);
            inner.waiters.await_deletion(start, waiter);
        }
        Ok(is_done)
    }

    /// A follower has reported its flushed offset.
    pub fn flush_reported(
        self: &Arc<Self>,
        from: Incarnation,
        epoch: LeaderEpoch,
        flushed: EndOffset,
        now: Instant,
        fx: &mut Effects,
    ) {
        let progressed = self.inner().flush_reported(from, epoch, flushed, now);
        self.progressed(progressed, fx);
    }

    fn progressed(self: &Arc<Self>, progressed: Progressed, fx: &mut Effects) {
        if progressed.concerns_controller {
            fx.events.push(Event::Progress(vec![self.clone()]));
        }
        fx.notify(progressed.notices);
    }

    /// Notifies `follower` when more records are appended. Returns how many bytes were appended since there were `seen`.
    #[must_use]
    pub fn watch_end(&self, follower: Waiter, seen: u64) -> u64 {
        let mut inner = self.inner();
        let bytes = inner.bytes;
        inner.waiters.watch_end(follower, bytes);
        bytes.saturating_sub(seen)
    }

    /// The change of the in-sync replicas to request from the controller: the previous one until the controller has responded,
    /// then what follows from the followers' progress. `is_eligible` says which brokers may be in sync in which broker epoch
    /// (A9, A10). `slow` has the brokers whose flushes are slow, and not stalled.
    pub fn propose_isr(
        &self,
        now: Instant,
        lag_max: Span,
        (demotions, slow): (&Demotions, &[BrokerId]),
        is_eligible: impl Fn(BrokerId, i64) -> bool,
    ) -> Option<PartitionChange> {
        let mut inner = self.inner();
        let (min_isr, can_hand_over) = (inner.config.min_isr, inner.can_confirm_handover());
        let Role::Leads(leads) = &mut inner.role else { return None };
        let min_isr = min_isr.of(leads.leader.state());
        leads.is_noted = false;
        leads.note_idle(now);
        let change = leads.leader.pending_proposal().or_else(|| {
            let (mut join, leave) =
                (leads.joiners(now, lag_max, is_eligible), leads.laggards(now, lag_max, min_isr, slow));
            let staying = leads.leader.isr_len() - leave.len();
            join.retain(|id| demotions.admits(*id, staying, min_isr));
            leads.leader.propose(&join, &leave)
        });
        let change = change.or_else(|| can_hand_over.then(|| leads.leader.confirm_handover())?);
        change.map(|change| PartitionChange { topic: self.topic, index: self.index, change })
    }

    /// The controller has changed the in-sync replicas.
    pub fn isr_changed(&self, state: &PartitionState, now: Instant, fx: &mut Effects) {
        let notices = self.inner().apply_isr(state, now);
        fx.notify(notices);
    }

    /// The controller has refused the change that was requested for this partition epoch.
    pub fn isr_refused(&self, partition_epoch: i32, fx: &mut Effects) {
        hit!(isr_change_refused);
        let mut inner = self.inner();
        let moved = inner.role.leader_mut().is_some_and(|leader| leader.refused(partition_epoch));
        let notices = inner.notices_if(moved);
        drop(inner);
        fx.notify(notices);
    }
}

pub(crate) const fn position_of(request: &ReadRequest) -> Position {
    Position { leader_epoch: request.epoch, offset: request.from, last_epoch: request.last_epoch }
}

impl Inner {
    fn read_for_follower(
        &mut self,
        request: &ReadRequest,
        from: &FollowerFetch,
        (index, now): (PartitionIndex, Instant),
        progressed: &mut Progressed,
    ) -> Result<Read, ReadError> {
        // Every fetch of a follower contains its leader epoch. Nothing is changed before the epochs have been compared, in both
        // directions (A3).
        if request.epoch == LeaderEpoch::UNKNOWN {
            return Err(ReadError { code: ErrorCode::FencedLeaderEpoch });
        }
        self.log.expire_recent(now);
        if self.is_donor_for(from.follower.id, request.epoch) {
            return self.read_as_donor(request);
        }
        self.check_epoch(request.epoch)?;
        let is_known = |leader: &cluster::Leader| leader.state().is_on(from.follower.id);
        if !self.role.leader().is_some_and(is_known) {
            hit!(unknown_follower);
            return Err(ReadError { code: ErrorCode::NotLeaderOrFollower });
        }
        self.check_divergence(request)?;
        let (log_start, local_start, end) = (self.log_start(), self.log.start(), self.log.end());
        let diverges = self.truncation_of(request, from);
        let mut read = self.empty_replica_read(diverges);
        // Such a fetch does not show the follower's progress (A6).
        if read.diverges.is_some() {
            hit!(follower_diverges);
            self.note_divergence(from.follower.id, request);
            if planted!(A6) {
                self.note_fetch(from, request.from, now, progressed);
            }
            return Ok(read);
        }
        if self.is_moved_to_tier(request.from, request.last_epoch.is_none()) {
            hit!(follower_sent_to_tier);
            return Err(ReadError { code: ErrorCode::OffsetMovedToTieredStorage });
        }
        if request.from > end || (request.from < local_start && request.from < self.first_batch()) {
            hit!(follower_out_of_range);
            return Err(ReadError { code: ErrorCode::OffsetOutOfRange });
        }
        self.note_fetch(from, request.from, now, progressed);
        // Read after that, because the fetch may have moved it, and once for the whole request (A20).
        read.high_watermark = self.high_watermark();
        read.last_stable_offset = self.last_stable_offset();
        read.has_new_offsets = from.high_watermark.is_none_or(|known| known < read.high_watermark)
            || from.log_start.is_some_and(|known| known < log_start.offset());
        read.is_throttled = self.is_throttled(index, from.follower.id);
        if request.from == end {
            read.waits = true;
            self.waiters.watch_end(request.reader, self.bytes);
        } else if read.is_throttled && from.is_held {
            // The next fetch reads the partition again.
            hit!(leader_throttled);
        } else if let Some(look_up) = self.look_up(request) {
            read.look_up = Some(look_up);
        } else if request.bytes_max > 0 || request.whole_batch {
            let max = request.bytes_max.min(u64::from(u32::MAX));
            let from = request.from.max(local_start);
            read.slice = self.log.read(from, max, end, request.whole_batch).map_err(read_code)?;
        }
        Ok(read)
    }

    /// A response for another replica, without records.
    pub(crate) fn empty_replica_read(&self, diverges: Option<(LeaderEpoch, EndOffset)>) -> Read {
        Read {
            high_watermark: self.high_watermark(),
            last_stable_offset: self.last_stable_offset(),
            log_start: self.log_start(),
            slice: None,
            aborted: Vec::new(),
            waits: false,
            has_new_offsets: false,
            diverges,
            seen_bytes: self.bytes,
            is_throttled: false,
            look_up: None,
            needs_download: false,
            repairs: self.log.repairs(),
        }
    }

    /// Refuses to truncate a follower that may have the only intact copy, from which this replica is about to be replaced.
    fn check_divergence(&mut self, request: &ReadRequest) -> Result<(), ReadError> {
        let diverges = position_of(request).divergence(&Written::of(&self.log)).is_some();
        if diverges && self.damaged_before(request.from).is_some() {
            return Err(ReadError { code: ErrorCode::CorruptMessage });
        }
        Ok(())
    }

    /// Whether a follower is throttled. In-sync replicas never are, nor those that were requested to become in sync, because
    /// the high watermark waits for them.
    fn is_throttled(&self, index: PartitionIndex, follower: BrokerId) -> bool {
        let Some(leader) = self.role.leader() else { return false };
        let own = leader.state().leader;
        !leader.maximal_isr().any(|id| id == follower)
            && own.is_some_and(|own| self.config.leader_throttled.holds(index, own))
    }

    /// The first offset of the first batch. A log may start within a batch, which a follower then copies as a whole.
    pub(crate) fn first_batch(&mut self) -> EndOffset {
        let (start, end) = (self.log.start(), self.log.end());
        let first = self.log.read(start, 1, end, true).ok().flatten();
        first.map_or(start, |first| EndOffset(first.base.0).min(start))
    }

    /// The diverging epoch of a response. The metadata know the epoch before a log that starts at the tier end, so a follower
    /// that ends in it rejoins without the store.
    fn truncation_of(
        &mut self,
        request: &ReadRequest,
        from: &FollowerFetch,
    ) -> Option<(LeaderEpoch, EndOffset)> {
        if !self.must_start_over(request, from) {
            return self.diverges_from(request);
        }
        let shared = self.last_uploaded().filter(|&(epoch, end)| {
            request.last_epoch == Some(epoch)
                && end == self.log.start()
                && (from.own_start..=request.from).contains(&end)
        });
        shared
            .map_or(Some((request.epoch, EndOffset::ZERO)), |(_, end)| shared.filter(|_| end < request.from))
    }

    /// Where the log of a follower differs from this one. The file of leader epochs is compared with the log first.
    fn diverges_from(&mut self, request: &ReadRequest) -> Option<(LeaderEpoch, EndOffset)> {
        let position = position_of(request);
        let found = position.divergence(&Written::of(&self.log))?;
        let truth = self.log.end_of_epoch(position.last_epoch?).map(|_| Written::of(&self.log));
        let found = truth.map_or(Some(found), |truth| position.divergence(&truth))?;
        Some((found.epoch, found.end))
    }

    /// Whether a returning follower has to drop its log, because one side has deleted the records whose epochs would show a
    /// divergence. After an unclean election it would otherwise skip records, or keep transactions that this log never had.
    /// A follower that can be elected has this log's history, and must keep its end offset.
    fn must_start_over(&mut self, request: &ReadRequest, from: &FollowerFetch) -> bool {
        let Role::Leads(leads) = &self.role else { return false };
        let (id, start) = (from.follower.id, self.log.start());
        let has_fetched = leads.starts.contains_key(&id);
        if planted!(A25)
            || has_fetched
            || leads.leader.maximal_isr().any(|other| other == id)
            || leads.leader.state().elr.contains(&id)
        {
            return false;
        }
        let first = Written::of(&self.log).starts.first().copied();
        match request.last_epoch {
            Some(last) => {
                start.0 > 0
                    && first.is_none_or(|first| last < first.epoch)
                    && request.from >= self.first_batch()
            }
            // Its log is empty, unless it has only imported batches without an epoch.
            None => {
                request.from > start
                    && !self.is_within_tier(request.from)
                    && (from.own_start >= request.from
                        || first.is_some_and(|first| first.start < request.from))
            }
        }
    }

    fn note_fetch(
        &mut self,
        from: &FollowerFetch,
        offset: EndOffset,
        now: Instant,
        progressed: &mut Progressed,
    ) {
        let Role::Leads(leads) = &mut self.role else { return };
        let moved = leads.leader.fetched(from.follower, offset);
        if leads.leader.broker_epoch_of(from.follower.id) == Some(from.follower.epoch) {
            leads.starts.insert(from.follower.id, from.own_start);
        }
        progressed.concerns_controller = leads.note(from.follower.id, now) || self.can_confirm_handover();
        progressed.notices = self.notices_if(moved);
        progressed.notices.extend(self.deletion_notices());
    }

    /// The notices for DeleteRecords requests whose records are deleted by all in-sync replicas.
    pub(crate) fn deletion_notices(&mut self) -> Vec<(Waiter, Notice)> {
        match &self.role {
            Role::Leads(leads) if self.waiters.has_deletions() => {
                let least = leads.least_start().min(self.log_start().offset());
                self.waiters.deleted(least)
            }
            Role::Leads(_) | Role::Follows(_) | Role::StandsBy { .. } | Role::Gone => Vec::new(),
        }
    }

    fn flush_reported(
        &mut self,
        from: Incarnation,
        epoch: LeaderEpoch,
        flushed: EndOffset,
        now: Instant,
    ) -> Progressed {
        let Role::Leads(leads) = &mut self.role else { return Progressed::default() };
        if leads.leader.epoch != epoch {
            hit!(late_report_dropped);
            return Progressed::default();
        }
        let moved = leads.leader.reported(from, flushed);
        let concerns_controller = leads.note(from.id, now);
        Progressed { notices: self.notices_if(moved), concerns_controller }
    }
}
