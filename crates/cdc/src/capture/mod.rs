//! The connector `postgres-cdc`: a table of PostgreSQL as the records of an upsert table with one partition.
//!
//! The offsets count those records. The latest one of each key is in the job's state, which supplies the TOAST values that an
//! update leaves out, and shows which rows a `TRUNCATE` or a new snapshot has removed.

mod changes;
mod database;
mod feed;
mod pending;
mod row;
mod source;
mod storage;
mod table;

use database::Database;
use feed::{Feed, Message};
use jobs::protocol::Task;
use postgres::server::Allowed;
use postgres::{guard, ledger};
use serde::{Deserialize, Serialize};
use sql::Table;
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::Storage;
use tokio::sync::Notify;
use worker_base::record::Record;
use worker_base::stop::Stop;

/// How far a table is read. It is part of a job's checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Captured {
    /// The declaration that the stored rows fit. Another one needs a new snapshot.
    layout: String,
    /// `None` until a snapshot is complete.
    position: Option<Position>,
    /// The stored rows below this offset are still to be deleted.
    obsolete_below: Option<i64>,
    /// That of the table when the position was read. Earlier releases ignore it.
    #[serde(default)]
    storage: Option<Storage>,
}

/// A place in the changes of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Position {
    table_oid: u32,
    /// A hash of what has to stay as it was at the snapshot.
    shape: u64,
    #[serde(flatten)]
    at: ledger::Position,
}

/// The latest record of each key of a table, in the state of the job.
pub trait StoredRows {
    /// The latest record with a key.
    fn latest(&self, key: &[u8]) -> Result<Option<Record>, Stop>;

    /// A batch of the latest records, each with its key in the state, from such a key on.
    fn latest_from(&self, from: &[u8]) -> Result<Vec<(Vec<u8>, Record)>, Stop>;
}

/// Reads one table: a snapshot, and then its changes.
pub struct Capture {
    feed: Feed,
    slot: String,
    /// The offset at which a snapshot of this worker begins.
    first_offset: i64,
    /// Where the search for obsolete rows continues.
    swept: Vec<u8>,
    /// All changes before this time are read.
    complete_ms: Option<i64>,
    /// What is left of a message whose whole rows exceed a batch.
    rest: Option<Message>,
    /// The columns that were rounded or added since the last findings.
    rounded: BTreeSet<String>,
    added: BTreeSet<String>,
}

impl Captured {
    /// Whether the stored rows are those of the table at some time.
    pub const fn is_loaded(&self) -> bool {
        self.position.is_some() && self.obsolete_below.is_none()
    }
}

impl Capture {
    /// Continues at `captured` and `offset`, or takes a snapshot. `wake` is notified when there are changes.
    pub fn open(
        (table, task): (&Table, &Task),
        (captured, offset): (&mut Option<Captured>, i64),
        wake: Arc<Notify>,
    ) -> Result<Self, Stop> {
        let database = Database::new(table, task)?;
        let layout = format!("{} {} {}", table.declaration(), database.slot, database.publication);
        captured.take_if(|captured| captured.layout != layout);
        let captured =
            captured.get_or_insert(Captured { layout, position: None, obsolete_below: None, storage: None });
        let slot = database.slot.clone();
        let feed = Feed::start(database, captured.position, captured.storage.clone(), wake)?;
        let (rounded, added) = Default::default();
        Ok(Self {
            feed,
            slot,
            first_offset: offset,
            swept: Vec::new(),
            complete_ms: None,
            rest: None,
            rounded,
            added,
        })
    }

    /// Drops the slot of a table that a job no longer reads.
    pub fn release(table: &Table, task: &Task) -> Result<(), Stop> {
        let database = Database::new(table, task)?;
        let released = database.connect_exclusively().and_then(|mut session| {
            session.drop_slots(&database.suffix, &[]).map(|()| guard::uninstall(&mut session))
        });
        released.map_err(|stop| Stop::Retry(format!("{}: {}", database.slot, sql::Error::from(stop))))
    }

    /// The publication that a job has created for a table, and its database.
    pub fn own_publication(table: &Table, task: &Task) -> Result<Option<(Allowed, String)>, Stop> {
        let database = Database::new(table, task)?;
        Ok(database.own_publication().map(|name| (database.allowed.clone(), name.to_owned())))
    }

    fn note_storage(&mut self, captured: &mut Captured) {
        let before = std::mem::replace(&mut captured.storage, self.feed.facts().storage.clone());
        if let Some((before, now)) = before.zip(captured.storage.as_ref()) {
            self.added
                .extend(now.undeclared.iter().filter(|name| !before.undeclared.contains(name)).cloned());
        }
    }

    /// The name of the slot that a job has for a table.
    pub fn slot_name(table: &Table, task: &Task) -> String {
        database::slot_name(table, task)
    }
}
