//! Membership of a consumer group, by the classic protocol or by that of KIP-848.
//!
//! A membership reports what should happen to the consumer's partitions as [`News`]. It reads and commits no offsets.

pub(super) mod assignor;
mod classic;
mod heartbeat;
mod protocol;

pub use assignor::Assignor;

use super::TopicPartition;
use crate::core::cluster::{Cluster, Completion};
use base::{EndOffset, Instant, Now, Span};
use wire::{ErrorCode, Str};

/// `group.protocol`: how the members of a group get their partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupProtocol {
    /// One of the members assigns them, and all members take part in each rebalance.
    #[default]
    Classic,
    /// The coordinator assigns them incrementally (KIP-848), which needs Kafka 4.0. The broker's settings replace
    /// `assignors`, `session_timeout` and `heartbeat_interval` of [`GroupSettings`].
    Consumer {
        /// `group.remote.assignor`, such as `uniform` or `range`. `None` is the broker's default.
        assignor: Option<String>,
    },
}

/// Identifies a member in a commit, so that the coordinator rejects the commit if the member has lost its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupMetadata {
    pub(crate) group: Str,
    pub(crate) member_id: Str,
    /// Or the member epoch.
    pub(crate) generation: i32,
    pub(crate) instance_id: Option<Str>,
}

impl GroupMetadata {
    /// For commits of a consumer that is not a member of the group.
    fn new(group: &str) -> Self {
        Self { group: group.into(), member_id: Str::EMPTY, generation: -1, instance_id: None }
    }

    fn of_member(settings: &GroupSettings, member_id: &Str, generation: i32) -> Self {
        let instance_id = settings.instance_id.as_ref().map(Str::from);
        Self { group: Str::from(&settings.id), member_id: member_id.clone(), generation, instance_id }
    }
}

/// Offsets for a transaction to commit. The commit fails if the consumer has lost their partitions by then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedOffsets {
    pub(crate) member: GroupMetadata,
    /// For each partition, the offset of the next record to read.
    pub offsets: Vec<(TopicPartition, EndOffset)>,
}

impl ConsumedOffsets {
    /// The offsets of a consumer that assigns its partitions itself, and is not a member of the group.
    #[must_use]
    pub fn new(group: &str, offsets: Vec<(TopicPartition, EndOffset)>) -> Self {
        Self { member: GroupMetadata::new(group), offsets }
    }
}

/// How a consumer is a member of its group.
#[derive(Clone, Debug)]
pub struct GroupSettings {
    /// `group.id`.
    pub id: String,
    /// `group.instance.id`: makes the member static (KIP-345).
    pub instance_id: Option<String>,
    /// `session.timeout.ms`: after so much silence the member counts as gone.
    pub session_timeout: Span,
    /// `heartbeat.interval.ms`.
    pub heartbeat_interval: Span,
    /// `max.poll.interval.ms`, as far as it bounds how long a rebalance waits for this member.
    pub rebalance_timeout: Span,
    /// `partition.assignment.strategy`, the preferred first. With `CooperativeSticky` alone partitions are read
    /// on through a rebalance.
    pub assignors: Vec<Assignor>,
    /// `auto.commit.interval.ms`; `None` commits only when told.
    pub auto_commit: Option<Span>,
}

impl GroupSettings {
    /// Kafka's defaults for a member of the group `id`.
    #[must_use]
    pub fn new(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            instance_id: None,
            session_timeout: Span::from_secs(45),
            heartbeat_interval: Span::from_secs(3),
            rebalance_timeout: Span::from_secs(300),
            assignors: vec![Assignor::Range, Assignor::CooperativeSticky],
            auto_commit: Some(Span::from_secs(5)),
        }
    }
}

/// What should happen to the consumer's partitions.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum News {
    /// Read these too.
    Assign(Vec<TopicPartition>),
    /// Let go of these, and say so with [`Membership::let_go`].
    Revoke(Vec<TopicPartition>),
    /// These are no longer ours; others may read them already.
    Lost(Vec<TopicPartition>),
    /// The group will not have us.
    Refused(ErrorCode),
}

/// One member's side of a group protocol.
pub(super) trait Membership: Send {
    fn settings(&self) -> &GroupSettings;

    /// The coordinator, if offsets can be committed and fetched now.
    fn coordinator(&self) -> Option<i32>;

    fn metadata(&self) -> GroupMetadata;

    fn poll_news(&mut self) -> Option<News>;

    /// True if it is neither a member nor trying to join.
    fn is_out(&self) -> bool;

    /// Joins, or changes the subscription.
    fn subscribe(&mut self, now: Now, topics: &[Str]);

    /// The consumer has stopped reading what it was told to revoke.
    fn let_go(&mut self, now: Now, partitions: &[TopicPartition]);

    /// Leaves the group. A static member keeps its partitions until its session expires.
    fn leave(&mut self, now: Now, cluster: &mut Cluster);

    /// Does what is due. `needed` says whether the consumer needs the coordinator for its offsets.
    fn advance(&mut self, now: Now, cluster: &mut Cluster, needed: bool);

    /// When [`Membership::advance`] has something to do without input.
    fn wake_at(&self, needed: bool) -> Option<Instant>;

    /// Notes whether a commit is in flight.
    fn note_commit(&mut self, _is_in_flight: bool) {}

    /// Whether a commit that has failed with this code is sent again.
    fn retries_commit(&self, _code: ErrorCode) -> bool {
        false
    }

    /// Handles the response to one of its requests.
    fn settle(&mut self, now: Now, done: &Completion, cluster: &mut Cluster);

    /// Handles the error code of any request to the coordinator.
    fn settle_refusal(&mut self, now: Now, code: ErrorCode, cluster: &mut Cluster);
}

/// A membership that has not joined yet. `seed` determines its member id, where the client chooses that.
pub(super) fn membership(settings: GroupSettings, protocol: GroupProtocol, seed: u64) -> Box<dyn Membership> {
    match protocol {
        GroupProtocol::Classic => Box::new(classic::Classic::new(settings)),
        GroupProtocol::Consumer { assignor } => Box::new(heartbeat::Member::new(settings, assignor, seed)),
    }
}
