//! Requests and readers that wait for a partition's high watermark.

use base::EndOffset;
use std::collections::{BTreeMap, BTreeSet};

/// Identifies a request or reader that waits. The node chooses the numbers; they come back with the notice. Waiters are
/// notified in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Waiter {
    /// The part of the node that waits.
    pub recipient: u32,
    /// The request or reader.
    pub ticket: u64,
    /// The partition's place in the request.
    pub part: u32,
}

/// Why a waiter is notified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The records are committed, or deleted by all in-sync replicas.
    Committed,
    /// They may never be: the replica has lost the leadership, or the partition is deleted.
    Lost,
    /// About so many bytes more can be read.
    Readable(u64),
}

/// All that wait for one partition. Bounded by the requests in flight and the number of readers.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    /// Wait until all records before an offset are committed.
    commits: BTreeSet<(EndOffset, Waiter)>,
    /// Wait until all in-sync replicas have deleted the records before an offset.
    deletions: BTreeSet<(EndOffset, Waiter)>,
    /// Readers that wait for more committed records, with the committed bytes when they last read. Each is notified once,
    /// and again only after it has read: a slow reader costs one notice, not one per append.
    readers: BTreeMap<Waiter, u64>,
    /// Followers that have all records, with the bytes at that time. They are notified in the same way, of new records and of
    /// commits.
    followers: BTreeMap<Waiter, u64>,
}

impl Waiters {
    pub(super) fn await_commit(&mut self, end: EndOffset, waiter: Waiter) {
        self.commits.insert((end, waiter));
    }

    pub(super) fn await_deletion(&mut self, start: EndOffset, waiter: Waiter) {
        self.deletions.insert((start, waiter));
    }

    pub(super) fn has_deletions(&self) -> bool {
        !self.deletions.is_empty()
    }

    /// All in-sync replicas have deleted the records before an offset.
    pub(super) fn deleted(&mut self, start: EndOffset) -> Vec<(Waiter, Notice)> {
        let mut notices = Vec::new();
        while let Some((awaited, waiter)) = self.deletions.first().copied()
            && awaited <= start
        {
            self.deletions.pop_first();
            notices.push((waiter, Notice::Committed));
        }
        notices
    }

    pub(super) fn watch(&mut self, waiter: Waiter, committed_bytes: u64) {
        self.readers.insert(waiter, committed_bytes);
    }

    pub(super) fn watch_end(&mut self, follower: Waiter, bytes: u64) {
        self.followers.insert(follower, bytes);
    }

    pub(super) fn unwatch(&mut self, waiter: Waiter) {
        self.readers.remove(&waiter);
        self.followers.remove(&waiter);
    }

    /// Records were appended.
    pub(super) fn followers(&mut self, bytes: u64) -> Vec<(Waiter, Notice)> {
        core::mem::take(&mut self.followers).into_iter().map(|waiting| readable(waiting, bytes)).collect()
    }

    /// The high watermark has moved. Readers are told first: whoever learns that a write is committed can read it, also over
    /// another connection.
    pub(super) fn committed(
        &mut self,
        high_watermark: EndOffset,
        committed_bytes: u64,
        bytes: u64,
    ) -> Vec<(Waiter, Notice)> {
        let readers = core::mem::take(&mut self.readers);
        let readers = readers.into_iter().map(|waiting| readable(waiting, committed_bytes));
        let mut notices: Vec<_> = readers.chain(self.followers(bytes)).collect();
        while let Some((end, waiter)) = self.commits.first().copied()
            && end <= high_watermark
        {
            self.commits.pop_first();
            notices.push((waiter, Notice::Committed));
        }
        notices
    }

    /// The start of the log has changed. Consumers look again, but need no response for it; followers have to follow.
    pub(super) fn all_readers(&mut self) -> Vec<(Waiter, Notice)> {
        let readers = core::mem::take(&mut self.readers).into_keys();
        let followers = core::mem::take(&mut self.followers).into_keys();
        let followers = followers.map(|waiter| (waiter, Notice::Readable(1)));
        readers.map(|waiter| (waiter, Notice::Readable(0))).chain(followers).collect()
    }

    /// The replica is closed or has another role: nothing that waits here can be fulfilled.
    pub(super) fn drain(&mut self) -> Vec<(Waiter, Notice)> {
        let deletions = core::mem::take(&mut self.deletions);
        let lost = core::mem::take(&mut self.commits).into_iter().chain(deletions);
        let lost = lost.map(|(_, waiter)| (waiter, Notice::Lost));
        let readers = core::mem::take(&mut self.readers).into_keys();
        let readers = readers.chain(core::mem::take(&mut self.followers).into_keys());
        lost.chain(readers.map(|waiter| (waiter, Notice::Readable(u64::MAX)))).collect()
    }
}

/// At least one byte, because bytes are an estimate.
fn readable((waiter, seen): (Waiter, u64), bytes: u64) -> (Waiter, Notice) {
    (waiter, Notice::Readable(bytes.saturating_sub(seen).max(1)))
}
