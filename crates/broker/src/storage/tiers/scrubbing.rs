//! Paces the scrubbers of the partitions that a node leads: one request at a time, and one partition after the other.

use super::findings::and_others;
use super::requests::Purpose;
use super::{Key, Part, Storage};
use crate::monitoring::health::Finding;
use crate::owner::effects::Effects;
use base::{Instant, Span};
use cluster::config::{REMOTE_SCRUB_INTERVAL_KEY, REMOTE_SCRUB_RATE_KEY};

/// Stores charge for requests, so each counts as this much at least.
const REQUEST_BYTES_MIN: u64 = 256 << 10;
/// A pass lags once it takes longer than this and its interval.
const LAGS_AFTER: Span = Span::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Scrubbing {
    /// The partitions with a pass. The last one is being scrubbed.
    turns: Vec<Key>,
    pub(super) is_reading: bool,
    /// When the last request was sent, and its bytes.
    last: (Instant, u64),
}

impl Storage {
    /// The oldest pass goes first.
    pub(super) fn plan_scrubs(&mut self, now: Instant) {
        let running = |(key, part): (&Key, &Part)| Some((part.machine.scrubbing_for(now)?, *key));
        let mut passes: Vec<_> = self.tiers.parts.iter().filter_map(running).collect();
        passes.sort_unstable();
        self.tiers.scrubbing.turns = passes.into_iter().map(|(_, key)| key).collect();
    }

    pub(super) fn scrub_tiers(&mut self, now: Instant, fx: &mut Effects) {
        let (tiers, rate) = (&mut self.tiers, self.local.settings.tiers.scrub_rate);
        let scrubbing = &mut tiers.scrubbing;
        if scrubbing.is_reading || scrubbing.turns.is_empty() || rate == 0 {
            return;
        }
        let due = scrubbing.last.0 + Span::from_micros(scrubbing.last.1 * 1_000_000 / rate);
        if now < due {
            return fx.wake(due);
        }
        while let Some(&key) = scrubbing.turns.last() {
            if let Some(Part { machine, place: Some(place), number, .. }) = tiers.parts.get_mut(&key)
                && let Some(task) = machine.next_scrub(now)
            {
                (scrubbing.is_reading, scrubbing.last) =
                    (true, (now, task.data_bytes().max(REQUEST_BYTES_MIN)));
                return tiers.requests.queue(Purpose::Scrub((key, *number)), *place, task);
            }
            scrubbing.turns.pop();
        }
    }

    pub(super) fn of_scrubbing(&self, now: Instant) -> Option<Finding> {
        let settings = Some(self.local.settings.tiers).filter(|settings| settings.scrub_rate > 0)?;
        let limit = Some(settings.scrub_interval.max(LAGS_AFTER));
        let late: Vec<_> =
            self.tiers.parts.values().filter(|it| it.machine.scrubbing_for(now) > limit).collect();
        Some(Finding::warning(
            format!(
                "Scrubbing the objects of {}{} takes longer than {REMOTE_SCRUB_INTERVAL_KEY}, so corruption is found late",
                late.first()?.name(),
                and_others(late.len())
            ),
            format!("Raise {REMOTE_SCRUB_RATE_KEY}, or the interval"),
        ))
    }
}
