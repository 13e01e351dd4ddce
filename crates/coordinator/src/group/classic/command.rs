//! Commands from members of classic groups.

use crate::group::ids::{Generation, GroupId, InstanceId, Label, MemberId, ProtocolName, ProtocolType};
use alloc::vec::Vec;
use base::Span;
use bytes::Bytes;

/// A request to be a member of the next generation.
#[derive(Clone, Debug)]
pub struct JoinGroup {
    /// Which group. It is created if it does not exist.
    pub group: GroupId,
    /// The id from an earlier response; none for a new member.
    pub member: Option<MemberId>,
    /// The name of a static member (KIP-345).
    pub instance: Option<InstanceId>,
    /// The client's own name, which begins the ids of new dynamic members.
    pub client_id: Label,
    /// The client's address, as shown by DescribeGroups.
    pub client_host: Label,
    /// Silence longer than this removes the member.
    pub session_timeout: Span,
    /// How long a rebalance waits for this member to come back.
    pub rebalance_timeout: Span,
    /// What kind of group the member expects.
    pub protocol_type: ProtocolType,
    /// What the member supports, the preferred first.
    pub protocols: Vec<Protocol>,
    /// Why, in the client's words (KIP-800).
    pub reason: Option<Label>,
    /// Sixteen random bytes for the id of a new member.
    pub random: [u8; 16],
    /// A new dynamic member must ask a second time with the id it was given (KIP-394, from version 4).
    pub is_id_required: bool,
    /// The client understands `skip_assignment` (KIP-814, from version 9).
    pub can_skip_assignment: bool,
}

/// One way to assign partitions, with the metadata of the member for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// Its name.
    pub name: ProtocolName,
    /// Meant for the leader. The coordinator reads it only for the protocol type `consumer`.
    pub metadata: Bytes,
}

/// A request for an assignment.
#[derive(Clone, Debug)]
pub struct SyncGroup {
    /// Which group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// The static name of the member, if it has one.
    pub instance: Option<InstanceId>,
    /// The generation in the response to JoinGroup.
    pub generation: Generation,
    /// Must agree with the group's, if sent (KIP-559).
    pub protocol_type: Option<ProtocolType>,
    /// Must agree with the group's, if sent (KIP-559).
    pub protocol: Option<ProtocolName>,
    /// The assignments that the leader computed; empty for all other members.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// A heartbeat of a member.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    /// Which group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// The static name of the member, if it has one.
    pub instance: Option<InstanceId>,
    /// The generation that the member is in.
    pub generation: Generation,
}

/// Members that leave, together.
#[derive(Clone, Debug)]
pub struct LeaveGroup {
    /// Which group.
    pub group: GroupId,
    /// Who leaves.
    pub members: Vec<Leaver>,
}

/// One member that leaves. An operator names a static one by its instance alone.
#[derive(Clone, Debug)]
pub struct Leaver {
    /// Its id.
    pub member: Option<MemberId>,
    /// Its static name.
    pub instance: Option<InstanceId>,
    /// Why, in the client's words (KIP-800).
    pub reason: Option<Label>,
}
