//! Decides which track flushes a partition, and when a track takes its next turn
//! (`docs/internals/design/storage.md`).
//!
//! A queue is served by its own tracks, so a small append does not wait for another partition's large one. At most
//! one turn per queue is started and has not taken its partitions yet; later partitions join that turn.

use base::{Span, hit};
use seglog::dir::{FlushKind, FlushNeed};

/// The tracks of a log directory, each of which needs a thread.
pub const FLUSH_TRACKS: usize = KINDS.len();
/// The queue that each track serves. The last track does the upkeep.
pub(super) const KINDS: [Option<FlushKind>; 7] = {
    let files = Some(FlushKind::Files);
    [Some(FlushKind::Tail), files, files, files, files, Some(FlushKind::Bulk), None]
};
pub(super) const JOURNAL: usize = 0;
pub(super) const UPKEEP: usize = FLUSH_TRACKS - 1;

/// From this flush latency on, a small append may flush its own segment instead of waiting for the journal's current round.
const SLOW_FLUSH: Span = Span::from_millis(1);
/// With more partitions in a round of the journal, a flush for each would overload the device.
const LIGHT_ROUND_MAX: usize = 4;
/// The partitions of a short bulk round. One more would flush the whole file system.
const SHORT_ROUND: usize = 11;
/// Short rounds have to be worth their flushes: they need this much in the average partition, and a faster device than this.
const SHORT_ROUND_BYTES_MIN: u64 = 48 << 10;
const SHORT_ROUND_LATENCY_MAX: Span = Span::from_millis(4);
/// A longer queue is flushed at once, which bounds the delay of its last partition.
const SHORT_ROUND_QUEUE_MAX: usize = 256;
/// How many bulk rounds are short after a round of the journal.
const SHORT_ROUNDS: u8 = 16;

/// The queues of partitions, and the phases of the tracks.
#[derive(Debug)]
pub(super) struct Tracks<P> {
    /// By kind. A partition is in one of them at most, and in none while it is being flushed.
    queues: [Vec<P>; 3],
    phases: [Phase; FLUSH_TRACKS],
    /// The latency of the device: it follows the journal's rounds down at once and up slowly, so load hardly raises it.
    latency: Option<Span>,
    /// The partitions in the journal's current round.
    journaled: usize,
    /// How many further bulk rounds may be short.
    short_rounds: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    Started,
    Running,
}

impl<P> Default for Tracks<P> {
    fn default() -> Self {
        let (queues, phases) = Default::default();
        Self { queues, phases, latency: None, journaled: 0, short_rounds: 0 }
    }
}

impl<P> Tracks<P> {
    /// Queues a partition. [`Tracks::start_next`] has to follow.
    pub(super) fn add(&mut self, partition: P, kind: FlushKind) {
        let kind = if kind == FlushKind::Tail && self.overtakes_journal() {
            hit!(journal_overtaken);
            FlushKind::Files
        } else {
            kind
        };
        self.queues[kind as usize].push(partition);
    }

    /// On a slow device with little load, a flush of the segment ends sooner than the journal's next round.
    fn overtakes_journal(&self) -> bool {
        self.phases[JOURNAL] == Phase::Running
            && self.latency >= Some(SLOW_FLUSH)
            && self.queues[FlushKind::Tail as usize].is_empty()
            && self.journaled + self.queues[FlushKind::Files as usize].len() <= LIGHT_ROUND_MAX
            && [Phase::Idle, Phase::Started].iter().any(|phase| self.find(FlushKind::Files, *phase).is_some())
    }

    /// Starts a track that a queue needs, if there is one.
    pub(super) fn start_next(&mut self) -> Option<usize> {
        let is_waiting = |kind: &FlushKind| {
            !self.queues[*kind as usize].is_empty() && self.find(*kind, Phase::Started).is_none()
        };
        let waiting = [FlushKind::Tail, FlushKind::Files, FlushKind::Bulk].into_iter().filter(is_waiting);
        let track = waiting.filter_map(|kind| self.find(kind, Phase::Idle)).next()?;
        self.phases[track] = Phase::Started;
        Some(track)
    }

    /// False if it is busy.
    pub(super) fn start_upkeep(&mut self) -> bool {
        let is_idle = self.phases[UPKEEP] == Phase::Idle;
        if is_idle {
            self.phases[UPKEEP] = Phase::Started;
        }
        is_idle
    }

    /// The partitions of a turn that was started.
    pub(super) fn take(&mut self, track: usize) -> Vec<P> {
        self.phases[track] = Phase::Running;
        let taken =
            KINDS[track].map_or_else(Vec::new, |kind| core::mem::take(&mut self.queues[kind as usize]));
        if track == JOURNAL {
            (self.journaled, self.short_rounds) = (taken.len(), SHORT_ROUNDS);
        }
        taken
    }

    /// Leaves a bulk turn only its first partitions, if small appends are being flushed too. A flush of the journal waits in the device
    /// for all that a round has written. The others stay at the front of the queue.
    pub(super) fn shorten(&mut self, taken: &mut Vec<(FlushNeed, P)>) {
        let bytes: u64 = taken.iter().map(|(need, _)| need.bytes).sum();
        if self.short_rounds > 0
            && (SHORT_ROUND + 1..=SHORT_ROUND_QUEUE_MAX).contains(&taken.len())
            && bytes / taken.len() as u64 >= SHORT_ROUND_BYTES_MIN
            && self.latency < Some(SHORT_ROUND_LATENCY_MAX)
        {
            let rest = taken.drain(SHORT_ROUND..).map(|(_, partition)| partition);
            self.queues[FlushKind::Bulk as usize].splice(..0, rest);
        }
        self.short_rounds = self.short_rounds.saturating_sub(1);
    }

    /// Ends a turn. It has a duration if it has reached the device.
    pub(super) fn end(&mut self, track: usize, duration: Option<Span>) {
        self.phases[track] = Phase::Idle;
        if let Some(new) = duration.filter(|_| track == JOURNAL).map(Span::as_nanos) {
            let old = self.latency.map_or(new, Span::as_nanos);
            self.latency = Some(Span::from_nanos(new.min(old + old / 16)));
        }
    }

    pub(super) fn are_idle(&self) -> bool {
        self.phases == [Phase::Idle; FLUSH_TRACKS]
    }

    fn find(&self, kind: FlushKind, phase: Phase) -> Option<usize> {
        (0..FLUSH_TRACKS).find(|track| KINDS[*track] == Some(kind) && self.phases[*track] == phase)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds a partition, and runs the track that this starts.
    fn add(tracks: &mut Tracks<u8>, partition: u8, kind: FlushKind) -> Option<usize> {
        tracks.add(partition, kind);
        tracks.start_next().inspect(|track| assert_eq!(tracks.take(*track), [partition]))
    }

    fn with_flushes_of(micros: u64) -> Tracks<u8> {
        let mut tracks = Tracks::default();
        tracks.end(JOURNAL, Some(Span::from_micros(micros)));
        tracks
    }

    #[test]
    fn a_small_append_starts_at_once_beside_bulk_rolls_and_upkeep() {
        let mut tracks = with_flushes_of(200);
        assert!(tracks.start_upkeep() && !tracks.start_upkeep());
        let kinds = [FlushKind::Bulk, FlushKind::Bulk, FlushKind::Files, FlushKind::Files, FlushKind::Tail];
        let started =
            Vec::from_iter((0..).zip(kinds).map(|(partition, kind)| add(&mut tracks, partition, kind)));
        assert_eq!(started, [Some(5), None, Some(1), Some(2), Some(JOURNAL)]);
        tracks.end(5, None);
        assert_eq!((tracks.start_next(), tracks.take(5)), (Some(5), vec![1]));
    }

    #[test]
    fn small_appends_overtake_the_journal_only_on_a_slow_device_with_little_load() {
        let six = |tracks: &mut Tracks<u8>| [0, 1, 2, 3, 4, 5].map(|at| add(tracks, at, FlushKind::Tail));
        assert_eq!(six(&mut with_flushes_of(200)), [Some(0), None, None, None, None, None]);
        let mut tracks = with_flushes_of(20_000);
        assert_eq!(six(&mut tracks), [Some(0), Some(1), Some(2), Some(3), Some(4), None]);
        (6..10).for_each(|partition| tracks.add(partition, FlushKind::Tail));
        (0..5).for_each(|track| tracks.end(track, None));
        assert_eq!((tracks.start_next(), tracks.take(JOURNAL).len()), (Some(JOURNAL), 5));
        assert_eq!(six(&mut tracks), [None; 6]);
    }

    #[test]
    fn bulk_rounds_are_short_and_in_order_only_beside_small_appends_on_a_fast_device() {
        let rounds = |journal_millis: Option<u64>, count: usize, bytes: u64| {
            let (mut tracks, mut rounds) = (Tracks::default(), Vec::new());
            if let Some(millis) = journal_millis {
                tracks.take(JOURNAL);
                tracks.end(JOURNAL, Some(Span::from_millis(millis)));
            }
            (0..count).for_each(|partition| tracks.add(partition, FlushKind::Bulk));
            while let Some(track) = tracks.start_next() {
                let need = FlushNeed { kind: FlushKind::Bulk, bytes };
                let mut taken =
                    Vec::from_iter(tracks.take(track).into_iter().map(|partition| (need, partition)));
                // This one arrives during the first round.
                rounds.is_empty().then(|| tracks.add(count, FlushKind::Bulk));
                tracks.shorten(&mut taken);
                rounds.push(Vec::from_iter(taken.into_iter().map(|(_, partition)| partition)));
                tracks.end(track, None);
            }
            assert!(rounds.concat().into_iter().eq(0..=count));
            Vec::from_iter(rounds.iter().map(Vec::len))
        };
        assert_eq!(rounds(Some(1), 30, 100_000), [11, 11, 9]);
        assert_eq!(rounds(Some(1), 200, 100_000)[15..], [11, 25]);
        for (journal_millis, count, bytes) in
            [(None, 30, 100_000), (Some(20), 30, 100_000), (Some(1), 30, 1_000), (Some(1), 300, 100_000)]
        {
            assert_eq!(rounds(journal_millis, count, bytes), [count, 1]);
        }
    }
}
