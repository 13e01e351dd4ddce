//! The classic group protocol: members join, their leader assigns the partitions, all fetch their assignment.
//!
//! It answers as Apache Kafka 4.4 does, down to the error codes.
//!
//! ```text
//!              first member                    all have joined,
//!              joins                           or the time is up             leader's assignment
//!   Empty ───────────────► PreparingRebalance ───────────────► CompletingRebalance ──────► Stable
//!     ▲                     │  ▲      ▲                             │                          │
//!     └─────────────────────┘  │      └─────────────────────────────┘                          │
//!        no member is left     └────────────────────────────────────────────────────────────────┘
//!                                  a member joins, leaves, times out or changes its subscription
//! ```
//!
//! Only three facts about a group are written: that it exists, that a generation has its assignment (also under
//! the new id of a static member), and that it is empty. A crash in between costs a rebalance. It never loses an
//! assignment that a member has received or an offset whose commit was acknowledged.
//!
//! A JoinGroup request waits in the machine until the rebalance is over, a SyncGroup request until the leader has
//! sent the assignment. If a member repeats a request, the older one is refused.
//!
//! The coordinator does not assign partitions. Of the members' payloads it reads only the topics of `consumer`
//! subscriptions.
//!
//! # Differences from Kafka
//!
//! - The number of member ids that were handed out and not used yet is bounded
//!   ([`GroupConfig::pending_max`](super::GroupConfig::pending_max)).
//! - A commit that does not fit into one append is `INVALID_COMMIT_OFFSET_SIZE` and not a server error.
//! - A request that its sender has repeated is answered with `REBALANCE_IN_PROGRESS`; Kafka does not answer it.
//! - A static member whose id changes during a SyncGroup phase still has to send SyncGroup under its new id;
//!   Kafka would end the generation because the old id does not send it.
//! - A static member that returns without its id finds its place in a full group.
//! - A group does not expire while a member id that was handed out for it can still be used.
//! - Ties (which member leads, which protocol wins the vote) are decided by name, so that they are reproducible.

mod command;
mod commit;
mod error;
mod heartbeat;
mod join;
mod leave;
mod live;
mod rebalance;
mod reply;
mod requests;
mod reset;
mod subscription;
mod sync;
mod timeout;
mod turn;

pub use command::{Heartbeat, JoinGroup, LeaveGroup, Leaver, Protocol, SyncGroup};
pub(super) use error::MemberError;
pub use error::{HeartbeatError, JoinError, LeaveError, SyncError};
pub(super) use live::{LiveGroup, Member, Waiting};
pub use reply::{JoinRefused, Joined, JoinedMember, Left, Synced};
pub(super) use subscription::{read_assignment, read_subscription, write_assignment};
pub(super) use turn::{Turn, dismiss_all};
