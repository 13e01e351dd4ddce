//! What operators remember: an ordered map of bytes, whose uncommitted changes lie over a [`Store`].

use crate::encoding::{Reader, damaged, put_int};
use datafusion_common::Result;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;

/// A key and its value.
pub type Entry = (Vec<u8>, Vec<u8>);

/// The committed state.
pub trait Store {
    /// The value of a key.
    ///
    /// # Errors
    /// If it cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>>;

    /// The entries from a key up to and without another.
    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        is_reversed: bool,
    ) -> Box<dyn Iterator<Item = Result<Entry>> + '_>;
}

/// The keys of one collection of one operator.
#[derive(Clone, Copy, Debug)]
pub struct Space([u8; 4]);

/// The first byte of keys: those of the caller, those of operators, and those of operators that expire.
const CALLER: u8 = 0;
const LASTING: u8 = 1;
const EXPIRING: u8 = 2;

impl Space {
    /// A collection of the dataflow's caller.
    #[must_use]
    pub const fn of_caller(number: u16, collection: u8) -> Self {
        let [high, low] = number.to_be_bytes();
        Self([CALLER, high, low, collection])
    }

    /// If its entries expire, each value ends with the time of its last change.
    pub(crate) const fn new(operator: u16, collection: u8, expires: bool) -> Self {
        let [high, low] = operator.to_be_bytes();
        Self([if expires { EXPIRING } else { LASTING }, high, low, collection])
    }

    /// The key with these parts.
    #[must_use]
    pub fn key(self, parts: &[&[u8]]) -> Vec<u8> {
        let mut key = Vec::with_capacity(self.0.len() + parts.iter().map(|part| part.len()).sum::<usize>());
        key.extend(self.0);
        parts.iter().for_each(|part| key.extend_from_slice(part));
        key
    }
}

struct Change {
    /// `None` deletes the key.
    value: Option<Vec<u8>>,
    /// Whether the store may have the key.
    may_be_stored: bool,
}

/// The state of a dataflow. Without a store, all of it is in memory.
#[derive(Default)]
pub struct State {
    store: Option<Box<dyn Store>>,
    changes: BTreeMap<Vec<u8>, Change>,
    changed_bytes: usize,
    /// How long entries that expire are kept after their last change.
    ttl_millis: Option<i64>,
    now_millis: i64,
    /// Where the search for expired entries continues.
    swept: Vec<u8>,
    /// Whether it has to stay in state format 2.
    pub has_format_2: bool,
}

impl State {
    /// The state that a store holds.
    #[must_use]
    pub fn new(store: Box<dyn Store>, ttl_millis: Option<i64>) -> Self {
        Self { store: Some(store), ttl_millis, ..Self::default() }
    }

    /// Sets the wall-clock time, by which entries expire and processing-time windows close.
    pub const fn set_time(&mut self, millis: i64) {
        self.now_millis = millis;
    }

    pub(crate) const fn now_millis(&self) -> i64 {
        self.now_millis
    }

    pub(crate) const fn is_stored(&self) -> bool {
        self.store.is_some()
    }

    pub(crate) const fn has_ttl(&self) -> bool {
        self.ttl_millis.is_some()
    }

    /// The value of a key.
    ///
    /// # Errors
    /// If the store fails.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let value = match (self.changes.get(key), &self.store) {
            (Some(change), _) => change.value.clone(),
            (None, Some(store)) => store.get(key)?,
            (None, None) => None,
        };
        value.map_or(Ok(None), |value| self.unless_expired(key, value))
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.set(key, value, true);
    }

    /// Sets the value of a key. One that has had none needs no tombstone if it is deleted before the next commit.
    pub fn set(&mut self, key: Vec<u8>, mut value: Vec<u8>, had_value: bool) {
        let expires = key[0] == EXPIRING;
        if expires {
            value.extend(self.now_millis.to_be_bytes());
        }
        self.changed_bytes += key.len() + value.len();
        // The store keeps an expired entry for a while.
        let may_be_stored = self.store.is_some() && (had_value || (expires && self.has_ttl()));
        self.changes.entry(key).or_insert(Change { value: None, may_be_stored }).value = Some(value);
    }

    /// Removes a key.
    pub fn delete(&mut self, key: Vec<u8>) {
        self.changed_bytes += key.len();
        if self.changes.remove(&key).map_or(self.store.is_some(), |change| change.may_be_stored) {
            self.changes.insert(key, Change { value: None, may_be_stored: true });
        }
    }

    /// The entries whose keys begin with a prefix, in ascending order.
    pub fn prefixed(&self, prefix: &[u8]) -> impl Iterator<Item = Result<Entry>> + use<'_> {
        self.prefixed_from(prefix, &[])
    }

    /// Their keys, and those that have expired.
    pub(crate) fn keys(&self, prefix: &[u8]) -> impl Iterator<Item = Result<Vec<u8>>> + use<'_> {
        self.merged(prefix, &after(prefix), false).map(|entry| Ok(entry?.0))
    }

    /// The entries with a prefix from a key on.
    pub fn prefixed_from(&self, prefix: &[u8], from: &[u8]) -> impl Iterator<Item = Result<Entry>> + use<'_> {
        self.range(from.max(prefix), &after(prefix), false)
    }

    /// The entries from a key up to and without another.
    pub(crate) fn range(
        &self,
        from: &[u8],
        to: &[u8],
        is_reversed: bool,
    ) -> impl Iterator<Item = Result<Entry>> + use<'_> {
        self.merged(from, to, is_reversed).filter_map(|entry| {
            entry
                .and_then(|(key, value)| Ok(self.unless_expired(&key, value)?.map(|value| (key, value))))
                .transpose()
        })
    }

    /// Includes expired entries.
    fn merged(
        &self,
        from: &[u8],
        to: &[u8],
        is_reversed: bool,
    ) -> impl Iterator<Item = Result<Entry>> + use<'_> {
        let mut changes = self.changes.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        let mut changes =
            std::iter::from_fn(move || if is_reversed { changes.next_back() } else { changes.next() })
                .peekable();
        let mut stored = self
            .store
            .as_ref()
            .map(|store| store.range(from, to, is_reversed))
            .into_iter()
            .flatten()
            .peekable();
        std::iter::from_fn(move || {
            loop {
                let order = match (changes.peek(), stored.peek()) {
                    (None, _) | (_, Some(Err(_))) => return stored.next(),
                    (Some(_), None) => Ordering::Less,
                    (Some((changed, _)), Some(Ok((key, _)))) if is_reversed => key.cmp(changed),
                    (Some((changed, _)), Some(Ok((key, _)))) => changed.cmp(&key),
                };
                match order {
                    Ordering::Greater => return stored.next(),
                    Ordering::Equal => drop(stored.next()),
                    Ordering::Less => {}
                }
                if let (key, Change { value: Some(value), .. }) = changes.next()? {
                    return Some(Ok((key.clone(), value.clone())));
                }
            }
        })
    }

    fn unless_expired(&self, key: &[u8], mut value: Vec<u8>) -> Result<Option<Vec<u8>>> {
        if key[0] != EXPIRING {
            return Ok(Some(value));
        }
        let changed_at = i64::from_be_bytes(*value.last_chunk().ok_or_else(damaged)?);
        value.truncate(value.len() - size_of::<i64>());
        Ok(self.ttl_millis.is_none_or(|ttl| self.now_millis - changed_at < ttl).then_some(value))
    }

    /// Looks at the next `count` entries that can expire, and deletes those that have.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sweep(&mut self, count: usize) -> Result<()> {
        if !self.has_ttl() {
            return Ok(());
        }
        let from = std::mem::take(&mut self.swept).max(vec![EXPIRING]);
        let entries = self.merged(&from, &[EXPIRING + 1], false).take(count).collect::<Result<Vec<_>>>()?;
        if let Some((last, _)) = entries.last().filter(|_| entries.len() == count) {
            self.swept = [last, &[0][..]].concat();
        }
        for (key, value) in entries {
            if self.unless_expired(&key, value)?.is_none() {
                self.delete(key);
            }
        }
        Ok(())
    }

    /// Deletes up to `count` keys for which `is_kept` is false, and returns how many.
    ///
    /// # Errors
    /// If the store fails.
    pub fn clear(&mut self, count: usize, is_kept: impl Fn(&[u8]) -> bool) -> Result<usize> {
        let all = self.merged(&self.swept, &[EXPIRING + 1], false).map(|entry| Ok(entry?.0));
        let keys = all
            .filter(|key| !key.as_deref().is_ok_and(&is_kept))
            .take(count)
            .collect::<Result<Vec<Vec<u8>>>>()?;
        self.swept = keys.last().cloned().unwrap_or_default();
        let cleared = keys.len();
        keys.into_iter().for_each(|key| self.delete(key));
        Ok(cleared)
    }

    /// Reserves `count` numbers of a sequence, and returns the first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn reserve(&mut self, sequence: Space, count: usize) -> Result<i64> {
        let first: i64 = self.get(&sequence.key(&[]))?.map_or(Ok(0), |value| Reader(&value).int())?;
        let mut next = Vec::new();
        put_int(&mut next, i128::from(first) + i128::from(count as u64));
        self.put(sequence.key(&[]), next);
        Ok(first)
    }

    /// About the size of the uncommitted changes.
    #[must_use]
    pub const fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }

    /// Takes the changes, which the store has to have before the state is read again. `None` deletes a key.
    pub fn take_changes(&mut self) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
        self.changed_bytes = 0;
        std::mem::take(&mut self.changes).into_iter().map(|(key, change)| (key, change.value)).collect()
    }
}

/// The first key after all with a prefix, which begins with that of a [`Space`].
pub(crate) fn after(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while end.pop_if(|last| *last == u8::MAX).is_some() {}
    end.last_mut().into_iter().for_each(|last| *last += 1);
    end
}
