//! The state machines of a partition. They work on offsets, epochs and sets of brokers only; the log has the records,
//! and the broker sends the messages.
//!
//! - [`PartitionState`]: the decisions of the controller, and the only ways in which they may change;
//! - [`Leader`]: the progress of the replicas, the high watermark, and the in-sync replicas;
//! - [`Follower`]: where its log diverges from the leader's, and the flushed offset that it may report.
//!
//! `tests/isr` explores all states of three replicas.

mod follower;
mod handover;
mod leader;
mod min_isr;
mod moving;
mod recovery;
mod state;

pub use follower::{EpochEnd, Epochs, Follower, LeaderResponse, Position, Step};
pub use leader::{Incarnation, Leader, Progress, Proposal, Rules};
pub use min_isr::MinIsr;
pub use recovery::Outlook;
pub use state::{IsrChange, IsrChangeError, PartitionState, Preference};
