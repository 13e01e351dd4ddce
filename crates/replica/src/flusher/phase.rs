//! Where a partition is on its way to the device.

/// Keeps a partition in one queue or round at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FlushPhase {
    Idle,
    Queued,
    InRound,
    /// It has to be queued again after its round.
    Outdated,
}

impl FlushPhase {
    /// Notes that a flush is needed. True if the caller has to queue the partition.
    pub(crate) fn request(&mut self) -> bool {
        let before = *self;
        *self = match before {
            Self::Idle | Self::Queued => Self::Queued,
            Self::InRound | Self::Outdated => Self::Outdated,
        };
        before == Self::Idle
    }
}
