//! The catalog lists the partitions that have records in the store, and their committed manifests. So a verification without
//! the cluster notices a folder that is gone or reverted. It follows from the metadata, and tiering does not depend on it.

use crate::format::names::TierPartition;
use base::{EndOffset, PartitionIndex};
use cluster::tier::{ManifestName, Phase, Tier, TierId, Tiers};
use cluster::{Image, fields};

/// The content of the object `catalog`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    /// The tiers that have records.
    pub tiers: Vec<CatalogEntry>,
    /// The last commit of each partition of an active tier. A deleted or disabled tier keeps those that the metadata lack. It needs `ottla.version` 15.
    pub commits: Option<Vec<(TierPartition, Commit)>>,
}

/// A tier that has records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogEntry {
    /// Its id.
    pub tier: TierId,
    /// The name of its topic.
    pub topic: String,
    /// Its partitions that have records.
    pub partitions: Vec<PartitionIndex>,
}

/// A manifest that the metadata have had. The store has it, or a later one, until its tier is purged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// Its name.
    pub manifest: ManifestName,
    /// The log start offset, which can be later than its own.
    pub start: EndOffset,
    /// The tier end.
    pub end: EndOffset,
}

fields!(Catalog { tiers; commits });
fields!(CatalogEntry { tier, topic, partitions });
fields!(Commit { manifest, start, end });
fields!(TierPartition { tier, partition });

impl CatalogEntry {
    /// Its partitions.
    pub fn places(&self) -> impl Iterator<Item = TierPartition> {
        self.partitions.iter().map(|&partition| TierPartition { tier: self.tier, partition })
    }
}

impl Catalog {
    /// Those that the metadata lack.
    pub(crate) fn later_commits(&self, tiers: &Tiers) -> impl Iterator<Item = (TierPartition, Commit)> {
        let own = |place: &TierPartition| tiers.point(place.tier, place.partition)?.manifest;
        self.commits.iter().flatten().copied().filter(move |(place, it)| Some(it.manifest) > own(place))
    }

    pub(crate) fn of(image: &Image) -> Self {
        let entry = |tier: &Tier| {
            let topic = image.topic_by_id(tier.topic).filter(|_| tier.phase == Phase::Active)?;
            let has_records =
                |index: &_| image.tiers.point(tier.id, *index).is_some_and(|it| it.has_records());
            let partitions: Vec<_> =
                (0..).map(PartitionIndex).take(topic.partitions.len()).filter(has_records).collect();
            (!partitions.is_empty()).then(|| CatalogEntry {
                tier: tier.id,
                topic: topic.name.to_string(),
                partitions,
            })
        };
        let commit = |place: TierPartition| {
            let point = image.tiers.point(place.tier, place.partition)?;
            Some((place, Commit { manifest: point.manifest?, start: point.start, end: point.end }))
        };
        let active = image.tiers.iter().filter(|tier| tier.phase == Phase::Active).map(|tier| tier.id);
        let places = active.flat_map(|tier| {
            image.tiers.partitions(tier).map(move |partition| TierPartition { tier, partition })
        });
        let commits = Some(places.filter_map(commit).collect());
        Self { tiers: image.tiers.iter().filter_map(entry).collect(), commits }
    }
}
