//! The consumer group protocol (KIP-848): the coordinator assigns the partitions, and members follow with heartbeats.
//!
//! ```text
//!   epoch of the group ──► epoch of the target assignment ──► epoch of each member
//!   a member joins, leaves,     an assignor has computed         the member has what
//!   or subscribes to other      what each member shall have      it shall have
//!   topics; topics change
//! ```
//!
//! Each arrow is a step that the log has before a member learns of it. A group in which all three are equal is stable.
//! [`reconcile`] describes how a member gets from one epoch to the next without a partition ever having two owners.
//!
//! A group can have members of both protocols while it is changed from one to the other: [`classic`] serves those of the
//! classic protocol, and [`migration`] changes the group.
//!
//! [`state`] is what the log says about a group. [`live`] has sessions and deadlines. The members' subscriptions by regular
//! expression are in [`pattern`].
//!
//! # Differences from Kafka
//!
//! - Members that wait for partitions are asked for a heartbeat after a tenth of a second, and others within a second unless
//!   the shard has hundreds of members. Kafka always asks for one after `group.consumer.heartbeat.interval.ms`, so that a
//!   rebalance takes as many seconds as here tenths.
//! - A regular expression is evaluated before the member that brings it is answered.
//! - A static member that did not receive the response to its first heartbeat may send it again.
//! - The offsets of an empty group expire after the group has been empty for `offsets.retention.minutes`, as those of classic
//!   groups. Kafka deletes offsets as soon as the last member is gone if their commit is older.
//! - Ties (which assignor wins the vote) are decided by the order of the settings.

mod classic;
mod command;
mod describe;
mod error;
mod groups;
mod heartbeat;
mod leave;
mod live;
mod migration;
mod offsets;
mod partitions;
mod pattern;
mod re2;
mod readers;
mod reconcile;
mod record;
mod reply;
mod requests;
mod reset;
mod state;
mod target;
mod turn;

pub use command::{ConsumerHeartbeat, TopicFilter};
pub use error::{ConsumerHeartbeatError, ConsumerRefused};
pub(super) use groups::{ConsumerGroups, Downgraded};
pub use partitions::{PartitionMap, Partitions};
pub use record::{
    ClassicSettings, ConsumerMember, ConsumerRecord, GroupEpoch, MemberAssignment, MemberState,
    ResolvedPattern, TargetEpoch,
};
pub use reply::{ConsumerBeat, DescribedConsumer, DescribedConsumerGroup, DescribedPartitions};
pub use state::ConsumerGroup;
