//! The commits in a store's catalog, and whether they are current enough to show a partition that was reverted.

use base::{Span, Timestamp};
use std::collections::BTreeMap;
use tier::{Catalog, CatalogWriter, Commit, Manifest, TierPartition};

/// Added to the pause of the catalog's writer, for a failover of that broker and for slow requests.
const MARGIN: Span = Span::from_secs(10);
/// A cluster that stops leaves no manifests that the catalog lacks, and that are further apart than this and that pause.
const SPREAD_MAX: Span = Span::from_secs(60);

/// They are read before any manifest, so a running cluster never makes them look later than the store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Commits {
    /// `None` without a catalog that records them.
    all: Option<BTreeMap<TierPartition, Commit>>,
    read_at: Timestamp,
}

/// When a manifest was written that the catalog should have by now, and the name of its partition.
pub(crate) type Uncataloged = (Timestamp, String);

/// Why the catalog may not show the loss of a commit.
pub(crate) struct Weakness {
    pub(crate) cause: String,
    /// No healthy cluster leaves such a catalog.
    pub(crate) is_damage: bool,
}

impl Commits {
    pub(crate) fn new(catalog: Option<Catalog>, read_at: Timestamp) -> Self {
        Self { all: catalog.and_then(|it| it.commits).map(BTreeMap::from_iter), read_at }
    }

    pub(crate) fn get(&self, place: TierPartition) -> Option<Commit> {
        self.all.as_ref()?.get(&place).copied()
    }

    /// Takes the newest manifest of a partition.
    pub(crate) fn lacking(&self, place: TierPartition, manifest: &Manifest) -> Option<Uncataloged> {
        let is_old = self.read_at.since(manifest.written_at) > self.pause() + MARGIN;
        (is_old && manifest.name > Some(self.get(place)?.manifest))
            .then(|| (manifest.written_at, format!("{}-{}", manifest.description.topic, place.partition)))
    }

    fn pause(&self) -> Span {
        CatalogWriter::pause(self.all.as_ref().map_or(0, BTreeMap::len))
    }

    pub(crate) fn weakness(&self, lacking: &[Uncataloged]) -> Option<Weakness> {
        if self.all.is_none() {
            let cause = "the catalog is missing, corrupt, or from before ottla.version 15".to_owned();
            return Some(Weakness { cause, is_damage: false });
        }
        let ((first, _), (last, name), count) = (lacking.iter().min()?, lacking.iter().max()?, lacking.len());
        let is_damage = last.since(*first) > self.pause() + SPREAD_MAX;
        let reason =
            if is_damage { "is outdated" } else { "is outdated, or the cluster has stopped during a commit" };
        let cause = format!("the catalog {reason}: it lacks the last manifest of {name}, {count} in all");
        Some(Weakness { cause, is_damage })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{EndOffset, PartitionIndex};
    use cluster::tier::{ManifestName, ObjectName};

    /// Each manifest is given by its generation and its age in seconds. The catalog has generation 1.
    fn is_damage(manifests: &[(u64, i64)]) -> Option<bool> {
        let name = |generation| ManifestName { name: ObjectName::default(), generation };
        let places =
            (0..3).map(|index| TierPartition { partition: PartitionIndex(index), ..TierPartition::NONE });
        let commit = Commit { manifest: name(1), start: EndOffset::ZERO, end: EndOffset(1) };
        let commits = Some(places.clone().map(|place| (place, commit)).collect());
        let commits = Commits::new(Some(Catalog { commits, ..Catalog::default() }), Timestamp(1_000_000));
        let manifests = Vec::from_iter(manifests.iter().map(|&(generation, age)| Manifest {
            name: Some(name(generation)),
            written_at: Timestamp(1_000_000 - age * 1_000),
            ..Manifest::default()
        }));
        let lacking = places.zip(&manifests).filter_map(|(place, manifest)| commits.lacking(place, manifest));
        commits.weakness(&Vec::from_iter(lacking)).map(|weakness| weakness.is_damage)
    }

    #[test]
    fn a_catalog_is_damaged_only_if_no_stop_explains_the_manifests_that_it_lacks() {
        assert_eq!(is_damage(&[(1, 900), (1, 20)]), None);
        assert_eq!(is_damage(&[(1, 900), (2, 5), (3, -100)]), None);
        assert_eq!(is_damage(&[(1, 900), (2, 20)]), Some(false));
        assert_eq!(is_damage(&[(2, 900), (2, 898), (2, 5)]), Some(false));
        assert_eq!(is_damage(&[(2, 900), (2, 800)]), Some(true));
    }
}
