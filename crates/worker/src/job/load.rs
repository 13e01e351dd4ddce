//! Fills a store with many changes.

use super::store::{Ingestion, Mark, Store};
use bytes::Bytes;
use datafusion_common::Result;
use fjall::Slice;
use std::collections::BTreeMap;

/// The part of the memory limit that the changes of one table take. One is written while the next is collected.
const MEMORY_SHARE: u64 = 8;
/// What a change needs besides its bytes.
const OVERHEAD_BYTES: usize = 96;

/// An empty store gets sorted tables, which bypass its journal and its memtable. Any other gets ordinary writes, because
/// older entries in its journal would hide those of the tables after a restart.
pub(super) struct Load<'a> {
    store: &'a Store,
    is_empty: bool,
    changes: Vec<(Slice, Option<Slice>)>,
    /// That of the last change.
    mark: Option<Mark>,
    bytes: usize,
    bytes_max: usize,
    writing: Option<Ingestion>,
}

impl<'a> Load<'a> {
    pub(super) fn new(store: &'a Store, memory_bytes: u64) -> Result<Self> {
        let bytes_max = usize::try_from(memory_bytes / MEMORY_SHARE).unwrap_or(usize::MAX);
        Ok(Self {
            store,
            is_empty: store.mark()?.is_none(),
            changes: Vec::new(),
            mark: None,
            bytes: 0,
            bytes_max,
            writing: None,
        })
    }

    /// Of the changes of one key, the last counts.
    pub(super) fn add(
        &mut self,
        changes: impl IntoIterator<Item = (Bytes, Option<Bytes>)>,
        mark: Mark,
    ) -> Result<()> {
        if !self.is_empty {
            return self.store.write(BTreeMap::from_iter(changes), mark);
        }
        for (key, value) in changes {
            self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len) + OVERHEAD_BYTES;
            self.changes.push((Slice::new(&key), value.as_deref().map(Slice::new)));
        }
        self.mark = Some(mark);
        if self.bytes < self.bytes_max { Ok(()) } else { self.begin_table() }
    }

    /// Returns when the store has all changes.
    pub(super) fn flush(&mut self) -> Result<()> {
        self.begin_table()?;
        self.await_table()
    }

    fn await_table(&mut self) -> Result<()> {
        self.writing.take().map_or(Ok(()), |ingestion| self.store.finish(ingestion))
    }

    fn begin_table(&mut self) -> Result<()> {
        let Some(mark) = self.mark.take() else { return Ok(()) };
        self.changes.reverse();
        self.changes.sort_by(|(one, _), (other, _)| one.cmp(other));
        self.changes.dedup_by(|(later, _), (first, _)| later == first);
        self.await_table()?;
        (self.bytes, self.writing) = (0, Some(self.store.ingest(std::mem::take(&mut self.changes), mark)?));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::store::StoreConfig;
    use super::*;
    use dataflow::Store as _;

    #[test]
    fn the_last_change_of_a_key_counts_across_tables_writes_and_restarts() {
        let directory = tempfile::tempdir().expect("there is a temporary directory");
        let place = StoreConfig { directory: directory.path().into(), memory_bytes: 64 << 20 };
        let mut expected = BTreeMap::new();
        for start in 0..3 {
            let store = place.open().ok().expect("it is closed");
            let mut load = Load::new(&store, 60_000).expect("it is whole");
            for offset in start * 500..(start + 1) * 500 {
                let key = Bytes::from(format!("{}", offset * 7 % (41 - start * 9)));
                let value = (offset % 5 != 0).then(|| Bytes::from(offset.to_string()));
                expected.insert(key.clone(), value.clone());
                load.add([(key, value)], Mark { offset, millis: 0 }).expect("the disk has room");
            }
            load.flush().expect("the disk has room");
            drop(store);
            let store = place.open().ok().expect("it is closed");
            assert_eq!(store.mark().expect("it is whole").map(|mark| mark.offset), Some(start * 500 + 499));
            for (key, value) in &expected {
                assert_eq!(store.get(key).expect("it is whole").as_deref(), value.as_deref(), "{key:?}");
            }
        }
    }
}
