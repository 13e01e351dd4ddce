//! The catalog lists the partitions that have records in the store, so that a verification without the cluster notices a
//! folder that is gone. It follows from the metadata, no broker reads it, and it is the only object that is overwritten.

use crate::line::Line;
use crate::request::{Answer, Failure, Task};
use base::{Instant, PartitionIndex, Span};
use cluster::tier::{Phase, Tier, TierId};
use cluster::{Image, fields};
use std::sync::Arc;

/// Replaces a catalog that is lost, or that a former writer's delayed request has overwritten.
const REWRITE_EVERY: Span = Span::from_secs(3_600);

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
    fn of(image: &Image) -> Self {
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

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Idle,
    /// Nothing is written to a store that is not the cluster's.
    FindingMarker,
    MarkerFound,
    Writing(Arc<Catalog>),
}

/// Keeps the catalog current. One broker of the cluster does that.
#[derive(Debug, Default)]
pub struct CatalogWriter {
    line: Line,
    stage: Stage,
    /// What the store has, and when it is written again.
    written: Option<(Arc<Catalog>, Instant)>,
}

impl CatalogWriter {
    /// The next request.
    pub fn step(&mut self, image: &Image, now: Instant) -> Option<Task> {
        if !image.tiers.has_marker || !self.line.is_free(now) {
            return None;
        }
        let catalog = Arc::new(Catalog::of(image));
        if self.written.as_ref().is_some_and(|(written, until)| *written == catalog && now < *until) {
            self.stage = Stage::Idle;
            self.line.succeed();
            return None;
        }
        self.line.is_busy = true;
        if !matches!(self.stage, Stage::MarkerFound) {
            self.stage = Stage::FindingMarker;
            return Some(Task::ReadMarker);
        }
        (self.stage, self.written) = (Stage::Writing(catalog.clone()), None);
        Some(Task::WriteCatalog(catalog))
    }

    /// The request has ended.
    pub fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        match (std::mem::take(&mut self.stage), self.line.end(result, now)) {
            (Stage::FindingMarker, Some(_)) => self.stage = Stage::MarkerFound,
            (Stage::Writing(catalog), Some(_)) => self.written = Some((catalog, now + REWRITE_EVERY)),
            (Stage::Idle | Stage::MarkerFound, _) | (_, None) => {}
        }
    }

    /// Another broker may have written the catalog, or the store may have lost it.
    pub fn forget(&mut self) {
        self.written = None;
    }

    /// Whether it has work even if the metadata have no tier any more.
    #[must_use]
    pub fn may_list_tiers(&self) -> bool {
        self.written.as_ref().is_none_or(|(written, _)| !written.0.is_empty())
    }

    /// Why it is not written.
    #[must_use]
    pub const fn failure(&self) -> Option<&Failure> {
        self.line.failure.as_ref()
    }
}
