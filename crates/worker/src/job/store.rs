//! The local copy of a job's state topic, in fjall. It is only a cache: whatever happens to it, the topic can fill another.

use crate::clock;
use crate::stop::Stop;
use dataflow::Entry;
use dataflow::encoding::{Reader, put_int};
use datafusion_common::{DataFusionError, Result};
use fjall::config::{PartitioningPolicy, PinningPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, Slice};
use std::cell::Cell;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

/// The key of the [`Mark`]. Those of the state are lower.
const MARK: [u8; 1] = [u8::MAX];
/// A memtable is flushed at this size, and a write waits while all of them have more than the second.
const MEMTABLE_BYTES: u64 = 8 << 20;
const BUFFERED_BYTES_MAX: u64 = 4 * MEMTABLE_BYTES;
/// How often, and after which pause, a store is opened while the previous worker still has it.
const ATTEMPTS: usize = 100;
const PAUSE: Duration = Duration::from_millis(20);

/// How much of the state topic a store has.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    /// The next offset to replay.
    pub(crate) offset: i64,
    /// No record from that offset on was written before this time.
    pub(crate) millis: i64,
}

impl Mark {
    fn encode(self) -> Vec<u8> {
        let mut value = Vec::new();
        [self.offset, self.millis].into_iter().for_each(|number| put_int(&mut value, number));
        value
    }
}

#[derive(Clone)]
pub(crate) struct Store {
    database: Database,
    entries: Keyspace,
    /// Whether it has failed, and should be discarded.
    pub(crate) is_damaged: Rc<Cell<bool>>,
}

/// Tables that a thread is writing.
pub(crate) struct Ingestion(std::thread::JoinHandle<fjall::Result<()>>);

/// Where a store is, and how much memory it may use.
pub(crate) struct StoreConfig {
    pub(crate) directory: PathBuf,
    pub(crate) memory_bytes: u64,
}

impl StoreConfig {
    /// Opens the store, or a new one in place of one that cannot be opened.
    pub(crate) fn open(&self) -> Result<Store, Stop> {
        for _ in 0..ATTEMPTS {
            match self.try_open() {
                Ok(store) => return Ok(store),
                Err(fjall::Error::Locked) => clock::sleep(PAUSE),
                Err(_) => return self.replace(None),
            }
        }
        Err(Stop::Retry(format!("another process uses {}", self.directory.display())))
    }

    pub(crate) fn replace(&self, old: Option<Store>) -> Result<Store, Stop> {
        drop(old);
        self.discard();
        self.try_open().map_err(|error| {
            Stop::Retry(format!("the local store in {} cannot be created: {error}", self.directory.display()))
        })
    }

    pub(crate) fn discard(&self) {
        let _missing = std::fs::remove_dir_all(&self.directory);
    }

    /// Filters and indexes are read through the cache, so that memory does not grow with the state.
    fn try_open(&self) -> fjall::Result<Store> {
        let builder = Database::builder(&self.directory)
            .cache_size(self.memory_bytes / 8)
            .worker_threads(1)
            .max_cached_files(Some(128));
        let database = builder.open()?;
        let options = || {
            KeyspaceCreateOptions::default()
                .max_memtable_size(MEMTABLE_BYTES)
                .filter_block_pinning_policy(PinningPolicy::new([true, false]))
                .index_block_pinning_policy(PinningPolicy::new([true, false]))
                .filter_block_partitioning_policy(PartitioningPolicy::new([false, true]))
                .index_block_partitioning_policy(PartitioningPolicy::new([false, true]))
        };
        Ok(Store { entries: database.keyspace("state", options)?, database, is_damaged: Rc::default() })
    }
}

impl Store {
    fn failed(&self, error: &fjall::Error) -> DataFusionError {
        self.is_damaged.set(true);
        DataFusionError::Execution(format!(
            "the local store has failed, and is restored from the state topic: {error}"
        ))
    }

    /// `None` if it is empty.
    pub(crate) fn mark(&self) -> Result<Option<Mark>> {
        let read = |value: Vec<u8>| {
            let mut reader = Reader(&value);
            Ok(Mark { offset: reader.int()?, millis: reader.int()? })
        };
        dataflow::Store::get(self, &MARK)?.map(read).transpose()
    }

    /// Applies changes that are committed, all or none. Each key occurs once.
    pub(crate) fn write<B: AsRef<[u8]>>(
        &self,
        changes: impl IntoIterator<Item = (B, Option<B>)>,
        mark: Mark,
    ) -> Result<()> {
        let mut batch = self.database.batch();
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(&self.entries, key.as_ref(), value.as_ref()),
                None => batch.remove(&self.entries, key.as_ref()),
            }
        }
        batch.insert(&self.entries, MARK, mark.encode());
        batch.commit().map_err(|error| self.failed(&error))?;
        // fjall's memtable has no limit while its thread compacts.
        while self.database.write_buffer_size() > BUFFERED_BYTES_MAX {
            clock::sleep(PAUSE);
        }
        Ok(())
    }

    /// Begins to add changes in the order of their keys as tables, all or none.
    pub(crate) fn ingest(&self, changes: Vec<(Slice, Option<Slice>)>, mark: Mark) -> Result<Ingestion> {
        let entries = self.entries.clone();
        let ingest = move || {
            let mut tables = entries.start_ingestion()?;
            for (key, value) in changes {
                match value {
                    Some(value) => tables.write(key, value)?,
                    None => tables.write_tombstone(key)?,
                }
            }
            tables.write(MARK, mark.encode())?;
            tables.finish()
        };
        Ok(Ingestion(std::thread::Builder::new().name("ingest".to_owned()).spawn(ingest)?))
    }

    pub(crate) fn finish(&self, Ingestion(thread): Ingestion) -> Result<()> {
        thread.join().unwrap_or(Err(fjall::Error::Poisoned)).map_err(|error| self.failed(&error))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.entries.disk_space() + self.database.write_buffer_size()
    }
}

impl dataflow::Store for Store {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.entries.get(key).map_err(|error| self.failed(&error))?.map(|value| value.to_vec()))
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        is_reversed: bool,
    ) -> Box<dyn Iterator<Item = Result<Entry>> + '_> {
        let read = |guard: fjall::Guard| {
            guard
                .into_inner()
                .map(|(key, value)| (key.to_vec(), value.to_vec()))
                .map_err(|error| self.failed(&error))
        };
        let entries = self.entries.range(from..to);
        if is_reversed { Box::new(entries.rev().map(read)) } else { Box::new(entries.map(read)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_until_memtables_are_flushed() {
        let directory = tempfile::tempdir().expect("there is a temporary directory");
        let place = StoreConfig { directory: directory.path().into(), memory_bytes: 64 << 20 };
        let store = place.open().ok().expect("it is new");
        for round in 0..3 {
            let entries = (0..40).map(|key| (vec![key, round], Some(vec![key; 1 << 20])));
            store.write(entries, Mark { offset: 0, millis: 0 }).expect("the disk has room");
            assert!(store.database.write_buffer_size() <= BUFFERED_BYTES_MAX);
        }
    }
}
