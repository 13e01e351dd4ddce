//! What a node measures of itself, and the thresholds from which a measurement is abnormal.

use alloc::vec::Vec;
use base::{BrokerId, Span};

/// A flush that has been running for this long is stalled.
pub const STALLED_FLUSH: Span = Span::from_secs(5);
/// Flushes below this latency are never slow, however fast the other nodes are.
pub const SLOW_FLUSH: Span = Span::from_millis(250);
/// Clocks that differ by more than this disagree.
pub const CLOCK_OFFSET_MAX: Span = Span::from_secs(60);
/// This many recent pauses are a pattern.
pub const PAUSES_MIN: u8 = 3;

/// The measurements of one node. Flush times are the worst of its log directories.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vitals {
    /// The duration of its slowest recent flush; `None` before the first one.
    pub flush_latency: Option<Span>,
    /// How long its current flush has been running.
    pub flush_age: Span,
    /// How often its process has paused recently.
    pub pauses: u8,
    /// The unfenced brokers that it cannot reach on their replication listener.
    pub unreachable: Vec<BrokerId>,
    /// How many milliseconds its clock is ahead of the majority; `None` unless a majority agrees.
    pub clock_offset: Option<i64>,
    /// Whether one of its log directories has no space for records.
    pub is_disk_full: bool,
}

impl Vitals {
    /// How long a write waits for this node's disk, if that is known.
    #[must_use]
    pub fn flush_delay(&self) -> Option<Span> {
        self.flush_latency.max(Some(self.flush_age).filter(|age| *age >= SLOW_FLUSH))
    }

    /// Whether its flushes are slow, and still return.
    #[must_use]
    pub fn is_only_slow(&self) -> bool {
        self.flush_latency >= Some(SLOW_FLUSH) && self.flush_age < STALLED_FLUSH
    }

    /// Whether its clock disagrees with the majority, if that is known.
    #[must_use]
    pub fn has_wrong_clock(&self) -> Option<bool> {
        self.clock_offset.map(|millis| millis.unsigned_abs() > CLOCK_OFFSET_MAX.as_millis())
    }
}
