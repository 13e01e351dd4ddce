//! Moves the rows that an earlier state format has stored to their present places.

use super::stored::{Retention, Target, Write, batch};
use super::{RecordKeys, Upserts};
use crate::format::Schemas;
use crate::record::{CLEANUP_MILLIS, Record};
use crate::stop::Stop;
use dataflow::{Space, State};
use sql::{Reading, Result};

/// The collections from which release 0.2.0 has inferred the identity of rows.
const OBSOLETE: [u8; 8] = [4, 6, 7, 8, 10, 11, 13, 16];

/// A step of a migration.
#[derive(Default)]
pub(crate) struct Migrated {
    pub(crate) corrections: Vec<Record>,
    /// Whether record keys and primary keys have disagreed, so that format 1 may have lost rows or missed deletions.
    pub(crate) is_doubtful: bool,
}

impl Upserts {
    /// Moves some rows from a place on, and returns the corrections. `None` if all are moved.
    pub(crate) fn migrate(
        &mut self,
        from: &mut Vec<u8>,
        schemas: &Schemas<'_>,
        state: &mut State,
    ) -> Result<Option<Migrated>, Stop> {
        if self.by_key.is_none() && self.by_content.is_none() {
            return Ok(None);
        }
        let rows = self.by_record.latest_from(from, state)?;
        let Some((last, _)) = rows.last() else { return Ok(None) };
        *from = [last, &[0][..]].concat();
        let Some(by_content) = &self.by_content else {
            let (places, records): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
            places.into_iter().for_each(|place| state.delete(place));
            return self.migrate_to_keys(&records, schemas, state).map(Some);
        };
        for (place, record) in rows {
            if self.record_keys == RecordKeys::Nothing || !self.by_record.is_keyed(&place) {
                by_content.adopt(place, &record, state)?;
            }
        }
        Ok(Some(Migrated::default()))
    }

    fn migrate_to_keys(
        &mut self,
        records: &[Record],
        schemas: &Schemas<'_>,
        state: &mut State,
    ) -> Result<Migrated, Stop> {
        let Some(by_key) = &mut self.by_key else { return Ok(Migrated::default()) };
        by_key.identifier.decoder.fetch(records.iter(), schemas)?;
        let writes = |fills_key| {
            Vec::from_iter(
                records
                    .iter()
                    .map(|record| Write { record: Record { fills_key, ..record.clone() }, event: None }),
            )
        };
        let [before, names] =
            [false, true].map(|fills_key| by_key.identifier.names(&writes(fills_key), schemas));
        let mut migrated = Migrated::default();
        for (((write, names), before), old) in writes(true).into_iter().zip(names).zip(before).zip(records) {
            let (is_unchanged, mut changes) = (before.row == names.row, Vec::new());
            migrated.is_doubtful |= !is_unchanged || by_key.identifier.has_other_key(old, &names, schemas);
            by_key.adopt(
                write,
                names,
                &mut Target { state, schemas, changes: &mut changes, retention: Retention::Expiring },
            )?;
            // The dataflow has the row already, unless it has lost to another, or gains its key.
            if changes.pop_if(|new| new.is_insert && is_unchanged).is_none() {
                changes.insert(0, Record { is_insert: false, ..old.clone() });
            }
            migrated.is_doubtful |= !changes.is_empty();
            let correction = |record: Record| Record {
                deleted: (!record.is_insert).then_some((CLEANUP_MILLIS, 0)),
                ..record
            };
            migrated
                .corrections
                .extend(changes.into_iter().filter(|_| self.reading == Reading::Changes).map(correction));
        }
        migrated.is_doubtful &= by_key.identifier.has_primary_key;
        Ok(migrated)
    }

    /// Deletes some entries that format 3 has no use for, and returns whether there were any.
    pub(crate) fn delete_obsolete(&self, state: &mut State) -> Result<bool> {
        let batches =
            OBSOLETE.map(|collection| batch(Space::of_caller(self.number + 1, collection), &[], state));
        let entries = batches.into_iter().collect::<Result<Vec<_>>>()?.concat();
        let has_any = !entries.is_empty();
        entries.into_iter().for_each(|(key, _)| state.delete(key));
        Ok(has_any)
    }

    /// Whether any stored row has a property.
    pub(crate) fn has_row(&self, holds: impl Fn(&Record) -> bool, state: &State) -> Result<bool> {
        let of_records =
            state.prefixed(&self.by_record.space.key(&[])).map(|entry| super::stored::decode(0, &entry?.1));
        for row in of_records.chain(self.by_key.iter().flat_map(|own| own.rows(state))) {
            if holds(&row?) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
