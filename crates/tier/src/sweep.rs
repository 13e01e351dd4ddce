//! Compares a partition's folder with a committed manifest, to find orphans and lost objects.
//!
//! It reads the manifest and its pages, but of the data objects only their sizes and one footer.

use crate::failure::Failure;
use crate::manifest::{Entry, Manifest, after};
use crate::names::Place;
use crate::request::{Answer, Task};
use base::Instant;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
enum Stage {
    Listing,
    /// The page with this index is read, or after the last one the manifest.
    Reading(usize),
    /// The footer of the oldest data object is read, as a consumer would. A store also lists archived objects.
    Sampling(Entry),
    /// An unmounted share lacks every object, and has lost none.
    FindingMarker,
    Finished,
}

#[derive(Debug)]
pub(crate) struct Sweep {
    stage: Stage,
    oldest: Option<Entry>,
    pub(crate) began: Instant,
    /// It was committed before the listing began.
    pub(crate) manifest: Arc<Manifest>,
    /// What the manifest does not reach, as far as its pages have been read.
    pub(crate) rest: BTreeMap<String, u64>,
    /// Data objects that are missing or have another size, by offset.
    pub(crate) lost: Vec<Failure>,
    pub(crate) lost_manifest: Option<Failure>,
    /// The store has refused the sample.
    pub(crate) unreadable: Option<Failure>,
}

impl Sweep {
    pub(crate) const fn new(manifest: Arc<Manifest>, began: Instant) -> Self {
        Self {
            stage: Stage::Listing,
            began,
            manifest,
            rest: BTreeMap::new(),
            lost: Vec::new(),
            lost_manifest: None,
            oldest: None,
            unreadable: None,
        }
    }

    /// `None` when it has finished.
    pub(crate) fn next_task(&self) -> Option<Task> {
        let own = self.manifest.name.filter(|_| self.manifest.units().next().is_some());
        match self.stage {
            Stage::Listing => Some(Task::ListPartition),
            Stage::Reading(at) => {
                self.manifest.pages.get(at).copied().map(Task::ReadPage).or(own.map(Task::ReadManifest))
            }
            Stage::Sampling(entry) => Some(Task::ReadFooter(entry)),
            Stage::FindingMarker => Some(Task::ReadMarker),
            Stage::Finished => None,
        }
    }

    /// Fails if the sweep cannot go on.
    pub(crate) fn answered(&mut self, place: Place, result: Result<Answer, Failure>) -> Result<(), Failure> {
        let manifest = self.manifest.clone();
        self.stage = match (self.stage, result) {
            (Stage::Listing, Ok(Answer::Listing(listed))) => {
                self.rest = listed;
                Stage::Reading(0)
            }
            (Stage::Reading(at), Ok(Answer::Page(entries))) => {
                self.rest.remove(&place.page(manifest.pages[at].name));
                self.reach(place, &entries);
                Stage::Reading(at + 1)
            }
            (Stage::Sampling(_), Err(failure)) if failure.is_loss() => {
                self.lost.push(failure);
                Stage::FindingMarker
            }
            (Stage::Sampling(_), result) => {
                self.unreadable = result.err();
                Stage::Finished
            }
            (_, Err(failure)) if !failure.is_loss() || failure.offsets.is_some() => return Err(failure),
            (Stage::FindingMarker, _) => Stage::Finished,
            (_, result) => {
                self.reach(place, &manifest.entries);
                self.lost_manifest = result.err();
                if self.lost.is_empty() && self.lost_manifest.is_none() {
                    self.oldest.map_or(Stage::Finished, Stage::Sampling)
                } else {
                    Stage::FindingMarker
                }
            }
        };
        Ok(())
    }

    fn reach(&mut self, place: Place, entries: &[Entry]) {
        for entry in after(entries, self.manifest.start) {
            self.oldest.get_or_insert(*entry);
            self.lost.extend(Failure::of_size(place, entry, self.rest.remove(&place.data(entry.name))));
        }
    }
}
