//! Snapshots for members that are too far behind for the log.
//!
//! A Raft message only *offers* a snapshot: it has the index, term, membership and seal. The file is fetched by other
//! means, in chunks, while heartbeats continue. The `raft` crate gets the message when the file is durable.

use super::{ELECTION_TICKS, Quorum};
use crate::entry::{Membership, RaftId, SnapshotPoint};
use crate::types::SnapshotOffer;
use base::hit;
use raft::eraftpb::Message;
use raft::{ProgressState, SnapshotStatus, StateRole};

/// The offers of a follower's leaders.
#[derive(Debug, Default)]
pub(super) struct SnapshotOffers {
    /// The file that is being fetched.
    fetching: Option<Message>,
    /// The newest one that is not.
    next: Option<Message>,
}

impl SnapshotOffers {
    pub(super) fn note(&mut self, message: Message) {
        let index = |message: &Message| message.get_snapshot().get_metadata().index;
        match &self.fetching {
            // It is offered again because the fetch takes long: the fetch continues, and the new message names the
            // current leader.
            Some(current) if index(&message) == index(current) => self.fetching = Some(message),
            Some(current) if index(&message) < index(current) => {}
            Some(_) | None => self.next = Some(message),
        }
    }

    /// Starts to fetch the offered snapshot, if no other is being fetched.
    fn begin(&mut self) -> Option<SnapshotOffer> {
        if self.fetching.is_some() {
            return None;
        }
        self.fetching = self.next.take();
        let message = self.fetching.as_ref()?;
        let point = SnapshotPoint::from_raft(message.get_snapshot());
        Some(SnapshotOffer { from: RaftId(message.from), point })
    }
}

/// The `raft` crate panics on an impossible membership.
pub(super) fn is_sound(message: &Message) -> bool {
    let point = SnapshotPoint::from_raft(message.get_snapshot());
    let Membership { voters, learners, outgoing, learners_next } = &point.membership;
    let distinct = [voters, learners, outgoing, learners_next]
        .iter()
        .all(|ids| ids.windows(2).all(|pair| pair[0] != pair[1]) && ids.iter().all(|id| id.0 != 0));
    let apart = learners.iter().all(|id| !voters.contains(id) && !outgoing.contains(id));
    let leaving = learners_next.iter().all(|id| outgoing.contains(id) && !voters.contains(id));
    point.index != 0 && point.term != 0 && !voters.is_empty() && distinct && apart && leaving
}

impl Quorum {
    /// The fetch of the offered snapshot has ended. `well` means that the file is complete, has the right seal, and is
    /// durable. A file that is not in the next [`Persist`](crate::Persist) is not needed any more.
    pub fn fetched(&mut self, well: bool) {
        let Some(mut message) = self.snapshots.fetching.take().filter(|_| well) else { return };
        let leader = self.node.raft.leader_id;
        if message.term < self.term() {
            // Another member leads now. The content of a snapshot has committed, so it is valid all the same.
            if self.node.raft.state != StateRole::Follower || leader == 0 {
                return;
            }
            hit!(quorum_snapshot_of_an_earlier_leader);
            message.term = self.term();
            message.from = leader;
        }
        let _unknown_peer = self.node.step(message);
        self.after_step();
    }

    /// The next snapshot to fetch. A fetched file is not touched as long as it may yet be put in place.
    pub(super) fn begin_fetch(&mut self) -> Option<SnapshotOffer> {
        if self.is_writing_snapshot() || self.node.snap().is_some() { None } else { self.snapshots.begin() }
    }

    /// True when the log contains the offered snapshot, which the `raft` crate then reports to the leader.
    pub(super) fn has_snapshot(&self, message: &Message) -> bool {
        let log = &self.node.raft.raft_log;
        let point = message.get_snapshot().get_metadata();
        point.index <= log.committed || log.match_term(point.index, point.term)
    }

    /// A member that failed during a fetch does not report it: its snapshot is offered again.
    pub(super) fn retry_snapshots(&mut self) {
        if self.node.raft.state != StateRole::Leader || !self.ticks.is_multiple_of(ELECTION_TICKS) {
            return;
        }
        let fetching = self.node.raft.prs().iter().filter(|(_, p)| p.state == ProgressState::Snapshot);
        let mut fetching: Vec<u64> = fetching.map(|(id, _)| *id).collect();
        fetching.sort_unstable();
        for id in fetching {
            self.node.report_snapshot(id, SnapshotStatus::Failure);
        }
    }
}
