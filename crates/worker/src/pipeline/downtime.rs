//! A watermark that follows the clock while its inputs are idle also has to follow it while its job is stopped.

use crate::record::Record;
use dataflow::Watermarks;

/// Inputs that stay busy for this long after a start have their own event times.
const PATIENCE_MILLIS: i64 = 60_000;

/// The wall-clock time for which the inputs of a stopped job have had no record.
pub(crate) struct Downtime {
    pub(crate) since_ms: i64,
    pub(crate) until_ms: i64,
}

impl Downtime {
    /// Takes records that were written since the job has stopped.
    pub(crate) fn note(&mut self, records: &[Record]) {
        self.since_ms = records.iter().filter_map(|record| record.timestamp).fold(self.since_ms, i64::max);
    }

    /// Advances the watermark once the inputs are idle again, and returns whether nothing is left to do.
    pub(crate) fn make_up(&self, watermarks: &mut Watermarks, now_ms: i64) -> bool {
        now_ms - self.until_ms > PATIENCE_MILLIS
            || watermarks.pass_idle_time((self.until_ms - self.since_ms).max(0))
    }
}
