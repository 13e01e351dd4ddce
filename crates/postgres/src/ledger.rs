//! Decides which changes a destination gets, and when it may commit. It has no clock and no I/O.
//!
//! A slot sends all transactions from its confirmed LSN on, which is the lowest one that all destinations have
//! committed (G20). Each skips those before its own position (G18), and those that a table's snapshot includes (G17).
//! A destination that has copied a table commits only once the other tables have reached that snapshot (G19).

use crate::session::RESTORED;
use base::planted;
use serde::{Deserialize, Serialize};

/// A place in the changes of a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The transactions that have committed before this are applied.
    pub lsn: u64,
    /// The commit LSN of a transaction that is applied in part, and the number of those changes.
    pub partial: Option<(u64, u64)>,
    /// The commit LSN and time of the last whole transaction with changes.
    pub(crate) last: Option<(u64, i64)>,
}

/// The identity of a change, which is the same each time that the slot sends it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangeId {
    /// That of its transaction.
    pub commit_lsn: u64,
    /// In its transaction, from 1.
    pub number: u64,
}

/// The positions of one destination.
pub struct Ledger {
    /// After the changes that are applied.
    pub position: Position,
    /// After the changes that are committed.
    pub committed: Position,
    /// Whether it commits only whole transactions.
    is_atomic: bool,
    /// It commits no lower LSN.
    floor: u64,
    is_in_transaction: bool,
    replay: Option<Replay>,
}

impl Position {
    /// The position between two transactions.
    pub fn at(lsn: u64) -> Self {
        Self { lsn, ..Self::default() }
    }
}

impl Ledger {
    /// The slot sends the transactions from `confirmed` on.
    pub fn new(position: Position, confirmed: u64, is_atomic: bool) -> Self {
        let replay = Replay::new(confirmed, position.lsn, position.last);
        Self { position, committed: position, is_atomic, floor: 0, is_in_transaction: false, replay }
    }

    /// All transactions that have committed before an LSN are sent. Fails if they are not those that were applied.
    pub fn reach(&mut self, lsn: u64) -> Result<(), String> {
        if !self.is_in_transaction && lsn >= self.position.lsn {
            self.replay.take().map_or(Ok(()), Replay::finish)?;
            self.position.lsn = lsn;
        }
        Ok(())
    }

    /// Whether the source is not yet known to have what was applied.
    pub const fn is_replaying(&self) -> bool {
        self.replay.is_some()
    }

    /// Follows [`reach`](Self::reach) with the transaction's commit LSN.
    pub const fn begin(&mut self) {
        self.is_in_transaction = true;
    }

    /// Whether a change of a table with a snapshot at an LSN is new to the destination.
    pub fn admits(&self, id: ChangeId, snapshot_lsn: u64) -> bool {
        (!self.includes(id) || planted!(G18)) && (id.commit_lsn >= snapshot_lsn || planted!(G17))
    }

    /// Notes that a change is applied, or was not needed.
    pub fn pass(&mut self, id: ChangeId) {
        if !self.includes(id) {
            self.position.partial = Some((id.commit_lsn, id.number));
        }
    }

    fn includes(&self, id: ChangeId) -> bool {
        id.commit_lsn < self.position.lsn
            || self.position.partial.is_some_and(|(lsn, count)| lsn == id.commit_lsn && id.number <= count)
    }

    /// `commit` is the LSN and the time of a transaction that has changes.
    pub fn end(&mut self, commit: Option<(u64, i64)>, end_lsn: u64) -> Result<(), String> {
        let last = self.replay.as_mut().map_or(&mut self.position.last, |replay| &mut replay.last);
        *last = commit.or(*last);
        self.position.partial.take_if(|(lsn, _)| *lsn < end_lsn);
        self.is_in_transaction = false;
        self.reach(end_lsn)
    }

    /// Notes that the open transaction of the destination has a table as it was at an LSN.
    pub const fn hold_until(&mut self, lsn: u64) {
        self.floor = lsn;
    }

    /// Whether the destination has a state that the source has had.
    pub fn may_commit(&self) -> bool {
        !(self.is_atomic && self.is_in_transaction) && (self.position.lsn >= self.floor || planted!(G19))
    }

    /// The LSN before which the slot may discard changes. `None` until the source is known to have what was applied.
    pub fn confirmable<'a>(all: impl Iterator<Item = &'a Self>) -> Option<u64> {
        let lsns = all.map(|own| own.replay.is_none().then_some(own.committed.lsn));
        if planted!(G20) { lsns.max() } else { lsns.min() }.flatten()
    }
}

/// The transactions between the slot's position and the job's are sent again. They have to end with the one that the job has
/// read last: a server that was restored from a backup has others at the same LSNs. Each is its commit LSN and time.
struct Replay {
    expected: Option<(u64, i64)>,
    last: Option<(u64, i64)>,
}

impl Replay {
    /// `None` if the slot has confirmed the position.
    fn new(confirmed: u64, position: u64, last: Option<(u64, i64)>) -> Option<Self> {
        (confirmed < position)
            .then_some(Self { expected: last.filter(|(lsn, _)| *lsn >= confirmed), last: None })
    }

    fn finish(self) -> Result<(), String> {
        if self.last == self.expected { Ok(()) } else { Err(RESTORED.to_owned()) }
    }
}

#[cfg(test)]
mod tests;
