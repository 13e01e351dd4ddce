//! Keeps the quorum working when a write takes longer than an election timeout.
//!
//! Messages wait for the write in flight, so each slow write would cost the leader, and no candidate would get its
//! votes in time.

use super::{ELECTION_TICKS, Quorum, encode};
use crate::types::Output;
use base::planted;
use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

/// A write is stalled after this long, or after [`STALL_RATIO`] times the duration of the previous one.
const STALL_TICKS_MIN: usize = 10 * ELECTION_TICKS;
/// The first entry of a term takes several flushes, and a later one a single flush.
const STALL_RATIO: usize = 4;
/// The longest that slow writes extend any timeout.
const EXTENSION_TICKS_MAX: usize = 60 * ELECTION_TICKS;
/// The messages that may queue behind a stalled write. Raft repeats what is dropped.
const QUEUED_MESSAGES_MAX: usize = 10_000;

/// The durations of a member's writes and candidacies, in ticks.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// Of the write in flight.
    writing: usize,
    last_write: usize,
    is_disk_slow: bool,
    /// What the next candidacy waits in addition. It grows until there is a leader.
    backoff: usize,
    /// How much longer this candidate waits for votes before its election timer runs.
    extension: usize,
}

impl Quorum {
    /// Whether other flushes show that the disk is slow and still works. A long write is then not taken for stalled.
    pub const fn set_disk_slow(&mut self, is_slow: bool) {
        self.pace.is_disk_slow = is_slow;
    }

    /// Counts a tick. True if the election timer skips it, because votes are being written (I11).
    pub(super) fn awaits_disks(&mut self) -> bool {
        let (is_writing, has_leader) = (self.in_flight.is_some(), self.leader().is_some());
        self.pace.writing += usize::from(is_writing);
        if is_writing && self.node.raft.msgs.len() > QUEUED_MESSAGES_MAX {
            self.node.raft.msgs.clear();
        }
        if has_leader || planted!(I11) {
            self.pace.backoff = 0;
            return false;
        }
        let is_extended = self.node.raft.state == StateRole::Candidate && self.pace.extension > 0;
        self.pace.extension = self.pace.extension.saturating_sub(1);
        is_writing || is_extended
    }

    /// A candidate's requests leave now. The voters' writes probably take as long as its own; the backoff covers
    /// slower ones.
    pub(super) fn note_write_end(&mut self) {
        let pace = &mut self.pace;
        // A fast write that happens to span a tick counts as none.
        pace.last_write = core::mem::take(&mut pace.writing).saturating_sub(1);
        if self.node.raft.state == StateRole::Candidate {
            pace.extension = (2 * pace.last_write).max(pace.backoff).min(EXTENSION_TICKS_MAX);
            pace.backoff = (2 * pace.backoff).clamp(ELECTION_TICKS, EXTENSION_TICKS_MAX);
        }
    }

    /// Heartbeats and their responses confirm nothing on disk, so they overtake a write (I10). A stalled write
    /// stops them, so that a leader with a hung disk is replaced.
    pub(super) fn send_heartbeats(&mut self, output: &mut Output) {
        let expected = if self.pace.is_disk_slow { usize::MAX } else { STALL_RATIO * self.pace.last_write };
        let stalled_at = expected.clamp(STALL_TICKS_MIN, EXTENSION_TICKS_MAX);
        if self.pace.writing >= stalled_at || planted!(I10) {
            return;
        }
        let is_heartbeat = |message: &mut Message| {
            matches!(message.get_msg_type(), MessageType::MsgHeartbeat | MessageType::MsgHeartbeatResponse)
        };
        output.send.extend(encode(&Vec::from_iter(self.node.raft.msgs.extract_if(.., is_heartbeat))));
    }
}
