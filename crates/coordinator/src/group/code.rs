//! The Kafka error code of each error. No other place assigns them.

use super::classic::{HeartbeatError, JoinError, LeaveError, SyncError};
use super::consumer::ConsumerHeartbeatError;
use super::offsets::{CommitError, DeleteOffsetsError, FetchOffsetsError};
use super::reply::DeleteError;
use wire::ErrorCode;

macro_rules! codes {
    ($($error:ident { $($name:ident)* })*) => {$(
        impl From<$error> for ErrorCode {
            fn from(error: $error) -> Self {
                match error {
                    $($error::$name => Self::$name,)*
                }
            }
        }
    )*};
}

codes! {
    JoinError {
        InvalidGroupId InvalidSessionTimeout MemberIdRequired UnknownMemberId FencedInstanceId
        InconsistentGroupProtocol GroupMaxSizeReached RebalanceInProgress UnknownServerError NotCoordinator
    }
    SyncError {
        InvalidGroupId UnknownMemberId FencedInstanceId IllegalGeneration InconsistentGroupProtocol
        RebalanceInProgress UnknownServerError NotCoordinator
    }
    HeartbeatError { InvalidGroupId UnknownMemberId FencedInstanceId IllegalGeneration RebalanceInProgress }
    LeaveError { InvalidGroupId UnknownMemberId FencedInstanceId }
    ConsumerHeartbeatError {
        GroupIdNotFound UnknownMemberId FencedMemberEpoch FencedInstanceId UnreleasedInstanceId GroupMaxSizeReached
        UnsupportedAssignor InvalidRegularExpression UnknownServerError CoordinatorLoadInProgress
    }
    CommitError {
        GroupIdNotFound UnknownMemberId FencedInstanceId IllegalGeneration StaleMemberEpoch RebalanceInProgress
        OffsetMetadataTooLarge InvalidCommitOffsetSize UnstableOffsetCommit
    }
    FetchOffsetsError { UnknownMemberId StaleMemberEpoch IllegalGeneration }
    DeleteError { GroupIdNotFound NonEmptyGroup NotCoordinator }
    DeleteOffsetsError { InvalidGroupId GroupIdNotFound NonEmptyGroup GroupSubscribedToTopic }
}
