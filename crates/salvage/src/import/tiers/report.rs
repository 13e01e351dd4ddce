//! What a verification or an import has found in a store.

use super::catalog::Uncataloged;
use crate::import::markers::Transactions;
use crate::import::unverified::Doubt;
use backup::Partition;
use base::PartitionIndex;
use cluster::tier::{ManifestName, TierId};
use std::collections::BTreeSet;
use std::sync::Arc;
use tier::TierPartition;

/// A partition as its newest manifest describes it.
#[derive(Clone, Debug)]
pub struct TieredPartition {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub index: i32,
    /// The URL of its topic's folder.
    pub url: String,
    /// Its log start offset.
    pub start: i64,
    /// The offset after its last uploaded record.
    pub end: i64,
    /// When the manifest was written, in milliseconds since 1970.
    pub written_ms: i64,
    /// The number of its data objects.
    pub objects: usize,
    /// That of the newer ones in its folder.
    pub later_objects: usize,
    /// The size of their batches.
    pub bytes: u64,
    pub(crate) tier: TierId,
    pub(crate) manifest: Arc<tier::Manifest>,
    /// The catalog's commit, or else the manifest, which may be an interrupted one.
    pub(crate) commit: Option<ManifestName>,
    pub(crate) content: Partition,
    pub(crate) transactions: Transactions,
    /// What is taken from directories, and what is not.
    pub(crate) notes: Vec<String>,
    pub(crate) doubts: Vec<Doubt>,
}

impl TieredPartition {
    pub(crate) const fn place(&self) -> TierPartition {
        TierPartition { tier: self.tier, partition: PartitionIndex(self.index) }
    }

    /// Whether directories or later objects may give an import another end.
    #[must_use]
    pub const fn is_continued(&self) -> bool {
        (self.content.end > self.end && self.content.end > self.content.start) || self.later_objects > 0
    }
}

/// What a store has, and what is wrong with it.
#[derive(Debug, Default)]
pub struct TierReport {
    /// By topic and index.
    pub partitions: Vec<TieredPartition>,
    /// The objects that are missing or corrupt, in words.
    pub damage: Vec<String>,
    /// What cannot be checked, in words.
    pub limitations: Vec<String>,
    /// Also of the topics that are not selected.
    pub(crate) uncataloged: Vec<Uncataloged>,
    /// Of one partition: the topic in its manifest, selected or not.
    pub(crate) topic: Option<String>,
    /// Of one partition: it has data objects, and neither a manifest nor records according to the catalog.
    pub(crate) uncommitted: Option<TierPartition>,
}

impl TierReport {
    /// The partitions of its topics that are not in the store. Those that had an upload are also among the damage.
    #[must_use]
    pub fn absent(&self) -> Vec<String> {
        let absent = |found: &[TieredPartition]| {
            let count = found.iter().map(|one| one.manifest.description.partitions).max().unwrap_or(0);
            let present: BTreeSet<_> = found.iter().map(|one| one.index.cast_unsigned()).collect();
            let indexes = (0..count).filter(|index| !present.contains(index));
            indexes.map(|index| format!("{}-{index}", found[0].topic)).collect::<Vec<_>>()
        };
        self.partitions.chunk_by(|a, b| a.url == b.url).flat_map(absent).collect()
    }
}
