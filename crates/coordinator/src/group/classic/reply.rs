//! Replies to members of classic groups.

use super::error::{JoinError, LeaveError};
use crate::group::ids::{Generation, InstanceId, MemberId, ProtocolName, ProtocolType};
use alloc::vec::Vec;
use bytes::Bytes;

/// The reply to a member that is in the new generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    /// The member.
    pub member: MemberId,
    /// The generation.
    pub generation: Generation,
    /// The group's protocol type.
    pub protocol_type: Option<ProtocolType>,
    /// The protocol that won the vote.
    pub protocol: Option<ProtocolName>,
    /// The member that computes the assignment.
    pub leader: Option<MemberId>,
    /// For the leader: all members, with their metadata for the chosen protocol. Empty for other members.
    pub members: Vec<JoinedMember>,
    /// A static leader was restarted, and its assignment is still valid (KIP-814).
    pub skip_assignment: bool,
}

/// One member, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// Its id.
    pub member: MemberId,
    /// Its static name.
    pub instance: Option<InstanceId>,
    /// Its metadata for the chosen protocol.
    pub metadata: Bytes,
}

/// A join that was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRefused {
    /// The id for the response; with [`JoinError::MemberIdRequired`] the id to join with.
    pub member: Option<MemberId>,
    /// Why.
    pub error: JoinError,
}

/// A member's assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    /// The group's protocol type.
    pub protocol_type: Option<ProtocolType>,
    /// The group's protocol.
    pub protocol: Option<ProtocolName>,
    /// What the leader assigned; empty if it assigned nothing to this member.
    pub assignment: Bytes,
}

/// The result for one member that leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Left {
    /// As in the request.
    pub member: Option<MemberId>,
    /// As in the request.
    pub instance: Option<InstanceId>,
    /// None if the member was removed.
    pub error: Option<LeaveError>,
}
