//! Which log directory each replica is in, and which it is to move to.
//!
//! An entry is durable before the replica has files. So a replica whose disk is gone is known to be lost, and is not taken for a new
//! and empty one. A node that has only ever had one directory has no entries.

use super::saved::Stored;
use base::{PartitionIndex, TopicId, Uuid};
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
