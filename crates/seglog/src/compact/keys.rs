//! The latest offset of each key. Keys are kept whole: a hash that collides would delete data.

use base::Timestamp;
use std::collections::HashMap;
use std::hash::{BuildHasher, DefaultHasher, Hasher};
use wire::record::{BatchHeader, Records};

/// What an entry takes besides its key, about.
const ENTRY_BYTES: usize = 64;

#[derive(Debug)]
pub(super) struct LatestKeys {
    latest: HashMap<Box<[u8]>, i64, KeyHasher>,
    used: usize,
    memory: usize,
}

/// SipHash, salted with the start time of the compaction. Producers cannot predict it, so they cannot choose keys that
/// collide, and the simulator can repeat it.
#[derive(Clone, Debug)]
pub(super) struct KeyHasher(DefaultHasher);

impl LatestKeys {
    pub(super) const fn new(hasher: KeyHasher, memory: usize) -> Self {
        Self { latest: HashMap::with_hasher(hasher), used: 0, memory }
    }

    /// Notes the keys of a batch; false if memory is used up: then the batch does not count. The first batch always counts.
    pub(super) fn note_batch(&mut self, header: &BatchHeader, records: &[u8]) -> bool {
        let count = usize::try_from(header.record_count).unwrap_or(0);
        if !self.has_room(records.len() + count * ENTRY_BYTES) {
            let new = keyed(header, records).filter(|(key, _)| !self.latest.contains_key(*key));
            if !self.has_room(new.map(|(key, _)| key.len() + ENTRY_BYTES).sum()) {
                return false;
            }
        }
        keyed(header, records).for_each(|(key, offset)| self.insert(key, offset));
        true
    }

    /// Notes one record; false if memory is used up.
    pub(super) fn note(&mut self, key: &[u8], offset: i64) -> bool {
        let fits = self.has_room(key.len() + ENTRY_BYTES) || self.latest.contains_key(key);
        if fits {
            self.insert(key, offset);
        }
        fits
    }

    /// True if a later record has the same key.
    pub(super) fn is_void(&self, key: &[u8], offset: i64) -> bool {
        self.latest.get(key).is_some_and(|latest| *latest > offset)
    }

    /// Removes all keys, and keeps the table for the next ones.
    pub(super) fn clear(&mut self) {
        self.latest.clear();
        self.used = 0;
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.used + bytes <= self.memory || self.latest.is_empty()
    }

    fn insert(&mut self, key: &[u8], offset: i64) {
        if let Some(latest) = self.latest.get_mut(key) {
            *latest = offset;
        } else {
            self.used += key.len() + ENTRY_BYTES;
            self.latest.insert(key.into(), offset);
        }
    }
}

impl KeyHasher {
    pub(super) fn new(start: Timestamp) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write_i64(start.0);
        Self(hasher)
    }
}

impl BuildHasher for KeyHasher {
    type Hasher = DefaultHasher;

    fn build_hasher(&self) -> DefaultHasher {
        self.0.clone()
    }
}

/// Key and offset of each record that has a key.
pub(super) fn keyed<'r>(header: &BatchHeader, records: &'r [u8]) -> impl Iterator<Item = (&'r [u8], i64)> {
    let base = header.base_offset;
    let records = Records::new(records, header.record_count).map_while(Result::ok);
    records.filter_map(move |record| Some((record.key?, base + i64::from(record.offset_delta))))
}
