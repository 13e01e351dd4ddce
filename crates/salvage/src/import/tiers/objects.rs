//! Downloads the data objects of a partition, and the intact blocks of corrupt ones.

use super::assembly::Assembly;
use crate::import::markers::Aborts;
use backup::tier_object::{ask, batches_of};
use backup::{BackupError, Outcome, Segment};
use base::{EndOffset, Timestamp};
use cluster::tier::{ManifestName, ObjectName};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use store::Store;
use tier::{Answer, Commit, Entry, Failure, Manifest, Request, Task, TierPartition, parse_manifest_path};

/// A running upload writes its next object or its manifest within this time.
const UPLOAD_PAUSE_MAX: Duration = Duration::from_secs(60);
pub(crate) const POLL_EVERY: Duration = Duration::from_secs(1);

/// The folder of a partition.
pub(crate) struct Objects<'a> {
    pub(crate) store: &'a Store,
    pub(crate) cluster: &'a Arc<str>,
    pub(crate) place: TierPartition,
    pub(crate) clock: fn() -> Timestamp,
    /// The only data objects that count, in an import of orphans.
    pub(crate) only: Option<&'a [ObjectName]>,
}

/// What a partition has for a range of offsets.
pub(crate) enum Item {
    Object(Entry),
    /// With the reason that no object is known.
    Lost(Range<i64>, String),
}

/// A manifest that the catalog names, and the store lacks.
pub(crate) struct LostCommit {
    pub(crate) text: String,
    /// An import would lack records, or have deleted ones.
    pub(crate) affects_records: bool,
}

impl Item {
    pub(crate) const fn end(&self) -> i64 {
        match self {
            Self::Object(entry) => entry.end.0,
            Self::Lost(offsets, _) => offsets.end,
        }
    }

    pub(crate) const fn entry(&self) -> Option<&Entry> {
        if let Self::Object(entry) = self { Some(entry) } else { None }
    }
}

/// The URL of the cluster's folder.
impl fmt::Display for Objects<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.store.to_string().trim_end_matches('/'), self.cluster)
    }
}

impl Objects<'_> {
    fn request(&self, task: Task) -> Request {
        Request { cluster: self.cluster.clone(), place: self.place, task }
    }

    pub(crate) async fn ask(&self, task: Task) -> Outcome<Result<Answer, Failure>> {
        ask(self.store, &self.request(task)).await
    }

    /// A missing manifest after the one that was `read`. `found` has the offsets that all sources supply together.
    pub(crate) async fn lost_commit(
        &self,
        cataloged: Option<Commit>,
        read: Option<ManifestName>,
        found: Range<EndOffset>,
    ) -> Outcome<Option<LostCommit>> {
        let later = cataloged.filter(|it| Some(it.manifest) > read);
        let Some(Commit { manifest, start, end }) = later else { return Ok(None) };
        // A running cluster may have replaced it, and a purge removes the manifests first.
        if self.newest_manifest().await?.is_none_or(|newest| newest >= manifest) {
            return Ok(None);
        }
        let first = found.end.max(start);
        let records = (first < end).then(|| format!("the offsets {first} to {}", end.0 - 1));
        let deletion =
            (found.start < start).then(|| format!("the deletion of the records before offset {start}"));
        let lost = Vec::from_iter(records.into_iter().chain(deletion));
        let content =
            if lost.is_empty() { "any change of the topic's settings".into() } else { lost.join(" and ") };
        let text = format!(
            "its latest manifest {self}/{} is missing, with {content}",
            self.place.manifest(manifest)
        );
        Ok(Some(LostCommit { text, affects_records: !lost.is_empty() }))
    }

    pub(crate) async fn newest_manifest(&self) -> Outcome<Option<ManifestName>> {
        let all = self.sizes(Task::ListManifests).await?;
        Ok(all.keys().filter_map(|path| parse_manifest_path(path)).max())
    }

    pub(crate) async fn sizes(&self, task: Task) -> Outcome<BTreeMap<String, u64>> {
        Ok(if let Ok(Answer::Listing(sizes)) = self.ask(task).await? { sizes } else { BTreeMap::new() })
    }

    /// The entries of a manifest and its pages, and the offsets of each lost page with its loss in words.
    pub(crate) async fn listed_by(
        &self,
        manifest: &Manifest,
    ) -> Outcome<(Vec<Entry>, Vec<(Range<EndOffset>, String)>)> {
        let (mut entries, mut lost_pages) = (manifest.entries.clone(), Vec::new());
        for page in manifest.pages.iter().filter(|page| page.end > manifest.start) {
            match self.ask(Task::ReadPage(*page)).await? {
                Ok(Answer::Page(listed)) => entries.extend(listed.iter()),
                Ok(_) => {}
                Err(failure) => lost_pages.push((page.first..page.end, format!("in {self}, {failure}"))),
            }
        }
        entries.retain(|entry| entry.end > manifest.start);
        Ok((entries, lost_pages))
    }

    /// The `expected` ones are looked up if the listing lacks them.
    pub(crate) async fn data_objects(&self, expected: &[Entry]) -> Outcome<BTreeSet<ObjectName>> {
        let mut all = self.sizes(Task::ListPartition).await?;
        let paths = expected.iter().map(|entry| self.place.data(entry.name));
        let absent = paths.filter(|path| !all.contains_key(path)).collect();
        all.extend(self.sizes(Task::Measure(absent)).await?);
        Ok(self.only.map_or_else(
            || tier::data_objects(&all).into_keys().collect(),
            |only| only.iter().copied().collect(),
        ))
    }

    /// Waits until a manifest or another object follows the newest object, or that is too old for a running upload.
    pub(crate) async fn are_being_uploaded(&self, newest: ObjectName) -> Outcome<bool> {
        let modified =
            self.store.modified_ms(&format!("{}/{}", self.cluster, self.place.data(newest))).await?;
        let age = (self.clock)().since(Timestamp(modified.unwrap_or(0)));
        let mut left = UPLOAD_PAUSE_MAX.saturating_sub(Duration::from_millis(age.as_millis()));
        while self.newest_manifest().await?.is_none_or(|manifest| manifest.name < newest) {
            if left.is_zero() {
                return Ok(self.data_objects(&[]).await?.last() > Some(&newest));
            }
            tokio::time::sleep(POLL_EVERY).await;
            left = left.saturating_sub(POLL_EVERY);
        }
        Ok(true)
    }

    fn segment(&self, entry: &Entry, task: Task) -> Segment {
        Segment {
            path: format!("{}/{}", self.cluster, self.place.data(entry.name)).into(),
            store: Some(self.store.clone()),
            tier: Some(self.request(task)),
            end: entry.end.0,
            ..Segment::after(None, entry.first.0)
        }
    }

    pub(crate) async fn read(&self, item: &Item, assembly: &mut Assembly<'_>) -> Outcome {
        match item {
            Item::Object(entry) if assembly.prefers_copy_of(entry) => assembly.fill(entry.end.0, None),
            Item::Object(entry) => self.read_object(entry, assembly).await,
            Item::Lost(offsets, loss) => {
                assembly.fill(offsets.end, None)?;
                assembly.report(offsets, None, loss)
            }
        }
    }

    async fn read_object(&self, entry: &Entry, assembly: &mut Assembly<'_>) -> Outcome {
        let whole = self.segment(entry, Task::ReadObject(*entry));
        let replace = |assembly: &mut Assembly<'_>, loss: &str| {
            assembly.fill(entry.end.0, None)?;
            assembly.report(&(entry.first.0..entry.end.0), Some(entry.greatest.0), loss)
        };
        let answer = match self.ask(Task::ReadObject(*entry)).await {
            // The store refuses the object, for example because it is archived.
            Err(BackupError::Refused(cause)) if assembly.copy_of(entry).is_some() => {
                return replace(assembly, &cause);
            }
            answer => answer?,
        };
        if let Ok(Answer::Object(object)) = answer {
            return assembly.add_remote(whole, &object.batches, &Aborts::new(object.aborted));
        }
        if let Ok(Answer::Footer(footer)) = self.ask(Task::ReadFooter(*entry)).await? {
            let aborts = Aborts::new(footer.aborted());
            let blocks = if assembly.copy_of(entry).is_some() { &[] } else { footer.blocks() };
            for block in blocks {
                let (task, end) = (Task::ReadBlocks(*entry, vec![*block]), block.end().0);
                match batches_of(self.ask(task.clone()).await?) {
                    Ok(batches) => assembly.add_remote(
                        Segment { end, ..self.segment(entry, task) },
                        &batches,
                        &aborts,
                    )?,
                    Err(_) => assembly.fill(end, Some(&aborts))?,
                }
            }
            assembly.fill(entry.end.0, Some(&aborts))?;
        }
        replace(assembly, &whole.with_damage(&batches_of(answer).err().unwrap_or_default()))
    }
}
