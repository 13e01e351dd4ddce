//! The inputs and outputs of a member.

use crate::entry::{Entry, HardState, Membership, RaftId, SnapshotPoint};
use bytes::Bytes;

/// The state of a member at its start, read from its disk.
#[derive(Clone, Debug)]
pub struct Start {
    /// This member.
    pub id: RaftId,
    /// Seeds the election timeouts together with `id` and the term.
    pub seed: u64,
    /// Where the log begins.
    pub snapshot: SnapshotPoint,
    /// The durable term and vote.
    pub hard_state: HardState,
    /// The membership that was made durable last, with the index of an applied entry as of which it is in force; `None`
    /// if it is still the snapshot's.
    pub membership: Option<(u64, Membership)>,
    /// The durable entries after `snapshot`, without gaps.
    pub entries: Vec<Entry>,
}

/// The state on disk is invalid, or contradicts that of the other members. The member must stop.
#[derive(Debug, thiserror::Error)]
pub enum QuorumError {
    /// This member's own disk is at fault.
    #[error("{0}")]
    Invalid(String),
    /// The leader lacks committed entries. A member forgets what was committed when it restarts, so it must not join that quorum again.
    #[error("{0}")]
    Split(String),
}

/// Only the leader may propose, and not while it hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotLeader {
    /// The leader, as far as this member knows.
    pub leader: Option<RaftId>,
}

/// Why a change of the membership was not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipRefused {
    /// This member does not lead.
    NotLeader(NotLeader),
    /// Another change is in progress: try again when it is done.
    Pending,
    /// The membership is this one already.
    Unchanged,
    /// The leader would lose its vote: it must hand over first.
    WithoutLeader,
}

/// Names a proposal: it has committed when an entry with exactly this index *and* term commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProposalId {
    /// The entry's index.
    pub index: u64,
    /// The term it was proposed in.
    pub term: u64,
}

/// The role of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It follows a leader, or there is none.
    Follower {
        /// The leader, if known.
        leader: Option<RaftId>,
    },
    /// It requests votes.
    Candidate,
    /// It is the leader in its term.
    Leader,
}

/// What the caller must make durable as a whole, then confirm with [`Quorum::persisted`](crate::Quorum::persisted).
///
/// After a crash in the middle the parts that are there must be a beginning of this order: hard state, snapshot,
/// entries, membership.
#[derive(Clone, Debug)]
pub struct Persist {
    /// Names this write in its confirmation.
    pub number: u64,
    /// Present when term or vote changed.
    pub hard_state: Option<HardState>,
    /// Present when a fetched snapshot takes the place of everything before it and of the whole log.
    pub snapshot: Option<SnapshotPoint>,
    /// To be appended, after cutting the log back to before the first of them.
    pub entries: Vec<Entry>,
    /// The membership as of an applied entry, with that entry's index. Present when it changed, and when a learner has applied more.
    pub membership: Option<(u64, Membership)>,
}

/// A committed entry, in log order. Each is returned exactly once per run of the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Committed {
    /// A payload, or an entry without meaning for the caller: the first one of a leader's term, or a change that is
    /// part of the membership at the start.
    Data {
        /// Its index.
        index: u64,
        /// Its term.
        term: u64,
        /// The payload, empty if it means nothing.
        data: Bytes,
    },
    /// The membership is now this.
    Membership {
        /// The change's index.
        index: u64,
        /// Its term.
        term: u64,
        /// The result.
        membership: Membership,
    },
    /// A fetched snapshot is durable: its content replaces all earlier entries.
    Snapshot(SnapshotPoint),
}

/// A snapshot that this member needs: its file is to be fetched from a peer, made durable beside the member's own
/// files, and reported with [`Quorum::fetched`](crate::Quorum::fetched).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotOffer {
    /// The member that has it.
    pub from: RaftId,
    /// Its position and seal.
    pub point: SnapshotPoint,
}

/// Everything that follows from the inputs so far.
#[derive(Debug, Default)]
#[must_use = "a dropped output is a lost write or a lost message"]
pub struct Output {
    /// To be made durable; at most one is in flight at a time.
    pub persist: Option<Persist>,
    /// Encoded messages that may leave at once, with their receivers.
    pub send: Vec<(RaftId, Bytes)>,
    /// What has committed since the last output.
    pub committed: Vec<Committed>,
    /// Present when the role changed.
    pub role: Option<Role>,
    /// A snapshot to fetch; at most one is being fetched at a time.
    pub fetch: Option<SnapshotOffer>,
    /// A member needs a newer snapshot than the latest one, which is to be taken soon.
    pub snapshot_wanted: bool,
}

/// The progress of a member, as the leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    /// The member.
    pub id: RaftId,
    /// Everything up to this index is on its disk.
    pub matched: u64,
    /// It has sent a message within the last election timeout.
    pub active: bool,
}
