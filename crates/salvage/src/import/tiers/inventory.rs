//! Finds the data objects of a partition. An import also takes those that a lost manifest or page has listed: only
//! committed records are ever uploaded, and each object describes itself.

use super::objects::{Item, Objects};
use super::replica_files::ReplicaFiles;
use crate::import::unverified::{Doubt, Unverified};
use backup::Outcome;
use base::{EndOffset, LeaderEpoch};
use cluster::config::Cut;
use cluster::tier::ObjectName;
use seglog::{EpochCache, EpochStart};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tier::{Entry, Manifest};
use wire::record::parse_batches;

/// An object that the manifest does not list.
struct Unlisted {
    entry: Entry,
    /// Those of its intact blocks, and where they end.
    epochs: EpochCache,
    intact_end: EndOffset,
    /// It has fewer records than offsets, as after a compaction.
    is_sparse: bool,
    /// The manifest or a replica shows that no election has discarded its records.
    is_verified: bool,
}

#[derive(Default)]
pub(crate) struct Inventory {
    /// In the order of their offsets.
    pub(crate) items: Vec<Item>,
    /// The number of data objects that are newer than the manifest.
    pub(crate) later: usize,
    /// The store has data objects that the manifest does not list.
    pub(crate) has_orphans: bool,
    /// The highest end of those that it has read, whether or not they are taken.
    pub(crate) orphans_end: EndOffset,
    pub(crate) damage: Vec<String>,
    pub(crate) doubts: Vec<Doubt>,
    pub(crate) notes: Vec<String>,
    /// By name, and by end offset once the discarded ones are removed.
    unlisted: Vec<Unlisted>,
    /// The first offset of each leader epoch in them.
    epochs: BTreeMap<LeaderEpoch, EndOffset>,
}

impl Unlisted {
    fn add_epochs_to(&self, all: &mut BTreeMap<LeaderEpoch, EndOffset>) {
        for &EpochStart { epoch, start } in self.epochs.starts() {
            all.entry(epoch).and_modify(|known| *known = start.min(*known)).or_insert(start);
        }
    }
}

/// Where each epoch of a log ends.
fn epoch_ends(epochs: &EpochCache, end: EndOffset) -> impl Iterator<Item = (LeaderEpoch, EndOffset)> {
    let starts = epochs.starts().iter();
    starts.clone().map(|it| it.epoch).zip(starts.skip(1).map(|it| it.start).chain([end]))
}

/// The doubt about the unverified ones among these objects.
fn doubt_about<'a>(objects: impl Iterator<Item = &'a Unlisted>) -> Option<Doubt> {
    let offsets = objects.filter(|it| !it.is_verified).map(|it| (it.entry.first, it.entry.end));
    let (first, end) = offsets.reduce(|all, one| (all.0.min(one.0), all.1.max(one.1)))?;
    Some(Doubt::separable(format!(
        "objects with the offsets {first} to {}: no manifest lists them, and no replica's leader-epoch-checkpoint shows whether an election has discarded them",
        end.0 - 1
    )))
}

/// The doubt about unlisted objects of another writer. Restored disks use terms and leader epochs again.
fn doubt_about_writer<'a>(objects: impl Iterator<Item = &'a Entry>) -> Option<Doubt> {
    let (first, end) = objects.map(|it| (it.first, it.end)).reduce(|all, last| (all.0, last.1))?;
    Some(Doubt::inseparable(format!(
        "objects with the offsets {first} to {}: no manifest lists them, and they may be from a commit that a restore of the brokers' disks has lost",
        end.0 - 1
    )))
}

/// A replica can contradict the tier even if it has no batch left to compare.
fn doubt_about_end(manifest: &Manifest, local: &ReplicaFiles) -> Option<Doubt> {
    let &(latest, _) = manifest.tail.epochs.last()?;
    let later = local.epochs.starts().iter().find(|it| it.epoch > latest && it.start < manifest.tail.end)?;
    Some(Doubt::inseparable(format!(
        "the last records of the tier: {} has a later leader epoch at offset {}, so a failback may have discarded them",
        local.path.display(),
        later.start
    )))
}

impl Inventory {
    /// An import, which has `unverified`, extends the manifest by the objects after it. A manifest without a name stands for
    /// a lost one, and ends where the partition is known to begin. `local` is the most current replica.
    /// Orphans stand in for the `corrupt` objects as for missing ones.
    pub(crate) async fn take(
        objects: &Objects<'_>,
        manifest: &mut Manifest,
        unverified: Option<Unverified>,
        (local, cut): (Option<&ReplicaFiles>, Option<Cut>),
        corrupt: &BTreeSet<ObjectName>,
    ) -> Outcome<Self> {
        let (entries, lost_pages) = objects.listed_by(manifest).await?;
        let (mut names, mark) = (objects.data_objects(&entries).await?, manifest.name.map(|own| own.name));
        let listed = BTreeSet::from_iter(entries.iter().map(|entry| entry.name));
        let reused = tier::reused_terms(names.union(&listed).copied());
        let (present, missing): (Vec<_>, Vec<_>) = entries
            .into_iter()
            .partition(|entry| names.remove(&entry.name) && !corrupt.contains(&entry.name));
        let has_losses = !missing.is_empty() || !lost_pages.is_empty();
        let is_later = |name: &ObjectName| mark < Some(*name);
        let mut inventory = Self {
            later: names.iter().filter(|name| is_later(name)).count(),
            has_orphans: !names.is_empty(),
            ..Self::default()
        };
        if let Some(newest) = names.last().filter(|name| mark.is_some() && is_later(name))
            && local.is_none()
            && unverified.unwrap_or_default() == Unverified::Refuse
            && objects.are_being_uploaded(*newest).await?
        {
            names.retain(|name| !is_later(name));
        }
        names.retain(|name| is_later(name) || (unverified.is_some() && has_losses));
        for name in names {
            inventory.describe(objects, name).await?;
        }
        inventory.remove_discarded(&local.map(|it| it.epochs.clone()).unwrap_or_default());
        inventory.verify(manifest, None);
        // An interrupted compaction has written no record that the manifest lacks.
        let has_news = inventory.unlisted.iter().any(|it| is_later(&it.entry.name) && !it.is_verified);
        inventory.unlisted.retain(|it| match is_later(&it.entry.name) {
            true => unverified.is_some() && (has_news || has_losses),
            false => it.is_verified,
        });
        inventory.damage.extend((has_news && unverified.is_none()).then(|| {
            format!("{} objects are newer than its manifest, and no upload is under way. A later manifest is lost, or an upload was interrupted; a running cluster repairs both, or `ottla doctor` says why not", inventory.later)
        }));
        inventory.verify(manifest, local);
        if unverified == Some(Unverified::Skip) {
            inventory.doubts.extend(doubt_about(inventory.unlisted.iter()));
            inventory.unlisted.retain(|it| it.is_verified);
        }
        inventory.items.extend(present.into_iter().map(Item::Object));
        missing
            .into_iter()
            .for_each(|entry| inventory.substitute(entry, corrupt.contains(&entry.name), manifest));
        for (offsets, loss) in lost_pages {
            inventory.cover(offsets.start.max(manifest.start)..offsets.end, &[], manifest.start, &loss);
        }
        inventory.unlisted.retain(|it| is_later(&it.entry.name) && it.entry.end > manifest.start);
        if let Some(cut) = cut {
            inventory.apply_cut(manifest, cut, local, unverified == Some(Unverified::Skip));
        }
        inventory.epochs = BTreeMap::new();
        inventory.unlisted.iter().for_each(|object| object.add_epochs_to(&mut inventory.epochs));
        inventory.apply_failback(manifest);
        inventory.extend(manifest);
        inventory
            .doubts
            .extend(local.and_then(|local| doubt_about_end(manifest, local)).filter(|_| cut.is_none()));
        inventory.items.sort_by_key(Item::end);
        let taken = inventory.items.iter().filter_map(Item::entry).filter(|it| !listed.contains(&it.name));
        inventory.doubts.extend(doubt_about_writer(taken.filter(|it| reused.contains(&it.name.term))));
        Ok(inventory)
    }

    /// Two logs that have an offset in the same leader epoch are equal up to it. So an object is verified by the manifest, a
    /// replica or a verified object that has its last epoch up to its end, and by a verified object that continues it.
    fn verify(&mut self, manifest: &Manifest, local: Option<&ReplicaFiles>) {
        let mut ends: BTreeSet<_> = epoch_ends(&manifest.tail.epoch_cache(), manifest.tail.end).collect();
        if let Some(local) = local {
            let end = if local.elected_epoch() > local.latest_epoch() { local.end } else { i64::MAX };
            ends.extend(epoch_ends(&local.epochs, EndOffset(end)));
        }
        let mut continued = BTreeMap::new();
        for Unlisted { entry, epochs, is_verified, is_sparse, .. } in self.unlisted.iter_mut().rev() {
            let reaches_end = |epoch| ends.range((epoch, entry.end)..).next().is_some_and(|it| it.0 == epoch);
            let follows = |next: &ObjectName| *is_sparse || tier::may_follow(*next, epochs.latest());
            *is_verified =
                epochs.latest().is_some_and(reaches_end) || continued.get(&entry.end).is_some_and(follows);
            if *is_verified {
                ends.extend(epoch_ends(epochs, entry.end));
                continued.insert(entry.first, entry.name);
            }
        }
    }

    async fn describe(&mut self, objects: &Objects<'_>, name: ObjectName) -> Outcome {
        let path = objects.place.data(name);
        // A running cluster deletes its orphans.
        let Some((content, _)) = objects.store.get(&format!("{}/{path}", objects.cluster)).await? else {
            return Ok(());
        };
        let Some((entry, blocks)) =
            Entry::of_content(name, &content).filter(|(_, blocks)| !blocks.is_empty())
        else {
            self.damage.push(format!("{objects}/{path} is corrupt, and no manifest has its offsets"));
            return Ok(());
        };
        let (mut epochs, mut is_sparse, mut intact_end) = (EpochCache::default(), false, entry.first);
        for (offsets, batches) in blocks {
            let mut records = 0;
            for header in parse_batches(batches).map_while(Result::ok).map(|batch| *batch.header()) {
                epochs.assign(LeaderEpoch(header.partition_leader_epoch), EndOffset(header.base_offset));
                records += i64::from(header.record_count);
            }
            is_sparse |= records < offsets.end.0 - offsets.start.0;
            intact_end = offsets.end;
        }
        self.orphans_end = self.orphans_end.max(entry.end);
        self.unlisted.push(Unlisted { entry, epochs, intact_end, is_sparse, is_verified: false });
        Ok(())
    }

    /// The first offset that the objects have in an epoch after this one.
    fn start_after(&self, epoch: Option<LeaderEpoch>) -> Option<EndOffset> {
        self.epochs.iter().rev().take_while(|(later, _)| Some(**later) > epoch).map(|(_, start)| *start).min()
    }

    /// An unclean election or a failback has discarded an object if a later leader epoch begins before its end.
    fn remove_discarded(&mut self, local: &EpochCache) {
        let all = std::mem::take(&mut self.unlisted);
        let is_current = all.iter().all(|it| it.epochs.latest() <= local.latest());
        let count = all.len();
        for object in all.into_iter().rev() {
            let (epoch, end) = (object.epochs.latest(), object.intact_end);
            if (is_current && local.epoch_of(EndOffset(end.0 - 1)) > epoch)
                || self.start_after(epoch).is_some_and(|start| start < end)
            {
                continue;
            }
            object.add_epochs_to(&mut self.epochs);
            self.unlisted.push(object);
        }
        if let count @ 1.. = count - self.unlisted.len() {
            self.notes.push(format!(
                "{count} unlisted objects are left out, because a later leader epoch has their offsets"
            ));
        }
        self.unlisted.sort_by_key(|it| it.entry.end);
    }

    /// The same for the listed ones. The manifest is then from before a failback.
    fn apply_failback(&mut self, manifest: &mut Manifest) {
        let Some(&(latest, _)) = manifest.tail.epochs.last() else { return };
        let Some(cut) = self.start_after(Some(latest)).filter(|cut| *cut < manifest.tail.end) else { return };
        self.truncate(manifest, cut);
    }

    /// The same for a failback that the metadata know. It also cuts some records that the clusters share, and the objects may
    /// be their last copy.
    fn apply_cut(&mut self, manifest: &mut Manifest, cut: Cut, local: Option<&ReplicaFiles>, skips: bool) {
        let is_cut =
            |epoch: Option<LeaderEpoch>, end| end > cut.offset && epoch.is_some_and(|it| it < cut.epoch);
        let is_outdated = is_cut(manifest.tail.epoch_cache().latest(), manifest.tail.end);
        let is_object_cut = |it: &Unlisted| is_cut(it.epochs.latest(), it.intact_end);
        let is_replaced = local.and_then(|it| it.first).is_some_and(|first| first <= cut.offset.0)
            || self
                .unlisted
                .iter()
                .any(|it| it.entry.first <= cut.offset && it.epochs.latest() >= Some(cut.epoch));
        if !is_replaced && (is_outdated || self.unlisted.iter().any(is_object_cut)) {
            self.doubts.push(Doubt::separable(format!("the objects from offset {} on, which a failback has discarded. The other cluster has the right records", cut.offset)));
        }
        if is_replaced || skips {
            self.unlisted.retain(|it| !is_object_cut(it));
            if is_outdated {
                self.truncate(manifest, cut.offset);
            }
        }
    }

    fn truncate(&mut self, manifest: &mut Manifest, cut: EndOffset) {
        self.items.retain(|item| item.end() <= cut.0);
        manifest.tail.end = self.items.iter().map(Item::end).max().map_or(manifest.start, EndOffset);
        manifest.cleaned_to = manifest.cleaned_to.min(manifest.tail.end);
        manifest.tail.epochs.retain(|(_, start)| *start < cut);
        self.notes.push(format!(
            "its manifest is outdated: a later leader epoch has replaced the records from offset {cut} on"
        ));
    }

    /// Adds a lost object, or in its place those that it has replaced, if they are still there. The intact blocks of a corrupt
    /// one continue them.
    fn substitute(&mut self, lost: Entry, is_corrupt: bool, manifest: &Manifest) {
        let (Entry { first, end, name, .. }, from) = (lost, lost.first.max(manifest.start));
        let overlapping =
            self.unlisted.iter().map(|it| it.entry).filter(|it| it.first < end && it.end > from);
        let hole = tier::cover(overlapping.clone(), from..end)
            .into_iter()
            .find(|(_, it)| is_corrupt && it.is_none());
        let to = hole.map_or(end, |(offsets, _)| offsets.start);
        if to == from || overlapping.clone().map(|it| it.name).max().is_none_or(|newest| newest > name) {
            return self.items.push(Item::Object(lost));
        }
        let is_foreign = |it: Entry| it.name.term != name.term && !tier::have_same_content(it.name, name);
        if first >= manifest.cleaned_to && overlapping.into_iter().any(is_foreign) {
            self.doubts.extend(doubt_about_writer([lost].iter()));
        }
        let state = if is_corrupt { "corrupt" } else { "missing" };
        let loss = format!("the object with the offsets {first} to {} is {state}", end.0 - 1);
        self.cover(from..to, &[], manifest.start, &loss);
        self.items.extend((to < end).then_some(Item::Object(lost)));
        self.doubts.extend((first < manifest.cleaned_to).then(|| Doubt::inseparable(format!("the records before offset {end}, from objects that compaction has replaced, so deleted keys may come back"))));
    }

    /// Adds the items for these offsets from the unlisted objects, and from the `listed` ones that they have not replaced.
    fn cover(&mut self, offsets: Range<EndOffset>, listed: &[Entry], log_start: EndOffset, loss: &str) {
        let unlisted: BTreeMap<_, _> = self.unlisted.iter().map(|it| (it.entry.name, it)).collect();
        let all = unlisted.values().map(|it| it.entry).chain(listed.iter().copied());
        let (mut taken, mut compacted_from) = (Vec::new(), None);
        for (Range { start, end }, entry) in tier::cover(all, offsets) {
            self.items.push(entry.map_or_else(|| Item::Lost(start.0..end.0, loss.to_owned()), Item::Object));
            let Some(&object) = entry.and_then(|entry| unlisted.get(&entry.name)) else { continue };
            if start > log_start && (object.is_sparse || object.entry.first < start) {
                compacted_from = Some(start);
            }
            taken.push(object);
        }
        if let count @ 1.. = taken.len() {
            self.notes.push(format!("{loss}, so {count} objects are taken from a listing"));
        }
        self.doubts.extend(doubt_about(taken.into_iter()));
        self.doubts.extend(compacted_from.map(|offset| {
            Doubt::inseparable(format!("the records before offset {offset}: compaction may have removed later tombstones, and only a manifest shows whether it has also replaced these, so deleted keys may come back"))
        }));
    }

    fn extend(&mut self, manifest: &mut Manifest) {
        let first = self.unlisted.iter().map(|it| it.entry.first).min();
        let Some((first, last)) = first.zip(self.unlisted.last()) else { return };
        if manifest.name.is_none() {
            manifest.start = manifest.start.max(first.min(manifest.tail.end));
            manifest.tail.end = manifest.start;
        }
        let end = last.entry.end.max(manifest.tail.end);
        let overlapped = self.items.extract_if(.., |item| item.end() > first.0);
        let listed: Vec<_> = overlapped.filter_map(|item| item.entry().copied()).collect();
        let from = self.items.iter().map(|item| EndOffset(item.end())).fold(manifest.start, Ord::max);
        let loss = format!("no current manifest has the offsets {from} to {}", end.0 - 1);
        self.cover(from..end, &listed, manifest.start, &loss);
        let latest = manifest.tail.epochs.last().map(|(epoch, _)| *epoch);
        let later = std::mem::take(&mut self.epochs).into_iter().filter(|(epoch, _)| Some(*epoch) > latest);
        manifest.tail.epochs.extend(later);
        manifest.tail.end = end;
    }
}
