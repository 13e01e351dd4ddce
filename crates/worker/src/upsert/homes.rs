//! The record key and the partition that a row had first, if producers have since spelled or placed that key differently.
//!
//! A job that keeps record keys writes the row there. Otherwise it would write a tombstone and a row for one primary key to two
//! partitions, which a reader can apply in either order.

use crate::record::Record;
use bytes::Bytes;
use dataflow::{Space, State};
use sql::Result;

pub(super) struct Homes {
    space: Space,
    /// Whether the state has any, once that is known.
    is_used: Option<bool>,
}

impl Homes {
    /// Those of the source with a number.
    pub(super) const fn new(number: u16) -> Self {
        Self { space: Space::of_caller(number + 1, 12), is_used: None }
    }

    /// Gives a replaced row its home, and also the new one if its record key means the same.
    pub(super) fn pass_on(
        &mut self,
        id: &[u8],
        (old, new): (&mut Record, Option<&mut Record>),
        has_same_key: impl Fn(&Record, &Record) -> bool,
        state: &mut State,
    ) -> Result<()> {
        let space = self.space;
        if *self.is_used.get_or_insert_with(|| state.prefixed(&space.key(&[])).next().is_some())
            && let Some(stored) = state.get(&space.key(&[id]))?
            && let Some((partition, key)) = stored.split_first_chunk()
        {
            old.home = Some(Box::new((i32::from_be_bytes(*partition), Bytes::copy_from_slice(key))));
        }
        let Some(new) = new.filter(|new| new.key == old.key || has_same_key(old, new)) else {
            old.home.iter().for_each(|_| state.delete(space.key(&[id])));
            return Ok(());
        };
        if old.home.is_none()
            && (old.partition, &old.key) != (new.partition, &new.key)
            && let Some(key) = &old.key
        {
            state.set(space.key(&[id]), [&old.partition.to_be_bytes()[..], &key[..]].concat(), false);
            (old.home, self.is_used) = (Some(Box::new((old.partition, key.clone()))), Some(true));
        }
        new.home = old.home.clone().filter(|_| !base::planted!(G28));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_keeps_its_first_record_key_until_it_is_deleted() {
        let mut state = State::default();
        let record = |(partition, key): (i32, &'static str)| Record {
            partition,
            key: Some(key.into()),
            ..Record::default()
        };
        // Each step has a new worker.
        let mut replace = |old, new: Option<(i32, &'static str)>| {
            let (mut old, mut new) = (record(old), new.map(record));
            Homes::new(0).pass_on(b"id", (&mut old, new.as_mut()), |_, _| true, &mut state).unwrap();
            [old.home, new.and_then(|new| new.home)].map(|home| home.map(|home| *home))
        };
        let first = Some((0, Bytes::from("a")));
        assert_eq!(replace((0, "a"), Some((1, "b"))), [first.clone(), first.clone()]);
        assert_eq!(replace((1, "b"), Some((2, "c"))), [first.clone(), first.clone()]);
        assert_eq!(replace((2, "c"), None), [first, None]);
        assert_eq!(replace((2, "c"), Some((2, "c"))), [None, None]);
    }

    #[test]
    fn its_planted_bug_is_caught() {
        base::plant::assert_caught(
            base::plant::Bug::G28,
            a_row_keeps_its_first_record_key_until_it_is_deleted,
        );
    }
}
