//! Decodes the messages of pgoutput. It has no clock and no I/O.

use crate::ledger::ChangeId;
use bytes::Bytes;
use pg_walstream::{ColumnInfo, LogicalReplicationMessage as Decoded, LogicalReplicationParser, TupleData};
use std::collections::HashMap;
use std::rc::Rc;

pub use pg_walstream::ColumnData as Value;

/// `REPLICA IDENTITY FULL`.
const FULL: u8 = b'f';

/// A table as it was when its changes were made.
#[derive(Default)]
pub struct Relation {
    /// The id of the table.
    pub oid: u32,
    /// Its published columns.
    pub columns: Vec<ColumnInfo>,
    /// Whether updates and deletions have the whole old row.
    pub is_full: bool,
}

/// An insertion, an update, a deletion, or without any row a `TRUNCATE`.
#[derive(Clone)]
pub struct Change {
    /// Its place in the stream.
    pub id: ChangeId,
    /// Its table.
    pub relation: Rc<Relation>,
    /// The replica identity of a deleted row, or of an updated one whose identity may have changed.
    pub old: Option<Vec<Value>>,
    /// The row after an insertion or an update.
    pub new: Option<Vec<Value>>,
    /// Whether it is an update, which may lack the old row.
    pub is_update: bool,
    /// The id of its transaction.
    pub xid: u32,
    /// The time of its commit.
    pub millis: i64,
}

/// What a message means.
pub enum Step {
    /// It describes a table or a type.
    Nothing,
    /// A transaction begins.
    Begin {
        /// Where it has committed.
        commit_lsn: u64,
    },
    /// A row changes.
    Change(Change),
    /// Some tables lose all rows.
    Truncate(Vec<Change>),
    /// The transaction ends.
    End {
        /// Its LSN and its time, if it has changes.
        commit: Option<(u64, i64)>,
        /// The position after it.
        end_lsn: u64,
    },
}

/// The state of one stream.
pub struct Decoder {
    parser: LogicalReplicationParser,
    relations: HashMap<u32, Rc<Relation>, foldhash::fast::FixedState>,
    /// The last change, and the id and the time of its transaction.
    last: (ChangeId, u32, i64),
}

impl Relation {
    /// The start of a row with the names of its columns, for a status. The key comes first.
    pub fn describe(&self, key: &[usize], row: &[Value]) -> String {
        let others = (0..row.len()).filter(|place| !key.contains(place) && row[*place].is_text());
        let value = |place: usize| {
            let bytes = row[place].as_bytes();
            format!(
                "{} = {}",
                self.columns[place].name,
                String::from_utf8_lossy(&bytes[..bytes.len().min(80)])
            )
        };
        Vec::from_iter(key.iter().copied().chain(others).map(value)).join(", ")
    }
}

impl Change {
    /// About its size in memory.
    pub fn bytes(&self) -> usize {
        self.old
            .iter()
            .chain(&self.new)
            .flatten()
            .map(|value| value.as_bytes().len() + size_of::<Value>())
            .sum::<usize>()
            + size_of::<Self>()
    }

    /// The size of its new row as text.
    pub fn new_bytes(&self) -> usize {
        self.new.iter().flatten().map(|value| value.as_bytes().len()).sum()
    }

    /// The row that has the key before the change.
    pub fn before(&self) -> Option<&[Value]> {
        self.old.as_deref().or(self.new.as_deref().filter(|_| self.is_update))
    }

    /// Whether it updates one of the columns at some places.
    pub fn changes_key(&self, key: &[usize]) -> bool {
        let differs = |(old, new): (&Vec<Value>, &Vec<Value>)| {
            key.iter().any(|place| old[*place].as_bytes() != new[*place].as_bytes())
        };
        self.old.as_ref().zip(self.new.as_ref()).is_some_and(differs)
    }

    /// For a status.
    pub fn describe(&self, table: &impl std::fmt::Display, key: &[usize]) -> String {
        match (self.before(), self.new.as_deref()) {
            (None, None) => format!("TRUNCATE {table}"),
            (None, Some(row)) => format!("INSERT INTO {table}: {}", self.relation.describe(key, row)),
            (Some(_), Some(row)) => format!("UPDATE {table}: {}", self.relation.describe(key, row)),
            (Some(row), None) => format!("DELETE FROM {table}: {}", self.relation.describe(key, row)),
        }
    }
}

impl Default for Decoder {
    fn default() -> Self {
        Self {
            parser: LogicalReplicationParser::with_protocol_version(1),
            relations: HashMap::default(),
            last: Default::default(),
        }
    }
}

impl Decoder {
    /// Takes the next message. An error means that the stream is invalid.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are about types, or of later protocols")]
    pub fn decode(&mut self, message: Bytes) -> Result<Step, String> {
        Ok(match self.parser.parse_wal_message_bytes(message).map_err(|error| error.to_string())?.message {
            Decoded::Begin { final_lsn: commit_lsn, timestamp, xid } => {
                self.last = (ChangeId { commit_lsn, number: 0 }, xid, millis(timestamp));
                Step::Begin { commit_lsn }
            }
            Decoded::Commit { commit_lsn, end_lsn, timestamp, .. } => {
                Step::End { commit: (self.last.0.number > 0).then_some((commit_lsn, timestamp)), end_lsn }
            }
            Decoded::Relation { relation_id: oid, columns, replica_identity, .. } => {
                let is_full = replica_identity == FULL;
                // PostgreSQL repeats it after each `ANALYZE`.
                if self
                    .relations
                    .get(&oid)
                    .is_none_or(|known| (&known.columns, known.is_full) != (&columns, is_full))
                {
                    self.relations.insert(oid, Rc::new(Relation { oid, columns, is_full }));
                }
                Step::Nothing
            }
            Decoded::Insert { relation_id, tuple } => {
                Step::Change(self.change(relation_id, None, Some(tuple))?)
            }
            Decoded::Update { relation_id, old_tuple, new_tuple, .. } => Step::Change(Change {
                is_update: true,
                ..self.change(relation_id, old_tuple, Some(new_tuple))?
            }),
            Decoded::Delete { relation_id, old_tuple, .. } => {
                Step::Change(self.change(relation_id, Some(old_tuple), None)?)
            }
            Decoded::Truncate { relation_ids, .. } => Step::Truncate(
                relation_ids.into_iter().map(|oid| self.change(oid, None, None)).collect::<Result<_, _>>()?,
            ),
            _ => Step::Nothing,
        })
    }

    fn change(&mut self, oid: u32, old: Option<TupleData>, new: Option<TupleData>) -> Result<Change, String> {
        let relation =
            self.relations.get(&oid).ok_or("a change precedes the description of its table")?.clone();
        let [old, mut new] = [old, new].map(|tuple| tuple.map(|tuple| tuple.columns.into_vec()));
        if old.iter().chain(&new).any(|row| row.len() != relation.columns.len()) {
            return Err("a change does not fit the description of its table".to_owned());
        }
        // The old row has the TOAST values of the replica identity.
        for (value, before) in new.iter_mut().flatten().zip(old.iter().flatten()) {
            if value.is_unchanged() && before.is_text() {
                value.clone_from(before);
            }
        }
        self.last.0.number += 1;
        let (id, xid, millis) = self.last;
        Ok(Change { id, relation, old, new, is_update: false, xid, millis })
    }
}

/// PostgreSQL counts microseconds from 2000.
const fn millis(timestamp: i64) -> i64 {
    timestamp / 1_000 + 946_684_800_000
}
