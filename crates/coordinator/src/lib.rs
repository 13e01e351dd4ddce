//! Coordinators: machines whose state is a partition of an internal topic.
//!
//! Every module below is one machine in the sense of [`base::Machine`]: it decides on commands, changes only
//! by replaying its records, and knows neither sockets nor versions of the protocol. [`group`] coordinates the
//! members of groups and keeps their committed offsets, [`transaction`] coordinates transactions, and [`share`] tracks the
//! records that share groups deliver.
#![no_std]
#![forbid(unsafe_code)]
extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod group;
mod record;
mod shard;
pub mod share;
pub mod transaction;

pub use record::{Encoded, Producer};
pub use shard::shard_of;

/// Names a request that waits for its reply. The caller chooses it; a machine only hands it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

impl Token {
    /// Names the owner of the machine, where a reply is not for a request but asks the owner to do something.
    pub const OWNER: Self = Self(u64::MAX);
}
