//! Flushes the partitions of a log directory in rounds, on several [`tracks`] that run independently.
//!
//! An append queues its partition. If a track for it is idle, a round starts; otherwise the partition is part of the
//! round that starts when one ends. No round waits for a timer. What rounds leave for later is the upkeep, which has a
//! track of its own.

mod partition;
mod phase;
mod timer;
mod tracks;

pub(crate) use phase::FlushPhase;
pub use timer::FlushTimes;
pub use tracks::FLUSH_TRACKS;

use crate::effects::{Effects, Event};
use crate::jobs::{FlushTurn, Job};
use crate::{Bounds, Replica};
use base::{EndOffset, Instant, Now, Span, hit, planted};
use core::mem::take;
use seglog::PartitionName;
use seglog::dir::{FlushKind, FlushOutcome, Flushed, LogDir, Track};
use seglog::disk::DiskError;
use seglog::text::Offsets;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use timer::FlushTimer;
use tracks::{JOURNAL, KINDS, Tracks, UPKEEP};

/// The pause of a partition whose round lacked disk space, memory or open files.
const PAUSE: Span = Span::from_millis(100);

/// From a round until the directory is tidied. A crash in between leaves these rounds behind the flush points.
const TIDY_AFTER: Span = Span::from_millis(500);

/// From this duration on, rounds save flushes.
const SLOW_ROUND: Span = Span::from_secs(1);

/// The result of a turn.
#[derive(Debug)]
pub struct FlushDone {
    pub(crate) turn: FlushTurn,
    /// The partitions of the round.
    replicas: Vec<Arc<Replica>>,
    /// One for each of them.
    outcomes: Result<Vec<FlushOutcome>, DiskError>,
    /// Partitions that need another track.
    deferred: Vec<(Arc<Replica>, FlushKind)>,
    left: Upkeep,
    /// It has flushed the canary file.
    has_probed: bool,
}

/// The flusher of one directory.
#[derive(Debug)]
pub(crate) struct Flusher {
    /// Which of the node's directories it is. The first has the metadata log.
    number: usize,
    dir: Arc<LogDir>,
    /// The high watermarks at the last clean shutdown. Empty after a crash: the checkpoint would be older, and perhaps of
    /// another topic with the same name.
    high_watermarks: Offsets,
    tracks: [Track; FLUSH_TRACKS],
    state: Mutex<State>,
    /// Whether the last flush has begun. It locks this, and a turn shares the lock while it runs or finishes.
    is_closed: RwLock<bool>,
}

#[derive(Debug, Default)]
struct State {
    tracks: Tracks<Arc<Replica>>,
    /// Partitions whose round lacked space, memory or open files, and when they are queued again.
    postponed: Vec<(Arc<Replica>, FlushKind)>,
    resumes_at: Option<Instant>,
    /// When the directory has to be tidied.
    tidies_at: Option<Instant>,
    due: Upkeep,
    timer: FlushTimer,
}

/// Work for the track of the upkeep, most urgent first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Upkeep {
    /// The journal has to be created or drained.
    journal: bool,
    tidying: bool,
    /// A flush of the canary file.
    probe: bool,
}

impl Flusher {
    pub(crate) fn new(number: usize, dir: Arc<LogDir>) -> Self {
        let known = if dir.was_clean() { dir.read_high_watermarks().ok() } else { None };
        Self {
            number,
            dir,
            high_watermarks: known.unwrap_or_default(),
            tracks: KINDS.map(|kind| kind.map_or_else(Track::default, Track::of)),
            state: Mutex::default(),
            is_closed: RwLock::default(),
        }
    }

    /// The high watermark of a partition at the last clean shutdown.
    pub(crate) fn high_watermark(&self, name: &PartitionName) -> EndOffset {
        self.high_watermarks.get(name).copied().unwrap_or_default()
    }

    pub(crate) const fn dir(&self) -> &Arc<LogDir> {
        &self.dir
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// No thread waits for the last flush: its disk may hang.
    fn unless_closed(&self) -> Option<RwLockReadGuard<'_, bool>> {
        self.is_closed.try_read().ok().filter(|is_closed| !**is_closed)
    }

    /// Queues a partition. The caller ensures that it is neither queued already nor in a round.
    pub(crate) fn schedule(&self, replica: &Arc<Replica>, now: Instant, fx: &mut Effects) {
        let kind = replica.flush_need().kind;
        let mut state = self.state();
        state.tracks.add(replica.clone(), kind);
        self.start_turns(&mut state, now, fx);
    }

    fn start_turns(&self, state: &mut State, now: Instant, fx: &mut Effects) {
        let upkeep = (state.due != Upkeep::default() && state.tracks.start_upkeep()).then_some(UPKEEP);
        for track in std::iter::from_fn(|| state.tracks.start_next()).chain(upkeep) {
            state.timer.start(track, now);
            fx.jobs.push(Job::Flush(FlushTurn { dir: self.number, track }));
        }
    }

    pub(crate) fn times(&self, now: Instant) -> FlushTimes {
        let times = self.state().timer.read(now, self.tracks.each_ref().map(Track::progress));
        self.dir.set_slow(times.latency.max(Some(times.age)) >= Some(SLOW_ROUND));
        times
    }

    pub(crate) fn probe_if_idle(&self, now: Instant, idle: Span, fx: &mut Effects) {
        let mut state = self.state();
        if state.tracks.are_idle() && !state.timer.has_sample_within(idle, now) {
            state.due.probe = true;
            self.start_turns(&mut state, now, fx);
        }
    }

    /// Starts the turns that are due, and returns when the next one will be.
    pub(crate) fn resume(&self, now: Now, fx: &mut Effects) -> Option<Instant> {
        let mut state = self.state();
        if state.resumes_at.take_if(|at| *at <= now.mono).is_some() {
            take(&mut state.postponed)
                .into_iter()
                .for_each(|(replica, kind)| state.tracks.add(replica, kind));
        }
        state.due.tidying |= state.tidies_at.take_if(|at| *at <= now.mono).is_some();
        self.start_turns(&mut state, now.mono, fx);
        state.resumes_at.into_iter().chain(state.tidies_at).min()
    }

    /// Runs a turn. Waits for the disk.
    pub(crate) fn run(&self, turn: FlushTurn) -> FlushDone {
        let (replicas, deferred, left) = Default::default();
        let mut done =
            FlushDone { turn, replicas, outcomes: Ok(Vec::new()), deferred, left, has_probed: false };
        let Some(_open) = self.unless_closed() else { return done };
        let queued = self.state().tracks.take(turn.track);
        done.outcomes = match KINDS[turn.track] {
            Some(_) => self.run_round(queued, &mut done),
            None => self.run_upkeep(&mut done).map(|()| Vec::new()),
        };
        done
    }

    fn run_round(
        &self,
        queued: Vec<Arc<Replica>>,
        done: &mut FlushDone,
    ) -> Result<Vec<FlushOutcome>, DiskError> {
        let mut queued = Vec::from_iter(queued.into_iter().map(|replica| (replica.flush_need(), replica)));
        if done.turn.track == JOURNAL {
            // Partitions have grown in the queue. The smallest ones stay, as many as one flush covers.
            queued.sort_by_key(|(need, _)| *need);
            let tails = &queued[..queued.partition_point(|(need, _)| need.kind == FlushKind::Tail)];
            let count = self.dir.tails_per_round(tails.iter().map(|(need, _)| need.bytes));
            done.deferred.extend(queued.drain(count..).map(|(need, replica)| {
                hit!(flush_deferred);
                (replica, if need.kind == FlushKind::Tail { FlushKind::Bulk } else { need.kind })
            }));
        } else if KINDS[done.turn.track] == Some(FlushKind::Bulk) {
            self.state().tracks.shorten(&mut queued);
        }
        let begin = |(_, replica): (_, Arc<Replica>)| Some((replica.begin_flush(&self.dir)?, replica));
        let jobs: Vec<_>;
        (jobs, done.replicas) = queued.into_iter().filter_map(begin).unzip();
        if jobs.is_empty() && self.dir.fenced().is_none() {
            return Ok(Vec::new());
        }
        let outcomes = self.dir.flush_on(&self.tracks[done.turn.track], jobs)?;
        done.left.tidying = true;
        done.left.journal = done.turn.track == JOURNAL && self.dir.is_journal_due();
        Ok(outcomes)
    }

    fn run_upkeep(&self, done: &mut FlushDone) -> Result<(), DiskError> {
        let (track, mut state) = (&self.tracks[UPKEEP], self.state());
        if take(&mut state.due.journal) {
            drop(state);
            done.left.journal = !self.dir.tend_journal(track)?;
        } else if take(&mut state.due.tidying) {
            drop(state);
            done.left.tidying = !self.dir.tidy(track)?;
        } else {
            state.due.probe = false;
            drop(state);
            self.dir.check_fence()?;
            done.has_probed = self.dir.flush_canary()?;
        }
        Ok(())
    }

    /// Updates the partitions of a turn, and starts the next turns if there is more to flush.
    pub(crate) fn finish(&self, done: FlushDone, now: Now, fx: &mut Effects) {
        let Some(_open) = self.unless_closed() else { return };
        let FlushDone { turn, replicas, outcomes, deferred: mut queued, left, has_probed } = done;
        let has_flushed = has_probed || !replicas.is_empty();
        let (mut reporting, mut postponed) = (Vec::new(), Vec::new());
        match outcomes {
            Ok(outcomes) => {
                for (replica, outcome) in replicas.into_iter().zip(outcomes) {
                    let after = replica.flushed(&self.dir, outcome, fx);
                    reporting.extend(after.reports.then(|| replica.clone()));
                    let list =
                        if outcome.flushed == Flushed::Postponed { &mut postponed } else { &mut queued };
                    list.extend(after.need.map(|need| (replica, need.kind)));
                }
            }
            Err(_) if planted!(B1) => {
                replicas.iter().for_each(|replica| replica.flush_failed());
                queued.extend(replicas.into_iter().map(|replica| (replica, FlushKind::Files)));
            }
            Err(error) => return self.fail(&error, fx),
        }
        if !reporting.is_empty() {
            fx.events.push(Event::Progress(reporting));
        }
        let mut state = self.state();
        let duration = state.timer.stop(turn.track, now.mono, has_flushed);
        state.tracks.end(turn.track, duration);
        queued.into_iter().for_each(|(replica, kind)| state.tracks.add(replica, kind));
        state.due.journal |= left.journal;
        if left.tidying && !state.due.tidying && state.tidies_at.is_none() {
            state.tidies_at = Some(now.mono + TIDY_AFTER);
            fx.events.push(Event::NewDeadline);
        }
        if !postponed.is_empty() {
            hit!(flusher_pauses);
            state.postponed.extend(postponed);
            state.resumes_at.get_or_insert(now.mono + PAUSE);
            fx.events.push(Event::NewDeadline);
        }
        self.start_turns(&mut state, now.mono, fx);
    }

    /// The track takes no further turn, and the next turn of any other fails as well.
    fn fail(&self, error: &DiskError, fx: &mut Effects) {
        if self.number > 0 {
            // The storage owner closes the partitions of the fenced directory.
            return fx.events.push(Event::NewDeadline);
        }
        // The directory holds the metadata log as well. To continue would acknowledge records that are not durable (B1).
        fx.fatal = Some(format!("the data directory is fenced, a flush failed: {error}"));
    }

    /// Flushes all partitions before the process ends, after the turns that are running. False if that has failed or was postponed.
    pub(crate) fn flush_all(&self, replicas: &[Arc<Replica>]) -> bool {
        let mut is_closed = self.is_closed.write().unwrap_or_else(PoisonError::into_inner);
        *is_closed = true;
        for replica in replicas {
            replica.begin_shutdown();
            // So that the next start need not scan the partition. If this fails, it does.
            if let Some(checkpoint) = replica.final_checkpoint() {
                let _scanned = replica.checkpointed(checkpoint.run());
            }
        }
        let (dirty, jobs): (Vec<_>, Vec<_>) = replicas
            .iter()
            .filter_map(|replica| replica.begin_flush(&self.dir).map(|job| (replica, job)))
            .unzip();
        let Ok(outcomes) = self.dir.flush_round(jobs) else { return false };
        if outcomes.iter().any(|outcome| outcome.flushed == Flushed::Postponed) {
            return false;
        }
        for (replica, outcome) in dirty.into_iter().zip(outcomes) {
            // The process ends, so there are no waiters left to notify.
            let _ended = replica.flushed(&self.dir, outcome, &mut Effects::default());
        }
        true
    }

    /// If a file cannot be written, the directory is left as after a crash, which is always correct.
    pub(crate) fn mark_clean(&self, replicas: &[Arc<Replica>], broker_epoch: i64) {
        let (mut ends, mut starts, mut high_watermarks) = (Offsets::new(), Offsets::new(), Offsets::new());
        for Bounds { name, start, end, high_watermark } in replicas.iter().filter_map(|it| it.bounds()) {
            ends.insert(name.clone(), end);
            starts.insert(name.clone(), start);
            high_watermarks.insert(name, high_watermark);
        }
        let _unclean = self
            .dir
            .write_high_watermarks(&high_watermarks)
            .and_then(|()| self.dir.close(&ends, &starts, broker_epoch));
    }
}
