//! Selects the changes of a captured table that are new to the job, and knows the position after them. It has no clock and no I/O.

use super::Position;
use super::row::{Change, Layout, Value};
use bytes::Bytes;
use postgres::ledger::{ChangeId, Ledger};
use postgres::pgoutput::{self, Decoder, Relation};
use std::collections::BTreeSet;
use std::rc::Rc;

const OTHER_KEY: &str = "its replica identity is no longer the declared PRIMARY KEY";

/// What a message means for the table.
pub(super) enum Step {
    Nothing,
    Change(Change),
    Truncate,
}

pub(super) struct Changes {
    start: Position,
    ledger: Ledger,
    decoder: Decoder,
    layout: Layout,
    /// The name of each declared column, and its place in the tuples.
    columns: Vec<(String, usize)>,
    /// The description for which those places hold.
    relation: Option<Rc<Relation>>,
    /// The changes of the table in the present transaction. Stored positions do not count those of other tables.
    count: u64,
}

impl Changes {
    /// The server sends the transactions from the LSN `confirmed` on.
    pub(super) fn new(position: Position, confirmed: u64, layout: Layout, columns: Vec<String>) -> Self {
        let columns = columns.into_iter().map(|name| (name, usize::MAX)).collect();
        let ledger = Ledger::new(position.at, confirmed, false);
        Self {
            start: position,
            ledger,
            decoder: Decoder::default(),
            layout,
            columns,
            relation: None,
            count: 0,
        }
    }

    pub(super) const fn position(&self) -> Position {
        Position { at: self.ledger.position, ..self.start }
    }

    /// Whether the server is not yet known to have what the job has read.
    pub(super) const fn is_replaying(&self) -> bool {
        self.ledger.is_replaying()
    }

    /// The server has sent all transactions that have committed before this LSN, unless it is within one.
    pub(super) fn reach(&mut self, lsn: u64) -> Result<(), String> {
        self.ledger.reach(lsn)
    }

    /// An error means that the changes no longer fit the declaration.
    pub(super) fn next(&mut self, message: Bytes) -> Result<Step, String> {
        let oid = self.start.table_oid;
        let change = match self.decoder.decode(message)? {
            pgoutput::Step::Nothing => None,
            pgoutput::Step::Begin { commit_lsn } => {
                self.ledger.reach(commit_lsn)?;
                self.ledger.begin();
                self.count = 0;
                None
            }
            pgoutput::Step::End { commit, end_lsn } => {
                self.ledger.end(commit.filter(|_| self.count > 0), end_lsn)?;
                None
            }
            pgoutput::Step::Change(change) => Some(change).filter(|change| change.relation.oid == oid),
            pgoutput::Step::Truncate(all) => all.into_iter().find(|change| change.relation.oid == oid),
        };
        change.map_or(Ok(Step::Nothing), |change| self.change(&change))
    }

    fn find_columns(&mut self, relation: &Rc<Relation>) -> Result<(), String> {
        if self.relation.replace(relation.clone()).is_some_and(|known| Rc::ptr_eq(&known, relation)) {
            return Ok(());
        }
        for (name, place) in &mut self.columns {
            let found = relation.columns.iter().position(|column| *column.name == **name);
            *place = found.ok_or_else(|| format!("its changes lack the column {name}"))?;
        }
        let identity = (0..).zip(&relation.columns).filter(|(_, column)| column.is_key());
        let key = self.layout.key_columns().map(|column| self.columns[column].1);
        if !relation.is_full && BTreeSet::from_iter(identity.map(|(place, _)| place)) != key.collect() {
            return Err(OTHER_KEY.to_owned());
        }
        Ok(())
    }

    fn change(&mut self, change: &pgoutput::Change) -> Result<Step, String> {
        self.count += 1;
        let (id, millis) = (ChangeId { number: self.count, ..change.id }, change.millis);
        // The slot begins at the snapshot.
        if !self.ledger.admits(id, 0) {
            return Ok(Step::Nothing);
        }
        self.ledger.pass(id);
        self.find_columns(&change.relation)?;
        let [old, new] = [&change.old, &change.new].map(|row| row.as_deref().map(|row| self.values(row)));
        let old_key = old.as_ref().map(|old| self.layout.key(old));
        if old.as_ref().is_some_and(|old| !self.layout.has_key(old)) {
            return Err(OTHER_KEY.to_owned());
        }
        let Some(new) = new else {
            let deletion = |key| Change { key, millis, ..Change::default() };
            return Ok(old_key.map(deletion).map_or(Step::Truncate, Step::Change));
        };
        let change = self.layout.row(&new, millis);
        Ok(Step::Change(Change { old_key: old_key.filter(|old| *old != change.key), ..change }))
    }

    fn values<'a>(&self, row: &'a [pgoutput::Value]) -> Vec<Value<'a>> {
        let value = |column: &'a pgoutput::Value| match () {
            () if column.is_text() => Value::Text(column.as_bytes()),
            () if column.is_unchanged() => Value::Unchanged,
            () => Value::Null,
        };
        self.columns.iter().map(|(_, place)| row.get(*place).map_or(Value::Null, value)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pg_walstream::{LogicalReplicationMessage as Decoded, encode_message_to_bytes};

    /// Whether a job at LSN 50, whose last transaction has committed at 30, accepts these from a slot at 10.
    fn accepts(commits: &[(u64, i64)]) -> bool {
        let stored = r#"{"table_oid":1,"shape":18446744073709551615,"lsn":50,"partial":null,"last":[30,7]}"#;
        let position: Position = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&position).unwrap(), stored);
        let mut changes = Changes::new(position, 10, Layout::default(), Vec::new());
        let messages = commits.iter().flat_map(|&(lsn, timestamp)| {
            [
                Decoded::Begin { final_lsn: lsn, timestamp, xid: 1 },
                Decoded::Relation {
                    relation_id: 1,
                    namespace: "public".into(),
                    relation_name: "t".into(),
                    replica_identity: b'd',
                    columns: Vec::new(),
                },
                Decoded::Truncate { relation_ids: vec![1], flags: 0 },
                Decoded::Commit { flags: 0, commit_lsn: lsn, end_lsn: lsn + 1, timestamp },
            ]
        });
        for message in messages {
            assert!(matches!(changes.next(encode_message_to_bytes(&message, 1).freeze()), Ok(Step::Nothing)));
        }
        changes.reach(50).is_ok()
    }

    #[test]
    fn what_a_slot_sends_again_is_skipped_and_has_to_end_as_before() {
        assert!(accepts(&[(20, 5), (30, 7)]));
        for restored in [&[(20, 5)][..], &[(30, 8)], &[(30, 7), (40, 9)], &[]] {
            assert!(!accepts(restored), "{restored:?}");
        }
    }
}
