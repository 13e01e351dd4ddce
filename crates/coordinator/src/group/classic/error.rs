//! Why a request of a member was refused: one enum per operation, its variants named as Kafka's codes.

use crate::group::offsets::CommitError;

/// Why a join was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinError {
    /// The group has no name.
    InvalidGroupId,
    /// The session timeout is outside the operator's bounds.
    InvalidSessionTimeout,
    /// The client has to join again with the id in the response (KIP-394).
    MemberIdRequired,
    /// The group has no such member.
    UnknownMemberId,
    /// Another member took over this static name.
    FencedInstanceId,
    /// The group's other members share no protocol with this one.
    InconsistentGroupProtocol,
    /// The group is full.
    GroupMaxSizeReached,
    /// The same member sent a newer request, which waits instead.
    RebalanceInProgress,
    /// An assignment would not fit into one append.
    UnknownServerError,
    /// Another node became the coordinator while the member waited.
    NotCoordinator,
}

/// Why a sync was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncError {
    /// The group has no name.
    InvalidGroupId,
    /// The group has no such member.
    UnknownMemberId,
    /// Another member took over this static name.
    FencedInstanceId,
    /// The generation is not the current one.
    IllegalGeneration,
    /// The group agreed on something else.
    InconsistentGroupProtocol,
    /// The generation has ended; the member has to join again.
    RebalanceInProgress,
    /// The assignment would not fit into one append.
    UnknownServerError,
    /// Another node became the coordinator while the member waited.
    NotCoordinator,
}

/// Why a heartbeat was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatError {
    /// The group has no name.
    InvalidGroupId,
    /// The group has no such member.
    UnknownMemberId,
    /// Another member took over this static name.
    FencedInstanceId,
    /// The generation is not the current one.
    IllegalGeneration,
    /// The generation has ended; the member has to join again. Its session goes on.
    RebalanceInProgress,
}

/// Why a member could not leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaveError {
    /// The group has no name.
    InvalidGroupId,
    /// The group has no such member.
    UnknownMemberId,
    /// Another member took over this static name.
    FencedInstanceId,
}

/// Why the member in a request was refused, whatever the operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::group) enum MemberError {
    /// The group has no such member.
    Unknown,
    /// Another member took over this static name.
    Fenced,
}

macro_rules! from_member_error {
    ($($operation:ident),*) => {$(
        impl From<MemberError> for $operation {
            fn from(error: MemberError) -> Self {
                match error {
                    MemberError::Unknown => Self::UnknownMemberId,
                    MemberError::Fenced => Self::FencedInstanceId,
                }
            }
        }
    )*};
}
from_member_error!(JoinError, SyncError, HeartbeatError, LeaveError, CommitError);
