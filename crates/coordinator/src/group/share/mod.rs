//! The members of share groups (KIP-932). Their records are tracked in [`crate::share`].
//!
//! Members do not own partitions, so they get their target assignment at once. A partition is assigned once its share
//! coordinator has a state for it. The machine asks its owner for such [`StateWork`], and the log lists the partitions
//! that may have a state, so that it is deleted with the group.

mod assignor;
mod command;
mod format;
mod heartbeat;
mod kind;
mod live;
mod retained;
mod state_topics;
mod work;

pub use command::{ShareHeartbeat, ShareOffset, ShareOffsets, ShareOffsetsRequest, StateAction, StateWork};
pub use format::Share;
pub(super) use live::{LiveShare, PendingRequest};
