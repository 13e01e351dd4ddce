//! Rows that their decoded primary key identifies, whatever its spelling or partition. Without one, the bytes of their record
//! key do.
//!
//! A tombstone deletes the row that its record key last wrote. In a topic with several partitions the deletion is kept
//! for a while, because an older record of the row may still be read from another partition.

use super::by_record::NO_KEY;
use super::homes::Homes;
use super::identity::{Id, Identifier, Names, is_opaque, opaque};
use super::stored::{DELETION_MILLIS, Retention, Target, Write, batch, deletion};
use super::versions::Versions;
use crate::clock;
use crate::format::{KEY_HEADER, Payload, Schemas};
use crate::record::{BATCH_RECORDS, CLEANUP_MILLIS, Record};
use dataflow::{Space, State, Timers};
use sql::{Error, Reading, Result, Table};

const TIE: &str = "another partition has a change of its row with the same timestamp and log position, so their order is unknown: use Debezium 2.6 or later, or the PRIMARY KEY as the record key";

pub(super) struct ByKey {
    pub(super) identifier: Identifier,
    reading: Reading,
    /// The versions of each primary key.
    rows: Space,
    /// The versions of each record key that is not its row's primary key. Their values are the ids of rows.
    owners: Space,
    /// The entries of both that are deleted, by the time when that was read.
    deletions: Timers,
    /// `None` if no job keeps the record keys of such a table.
    homes: Option<Homes>,
}

fn marker(record: &Record) -> Record {
    Record { key: None, value: None, headers: Vec::new(), ..record.clone() }
}

fn load(key: &[u8], state: &State) -> Result<Versions> {
    Versions::decode(&state.get(key)?.unwrap_or_default())
}

impl ByKey {
    pub(super) fn new(number: u16, table: &Table, reading: Reading) -> Result<Self> {
        let [rows, owners, deletions] = [1, 2, 3].map(|collection| Space::of_caller(number + 1, collection));
        Ok(Self {
            identifier: Identifier::new(table)?,
            reading,
            rows,
            owners,
            deletions: Timers::new(deletions),
            homes: table.envelope().is_none().then(|| Homes::new(number)),
        })
    }

    /// Returns why the write is rejected, if it is.
    pub(super) fn apply(
        &mut self,
        write: Write,
        Names { row, before, record_key }: Names,
        to: &mut Target<'_>,
    ) -> Result<Option<Error>> {
        let place = record_key.as_ref().map(|key| self.owners.key(&[key]));
        let mut owner = place.as_ref().map_or(Ok(Versions::default()), |place| load(place, to.state))?;
        let (had_owner, is_event) = (owner.latest().is_some(), write.event.is_some());
        let owned: Option<Id> =
            owner.row().and_then(|last| Some(last.value.as_ref()?.to_vec())).or_else(|| record_key.clone());
        let id = match (row, before.clone().or_else(|| owned.clone())) {
            (Some(Ok(id)), _) => id,
            (Some(Err(error)), known) if is_event || known.is_none() => return Ok(Some(error)),
            // A bad value replaces the row of its key, and is rejected when it is decoded.
            (_, Some(id)) => id,
            (_, None) if !self.identifier.has_primary_key => return Ok(Some(Error::new(NO_KEY))),
            (_, None) => {
                return Ok(Some(Error::new(
                    "it deletes a row, and has neither a key nor the columns of the PRIMARY KEY",
                )));
            }
        };
        let key = self.rows.key(&[&id]);
        let (versions, moved) = (
            load(&key, to.state)?,
            before.or(owned.filter(|owned| is_opaque(owned) && !is_event)).filter(|old| *old != id),
        );
        let may_tie =
            write.event.as_ref().and_then(|event| event.position.as_ref()).is_some_and(|own| own.may_tie);
        if may_tie && versions.has_tie(&write.record) {
            return Ok(Some(Error::new(TIE)));
        }
        let moved = moved
            .map(|old| self.rows.key(&[&old]))
            .map(|old| load(&old, to.state).map(|versions| (old, versions)))
            .transpose()?;
        let record = match write.completed(
            moved.as_ref().map_or(&versions, |(_, old)| old).row().and_then(|old| old.value.as_deref()),
        ) {
            Ok(record) => record,
            Err(rejection) => return Ok(Some(rejection)),
        };
        let is_tombstone = record.value.is_none() && !is_event;
        if let Some((old, versions)) = moved.filter(|(_, versions)| is_event || versions.row().is_some()) {
            self.replace(old, versions, vec![marker(&record)], to)?;
        }
        let mut records = Vec::from_iter(
            (!is_tombstone
                || deletes(&record, record_key.as_deref().unwrap_or_default(), &versions, to.schemas))
            .then(|| record.clone()),
        );
        if let Some(place) = place.filter(|_| had_owner || record_key.as_ref() != Some(&id) || is_opaque(&id))
        {
            owner.put(Record { value: (!is_tombstone).then(|| id.into()), ..marker(&record) });
            // Its tombstone may have been read first, from another partition.
            records.extend(owner.latest().filter(|last| last.value.is_none() && !is_tombstone).cloned());
            self.store(place, &owner, had_owner, to);
        }
        self.replace(key, versions, records, to)?;
        Ok(None)
    }

    /// Applies a record that an earlier state format has passed on with its own record key.
    pub(super) fn adopt(&mut self, write: Write, names: Names, to: &mut Target<'_>) -> Result<()> {
        let homes = self.homes.take();
        let applied = self.apply(write, names, to);
        self.homes = homes;
        applied.map(drop)
    }

    fn replace(
        &mut self,
        key: Vec<u8>,
        mut versions: Versions,
        records: Vec<Record>,
        to: &mut Target<'_>,
    ) -> Result<()> {
        let (was_stored, mut before) = (versions.latest().is_some(), versions.row().cloned());
        let Some(first) = records.first().cloned() else { return Ok(()) };
        records.into_iter().for_each(|record| {
            versions.put(if record.value.is_none() || record.is_filtered { marker(&record) } else { record })
        });
        let (after, place) =
            (versions.row(), |record: &Record| (record.partition, record.offset, record.value.clone()));
        // Without a primary key, an update may change the columns that a temporal join compares.
        if self.reading == Reading::Versions && self.identifier.has_primary_key {
            // Each row is a version, also one that is superseded already.
            if first.value.is_some() {
                to.changes.push(before.insert(first).clone());
            }
            to.changes.extend(
                before
                    .zip(versions.latest())
                    .filter(|_| after.is_none())
                    .map(|(old, by)| deletion(old, by, self.reading)),
            );
        } else if before.as_ref().map(place) != after.map(place) {
            let mut after = after.cloned();
            if let Some((homes, old)) = self.homes.as_mut().zip(before.as_mut()) {
                let is_same =
                    |old: &Record, new: &Record| has_same_key([old, new], &self.identifier, to.schemas);
                homes.pass_on(&key, (old, after.as_mut()), is_same, to.state)?;
            }
            to.changes.extend(before.map(|old| deletion(old, &first, self.reading)).into_iter().chain(after));
        }
        self.store(key, &versions, was_stored, to);
        Ok(())
    }

    fn store(&mut self, key: Vec<u8>, versions: &Versions, was_stored: bool, to: &mut Target<'_>) {
        match (versions.row(), to.retention) {
            (None, Retention::None) => {
                return was_stored.then_some(key).into_iter().for_each(|key| to.state.delete(key));
            }
            (None, Retention::Expiring) => {
                self.deletions.set(to.state, self.deletions.key(clock::now_millis(), &key), Vec::new(), true)
            }
            (None, Retention::ToEnd) | (Some(_), _) => {}
        }
        to.state.set(key, versions.encode(), was_stored);
    }

    /// Forgets some deletions, given that all partitions are read up to a wall-clock time.
    pub(super) fn expire(&mut self, complete_ms: i64, state: &mut State) -> Result<()> {
        for timer in
            self.deletions.due(state, complete_ms.saturating_sub(DELETION_MILLIS), 8 * BATCH_RECORDS)?
        {
            state.delete(self.deletions.key(timer.time, &timer.name));
            if load(&timer.name, state)?.row().is_none() {
                state.delete(timer.name);
            }
        }
        Ok(())
    }

    /// All rows.
    pub(super) fn rows<'s>(&self, state: &'s State) -> impl Iterator<Item = Result<Record>> + use<'s> {
        let row =
            |entry: Result<dataflow::Entry, _>| Result::<_>::Ok(Versions::decode(&entry?.1)?.row().cloned());
        state.prefixed(&self.rows.key(&[])).filter_map(move |entry| row(entry).transpose())
    }

    /// Removes some of the rows, and returns them. There are none only at the end.
    pub(super) fn take_latest(&self, state: &mut State) -> Result<Vec<Record>> {
        let mut rows = Vec::new();
        while rows.is_empty()
            && let entries = batch(self.rows, &[], state)?
            && !entries.is_empty()
        {
            for (key, stored) in entries {
                state.delete(key);
                rows.extend(Versions::decode(&stored)?.row().cloned());
            }
        }
        Ok(rows)
    }
}

/// Whether either record key can stand for the other. One whose schema is in a header cannot.
fn has_same_key(records: [&Record; 2], identifier: &Identifier, schemas: &Schemas<'_>) -> bool {
    let names = identifier.names(&records.map(|own| Write { record: own.clone(), event: None }), schemas);
    matches!(&names[..], [one, other] if one.record_key == other.record_key)
        && records.iter().flat_map(|own| &own.headers).all(|header| header.key != KEY_HEADER)
}

/// A tombstone with an opaque key spares a row that another key has written since, as compaction does.
fn deletes(tombstone: &Record, key: &[u8], versions: &Versions, schemas: &Schemas<'_>) -> bool {
    let Some(row) =
        versions.of(tombstone.partition).filter(|row| row.key.is_some() && row.key != tombstone.key)
    else {
        return true;
    };
    // After a restart, the schema of the stored key may be unknown.
    let is_same = || Payload::key(row).framed().is_some() || opaque(row, schemas).as_deref() == Some(key);
    tombstone.timestamp != Some(CLEANUP_MILLIS) && (!is_opaque(key) || is_same())
}
