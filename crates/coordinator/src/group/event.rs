//! Events for the log of the node: why a group rebalances, and which members it removes.
//!
//! Events belong to one decision. The next decision drops them if they were not taken.

use super::ids::{Generation, GroupId, InstanceId, Label, MemberId};
use core::fmt;

/// Something happened to a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Its members are asked to join again.
    Rebalancing {
        /// Which group.
        group: GroupId,
        /// The generation that ends.
        generation: Generation,
        /// Why.
        reason: Reason,
    },
    /// A generation has begun.
    Formed {
        /// Which group.
        group: GroupId,
        /// Which generation.
        generation: Generation,
        /// How many members it has; none for a group that became empty.
        members: usize,
    },
    /// The leader has sent the assignment.
    Assigned {
        /// Which group.
        group: GroupId,
        /// Which generation.
        generation: Generation,
    },
    /// A member was removed: its session ended, or it did not join or fetch its assignment in time.
    Lost {
        /// Which group.
        group: GroupId,
        /// Who.
        member: MemberId,
    },
    /// Offsets of a group, or the group, have expired.
    Expired {
        /// Which group.
        group: GroupId,
        /// How many offsets.
        offsets: usize,
    },
}

/// Why a group rebalances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// A member came.
    Joined {
        /// Who.
        member: MemberId,
        /// Why it joins, in the client's words (KIP-800).
        client: Option<Label>,
    },
    /// The leader asked for a new assignment, or a member supports or subscribes to something else.
    Rejoined {
        /// Who.
        member: MemberId,
        /// Why it joins, in the client's words.
        client: Option<Label>,
    },
    /// A static member came back in the middle of a rebalance, or with other protocols.
    Replaced {
        /// Its name.
        instance: InstanceId,
    },
    /// A member left.
    Left {
        /// Why, in the client's words; of several members the first.
        client: Option<Label>,
    },
    /// A session ended.
    SessionEnded {
        /// Whose.
        member: MemberId,
    },
    /// Members did not ask for their assignment in time.
    AssignmentIgnored {
        /// How many.
        members: usize,
    },
    /// The assignment does not fit into the log.
    AssignmentTooLarge,
    /// The group was loaded and is larger than the operator now allows.
    TooLarge,
    /// Topics of a consumer group were created or deleted, or have other partitions or replicas.
    TopicsChanged,
    /// An operator has set offsets of partitions that members have.
    OffsetsReset,
    /// No member uses the protocol of consumer groups any more.
    Downgraded,
}

impl fmt::Display for Reason {
    /// A clause for the log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let client = match self {
            Self::Joined { member, client } => {
                write!(f, "{member} joins")?;
                client.as_ref()
            }
            Self::Rejoined { member, client } => {
                write!(f, "{member} joins again")?;
                client.as_ref()
            }
            Self::Left { client } => {
                f.write_str("a member leaves")?;
                client.as_ref()
            }
            Self::Replaced { instance } => return write!(f, "the static member {instance} comes back"),
            Self::SessionEnded { member } => return write!(f, "the session of {member} is over"),
            Self::AssignmentIgnored { members } => {
                return write!(f, "{members} members do not ask for their assignment");
            }
            Self::AssignmentTooLarge => return f.write_str("its assignment does not fit into the log"),
            Self::TopicsChanged => return f.write_str("its topics have changed"),
            Self::OffsetsReset => return f.write_str("its offsets were reset"),
            Self::Downgraded => return f.write_str("all of its members use the classic protocol"),
            Self::TooLarge => return f.write_str("it has more members than group.max.size allows"),
        };
        client.map_or(Ok(()), |client| write!(f, " ({client})"))
    }
}
