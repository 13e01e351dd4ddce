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
        new.home.clone_from(&old.home);
        Ok(())
    }
}
