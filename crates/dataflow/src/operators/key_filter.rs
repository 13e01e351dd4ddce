//! Spares a join the range scans for keys that an input does not have. The Bloom filters of a store only help with whole keys.

use super::join::BY_TIME;
use crate::encoding::digest;
use crate::state::{Space, State};
use datafusion_common::Result;
use foldhash::fast::RandomState;
use std::collections::HashSet;
use std::hash::BuildHasher as _;

/// An input with more rows in the state gets no filter.
const ROWS_MAX: usize = 8 << 10;
/// Deleted keys stay in a filter. At this size it is made again.
const KEYS_MAX: usize = 6 * ROWS_MAX;

/// A superset of the join keys of one input. It is not stored.
#[derive(Default)]
pub(crate) enum KeyFilter {
    #[default]
    Unloaded,
    Hashes(HashSet<u64, RandomState>),
    TooMany,
}

impl KeyFilter {
    /// Reads the keys if that is due. In the state, each is followed by the digest of its row, or by its time and then that.
    pub(crate) fn load(&mut self, space: Space, state: &State) -> Result<()> {
        if !matches!(self, Self::Unloaded) {
            return Ok(());
        }
        let (prefix, digest_bytes, mut loaded) =
            (space.key(&[]), digest(&[]).len(), Self::Hashes(HashSet::default()));
        let mut keys = state.keys(&prefix);
        for key in keys.by_ref().take(ROWS_MAX) {
            let key = key?;
            let key = &key[prefix.len()..key.len() - digest_bytes];
            loaded.add(key);
            if let Some(key) =
                key.split_last_chunk::<8>().and_then(|(rest, _time)| rest.strip_suffix(&BY_TIME))
            {
                loaded.add(key);
            }
        }
        *self = if keys.next().is_some() { Self::TooMany } else { loaded };
        Ok(())
    }

    pub(crate) fn add(&mut self, key: &[u8]) {
        if let Self::Hashes(hashes) = self
            && hashes.insert(hashes.hasher().hash_one(key))
            && hashes.len() >= KEYS_MAX
        {
            *self = Self::Unloaded;
        }
    }

    pub(crate) fn may_have(&self, key: &[u8]) -> bool {
        match self {
            Self::Hashes(hashes) => hashes.contains(&hashes.hasher().hash_one(key)),
            Self::Unloaded | Self::TooMany => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_stored_key_is_missed_at_any_size() {
        let (space, mut state, mut filter) =
            (Space::new(1, 0, false), State::default(), KeyFilter::default());
        state.put(space.key(&[b"restored", &digest(b"row")]), Vec::new());
        for number in 0..KEYS_MAX + 2 {
            let key = number.to_be_bytes();
            filter.load(space, &state).unwrap();
            assert_eq!(filter.may_have(&key), number >= KEYS_MAX - 1);
            filter.add(&key);
            state.put(space.key(&[&key, &digest(b"row")]), Vec::new());
            assert!(filter.may_have(&key) && filter.may_have(b"restored"));
        }
    }
}
