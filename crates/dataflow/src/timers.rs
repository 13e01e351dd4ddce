//! Entries of the state in the order of a time.

use crate::encoding::{sortable, split_sortable};
use crate::state::{Space, State, after};
use datafusion_common::Result;

/// An entry that is due.
pub struct Timer {
    /// When it is due.
    pub time: i64,
    /// What tells it from others of that time.
    pub name: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
}

/// A queue by time and name.
pub struct Timers {
    space: Space,
    /// No entry is before this key, so that a scan skips the store's tombstones. `None` if there is no entry.
    first: Option<Vec<u8>>,
}

impl Timers {
    /// The entries that a space has.
    #[must_use]
    pub fn new(space: Space) -> Self {
        Self { space, first: Some(space.key(&[&sortable(i64::MIN)])) }
    }

    /// The key of an entry.
    #[must_use]
    pub fn key(&self, time: i64, name: &[u8]) -> Vec<u8> {
        self.space.key(&[&sortable(time), name])
    }

    /// Sets the entry with a [key](Self::key), as [`State::set`] does.
    pub fn set(&mut self, state: &mut State, key: Vec<u8>, value: Vec<u8>, had_value: bool) {
        if self.first.as_ref().is_none_or(|first| key < *first) {
            self.first = Some(key.clone());
        }
        state.set(key, value, had_value);
    }

    /// Whether there may be an entry. After [`Timers::due`], whether there is one.
    #[must_use]
    pub const fn has_entries(&self) -> bool {
        self.first.is_some()
    }

    /// The first entries up to a time. They stay until they are deleted by their [key](Self::key).
    ///
    /// # Errors
    /// If the store fails.
    pub fn due(&mut self, state: &State, until: i64, count: usize) -> Result<Vec<Timer>> {
        let prefix = self.space.key(&[]);
        let (mut due, mut bytes) = (Vec::new(), 0);
        let Some(first) = &self.first else { return Ok(due) };
        if split_sortable(&first[prefix.len()..])?.0 > until {
            return Ok(due);
        }
        let entries = state.range(first, &after(&prefix), false);
        self.first = None;
        for entry in entries {
            let (key, value) = entry?;
            self.first.get_or_insert_with(|| key.clone());
            let (time, name) = split_sortable(&key[prefix.len()..])?;
            if time > until || due.len() == count || bytes > DUE_BYTES {
                break;
            }
            bytes += key.len() + value.len();
            due.push(Timer { time, name: name.to_vec(), value });
        }
        Ok(due)
    }
}

/// About the most bytes of the entries that one call returns.
const DUE_BYTES: usize = 4 << 20;
