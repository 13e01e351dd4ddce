//! Compares a partition's folder with a committed manifest, to find orphans and lost objects.
//!
//! It reads the manifest and its pages, but of the data objects only their sizes and two footers.

use crate::format::manifest::{Entry, Manifest, after};
use crate::format::names::TierPartition;
use crate::store::failure::{Failure, FailureKind};
use crate::store::request::{Answer, Task};
use base::{EndOffset, Instant};
use cluster::tier::ObjectName;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
enum Stage {
    Listing,
    /// The page with this index is read, or after the last one the manifest.
    Reading(usize),
    /// The footer of the oldest data object is read, as a consumer would. A store also lists archived objects.
    Sampling(Entry),
    /// The same for a random one, since lifecycle rules can skip the oldest.
    SamplingAnother(Entry),
    /// The objects that the listing lacks are read from the last one back, until one is really missing. The remedy for a loss
    /// deletes all records up to it.
    ConfirmingLast(Entry),
    /// The same from the first one on.
    ConfirmingFirst(Entry),
    /// An unmounted share lacks every object, and has lost none.
    FindingMarker,
    Finished,
}

#[derive(Debug)]
pub(crate) struct Sweep {
    stage: Stage,
    oldest: Option<Entry>,
    /// The objects that the listing lacks, and that were not read yet.
    unconfirmed: VecDeque<Entry>,
    /// The paths of those among them that exist.
    unlisted: BTreeSet<String>,
    /// The offset of the random sample, and its object.
    sample: (Option<EndOffset>, Option<Entry>),
    /// The objects that the last sweep has missed. What is put back in their place may have other content.
    missed: BTreeSet<ObjectName>,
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
    /// The objects whose content has to be checked, and whether each has a flag.
    pub(crate) suspects: Vec<(Entry, bool)>,
}

impl Sweep {
    pub(crate) fn new(
        manifest: Arc<Manifest>,
        sample: Option<EndOffset>,
        missed: &[Failure],
        began: Instant,
    ) -> Self {
        Self {
            stage: Stage::Listing,
            began,
            manifest,
            rest: BTreeMap::new(),
            lost: Vec::new(),
            lost_manifest: None,
            oldest: None,
            unconfirmed: VecDeque::new(),
            unlisted: BTreeSet::new(),
            sample: (sample, None),
            missed: missed.iter().filter_map(|lost| Some(lost.lost_data()?.0)).collect(),
            suspects: Vec::new(),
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
            Stage::Sampling(entry)
            | Stage::SamplingAnother(entry)
            | Stage::ConfirmingLast(entry)
            | Stage::ConfirmingFirst(entry) => Some(Task::ReadFooter(entry)),
            Stage::FindingMarker => Some(Task::ReadMarker),
            Stage::Finished => None,
        }
    }

    /// Fails if the sweep cannot go on.
    pub(crate) fn answered(
        &mut self,
        place: TierPartition,
        result: Result<Answer, Failure>,
    ) -> Result<(), Failure> {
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
                self.sample
                    .1
                    .filter(|_| self.unreadable.is_none())
                    .map_or(Stage::Finished, Stage::SamplingAnother)
            }
            (Stage::SamplingAnother(entry), result) => {
                self.suspects.extend(result.is_err().then_some((entry, false)));
                Stage::Finished
            }
            (Stage::ConfirmingLast(entry), Ok(_)) => {
                self.unlisted.insert(place.data(entry.name));
                self.unconfirmed.pop_back().map_or(Stage::FindingMarker, Stage::ConfirmingLast)
            }
            (Stage::ConfirmingFirst(_), Err(_)) => Stage::FindingMarker,
            (Stage::ConfirmingLast(entry) | Stage::ConfirmingFirst(entry), result) => {
                self.unlisted.extend(result.is_ok().then(|| place.data(entry.name)));
                self.unconfirmed.pop_front().map_or(Stage::FindingMarker, Stage::ConfirmingFirst)
            }
            (_, Err(failure)) if !failure.is_loss() || failure.offsets.is_some() => return Err(failure),
            (Stage::FindingMarker, _) => Stage::Finished,
            (_, result) => {
                self.reach(place, &manifest.entries);
                self.lost_manifest = result.err();
                if self.lost.is_empty() && self.lost_manifest.is_none() {
                    self.oldest.map_or(Stage::Finished, Stage::Sampling)
                } else {
                    self.unconfirmed.pop_back().map_or(Stage::FindingMarker, Stage::ConfirmingLast)
                }
            }
        };
        Ok(())
    }

    /// Removes the objects that exist from the lost ones, and names one of them.
    pub(crate) fn take_listing_fault(&mut self) -> Option<Failure> {
        self.lost.retain(|lost| !self.unlisted.contains(&lost.detail));
        self.unlisted.first().map(|path| Failure::unlisted(path, "exists"))
    }

    fn reach(&mut self, place: TierPartition, entries: &[Entry]) {
        for entry in after(entries, self.manifest.start) {
            let is_oldest = *self.oldest.get_or_insert(*entry) == *entry;
            let is_flagged = self.rest.remove(&place.flag(entry.name)).is_some();
            if let Some(lost) = Failure::of_size(place, entry, self.rest.remove(&place.data(entry.name))) {
                if lost.kind == FailureKind::Missing {
                    self.unconfirmed.push_back(*entry);
                }
                self.lost.push(lost);
                continue;
            }
            if is_flagged || self.missed.contains(&entry.name) {
                self.suspects.push((*entry, is_flagged));
            } else if !is_oldest
                && self.sample.0.is_some_and(|offset| (entry.first..entry.end).contains(&offset))
            {
                self.sample.1 = Some(*entry);
            }
        }
    }
}
