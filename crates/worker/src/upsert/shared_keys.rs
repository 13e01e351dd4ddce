//! Debezium's rows without a primary key, whose record keys need not be unique (`message.key.columns`).
//!
//! The only row of a record key is stored under that, so an event needs no old row to replace it. Once an insertion
//! meets another row there, both are stored under the key and their content, and an event finds its row by `before`.
//!
//! An event is rejected if its meaning depends on whether the key is unique, or whether it is delivered twice, because the topic cannot tell.
//!
//! The old row of a deletion can consist of its key and of zeros and nulls. These are values if the database logs whole
//! rows, and placeholders otherwise. Earlier events show which applies.

use super::index::Index;
use super::stored::{Change, Surprise, Write, decode};
use crate::format::changelog::Event;
use crate::record::Record;
use dataflow::State;
use sql::{Error, Result};

const OTHER_ROW: &str = "its `before` is not the row with its record key. If that key identifies a row, an update is missing or repeated: \
    declare a PRIMARY KEY. If rows share it, set the format's option 'ignore-record-key' to 'true'";
const EQUAL_ROW: &str = "an equal row has its record key. If that key identifies a row, the event is repeated: declare a PRIMARY KEY. \
    If rows share it, set the format's option 'ignore-record-key' to 'true'";
const SEVERAL_ROWS: &str =
    "it has no complete `before`, and several rows have its record key: declare a PRIMARY KEY";

/// The places in the state for the rows with one record key.
pub(super) struct Rows<'a> {
    /// That of the only row.
    pub(super) only: Vec<u8>,
    /// The scope of several rows in the index.
    pub(super) scope: Vec<u8>,
    /// It is set between a rejected deletion and its tombstone.
    pub(super) spared: Vec<u8>,
    /// It has the [`Identity`] that the table's latest update or deletion has shown.
    pub(super) identity: Vec<u8>,
    pub(super) index: &'a Index,
}

/// What a database logs of old rows. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Identity {
    Key = 0,
    Full = 1,
}

type Outcome = Result<(Change, Option<Surprise>), Error>;

impl Rows<'_> {
    fn single(&self) -> (Change, Option<Surprise>) {
        ((Some(self.only.clone()), Some(self.only.clone())), None)
    }

    pub(super) fn change(&self, Write { record, event }: &Write, state: &mut State) -> Result<Outcome> {
        // A tombstone follows the deletion of one row.
        let Some(event) = event else {
            if state.get(&self.spared)?.is_none() {
                return Ok(Ok(self.single()));
            }
            state.delete(self.spared.clone());
            return Ok(Ok(((None, None), None)));
        };
        let identity = self.identity((record, event), state)?;
        if let Some(stored) = state.get(&self.only)? {
            self.change_only((record, event), stored, identity, state)
        } else if state.prefixed(&self.scope).next().is_some() {
            self.change_one_of_several((record, event), state)
        } else {
            Ok(Ok(self.single()))
        }
    }

    /// Stores what an event shows. `None` if no event has shown it.
    fn identity(&self, (record, event): (&Record, &Event), state: &mut State) -> Result<Option<Identity>> {
        if !event.has_predecessor {
            return Ok(None);
        }
        let known = state.get(&self.identity)?;
        let known =
            known.map(|stored| if stored == [Identity::Full as u8] { Identity::Full } else { Identity::Key });
        let shown = match &event.before {
            None => Identity::Key,
            Some(_) if known == Some(Identity::Full) => return Ok(known),
            Some(row) if event.logs_whole_rows || self.index.content(row).is_whole(self.is_value(record)) => {
                Identity::Full
            }
            Some(_) => return Ok(known),
        };
        if known != Some(shown) {
            state.put(self.identity.clone(), vec![shown as u8]);
        }
        Ok(Some(shown))
    }

    /// Whether a column is known not to be in the key of a record.
    fn is_value<'a>(&'a self, record: &'a Record) -> impl Fn(usize) -> bool + 'a {
        let key = String::from_utf8_lossy(record.key.as_deref().unwrap_or_default());
        move |at| key.starts_with('{') && !key.contains(&format!("{:?}", self.index.columns[at].name()))
    }

    fn change_only(
        &self,
        (record, event): (&Record, &Event),
        stored: Vec<u8>,
        identity: Option<Identity>,
        state: &mut State,
    ) -> Result<Outcome> {
        if !event.is_creation && event.before.is_none() {
            return Ok(Ok(self.single()));
        }
        let row = self.index.content_of(&decode(record.partition, &stored)?);
        let [before, after] =
            [&event.before, &event.after].map(|row| Some(self.index.content(row.as_ref()?)));
        match (before, after) {
            (None, Some(new)) if new.digests(&[]) == row.digests(&[]) => {
                return Ok(Err(Error::new(EQUAL_ROW)));
            }
            (Some(old), new)
                if row.contradicts(&old, new.is_none(), self.is_value(record))
                    || (identity == Some(Identity::Full) && !row.agrees(&old)) =>
            {
                if new.is_none() {
                    state.put(self.spared.clone(), vec![1]);
                }
                return Ok(Err(Error::new(OTHER_ROW)));
            }
            (Some(old), None) if identity.is_none() && !row.agrees(&old) => {
                return Ok(Ok((self.single().0, Some(Surprise::BlankRow))));
            }
            (None, Some(new)) => {
                let place = self.index.add(&self.scope, &row, state)?;
                state.delete(self.only.clone());
                state.set(place, stored, false);
                return Ok(Ok((
                    (None, Some(self.index.add(&self.scope, &new, state)?)),
                    Some(Surprise::SharedKey),
                )));
            }
            _ => {}
        }
        Ok(Ok(self.single()))
    }

    fn change_one_of_several(
        &self,
        (record, event): (&Record, &Event),
        state: &mut State,
    ) -> Result<Outcome> {
        let [before, after] =
            [&event.before, &event.after].map(|row| Some(self.index.content(row.as_ref()?)));
        let equal = after.as_ref().map_or(Ok(None), |row| Index::equal(&self.scope, row, state))?;
        let old = match &before {
            Some(row) => match self.index.find((&self.scope, row), state, |_| Ok(true))? {
                Ok(None) if after.is_none() && !row.is_whole(self.is_value(record)) => {
                    return Ok(Err(Error::new(SEVERAL_ROWS)));
                }
                Ok(None) if let Some(rejection) = self.index.unmatched(row, state)? => {
                    return Ok(Err(rejection));
                }
                Ok(found) => found,
                Err(rejection) => return Ok(Err(rejection)),
            },
            None if event.is_creation => None,
            None => return Ok(Err(Error::new(SEVERAL_ROWS))),
        };
        if equal.is_some() && equal != old {
            return Ok(Err(Error::new(EQUAL_ROW)));
        }
        Ok(Ok(((old, after.map(|row| self.index.add(&self.scope, &row, state)).transpose()?), None)))
    }
}
