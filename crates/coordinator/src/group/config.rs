//! The settings of groups.

use super::assignor::Assignor;
use base::Span;
use cluster::config::{ConsumerGroupOverrides, Limited, Migration, RosterConfig};

/// The settings of the group machine. Keys and defaults are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`
    pub session_timeout_min: Span,
    /// `group.max.session.timeout.ms`
    pub session_timeout_max: Span,
    /// `group.initial.rebalance.delay.ms`: how long the first rebalance of an empty group waits for more members.
    pub initial_rebalance_delay: Span,
    /// How long a new member may wait in its first join. Kafka has no public key for it.
    pub new_member_join_timeout: Span,
    /// `group.max.size`: members per group.
    pub size_max: usize,
    /// Ids per group that were handed out and not used yet. Kafka has no such limit.
    pub pending_max: usize,
    /// `offset.metadata.max.bytes`, which Kafka counts in UTF-16 units.
    pub offset_metadata_max: usize,
    /// `offsets.retention.minutes`
    pub offsets_retention: Span,
    /// What one decision may append, in bytes: `max.message.bytes` of the offsets topic less the overhead of
    /// a batch. A larger assignment is refused before anything is decided.
    pub append_bytes_max: usize,
    /// Settings of consumer groups only.
    pub consumer: ConsumerConfig,
    /// Settings of share groups and streams groups.
    pub rosters: RosterConfig,
}

/// The settings of consumer groups. Those of type [`Limited`] can be set for each group, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    /// `group.consumer.session.timeout.ms`: a member without heartbeats is removed after this time.
    pub session_timeout: Limited,
    /// `group.consumer.heartbeat.interval.ms`: the longest interval between heartbeats. Members get shorter ones while that
    /// costs little.
    pub heartbeat_interval: Limited,
    /// `group.consumer.assignment.interval.ms`: the shortest interval between two assignments.
    pub assignment_interval: Limited,
    /// `group.consumer.max.size`: members per group.
    pub size_max: usize,
    /// `group.consumer.assignors`, the default first.
    pub assignors: [Option<Assignor>; 2],
    /// `group.consumer.migration.policy`
    pub migration: Migration,
}

/// A time in milliseconds, and its limits.
const fn limited(span: u64, min: u64, max: u64) -> Limited {
    Limited { span: Span::from_millis(span), min: Span::from_millis(min), max: Span::from_millis(max) }
}

impl ConsumerConfig {
    /// With what is set for a group.
    pub(super) fn with(self, own: ConsumerGroupOverrides) -> Self {
        Self {
            session_timeout: self.session_timeout.with(own.session_timeout),
            heartbeat_interval: self.heartbeat_interval.with(own.heartbeat_interval),
            assignment_interval: self.assignment_interval.with(own.assignment_interval),
            ..self
        }
    }

    /// The assignors that members may choose, the default first.
    pub(super) fn assignors(&self) -> impl DoubleEndedIterator<Item = Assignor> {
        self.assignors.into_iter().flatten()
    }
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        Self {
            session_timeout: limited(45_000, 45_000, 60_000),
            heartbeat_interval: limited(5_000, 5_000, 15_000),
            assignment_interval: limited(1_000, 0, 15_000),
            size_max: 0x7fff_ffff,
            assignors: [Some(Assignor::Uniform), Some(Assignor::Range)],
            migration: Migration::Bidirectional,
        }
    }
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            session_timeout_min: Span::from_secs(6),
            session_timeout_max: Span::from_secs(1_800),
            initial_rebalance_delay: Span::from_secs(3),
            new_member_join_timeout: Span::from_secs(300),
            size_max: 0x7fff_ffff,
            pending_max: 10_000,
            offset_metadata_max: 4_096,
            offsets_retention: Span::from_secs(7 * 24 * 3_600),
            append_bytes_max: 1_048_588 - 1_024,
            consumer: ConsumerConfig::default(),
            rosters: RosterConfig::default(),
        }
    }
}
