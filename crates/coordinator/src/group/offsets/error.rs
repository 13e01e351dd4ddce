//! Why a request about committed offsets was refused: one enum per operation, its variants named as Kafka's codes.

/// Why an offset was not kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitError {
    /// The commit names a generation of a group that does not exist. Versions below 9 get `ILLEGAL_GENERATION`; see
    /// [`downgrade_commit`](crate::group::api::downgrade_commit).
    GroupIdNotFound,
    /// The group has no such member.
    UnknownMemberId,
    /// Another member took over this static name.
    FencedInstanceId,
    /// The generation is not the current one.
    IllegalGeneration,
    /// The member was not assigned the partition in the epoch that it names, or is in another epoch.
    StaleMemberEpoch,
    /// The group waits for its next assignment.
    RebalanceInProgress,
    /// The text beside the offset is too long.
    OffsetMetadataTooLarge,
    /// The commit would not fit into one append.
    InvalidCommitOffsetSize,
    /// The offset cannot be reset while an open transaction of a member may still commit another one.
    UnstableOffsetCommit,
}

/// Why offsets were not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchOffsetsError {
    /// The group has no such member.
    UnknownMemberId,
    /// The member is in another epoch.
    StaleMemberEpoch,
    /// The member is in another generation; it uses the classic protocol.
    IllegalGeneration,
}

/// Why offsets were not deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteOffsetsError {
    /// The group has no name.
    InvalidGroupId,
    /// No such group.
    GroupIdNotFound,
    /// It has members, and their subscriptions cannot be read.
    NonEmptyGroup,
    /// A member is subscribed to this topic.
    GroupSubscribedToTopic,
}
