//! Finds out what a tiered replica has to upload and may delete. It waits for the disk, so it is part of a job.

use super::Hold;
use crate::{Inner, Replica};
use base::{EndOffset, Now, ProducerId, Span, planted};
use cluster::config::{Limit, TopicConfig};
use cluster::load::Room;
use cluster::tier::TierUsage;
use seglog::{Candidate, Limits, may_delete};
use tier::Facts;

/// A filling disk has room for at least so many active segments, and for `SEGMENTS_PER_REPLICA` of each replica.
const SEGMENTS_PER_DISK: u64 = 20;
const SEGMENTS_PER_REPLICA: u64 = 4;
/// A disk that is almost full leaves segments open up to this size, unless it is tiny.
const CROWDED_SEGMENT_BYTES: u64 = 1 << 20;

/// How full the replica's disk is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pressure {
    /// It has room.
    None,
    /// It is half full. If segments can be larger than this, they are closed at this size and uploaded at once.
    Filling(u64),
    /// Segments are closed at this size, and uploaded ones have to go, whatever the local retention is.
    Crowded(u64),
}

impl Pressure {
    /// That of a disk with up to so many tiered replicas. Only closed segments can be deleted, so together the active ones must
    /// not fill it.
    #[must_use]
    pub fn of(room: Room, free_percent: u64, replicas: u64) -> Self {
        let share = room.total / replicas.max(1);
        let filling = (share / SEGMENTS_PER_REPLICA).min(room.total / SEGMENTS_PER_DISK).max(1);
        if room.percent() < free_percent {
            // Other data may keep the disk crowded for ever, so segments are only as small as the space that is left demands.
            let left = room.free.saturating_sub(seglog::dir::full_below(room.total)) / replicas.max(1);
            let least = (share / SEGMENTS_PER_DISK).clamp(1, CROWDED_SEGMENT_BYTES);
            Self::Crowded((left / SEGMENTS_PER_REPLICA).min(filling).max(least))
        } else if room.free < room.total / 2 && free_percent > 0 {
            Self::Filling(filling)
        } else {
            Self::None
        }
    }
}

impl Replica {
    /// Also deletes the local records before the log start, and closes the active segment of a filling disk. `None` if the replica
    /// is closed, or its files cannot be read. `now` has the time by which data expires.
    #[must_use]
    pub fn survey_tier(&self, now: Now, pressure: Pressure) -> Option<(Facts, Option<Hold>)> {
        let is_large =
            matches!(pressure, Pressure::Filling(bytes) if bytes >= self.config().segment_bytes.into());
        let pressure = if is_large { Pressure::None } else { pressure };
        let deleted = self.inner().delete_below_log_start();
        let _repeated_by_the_next_survey = deleted.map(|segments| self.delete_segments(segments));
        let mut facts = self.inner().tier_facts(now, pressure)?;
        let (config, tier_end) = (facts.config.clone(), facts.tier_end);
        let (limit, size) = (config.tiering.local_retention, self.size_bytes());
        let uploaded = size.saturating_sub(facts.lag_bytes);
        let boundary = self.inner().log.boundary_before(tier_end);
        let mut droppable_to = self.expired_to(facts.local_start, (limit, size), now).min(boundary);
        if matches!(pressure, Pressure::Crowded(_)) && uploaded > 0 {
            droppable_to = droppable_to.max(self.first_quarter(facts.local_start, (size, tier_end), now));
        }
        facts.droppable_to =
            Some(facts.droppable_to.max(droppable_to)).filter(|to| *to > facts.log_start).unwrap_or_default();
        if facts.leads_in.is_some() {
            let from = tier_end.max(facts.local_start);
            facts.lag_bytes += if planted!(T1) { uploaded } else { 0 };
            let total = facts.lag_bytes;
            let retention = Limit { time: config.retention, bytes: config.retention_bytes };
            facts.expired_to =
                Some(self.expired_by(from, (retention, total), config.retention_counts_arrival, now))
                    .filter(|to| *to > from)
                    .unwrap_or_default();
            let closed = self.inner().log.active_base();
            let lagged = if is_prompt(&config, pressure) {
                closed
            } else {
                self.expired_to(from, (config.tiering.copy_lag, total), now).min(closed)
            };
            facts.due_end = lagged.max(self.expired_to(from, (limit, total), now)).min(facts.stable_end);
            if facts.local_start > tier_end {
                facts.due_end = facts.stable_end;
            }
        }
        let mut inner = self.inner();
        let hold = inner.held.is_some().then(|| inner.hold()).flatten();
        Some((facts, hold.or(inner.has_unknown_tier().then_some(Hold::UnknownTier))))
    }

    /// The segment with an offset. It is opened without the lock.
    fn segment_with(&self, offset: EndOffset, now: Now) -> Option<Candidate> {
        let measuring = self.inner().log.measure_at(offset);
        let measured = measuring.map(seglog::MeasureJob::run).transpose().ok()?;
        let mut inner = self.inner();
        measured.into_iter().for_each(|measured| inner.log.measured(measured));
        (!inner.role.is_gone()).then(|| inner.log.candidate_at(offset, now.wall).ok())?
    }

    /// The end of the segments from an offset on that a limit does not keep. `total` are the bytes from there on. It only moves
    /// them to the store, so their timestamps decide.
    fn expired_to(&self, from: EndOffset, limit: (Limit, u64), now: Now) -> EndOffset {
        self.expired_by(from, limit, false, now)
    }

    fn expired_by(
        &self,
        mut from: EndOffset,
        (limit, mut total): (Limit, u64),
        counts_arrival: bool,
        now: Now,
    ) -> EndOffset {
        let (Limit { time, bytes }, high_watermark) = (limit, self.inner().high_watermark().0);
        let limits = Limits { time, counts_arrival, bytes, start: i64::MIN, high_watermark, now: now.wall };
        while limit != Limit::default()
            && let Some(segment) = self.segment_with(from, now).filter(|segment| segment.end > from.0)
            && may_delete(&segment, total, &limits)
        {
            (from, total) = (EndOffset(segment.end), total.saturating_sub(segment.bytes));
        }
        from
    }

    /// The end of the oldest uploaded segments that make up a quarter of the log. Recent records stay local if that is enough.
    fn first_quarter(&self, mut from: EndOffset, (size, tier_end): (u64, EndOffset), now: Now) -> EndOffset {
        let mut freed = 0;
        while freed <= size / 4
            && let Some(segment) = self
                .segment_with(from, now)
                .filter(|it| !it.is_active && it.end > from.0 && it.end <= tier_end.0)
        {
            (from, freed) = (EndOffset(segment.end), freed + segment.bytes);
        }
        from
    }

    /// `None` unless the topic is tiered.
    #[must_use]
    pub fn tier_metrics(&self) -> Option<TierUsage> {
        self.inner().tier_metrics()
    }
}

impl Inner {
    pub(crate) fn tier_metrics(&self) -> Option<TierUsage> {
        let tier = self.tier.as_ref().filter(|_| self.is_tiered())?;
        Some(TierUsage {
            local_start: self.log.start().max(self.log_start().offset()).0,
            tier_end: self.tier_end().max(self.log_start().offset()).0,
            remote_bytes: self.point().map_or(0, |point| point.bytes),
            lag_bytes: tier.lag_bytes,
        })
    }

    /// The facts that need no look at each segment.
    fn tier_facts(&mut self, now: Now, pressure: Pressure) -> Option<Facts> {
        if self.role.is_gone() {
            return None;
        }
        let tier_end = self.tier_end();
        let size = self.log.size().ok()?;
        let lag_bytes = size.saturating_sub(self.log.bytes_before(tier_end).unwrap_or(0));
        let roll_at = match pressure {
            Pressure::None => u64::MAX,
            Pressure::Filling(bytes) | Pressure::Crowded(bytes) => bytes,
        };
        let is_copied = self.is_tiered() && !self.config.tiering.is_copy_disabled;
        if is_copied && self.active_bytes(now) >= roll_at {
            let _stays_open_on_a_full_disk = self.log.roll(now);
        }
        let has_backlog = is_copied && is_prompt(&self.config, pressure);
        // The store has a sound copy of damaged batches, and the only valid one of compacted batches.
        let replaced =
            self.point().map(|point| point.cleaned_to.max(self.log.flawed_to(point.end).unwrap_or_default()));
        self.tier.iter_mut().for_each(|tier| tier.lag_bytes = Some(lag_bytes));
        Some(Facts {
            config: self.config.clone(),
            leads_in: self.role.leader().map(|leader| leader.epoch),
            log_start: self.log_start().offset(),
            local_start: self.log.start(),
            log_end: self.log.end(),
            repairs: self.log.repairs(),
            epochs: self.log.epochs().clone(),
            producer_expiration: self.log.config().producer_expiration,
            remote_end: self.remote_end(),
            tier_end,
            lag_bytes,
            backlog_bytes: if has_backlog { lag_bytes.saturating_sub(self.active_bytes(now)) } else { 0 },
            blocked_by: self.blocking_transaction(),
            stable_end: self.stable_end(),
            due_end: EndOffset::ZERO,
            expired_to: EndOffset::ZERO,
            wanted_start: self.tier.as_ref().map_or(EndOffset::ZERO, |tier| tier.duty.wanted_start),
            droppable_to: replaced.unwrap_or_default().max(self.repaired_end()),
            must_restart: self.must_restart(),
            must_settle: self.must_settle(),
            relies: self.relies(),
            is_pressed: pressure != Pressure::None,
        })
    }

    fn active_bytes(&mut self, now: Now) -> u64 {
        self.log.candidate_at(self.log.end(), now.wall).map_or(0, |active| active.bytes)
    }

    fn blocking_transaction(&self) -> Option<(ProducerId, EndOffset)> {
        let stable = self.last_stable_offset();
        if stable >= self.log.active_base().min(self.high_watermark()) {
            return None;
        }
        let (id, _) =
            self.log.producers().iter().find(|(_, state)| state.txn_first_offset == Some(stable.0))?;
        Some((id, stable))
    }

    /// A transaction is uploaded only after its marker is committed and flushed.
    fn stable_end(&mut self) -> EndOffset {
        let (flushed, latest) = (self.log.flushed(), (self.last_stable_offset(), self.high_watermark()));
        let leads = self.role.leader().is_some() && !self.log.is_compacting() && !self.must_settle();
        let Some(duty) = self.tier.as_mut().filter(|_| leads).map(|tier| &mut tier.duty) else {
            return EndOffset::ZERO;
        };
        let is_durable = duty.settled_at.unwrap_or_default()..=flushed;
        let flushed =
            [Some(latest), duty.unflushed].into_iter().flatten().find(|(_, end)| is_durable.contains(end));
        if let Some((stable, _)) = flushed {
            (duty.stable_end, duty.unflushed) = (duty.stable_end.max(stable), None);
        }
        duty.unflushed = duty.unflushed.filter(|(_, end)| end >= is_durable.start()).or(Some(latest));
        duty.stable_end
    }
}

/// Whether a segment is due for its upload as soon as it is closed.
fn is_prompt(config: &TopicConfig, pressure: Pressure) -> bool {
    pressure != Pressure::None || config.tiering.copy_lag.time == Some(Span::ZERO)
}
