//! Makes the next manifest from the last one and the result of a round.

use super::Pages;
use crate::format::fingerprint::Fingerprint;
use crate::format::garbage_list::GarbageList;
use crate::format::manifest::{Entry, Manifest, Tail, after};
use crate::format::names::TierPartition;
use crate::gc::collector::Garbage;
use crate::step::context::StepContext;
use crate::store::request::Task;
use base::EndOffset;
use cluster::tier::{ManifestName, ObjectName};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

pub(super) struct Change {
    pub(super) generation: u64,
    pub(super) start: EndOffset,
    /// It is written again if it is in memory.
    pub(super) lost_page: Option<ObjectName>,
    pub(super) appended: Vec<Entry>,
    /// Each takes the place of the objects within its offsets.
    pub(super) replacements: Vec<Entry>,
    pub(super) tail: Tail,
    pub(super) cleaned_to: EndOffset,
    /// The garbage of earlier commits that is not deleted yet.
    pub(super) list: GarbageList,
    /// All uploads since the last commit, including those that have failed.
    pub(super) uploads: BTreeSet<ObjectName>,
}

#[derive(Debug)]
pub(super) struct Composed {
    pub(super) manifest: Arc<Manifest>,
    /// The new pages and the manifest: the write of each, and the read that checks it.
    pub(super) writes: VecDeque<[Task; 2]>,
    /// What it no longer reaches.
    pub(super) garbage: Garbage,
}

/// The data objects of a manifest whose pages are all in memory.
pub(super) fn all_entries(manifest: &Manifest, pages: &Pages) -> Vec<Entry> {
    let paged = manifest.pages.iter().flat_map(|page| after(&pages[&page.name], manifest.start));
    paged.chain(&manifest.entries).copied().collect()
}

/// `pages` has all pages if there are replacements, and otherwise the one into which the log start has moved. The objects of a
/// dropped page that it lacks become orphans.
pub(super) fn compose(
    (place, old, pages): (TierPartition, &Manifest, &Pages),
    change: Change,
    cx: &StepContext<'_>,
    next_name: &mut dyn FnMut() -> ObjectName,
) -> Composed {
    let Change { start, lost_page, appended, replacements, tail, mut list, mut uploads, .. } = change;
    let (mut full, mut entries, mut dead) = (old.pages.clone(), old.entries.clone(), Vec::new());
    if !replacements.is_empty() {
        let is_replaced = |entry: &Entry| {
            after(&replacements, entry.first).first().is_some_and(|new| new.first < entry.end)
        };
        (dead, entries) = all_entries(old, pages).into_iter().partition(is_replaced);
        entries.extend(replacements);
        entries.sort_by_key(|entry| entry.end);
        full.clear();
    }
    for page in full.iter_mut().take_while(|page| page.first < start && old.start < start) {
        let listed = pages.get(&page.name).map_or(&[][..], |entries| after(entries, old.start));
        for entry in listed.iter().take_while(|entry| entry.end <= start) {
            page.bytes -= entry.bytes;
            dead.push(*entry);
        }
    }
    full.retain(|page| page.end > start);
    entries.extend(appended);
    dead.extend(entries.extract_if(.., |entry| entry.end <= start));
    entries.iter().for_each(|entry| _ = uploads.remove(&entry.name));
    let dropped: BTreeSet<_> = dead.iter().map(|entry| entry.name).chain(uploads).collect();

    let (mut writes, size) = (VecDeque::new(), cx.settings.sizes.page_entries);
    let paged: Vec<_> = entries.drain(..entries.len().saturating_sub(1) / size * size).collect();
    let mut write_page = |chunk: &[Entry]| {
        let name = Fingerprint::of_page(chunk).stamp(next_name());
        let page = Entry::of_page(name, chunk)?;
        writes.push_back([Task::WritePage(name, Arc::new(chunk.to_vec())), Task::ReadPage(page)]);
        Some(page)
    };
    for chunk in paged.chunks(size) {
        let same = old.pages.iter().find(|page| pages.get(&page.name).is_some_and(|known| **known == chunk));
        full.extend(same.copied().or_else(|| write_page(chunk)));
    }
    for page in full.iter_mut().filter(|page| Some(page.name) == lost_page) {
        page.name = pages.get(&page.name).and_then(|entries| write_page(entries)).unwrap_or(*page).name;
    }
    let unused = old.pages.iter().filter(|page| full.iter().all(|kept| kept.name != page.name));
    let objects =
        dropped.iter().map(|name| place.data(*name)).chain(unused.map(|page| place.page(page.name)));
    let garbage = Garbage {
        manifests: old.name.map(|name| place.manifest(name)).into_iter().collect(),
        objects: objects.collect(),
    };

    list.add(dropped);

    let name = ManifestName { name: next_name(), generation: change.generation };
    let manifest = Arc::new(Manifest {
        name: Some(name),
        written_at: cx.latest,
        description: (cx.describe)(),
        start,
        cleaned_to: change.cleaned_to,
        pages: full,
        entries,
        tail: from(tail, start),
        predecessors: Some(Default::default()),
        garbage: Some(list),
    });
    writes.push_back([Task::WriteManifest(name, manifest.clone()), Task::ReadManifest(name)]);
    Composed { manifest, writes, garbage }
}

/// Without the epochs of deleted records.
fn from(mut tail: Tail, start: EndOffset) -> Tail {
    if start > tail.end {
        return Tail::at(start);
    }
    let mut epochs = tail.epoch_cache();
    epochs.truncate_start(start.min(EndOffset(tail.end.0 - 1)));
    tail.set_epochs(&epochs);
    tail
}
