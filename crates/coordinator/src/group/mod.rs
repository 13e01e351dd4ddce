//! The group coordinator: groups of all kinds and their committed offsets.
//!
//! One machine is one partition of `__consumer_offsets` and coordinates every group that
//! [`shard_of`](crate::shard_of) maps to it. All kinds of groups share the topic, the names and the committed
//! offsets, so they share this machine, its records and their format. Each kind has a module for its members:
//! [`classic`] is the protocol of JoinGroup and SyncGroup, [`consumer`] that of ConsumerGroupHeartbeat; [`share`] and
//! [`streams`] have heartbeats of their own. Committed offsets are in [`offsets`].
//!
//! # State
//!
//! [`Hard`] is what the log says: of each group its last written generation, and its committed offsets. [`Soft`]
//! holds what is lost in a crash: members that wait for an answer, and deadlines. Every command with a token is
//! answered exactly once.
//!
//! # What the caller must do
//!
//! - Replay the records of a decision before the next command, send the replies once the records are committed,
//!   and drop the machine if an append fails.
//! - Send [`Command::MetadataChanged`] after a load, and whenever the metadata has changed.
//! - Send [`Command::Tick`] at `wake_at`, [`Command::ExpireOffsets`] every
//!   `offsets.retention.check.interval.ms` (not while the wall clock is in doubt) and again at once while the
//!   reply says that there is more, and [`Command::Resign`] when another node becomes the coordinator.
//! - After a load, begin with a new [`Soft`] and a [`Command::Tick`], which starts the sessions of all members.
//! - The records of deletions and of expiry may be appended in several batches: after each of them the state is
//!   valid.
//!
//! # What it does not do
//!
//! It does not know protocol versions and does not check permissions. It has no clock: sessions end by the
//! monotonic time that it is given, offsets expire by the wall time.

mod admin;
mod alarms;
pub mod api;
mod assignor;
pub mod classic;
mod code;
pub mod codec;
mod command;
mod config;
pub mod consumer;
mod deadlines;
mod event;
mod hard;
mod ids;
mod machine;
pub mod offsets;
mod outcome;
mod record;
mod redrive;
mod reply;
mod reset;
mod roster;
mod shard;
pub mod share;
mod soft;
mod status;
pub mod streams;
#[cfg(test)]
mod testing;
mod topics;

pub use assignor::Assignor;
pub use classic::*;
pub use command::*;
pub use config::{ConsumerConfig, GroupConfig};
pub use consumer::*;
pub use event::{Event, Reason};
pub use hard::{Hard, HardGroup, PartitionOffsets};
pub use ids::{
    AssignorName, Epoch, Generation, GroupId, InstanceId, Label, MemberId, ProtocolName, ProtocolType,
    RackId, TopicName, TopicPattern,
};
pub use machine::GroupMachine;
pub use offsets::*;
pub use record::*;
pub use redrive::{REDRIVE_GROUP, is_redrive_group};
pub use reply::*;
pub use roster::{Roster, RosterFormat, RosterRecord};
pub use soft::Soft;
pub use status::{GroupKind, GroupState};
