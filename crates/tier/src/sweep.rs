//! Compares a partition's folder with a committed manifest, to find orphans and lost objects.
//!
//! It reads the manifest, its pointer and its pages, but of the data objects only their sizes and two footers.

use crate::failure::{Failure, FailureKind};
use crate::fingerprint::Fingerprint;
use crate::manifest::{Entry, Manifest, after};
use crate::names::{Place, parse_data_path, parse_pin_path};
use crate::predecessors::CommittedWriters;
use crate::request::{Answer, Task};
use base::{EndOffset, Instant, planted};
use cluster::tier::{ManifestName, ObjectName};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
enum Stage {
    CheckingPointer(ManifestName),
    Listing,
    /// The pinned objects that the listing lacks are looked up, so that none of them loses its pin (T42).
    FindingPinned,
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

/// A data object below the mark that the manifest does not reach.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Orphan {
    pub(crate) name: ObjectName,
    pub(crate) size: u64,
    pub(crate) is_rescued: bool,
    pub(crate) is_pinned: bool,
    /// A committed object has the same fingerprint.
    pub(crate) has_twin: bool,
}

#[derive(Debug)]
pub(crate) struct Sweep {
    stage: Stage,
    oldest: Option<Entry>,
    /// The objects that the listing lacks, and that were not read yet.
    unconfirmed: VecDeque<Entry>,
    /// The paths of the pinned ones.
    pinned: Vec<String>,
    /// The paths of those that exist.
    unlisted: BTreeSet<String>,
    /// The offset of the random sample, and its object.
    sample: (Option<EndOffset>, Option<Entry>),
    /// The objects that the last sweep has missed. What is put back in their place may have other content.
    missed: BTreeSet<ObjectName>,
    /// Those of the committed objects that it has found.
    fingerprints: BTreeSet<Fingerprint>,
    pub(crate) began: Instant,
    /// It was committed before the listing began.
    pub(crate) manifest: Arc<Manifest>,
    /// What the manifest does not reach, as far as its pages have been read.
    pub(crate) rest: BTreeMap<String, u64>,
    /// Those of the objects that the manifest reaches, or that its pages have listed.
    pub(crate) writers: CommittedWriters,
    /// The lowest term of a listed data object.
    pub(crate) oldest_term: Option<u64>,
    /// Data objects that are missing or have another size, by offset.
    pub(crate) lost: Vec<Failure>,
    pub(crate) lost_manifest: Option<Failure>,
    /// The pointer is missing, corrupt or older than the manifest.
    pub(crate) lacks_pointer: bool,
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
            stage: manifest.name.map_or(Stage::Listing, Stage::CheckingPointer),
            began,
            manifest,
            rest: BTreeMap::new(),
            lost: Vec::new(),
            lost_manifest: None,
            writers: CommittedWriters::default(),
            oldest_term: None,
            lacks_pointer: false,
            pinned: Vec::new(),
            oldest: None,
            unconfirmed: VecDeque::new(),
            unlisted: BTreeSet::new(),
            sample: (sample, None),
            missed: missed.iter().filter_map(|lost| Some(lost.lost_data()?.0)).collect(),
            fingerprints: BTreeSet::new(),
            suspects: Vec::new(),
            unreadable: None,
        }
    }

    /// `None` when it has finished.
    pub(crate) fn next_task(&self) -> Option<Task> {
        let own = self.manifest.name.filter(|_| self.manifest.units().next().is_some());
        match self.stage {
            Stage::CheckingPointer(name) => Some(Task::CheckPointer(name)),
            Stage::Listing => Some(Task::ListPartition),
            Stage::FindingPinned => Some(Task::Measure(self.pinned.clone())),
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
    pub(crate) fn answered(&mut self, place: Place, result: Result<Answer, Failure>) -> Result<(), Failure> {
        let manifest = self.manifest.clone();
        self.stage = match (self.stage, result) {
            (Stage::CheckingPointer(_), Err(failure)) if !failure.is_loss() => return Err(failure),
            (Stage::CheckingPointer(_), result) => {
                self.lacks_pointer = result.is_err();
                Stage::Listing
            }
            (Stage::Listing, Ok(Answer::Listing(listed))) => {
                let pinned = listed.keys().filter_map(|path| Some(place.data(parse_pin_path(path)?)));
                self.pinned = pinned.filter(|path| !listed.contains_key(path) && !planted!(T42)).collect();
                self.oldest_term = listed.keys().filter_map(|path| Some(parse_data_path(path)?.term)).min();
                self.rest = listed;
                if self.pinned.is_empty() { Stage::Reading(0) } else { Stage::FindingPinned }
            }
            (Stage::FindingPinned, Ok(Answer::Listing(found))) => {
                self.unlisted.extend(found.keys().cloned());
                self.rest.extend(found);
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

    /// Removes them and their flags from the rest.
    pub(crate) fn take_orphans(&mut self, place: Place) -> Vec<Orphan> {
        let mark = self.manifest.name.map(|own| own.name);
        let names = self.rest.keys().filter_map(|path| parse_data_path(path));
        let names: Vec<_> = names.filter(|name| Some(*name) < mark).collect();
        let orphan = |name| {
            Some(Orphan {
                name,
                size: self.rest.remove(&place.data(name))?,
                is_rescued: self.rest.remove(&place.rescue_flag(name)).is_some(),
                is_pinned: self.rest.remove(&place.pin(name)).is_some(),
                has_twin: Fingerprint::of_name(name).is_some_and(|it| self.fingerprints.contains(&it)),
            })
        };
        names.into_iter().filter_map(orphan).collect()
    }

    fn reach(&mut self, place: Place, entries: &[Entry]) {
        entries.iter().for_each(|entry| self.writers.add(entry.name, entry.end));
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
            self.fingerprints.extend(Fingerprint::of_name(entry.name));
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
