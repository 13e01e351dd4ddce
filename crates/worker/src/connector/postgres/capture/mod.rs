//! The connector `postgres-cdc`: a table of PostgreSQL as the records of an upsert table with one partition.
//!
//! The offsets count those records. The latest one of each key is in the job's state, which supplies the TOAST values that an
//! update leaves out, and shows which rows a `TRUNCATE` or a new snapshot has removed.

mod changes;
mod database;
mod feed;
mod pending;
mod row;
mod table;

use crate::clock;
use crate::record::Record;
use crate::stop::Stop;
use crate::upsert::ByRecord;
use bytes::Bytes;
use database::Database;
use dataflow::State;
use feed::{Feed, Message, Obsolete, Phase};
use jobs::Slot;
use jobs::protocol::Task;
use row::Change;
use serde::{Deserialize, Serialize};
use sql::Table;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::Notify;

/// A table is current if all changes up to so long ago are read.
const CURRENT_MILLIS: i64 = 3_000;

/// How far a table is read. It is part of a job's checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Captured {
    /// The declaration that the stored rows fit. Another one needs a new snapshot.
    layout: String,
    /// `None` until a snapshot is complete.
    position: Option<Position>,
    /// The stored rows below this offset are still to be deleted.
    obsolete_below: Option<i64>,
}

/// A place in the changes of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Position {
    table_oid: u32,
    /// A hash of what has to stay as it was at the snapshot.
    shape: u64,
    /// The transactions that have committed before this are read.
    lsn: u64,
    /// The commit LSN of a transaction that is read in part, and the number of those changes.
    partial: Option<(u64, u64)>,
    /// The commit LSN and time of the last whole transaction that has changed the table.
    last: Option<(u64, i64)>,
}

/// The latest records of a table.
#[derive(Clone, Copy)]
pub(crate) struct Stored<'a>(pub(crate) &'a ByRecord, pub(crate) &'a State);

pub(crate) struct Capture {
    feed: Feed,
    slot: String,
    /// The offset at which a snapshot of this worker begins.
    first_offset: i64,
    /// Where the search for obsolete rows continues.
    swept: Vec<u8>,
    /// All changes before this time are read.
    complete_ms: Option<i64>,
}

impl Captured {
    /// Whether the stored rows are those of the table at some time.
    pub(crate) const fn is_loaded(&self) -> bool {
        self.position.is_some() && self.obsolete_below.is_none()
    }
}

impl Capture {
    /// Continues at `captured` and `offset`, or takes a snapshot. `wake` is notified when there are changes.
    pub(crate) fn open(
        (table, task): (&Table, &Task),
        (captured, offset): (&mut Option<Captured>, i64),
        wake: Arc<Notify>,
    ) -> Result<Self, Stop> {
        let database = Database::new(table, task)?;
        let layout = format!("{} {} {}", table.declaration(), database.slot, database.publication);
        captured.take_if(|captured| captured.layout != layout);
        let captured = captured.get_or_insert(Captured { layout, position: None, obsolete_below: None });
        let slot = database.slot.clone();
        let feed = Feed::start(database, captured.position, wake)?;
        Ok(Self { feed, slot, first_offset: offset, swept: Vec::new(), complete_ms: None })
    }

    /// Drops the slot of a table that a job no longer reads.
    pub(crate) fn release(table: &Table, task: &Task) -> Result<(), Stop> {
        let database = Database::new(table, task)?;
        let released =
            database.connect_exclusively().and_then(|mut session| database.drop_slots(&mut session, None));
        released.map_err(|stop| Stop::Retry(format!("{}: {}", database.slot, sql::Error::from(stop))))
    }

    /// The next records, without waiting for any. `None` if nothing has arrived.
    pub(crate) fn poll(
        &mut self,
        (captured, offset): (&mut Captured, &mut i64),
        stored: Stored<'_>,
    ) -> Result<Option<Vec<Record>>, Stop> {
        let mut records = Vec::new();
        if let Some(below) = captured.obsolete_below {
            let (latest, timestamp) =
                (stored.0.latest_from(&self.swept, stored.1)?, Some(clock::now_millis()));
            self.swept = latest.last().map(|(place, _)| [place, &[0][..]].concat()).unwrap_or_default();
            captured.obsolete_below.take_if(|_| latest.is_empty());
            let obsolete = latest.into_iter().filter(|(_, record)| record.offset < below);
            records.extend(obsolete.map(|(_, old)| Record { key: old.key, timestamp, ..Record::default() }));
        } else {
            let Some(Message { changes, position, obsolete, complete_ms }) = self.feed.next()? else {
                return Ok(None);
            };
            records = resolve(changes, stored)?;
            let below = obsolete.map(|obsolete| match obsolete {
                Obsolete::BeforeSnapshot => self.first_offset,
                Obsolete::All => offset.saturating_add_unsigned(records.len() as u64),
            });
            (captured.position, captured.obsolete_below) = (position, below.filter(|below| *below > 0));
            self.complete_ms = complete_ms.or(self.complete_ms);
        }
        for record in &mut records {
            (record.offset, record.is_insert) = (*offset, true);
            *offset += 1;
        }
        Ok(Some(records))
    }

    /// Lets PostgreSQL remove the WAL before what is committed.
    pub(crate) fn confirm(&self, committed: &Captured) {
        committed.position.into_iter().for_each(|position| self.feed.confirm(position.lsn));
    }

    pub(crate) fn is_current(&self, captured: &Captured) -> bool {
        captured.is_loaded()
            && self.feed.is_empty()
            && self.complete_ms.is_some_and(|at| clock::now_millis() - at < CURRENT_MILLIS)
    }

    /// What comes before its changes, and whether it has rows already.
    pub(crate) fn activity(&self) -> Option<(&'static str, bool)> {
        match self.feed.facts().phase {
            Phase::Connecting => Some(("connecting", false)),
            Phase::CreatingSlot => Some(("creating its slot, which waits for open transactions", false)),
            Phase::Snapshot => Some(("reading a snapshot", true)),
            Phase::Streaming => None,
        }
    }

    pub(crate) fn slot(&self) -> Slot {
        let facts = self.feed.facts();
        Slot {
            name: self.slot.clone(),
            retained_bytes: facts.retained_bytes,
            checked_ms: facts.end.map(|end| end.millis),
            complete_ms: self.complete_ms,
        }
    }

    /// The name of the slot that a job has for a table.
    pub(crate) fn slot_name(table: &Table, task: &Task) -> String {
        database::slot_name(table, task)
    }
}

/// Whole rows and tombstones. The state has the changes before these.
fn resolve(changes: Vec<Change>, Stored(upserts, state): Stored<'_>) -> Result<Vec<Record>, Stop> {
    let mut records = Vec::with_capacity(changes.len());
    let mut written: HashMap<Bytes, Bytes> = HashMap::new();
    let has_partial = changes.iter().any(|change| !change.unchanged.is_empty());
    for Change { key, old_key, mut row, unchanged, millis } in changes {
        if let Some(partial) = row.as_mut().filter(|_| !unchanged.is_empty()) {
            let old_key = old_key.as_ref().unwrap_or(&key);
            let previous = match written.get(old_key) {
                Some(row) => Some(row.clone()),
                None => upserts.latest(old_key, state)?.and_then(|record| record.value),
            };
            *partial = row::completed(partial, &unchanged, previous.as_deref()).ok_or_else(|| {
                Stop::fail("an update leaves out a value of a row that the job lacks: run it with --rebuild")
            })?;
        }
        written.extend(row.as_ref().filter(|_| has_partial).map(|row| (key.clone(), row.clone())));
        let record =
            |key, value| Record { key: Some(key), value, timestamp: Some(millis), ..Record::default() };
        records.extend(old_key.map(|old| record(old, None)));
        records.push(record(key, row));
    }
    Ok(records)
}
