//! Times the turns of a flusher, for the node's health model.

use super::tracks::FLUSH_TRACKS;
use base::{Instant, Span};

/// How long the flushes of a log directory take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlushTimes {
    /// The slowest round since the previous reading, or else the latency at that reading.
    pub latency: Option<Span>,
    /// The longest time for which a current round has made no progress; zero if there is none.
    pub age: Span,
}

#[derive(Debug, Default)]
pub(crate) struct FlushTimer {
    running_since: [Option<Instant>; FLUSH_TRACKS],
    /// When the last turn that reached the device ended.
    measured_at: Option<Instant>,
    slowest: Option<Span>,
    last_read: Option<Span>,
    /// Each track's count of flushes, and the reading at which it had last changed.
    progress: [(u64, Instant); FLUSH_TRACKS],
}

impl FlushTimer {
    pub(crate) const fn start(&mut self, track: usize, now: Instant) {
        self.running_since[track] = Some(now);
    }

    /// Returns the duration of a turn. One that has flushed nothing is no sample of the device's latency.
    pub(crate) fn stop(&mut self, track: usize, now: Instant, has_flushed: bool) -> Option<Span> {
        let duration = now.since(self.running_since[track].take().filter(|_| has_flushed)?);
        (self.slowest, self.measured_at) = (self.slowest.max(Some(duration)), Some(now));
        Some(duration)
    }

    pub(crate) fn has_sample_within(&self, span: Span, now: Instant) -> bool {
        self.measured_at.is_some_and(|at| now.since(at) < span)
    }

    /// A round can flush many files, so it is stalled only if the progress of its track stands still.
    pub(crate) fn read(&mut self, now: Instant, progress: [u64; FLUSH_TRACKS]) -> FlushTimes {
        self.last_read = self.slowest.take().or(self.last_read);
        let mut age = Span::ZERO;
        for ((since, known), progress) in self.running_since.iter().zip(&mut self.progress).zip(progress) {
            if progress != known.0 {
                *known = (progress, now);
                self.last_read = self.last_read.max(since.map(|at| now.since(at)));
            }
            age = age.max(since.map_or(Span::ZERO, |at| now.since(at.max(known.1))));
        }
        FlushTimes { latency: self.last_read, age }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_round_is_slow_while_its_flushes_return_and_then_stalled() {
        let mut timer = FlushTimer::default();
        timer.start(0, Instant::ZERO);
        let read = [(1, 0), (2, 1), (8, 6), (14, 6)].map(|(second, progress)| {
            // The progress of another track does not count.
            let times =
                timer.read(Instant::ZERO + Span::from_secs(second), [progress, second, 0, 0, 0, 0, 0]);
            (times.latency.map(Span::as_millis), times.age.as_millis())
        });
        assert_eq!(read, [(None, 1_000), (Some(2_000), 0), (Some(8_000), 0), (Some(8_000), 6_000)]);
    }
}
