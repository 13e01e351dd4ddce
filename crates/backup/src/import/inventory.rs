//! Finds the data objects of a partition. An import also takes those that a lost manifest or page has listed: only
//! committed records are ever uploaded, and each object describes itself.

use super::objects::{Item, Objects};
use crate::error::Outcome;
use base::{EndOffset, LeaderEpoch};
use cluster::tier::ObjectName;
use seglog::{EpochCache, EpochStart};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tier::{Answer, Entry, Manifest, Task, parse_object_path};
use wire::record::parse_batches;

/// An intact object that the manifest does not list.
struct Unlisted {
    entry: Entry,
    epochs: EpochCache,
    /// It has fewer records than offsets, as after a compaction.
    is_sparse: bool,
}

/// Which unlisted objects are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Salvage {
    Nothing,
    /// Those after a manifest only if a current replica shows whether an election has discarded them.
    Confirmed,
    All,
}

#[derive(Default)]
pub(super) struct Inventory {
    /// In the order of their offsets.
    pub(super) items: Vec<Item>,
    /// The number of data objects that are newer than the manifest.
    pub(super) later: usize,
    pub(super) damage: Vec<String>,
    pub(super) notes: Vec<String>,
    /// By name, and by first offset once the discarded ones are removed.
    unlisted: Vec<Unlisted>,
    /// The first offset of each leader epoch in them.
    epochs: BTreeMap<LeaderEpoch, EndOffset>,
}

impl Inventory {
    /// The manifest is extended by the salvaged objects after its end.
    /// One without a name stands for a lost one, and ends where the directories begin. `local` has their latest leader epochs.
    pub(super) async fn take(
        objects: &Objects<'_>,
        manifest: &mut Manifest,
        salvage: Salvage,
        local: &EpochCache,
    ) -> Outcome<Self> {
        let (mut entries, mut lost_pages) = (manifest.entries.clone(), Vec::new());
        for page in manifest.pages.iter().filter(|page| page.end > manifest.start) {
            match objects.ask(Task::ReadPage(*page)).await? {
                Ok(Answer::Page(listed)) => entries.extend(listed.iter()),
                Ok(_) => {}
                Err(failure) => lost_pages.push((page.first..page.end, format!("in {objects}, {failure}"))),
            }
        }
        let mut names = data_objects(objects).await?;
        entries.iter().for_each(|entry| _ = names.remove(&entry.name));
        let is_later = |name: &ObjectName| manifest.name.is_none_or(|own| own.name < *name);
        let mut inventory =
            Self { later: names.iter().filter(|name| is_later(name)).count(), ..Self::default() };
        if salvage == Salvage::Confirmed
            && manifest.name.is_some()
            && local.latest().is_none()
            && inventory.later > 0
        {
            names.retain(|name| !is_later(name));
            inventory.notes.push(format!("{} objects after the tier end, offset {}, are left out: no manifest has them, and an election may have discarded their records. --accept-gaps takes them", inventory.later, manifest.tail.end));
        }
        for name in names
            .into_iter()
            .filter(|name| salvage != Salvage::Nothing && (is_later(name) || !lost_pages.is_empty()))
        {
            inventory.describe(objects, name).await?;
        }
        inventory.remove_discarded(local);
        inventory.items.extend(entries.into_iter().map(Item::Object));
        for (offsets, loss) in lost_pages {
            inventory.cover(offsets.start.max(manifest.start)..offsets.end, manifest.start, &loss);
        }
        // Earlier ones after the tier end are those that a failback has cut off.
        inventory.unlisted.retain(|it| is_later(&it.entry.name));
        inventory.apply_failback(manifest);
        inventory.extend(manifest);
        inventory.items.retain(|item| item.end() > manifest.start.0);
        inventory.items.sort_by_key(Item::end);
        Ok(inventory)
    }

    async fn describe(&mut self, objects: &Objects<'_>, name: ObjectName) -> Outcome {
        let path = objects.place.data(name);
        // A running cluster deletes its orphans.
        let Some((content, _)) = objects.store.get(&format!("{}/{path}", objects.cluster)).await? else {
            return Ok(());
        };
        let Some(entry) = Entry::of_content(name, &content) else {
            self.damage.push(format!("{objects}/{path} is corrupt, and no manifest has its offsets"));
            return Ok(());
        };
        let headers = parse_batches(&content).map_while(Result::ok).map(|batch| *batch.header());
        let (mut epochs, mut records) = (EpochCache::default(), 0);
        for header in headers.take_while(|header| header.base_offset < entry.end.0) {
            epochs.assign(LeaderEpoch(header.partition_leader_epoch), EndOffset(header.base_offset));
            records += i64::from(header.record_count);
        }
        self.unlisted.push(Unlisted { entry, epochs, is_sparse: records < entry.end.0 - entry.first.0 });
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
            let (epoch, end) = (object.epochs.latest(), object.entry.end);
            if (is_current && local.epoch_of(EndOffset(end.0 - 1)) > epoch)
                || self.start_after(epoch).is_some_and(|start| start < end)
            {
                continue;
            }
            for &EpochStart { epoch, start } in object.epochs.starts() {
                self.epochs.entry(epoch).and_modify(|known| *known = start.min(*known)).or_insert(start);
            }
            self.unlisted.push(object);
        }
        if let count @ 1.. = count - self.unlisted.len() {
            self.notes.push(format!(
                "{count} unlisted objects are left out, because a later leader epoch has their offsets"
            ));
        }
        self.unlisted.sort_by_key(|it| it.entry.first);
    }

    /// The same for the listed ones. The manifest is then from before a failback.
    fn apply_failback(&mut self, manifest: &mut Manifest) {
        let Some(&(latest, _)) = manifest.tail.epochs.last() else { return };
        let Some(cut) = self.start_after(Some(latest)).filter(|cut| *cut < manifest.tail.end) else { return };
        self.items.retain(|item| item.end() <= cut.0);
        manifest.tail.end = self.items.iter().map(Item::end).max().map_or(manifest.start, EndOffset);
        manifest.tail.epochs.retain(|(_, start)| *start < cut);
        self.notes.push(format!(
            "its manifest is outdated: a later leader epoch has replaced the records from offset {cut} on"
        ));
    }

    /// Where unlisted objects overlap, the newest wins: it may be the result of a compaction.
    fn cover(&mut self, Range { start: mut next, end }: Range<EndOffset>, log_start: EndOffset, loss: &str) {
        let mut waiting = self.unlisted.iter().filter(|it| it.entry.end <= end).peekable();
        let (mut begun, mut count, mut may_be_compacted) = (BTreeMap::new(), 0, false);
        while next < end {
            while let Some(object) = waiting.next_if(|it| it.entry.first <= next) {
                begun.insert(object.entry.name, object);
            }
            begun.retain(|_, it| it.entry.end > next);
            let item = if let Some((_, Unlisted { entry, is_sparse, .. })) = begun.pop_last() {
                may_be_compacted |= *is_sparse || (entry.first < next && next > log_start);
                count += 1;
                Item::Object(*entry)
            } else {
                Item::Lost(next.0..waiting.peek().map_or(end, |it| it.entry.first).0, loss.to_owned())
            };
            next = EndOffset(item.end());
            self.items.push(item);
        }
        self.notes
            .extend((count > 0).then(|| format!("{loss}, so {count} objects are taken from a listing")));
        // Nothing shows which earlier objects a compaction has replaced.
        self.damage.extend(may_be_compacted.then(|| {
            format!("{loss}. If the topic is compacted, their tombstones may be gone while earlier objects or directories have the old values, so deleted keys may come back")
        }));
    }

    fn extend(&mut self, manifest: &mut Manifest) {
        let ends = self.unlisted.iter().map(|it| it.entry.end);
        let Some((first, end)) = self.unlisted.first().map(|it| it.entry.first).zip(ends.max()) else {
            return;
        };
        let from = match manifest.name {
            Some(_) => manifest.tail.end.max(manifest.start),
            None => {
                manifest.start = manifest.start.max(first.min(manifest.tail.end));
                manifest.start
            }
        };
        self.cover(
            from..end,
            manifest.start,
            &format!("no manifest has the offsets {from} to {}", end.0 - 1),
        );
        let latest = manifest.tail.epochs.last().map(|(epoch, _)| *epoch);
        manifest
            .tail
            .epochs
            .extend(std::mem::take(&mut self.epochs).into_iter().filter(|(epoch, _)| Some(*epoch) > latest));
        manifest.tail.end = end.max(from);
    }
}

async fn data_objects(objects: &Objects<'_>) -> Outcome<BTreeSet<ObjectName>> {
    let Ok(Answer::Listing(all)) = objects.ask(Task::ListPartition).await? else {
        return Ok(BTreeSet::new());
    };
    let name = |path: &String| parse_object_path(path).filter(|name| objects.place.data(*name) == *path);
    Ok(all.keys().filter_map(name).collect())
}
