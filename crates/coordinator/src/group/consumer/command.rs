//! Commands from members of consumer groups.

use super::partitions::Partitions;
use super::record::ClassicSettings;
use crate::group::ids::{
    AssignorName, Epoch, GroupId, InstanceId, Label, MemberId, RackId, TopicName, TopicPattern,
};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Span;
use core::fmt;

/// A heartbeat. With it a member joins, reports which partitions it has, receives its assignment, and leaves. What is `None`
/// has not changed since the last one.
#[derive(Clone, Debug)]
pub struct ConsumerHeartbeat {
    /// Which group. It is created if it does not exist and the member joins.
    pub group: GroupId,
    /// The id that the client has chosen.
    pub member: MemberId,
    /// The epoch of the last response; 0 to join, −1 to leave, −2 for a static member that comes back soon.
    pub epoch: Epoch,
    /// The name of a static member.
    pub instance: Option<InstanceId>,
    /// Where the member is.
    pub rack: Option<RackId>,
    /// The client's own name.
    pub client_id: Label,
    /// The client's address, as shown by ConsumerGroupDescribe.
    pub client_host: Label,
    /// How long the member may take to give up partitions.
    pub rebalance_timeout: Option<Span>,
    /// The topics to which it subscribes by name.
    pub topics: Option<Vec<TopicName>>,
    /// The regular expression with which it subscribes; the empty one selects nothing.
    pub pattern: Option<TopicPattern>,
    /// The assignor that it prefers.
    pub assignor: Option<AssignorName>,
    /// The partitions that it has.
    pub owned: Option<Partitions>,
    /// Which topics a regular expression may select.
    pub visible: TopicFilter,
    /// Set if this stands for a JoinGroup request of a member that uses the classic protocol.
    pub classic: Option<ClassicSettings>,
}

/// The topics that a client may see. The caller of the machine asks its authorizer, for the metadata that it has sent last.
#[derive(Clone)]
pub struct TopicFilter(Option<Arc<IsVisible>>);

type IsVisible = dyn Fn(&str) -> bool + Send + Sync;

impl TopicFilter {
    /// All topics.
    pub const ALL: Self = Self(None);

    /// The topics for which `is_visible` returns true.
    pub fn new(is_visible: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(is_visible)))
    }

    /// True if the client may see the topic.
    #[must_use]
    pub fn allows(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|is_visible| is_visible(topic))
    }
}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "TopicFilter(some)" } else { "TopicFilter(all)" })
    }
}
