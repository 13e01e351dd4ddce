//! Replication between the leader and its followers, and the changes of the leader.

pub(crate) mod follow;
mod handover;
pub(crate) mod lead;
mod lost_markers;
mod tail_recovery;
