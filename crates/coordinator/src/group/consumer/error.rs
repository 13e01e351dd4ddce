//! Why a heartbeat of a consumer group was refused. The variants are named as Kafka's codes.

use alloc::borrow::Cow;
use alloc::string::String;

/// Why a heartbeat was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerHeartbeatError {
    /// There is no such group, or it is not a consumer group.
    GroupIdNotFound,
    /// The group has no such member.
    UnknownMemberId,
    /// The member is not in the epoch that it names.
    FencedMemberEpoch,
    /// Another member took over this static name.
    FencedInstanceId,
    /// Another member has this static name and has not left.
    UnreleasedInstanceId,
    /// The group is full.
    GroupMaxSizeReached,
    /// The server does not have the assignor.
    UnsupportedAssignor,
    /// The regular expression cannot be read, or is too large.
    InvalidRegularExpression,
    /// An assignment would not fit into one append.
    UnknownServerError,
    /// The coordinator does not have the cluster's metadata yet.
    CoordinatorLoadInProgress,
}

/// A heartbeat that was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerRefused {
    /// Why.
    pub error: ConsumerHeartbeatError,
    /// What the client writes into its log.
    pub message: Cow<'static, str>,
}

impl ConsumerHeartbeatError {
    const fn message(self) -> &'static str {
        match self {
            Self::GroupIdNotFound => "The group does not exist, or its members use another protocol.",
            Self::UnknownMemberId => "The group has no such member. Give up all partitions and join again.",
            Self::FencedMemberEpoch => {
                "The member is in another epoch than it says. Give up all partitions and join again."
            }
            Self::FencedInstanceId => "Another member has the same group.instance.id.",
            Self::UnreleasedInstanceId => {
                "Another member has the same group.instance.id. It has to leave, or its session has to end."
            }
            Self::GroupMaxSizeReached => "The group has as many members as group.consumer.max.size allows.",
            Self::UnsupportedAssignor => "The assignor is not one of group.consumer.assignors.",
            Self::InvalidRegularExpression => "The regular expression is not valid.",
            Self::UnknownServerError => {
                "The partitions of one member do not fit into a record. Use more members, or increase max.message.bytes."
            }
            Self::CoordinatorLoadInProgress => "The coordinator is starting. Try again.",
        }
    }
}

impl From<ConsumerHeartbeatError> for ConsumerRefused {
    fn from(error: ConsumerHeartbeatError) -> Self {
        Self { error, message: Cow::Borrowed(error.message()) }
    }
}

impl ConsumerRefused {
    pub(super) fn invalid_pattern(why: &str) -> Self {
        let message = String::from("The regular expression is not valid: ") + why;
        Self { error: ConsumerHeartbeatError::InvalidRegularExpression, message: Cow::Owned(message) }
    }
}
