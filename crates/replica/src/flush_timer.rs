//! Times the turns of a flusher, for the node's health model.

use base::{Instant, Span};

/// How long the flushes of a log directory take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlushTimes {
    /// The slowest round since the previous reading, or else the latency at that reading.
    pub latency: Option<Span>,
    /// How long the current round has made no progress; zero if there is none.
    pub age: Span,
}

#[derive(Debug, Default)]
pub(crate) struct FlushTimer {
    running_since: Option<Instant>,
    /// When the last turn that reached the device ended.
    measured_at: Option<Instant>,
    slowest: Option<Span>,
    last_read: Option<Span>,
    /// The directory's count of flushes, and the reading at which it had last changed.
    progress: (u64, Instant),
}

impl FlushTimer {
    pub(crate) const fn start(&mut self, now: Instant) {
        self.running_since = Some(now);
    }

    /// A turn that has flushed nothing is no sample of the device's latency.
    pub(crate) fn stop(&mut self, now: Instant, has_flushed: bool) {
        if let Some(since) = self.running_since.take().filter(|_| has_flushed) {
            (self.slowest, self.measured_at) = (self.slowest.max(Some(now.since(since))), Some(now));
        }
    }

    pub(crate) fn has_sample_within(&self, span: Span, now: Instant) -> bool {
        self.measured_at.is_some_and(|at| now.since(at) < span)
    }

    /// A round can flush many files, so it is stalled only if `progress` stands still.
    pub(crate) fn read(&mut self, now: Instant, progress: u64) -> FlushTimes {
        self.last_read = self.slowest.take().or(self.last_read);
        if progress != self.progress.0 {
            self.progress = (progress, now);
            self.last_read = self.last_read.max(self.running_since.map(|at| now.since(at)));
        }
        let age = self.running_since.map_or(Span::ZERO, |at| now.since(at.max(self.progress.1)));
        FlushTimes { latency: self.last_read, age }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_round_is_slow_while_its_flushes_return_and_then_stalled() {
        let mut timer = FlushTimer::default();
        timer.start(Instant::ZERO);
        let read = [(1, 0), (2, 1), (8, 6), (14, 6)].map(|(second, progress)| {
            let times = timer.read(Instant::ZERO + Span::from_secs(second), progress);
            (times.latency.map(Span::as_millis), times.age.as_millis())
        });
        assert_eq!(read, [(None, 1_000), (Some(2_000), 0), (Some(8_000), 0), (Some(8_000), 6_000)]);
    }
}
