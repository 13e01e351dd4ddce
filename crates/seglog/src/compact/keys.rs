//! The latest offset of each key. Keys are kept whole: a hash that collides would delete data.

use base::Timestamp;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use wire::record::{BatchHeader, Records};

/// What an entry takes besides its key, about.
const ENTRY_BYTES: usize = 64;

#[derive(Debug)]
pub(super) struct LatestKeys {
    latest: HashTable<Latest>,
    /// All keys, one after the other.
    bytes: Vec<u8>,
    memory: usize,
}

#[derive(Debug)]
struct Latest {
    hash: u64,
    key: Range<usize>,
    offset: i64,
}

/// A key with its hash.
#[derive(Clone, Copy)]
pub(super) struct Key<'k> {
    pub(super) hash: u64,
    pub(super) bytes: &'k [u8],
}

/// SipHash, salted with the start time of the compaction. Producers cannot predict it, so they cannot choose keys that
/// collide, and the simulator can repeat it.
#[derive(Clone, Debug)]
pub(super) struct KeyHasher(DefaultHasher);

impl LatestKeys {
    pub(super) const fn new(memory: usize) -> Self {
        Self { latest: HashTable::new(), bytes: Vec::new(), memory }
    }

    /// Notes the keys of a batch; false if memory is used up: then the batch does not count. The first batch always counts.
    pub(super) fn note_batch(&mut self, hasher: &KeyHasher, header: &BatchHeader, records: &[u8]) -> bool {
        let keys = || hasher.keys(header, records);
        let count = usize::try_from(header.record_count).unwrap_or(0);
        if !self.has_room(records.len() + count * ENTRY_BYTES) {
            let new = keys().filter(|(key, _)| self.get(*key).is_none());
            if !self.has_room(new.map(|(key, _)| key.bytes.len() + ENTRY_BYTES).sum()) {
                return false;
            }
        }
        keys().for_each(|(key, offset)| self.insert(key, offset));
        true
    }

    /// Notes one record; false if memory is used up.
    pub(super) fn note(&mut self, key: Key<'_>, offset: i64) -> bool {
        let fits = self.has_room(key.bytes.len() + ENTRY_BYTES) || self.get(key).is_some();
        if fits {
            self.insert(key, offset);
        }
        fits
    }

    /// True if a later record has the same key.
    pub(super) fn is_void(&self, key: Key<'_>, offset: i64) -> bool {
        self.get(key).is_some_and(|latest| latest > offset)
    }

    /// Removes all keys, and keeps the memory for the next ones.
    pub(super) fn clear(&mut self) {
        self.latest.clear();
        self.bytes.clear();
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.bytes.len() + self.latest.len() * ENTRY_BYTES + bytes <= self.memory || self.latest.is_empty()
    }

    fn get(&self, key: Key<'_>) -> Option<i64> {
        self.latest.find(key.hash, |latest| latest.is_of(key, &self.bytes)).map(|latest| latest.offset)
    }

    fn insert(&mut self, key: Key<'_>, offset: i64) {
        match self.latest.entry(key.hash, |latest| latest.is_of(key, &self.bytes), |latest| latest.hash) {
            Entry::Occupied(mut entry) => entry.get_mut().offset = offset,
            Entry::Vacant(entry) => {
                let start = self.bytes.len();
                self.bytes.extend_from_slice(key.bytes);
                entry.insert(Latest { hash: key.hash, key: start..self.bytes.len(), offset });
            }
        }
    }
}

impl Latest {
    fn is_of(&self, key: Key<'_>, all_keys: &[u8]) -> bool {
        self.hash == key.hash && all_keys[self.key.clone()] == *key.bytes
    }
}

impl KeyHasher {
    pub(super) fn new(start: Timestamp) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write_i64(start.0);
        Self(hasher)
    }

    pub(super) fn key<'k>(&self, bytes: &'k [u8]) -> Key<'k> {
        let mut hasher = self.0.clone();
        hasher.write(bytes);
        Key { hash: hasher.finish(), bytes }
    }

    /// Key and offset of each record that has a key.
    pub(super) fn keys<'r>(
        &self,
        header: &BatchHeader,
        records: &'r [u8],
    ) -> impl Iterator<Item = (Key<'r>, i64)> {
        let base = header.base_offset;
        let records = Records::new(records, header.record_count).map_while(Result::ok);
        records.filter_map(move |record| Some((self.key(record.key?), base + i64::from(record.offset_delta))))
    }
}

#[cfg(test)]
mod tests {
    use super::{Key, LatestKeys};

    #[test]
    fn keys_with_the_same_hash_do_not_void_each_other() {
        let [first, second] = [b"a", b"b"].map(|bytes| Key { hash: 7, bytes });
        let mut keys = LatestKeys::new(1 << 10);
        assert!(keys.note(first, 0) && keys.note(second, 1) && keys.note(second, 2));
        assert!(!keys.is_void(first, 0));
        assert!(keys.is_void(second, 1));
    }
}
