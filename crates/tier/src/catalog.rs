//! The catalog lists the partitions that have records in the store, so that a verification without the cluster notices a
//! folder that is gone. It follows from the metadata, and no broker reads it.

use base::PartitionIndex;
use cluster::tier::{Phase, Tier, TierId};
use cluster::{Image, fields};

/// The tiers that have records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog(pub Vec<CatalogEntry>);

/// One of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogEntry {
    /// Its id.
    pub tier: TierId,
    /// The name of its topic.
    pub topic: String,
    /// Its partitions that have records.
    pub partitions: Vec<PartitionIndex>,
}

fields!(Catalog { 0 });
fields!(CatalogEntry { tier, topic, partitions });

impl Catalog {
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
        Self(image.tiers.iter().filter_map(entry).collect())
    }
}
