//! What brokers propose to the controller about tiers. A proposal is repeated until the metadata show its outcome.

use super::{Field, ManifestName, Reader, TierId, TierPoint, Writer};
use crate::fields;
use base::{EndOffset, LeaderEpoch, PartitionIndex, Timestamp};

/// A proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TierChange {
    /// The tier.
    pub tier: TierId,
    /// The partition, and the epoch in which the broker leads it. `None` for the steps of a purge.
    pub partition: Option<(PartitionIndex, LeaderEpoch)>,
    /// What is proposed.
    pub action: TierAction,
}

/// The kinds of proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierAction {
    /// The marker has been written.
    Marker,
    /// Advance the log start offset, which needs no store.
    Trim(EndOffset),
    /// Give a new writer a term of its own.
    Claim {
        /// By this it recognizes the term.
        token: u64,
        /// The highest term that it has found in the store.
        above: u64,
    },
    /// Commit a manifest.
    Commit {
        /// The committed manifest that it replaces.
        previous: Option<ManifestName>,
        /// The new point.
        next: TierPoint,
    },
    /// Set the time of the purge of a retired tier.
    Schedule(Timestamp),
    /// Allow the purge that is scheduled for this time.
    Purge(Timestamp),
    /// The tier has no objects any more.
    Purged,
}

impl TierAction {
    /// The number of its kind. A later proposal replaces one of the same kind.
    #[must_use]
    pub const fn kind(&self) -> u32 {
        match self {
            Self::Marker => 0,
            Self::Trim(_) => 1,
            Self::Claim { .. } => 2,
            Self::Commit { .. } => 3,
            Self::Schedule(_) => 4,
            Self::Purge(_) => 5,
            Self::Purged => 6,
        }
    }
}

fields!(TierChange { tier, partition, action });

impl Field for TierAction {
    fn put(&self, w: &mut Writer) {
        self.kind().put(w);
        match *self {
            Self::Marker | Self::Purged => {}
            Self::Trim(start) => start.put(w),
            Self::Claim { token, above } => (token, above).put(w),
            Self::Commit { previous, next } => (previous, next).put(w),
            Self::Schedule(at) | Self::Purge(at) => at.put(w),
        }
    }

    fn get(r: &mut Reader) -> Option<Self> {
        Some(match u32::get(r)? {
            0 => Self::Marker,
            1 => Self::Trim(Field::get(r)?),
            2 => Self::Claim { token: Field::get(r)?, above: Field::get(r)? },
            3 => Self::Commit { previous: Field::get(r)?, next: Field::get(r)? },
            4 => Self::Schedule(Field::get(r)?),
            5 => Self::Purge(Field::get(r)?),
            6 => Self::Purged,
            // Release 0.2.0 sends these forms, with an offset that is ignored.
            7 => Self::Trim(<(_, EndOffset)>::get(r)?.0),
            8 => Self::Claim { token: Field::get(r)?, above: <(_, EndOffset)>::get(r)?.0 },
            _ => return None,
        })
    }
}
