//! What share groups have done with records on this node, for the metrics page.

use coordinator::share::{Cause, Tally};
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts since the start.
#[derive(Debug, Default)]
pub struct ShareCounters {
    events: [AtomicU64; EVENTS.len()],
    dropped: [AtomicU64; CAUSES.len()],
}

const EVENTS: [&str; 6] = ["acquired", "accepted", "released", "rejected", "expired", "dead_lettered"];
const CAUSES: [(Cause, &str); 3] =
    [(Cause::Rejected, "rejected"), (Cause::DeliveryLimit, "delivery_limit"), (Cause::Deleted, "deleted")];

impl ShareCounters {
    pub(crate) fn add(&self, tally: &Tally) {
        let counts = [
            tally.acquired,
            tally.accepted,
            tally.released,
            tally.rejected,
            tally.expired,
            tally.dead_letters,
        ];
        for (counter, count) in self.events.iter().zip(counts) {
            counter.fetch_add(count, Ordering::Relaxed);
        }
        for (counter, (cause, _)) in self.dropped.iter().zip(CAUSES) {
            let ranges = tally.dropped.iter().filter(|(_, of)| *of == cause);
            counter
                .fetch_add(ranges.map(|(range, _)| range.end.abs_diff(range.start)).sum(), Ordering::Relaxed);
        }
    }

    /// The number of records for each event.
    pub fn events(&self) -> impl Iterator<Item = (&'static str, u64)> {
        EVENTS.into_iter().zip(self.events.iter().map(|count| count.load(Ordering::Relaxed)))
    }

    /// The number of records that were given up without a dead letter, for each cause.
    pub fn dropped(&self) -> impl Iterator<Item = (&'static str, u64)> {
        CAUSES
            .into_iter()
            .map(|(_, name)| name)
            .zip(self.dropped.iter().map(|count| count.load(Ordering::Relaxed)))
    }
}
