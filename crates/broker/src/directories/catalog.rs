//! Which log directory each replica is in, and which it is to move to.
//!
//! An entry is durable before the replica has files. So a replica whose disk is gone is known to be lost, and is not taken for a new
//! and empty one. A node that has only ever had one directory has no entries.

use super::saved::{Saved, Stored};
use base::{PartitionIndex, TopicId, Uuid};
use seglog::dir::OpenDirError;
use seglog::disk::{Disk, DiskError};
use std::collections::BTreeMap;
use wire::{DecodeError, Reader, Writer};

/// A partition by identity.
pub(crate) type Key = (TopicId, PartitionIndex);

/// Directories are named by their ids.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) homes: BTreeMap<Key, Uuid>,
    pub(super) targets: BTreeMap<Key, Uuid>,
}

/// The same of a stopped node.
#[derive(Debug)]
pub struct StoppedCatalog(Saved<Catalog>);

impl StoppedCatalog {
    /// Reads it from the first log directory.
    ///
    /// # Errors
    /// If the file is damaged, or as the disk.
    pub fn read(first: &dyn Disk) -> Result<Self, OpenDirError> {
        Saved::load(first).map(Self)
    }

    /// The id of the directory that a replica is in; `None` on a node that has only ever had one.
    #[must_use]
    pub fn home(&self, key: Key) -> Option<Uuid> {
        self.0.lock().homes.get(&key).copied()
    }

    /// Whether any replica is in a directory besides these.
    #[must_use]
    pub fn has_others_than(&self, directories: &[Uuid]) -> bool {
        self.0.lock().homes.values().any(|home| !directories.contains(home))
    }

    /// Lets a replica begin with whatever files the node has of it, or with none. Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn give_up(&self, key: Key, first: &dyn Disk) -> Result<(), DiskError> {
        self.0.change().homes.remove(&key);
        self.0.save(first, || ())
    }
}

impl Stored for Catalog {
    const FILE: &'static str = "replica-dirs";
    const MAGIC: [u8; 4] = *b"OTRD";

    fn encode(&self, w: &mut Writer) {
        for entries in [&self.homes, &self.targets] {
            w.array(true, &Vec::from_iter(entries), |w, ((topic, index), dir)| {
                w.uuid(topic.0);
                w.i32(index.0);
                w.uuid(**dir);
            });
        }
    }

    fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        let mut entries = || {
            let entry = |r: &mut Reader| Ok(((TopicId(r.uuid()?), PartitionIndex(r.i32()?)), r.uuid()?));
            r.array(true, 1, entry).map(BTreeMap::from_iter)
        };
        Ok(Self { homes: entries()?, targets: entries()? })
    }
}
