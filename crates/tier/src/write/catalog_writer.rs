//! Writes the catalog whenever the metadata change it.

use crate::format::catalog::{Catalog, CatalogEntry, Commit};
use crate::format::names::TierPartition;
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{Instant, Span};
use cluster::Image;
use cluster::tier::{ManifestName, Phase, TierPoint, Tiers};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Replaces a catalog that is lost, or that a former writer's delayed request has overwritten.
const REWRITE_EVERY: Span = Span::from_secs(3_600);
/// Additions are written after a pause, which grows with the size of the catalog.
const PAUSE_MIN: Span = Span::from_secs(1);
const PAUSE_PER_PARTITION: Span = Span::from_millis(2);

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Idle,
    /// Nothing is written to a store that is not the cluster's.
    FindingMarker,
    MarkerFound,
    /// A machine that is resumed from a snapshot of its memory must not overwrite later commits.
    Reading,
    Read(Catalog),
    Writing(Arc<Catalog>),
}

/// Keeps the catalog current. One broker of the cluster does that.
#[derive(Debug, Default)]
pub struct CatalogWriter {
    request: RetryingRequest,
    stage: Stage,
    /// What the store has, and since when.
    written: Option<(Arc<Catalog>, Instant)>,
    /// Stored commits that are later than those of the metadata, as after a return to a snapshot, with the manifests that the
    /// metadata have. Each stays until its partition commits again or its purge ends.
    later: Vec<(TierPartition, Option<ManifestName>, Commit)>,
}

/// How long `written` may stay in the store in place of `current`.
fn lifetime(written: &Catalog, current: &Catalog) -> Span {
    if written == current {
        return REWRITE_EVERY;
    }
    // The objects of a partition that it no longer lists are about to be deleted.
    let listed = BTreeSet::from_iter(current.tiers.iter().flat_map(CatalogEntry::places));
    let has_removals =
        written.tiers.iter().flat_map(CatalogEntry::places).any(|place| !listed.contains(&place));
    if has_removals { Span::ZERO } else { CatalogWriter::pause(listed.len()) }
}

/// `None` once the tier is purged.
fn point(tiers: &Tiers, place: TierPartition) -> Option<&TierPoint> {
    tiers.get(place.tier).filter(|tier| tier.phase != Phase::Purged)?;
    tiers.point(place.tier, place.partition)
}

impl CatalogWriter {
    /// How long a commit waits for the catalog, with so many partitions.
    #[must_use]
    pub fn pause(partitions: usize) -> Span {
        PAUSE_MIN.max(PAUSE_PER_PARTITION * partitions as u64)
    }

    /// The next request.
    pub fn step(&mut self, image: &Image, now: Instant) -> Option<Task> {
        if !image.tiers.has_marker || !self.request.is_free(now) {
            return None;
        }
        let catalog = self.current(image);
        if self.written.as_ref().is_some_and(|(written, at)| now.since(*at) < lifetime(written, &catalog)) {
            self.stage = Stage::Idle;
            self.request.succeed();
            return None;
        }
        self.request.is_busy = true;
        let catalog = match std::mem::take(&mut self.stage) {
            Stage::MarkerFound if catalog.commits.is_some() => {
                self.stage = Stage::Reading;
                return Some(Task::ReadCatalog);
            }
            Stage::Read(stored) if self.written.as_ref().is_none_or(|(written, _)| **written != stored) => {
                self.note_later(&stored, &image.tiers);
                self.current(image)
            }
            Stage::MarkerFound | Stage::Read(_) => catalog,
            Stage::Idle | Stage::FindingMarker | Stage::Reading | Stage::Writing(_) => {
                self.stage = Stage::FindingMarker;
                return Some(Task::ReadMarker);
            }
        };
        let catalog = Arc::new(catalog);
        (self.stage, self.written) = (Stage::Writing(catalog.clone()), None);
        Some(Task::WriteCatalog(catalog))
    }

    fn note_later(&mut self, stored: &Catalog, tiers: &Tiers) {
        let with_own = |(place, commit)| Some((place, point(tiers, place)?.manifest, commit));
        self.later = stored.later_commits(tiers).filter_map(with_own).collect();
    }

    fn current(&self, image: &Image) -> Catalog {
        let mut catalog = Catalog::of(image);
        if let Some(commits) = catalog.commits.as_mut().filter(|_| !self.later.is_empty()) {
            let is_current = |place, own| point(&image.tiers, place).is_some_and(|it| it.manifest == own);
            let later = self.later.iter().filter(|(place, own, _)| is_current(*place, *own));
            let all = commits.drain(..).chain(later.map(|&(place, _, commit)| (place, commit)));
            *commits = Vec::from_iter(BTreeMap::from_iter(all));
        }
        catalog
    }

    /// The request has ended.
    pub fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let result =
            if matches!(self.stage, Stage::Reading) { Answer::or_empty_catalog(result) } else { result };
        match (std::mem::take(&mut self.stage), self.request.end(result, now)) {
            (Stage::FindingMarker, Some(_)) => self.stage = Stage::MarkerFound,
            (Stage::Reading, Some(Answer::Catalog(stored))) => self.stage = Stage::Read(stored),
            (Stage::Writing(catalog), Some(_)) => self.written = Some((catalog, now)),
            (Stage::Idle | Stage::MarkerFound | Stage::Reading | Stage::Read(_), _) | (_, None) => {}
        }
    }

    /// Another broker may have written the catalog, or the store may have lost it.
    pub fn forget(&mut self) {
        (self.written, self.later) = (None, Vec::new());
        if !self.request.is_busy {
            self.stage = Stage::Idle;
        }
    }

    /// Why it is not written.
    #[must_use]
    pub const fn failure(&self) -> Option<&Failure> {
        self.request.failure.as_ref()
    }
}
