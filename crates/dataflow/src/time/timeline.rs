//! The time by which an operator's timers fire.

use super::zone::Zone;
use crate::{END, START};

/// By default, it is the watermark of the dataflow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// Whether it is the wall clock.
    pub is_proctime: bool,
    /// The zone in which the operator's times are local, as the bounds of windows over instants are.
    pub zone: Zone,
    /// How long the operators below may hold rows back behind the watermark.
    pub lag: i64,
}

impl Timeline {
    pub(crate) fn at(self, watermark: i64) -> i64 {
        match self.zone {
            _ if [START, END].contains(&watermark) => watermark,
            Zone::UTC => watermark.saturating_sub(self.lag),
            Zone::Fixed(_) | Zone::Named(_) => self.zone.local_watermark(watermark.saturating_sub(self.lag)),
        }
    }

    /// The time up to which timers are due. Rows can still arrive in the present millisecond.
    pub(crate) fn due(self, watermark: i64, now: i64) -> i64 {
        self.at(if self.is_proctime && watermark != END { now - 1 } else { watermark })
    }
}
