//! How much of a tiered replica is where. DescribeLogDirs has it in a tagged field, on request.

use crate::fields;

/// What operators see of a tiered replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TierUsage {
    /// The first local offset.
    pub local_start: i64,
    /// The tier end.
    pub tier_end: i64,
    /// The bytes in the store.
    pub remote_bytes: u64,
    /// The local bytes that are not uploaded. `None` until they are measured.
    pub lag_bytes: Option<u64>,
}

fields!(TierUsage { local_start, tier_end, remote_bytes, lag_bytes });
