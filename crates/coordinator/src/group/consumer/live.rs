//! What a consumer group needs besides the log: the sessions of its members, and what it has not considered yet.
//!
//! If it is lost, each member gets a new session, and the topics of the group are compared again.

use super::record::MemberState;
use super::state::ConsumerGroup;
use crate::group::deadlines::MemberDeadlines;
use crate::group::ids::TopicName;
use alloc::vec::Vec;
use base::{Instant, Span};

/// A consumer group with members.
#[derive(Clone, Debug, Default)]
pub(in crate::group) struct LiveConsumerGroup {
    pub(super) members: MemberDeadlines,
    /// True if topics of the group may have changed since they were last compared with the log.
    pub(super) is_stale: bool,
    /// When the target assignment was computed; none if the next one need not wait.
    pub(super) assigned_at: Option<Instant>,
    /// When all topics were last matched against the regular expressions of the group.
    pub(super) matched_at: Option<Instant>,
    /// Topics that were created since.
    pub(super) new_topics: Vec<TopicName>,
    /// The deadline under which the shard has filed this group.
    pub(in crate::group) alarm: Option<Instant>,
}

impl LiveConsumerGroup {
    /// A group that was loaded: its topics have yet to be compared.
    pub(super) fn loaded() -> Self {
        Self { is_stale: true, ..Self::default() }
    }

    /// Starts the sessions of all members. Those that have to give up partitions get all of their time again.
    pub(super) fn load(&mut self, group: &ConsumerGroup, session_timeout: Span, now: Instant) {
        for (id, member) in group.members() {
            self.members.renew_session(id, now + member.session_timeout().unwrap_or(session_timeout));
            if group.assignment(id).state == MemberState::UnrevokedPartitions {
                self.members.set_task(id, Some(now + member.rebalance_timeout));
            }
        }
    }
}
