//! The generations of a backup.
//!
//! A run writes segment files, then its manifest, and then replaces the index. Only that makes it a generation, so a run that
//! is killed leaves the earlier ones as they were. The index has the checksum of each manifest, and those have the checksum of
//! each segment file.

#[cfg(test)]
mod tests;

use crate::bucket::BucketRun;
use crate::directory;
use crate::error::{BackupError, Outcome};
use crate::index::{Index, unless_damaged};
use crate::layout::{self, INDEX, Kind};
use crate::location::Location;
use crate::manifest::{Manifest, Segment, Topic};
use crate::run::{Progress, Selection, listed};
use crate::sealed::damaged;
use crate::segment::{damage_of, overlap_at};
use base::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::PathBuf;

/// The size from which a run begins another file. A killed run loses at most that much per partition.
const FILE_BYTES: u64 = 128 << 20;
/// The same for an object, which is in memory until one request has written it.
const OBJECT_BYTES: u64 = 16 << 20;
const SPARED_NAMED_MAX: usize = 100;

/// A backup. In a directory, no run can change it while this exists, except the one that has opened it.
#[derive(Debug)]
pub struct Backup {
    location: Location,
    index: Index,
    _lock: Option<File>,
    /// If a run has opened it in a bucket.
    bucket_run: Option<BucketRun>,
    /// The files of the generations that its commit has dropped.
    released: BTreeSet<PathBuf>,
}

fn note_on_spared(names: &[String]) -> Option<String> {
    let run = names.iter().filter_map(|name| Some(layout::parse(name)?.1)).max()?;
    let rest = if names.len() > SPARED_NAMED_MAX {
        ", and others that the next run names once these are gone"
    } else {
        ""
    };
    Some(format!(
        "{} objects are kept although the index does not know them: {}{rest}. They may be generations that were lost with an index, or whose run was killed. Delete only the named objects if you do not need them. To restore from them, copy all objects with run numbers up to {run} to another prefix",
        names.len(),
        listed(names.iter().take(SPARED_NAMED_MAX))
    ))
}

impl Backup {
    /// Opens a backup for reading.
    ///
    /// # Errors
    /// If it is missing, not a backup, of a later format, or a directory that is being written.
    pub async fn open(location: Location) -> Outcome<Self> {
        let lock = match &location {
            Location::Directory(path) => directory::lock_shared(path)?,
            Location::Bucket(_) => None,
        };
        if let Some(index) = Index::read(&location).await? {
            return Ok(Self { location, index, _lock: lock, bucket_run: None, released: BTreeSet::new() });
        }
        Err(match &location {
            Location::Directory(path) if path.exists() => BackupError::Refused(format!(
                "{location} is not a backup: it has no file {INDEX}. `ottla storage import` reads the directories of a stopped broker"
            )),
            Location::Directory(_) => {
                BackupError::NotFound(format!("{location} does not exist: name the directory of a backup"))
            }
            Location::Bucket(_) => BackupError::NotFound(format!(
                "{location} has no object {INDEX}: name the prefix of a backup"
            )),
        })
    }

    /// Opens the backup of a cluster for a run. An empty or missing location becomes one, unless it is a dry run.
    pub(crate) async fn open_for(
        location: Location,
        cluster_id: &str,
        now: Timestamp,
        is_dry_run: bool,
    ) -> Outcome<Self> {
        let path = match &location {
            Location::Directory(path) => path,
            Location::Bucket(store) => {
                let (run, index) = BucketRun::begin(store, cluster_id, now, is_dry_run).await?;
                return Ok(Self {
                    location,
                    index,
                    _lock: None,
                    bucket_run: Some(run),
                    released: BTreeSet::new(),
                });
            }
        };
        // No lock is left in a directory that is refused.
        let index = Index::for_run(Index::read(&location).await?, &location, cluster_id).await?;
        if is_dry_run {
            return Ok(Self { location, index, _lock: None, bucket_run: None, released: BTreeSet::new() });
        }
        let (lock, found) = (directory::lock(path)?, Index::read(&location).await?);
        let is_new = found.is_none();
        let index = Index::for_run(found, &location, cluster_id).await?;
        if is_new {
            location.write(INDEX, &index, 0).await?;
        }
        Ok(Self { location, index, _lock: Some(lock), bucket_run: None, released: BTreeSet::new() })
    }

    /// A warning if its index is missing, or lacks a complete generation in a bucket.
    pub async fn doubt_about_index(&self) -> Option<String> {
        if self.index.is_rebuilt || self.location.store().is_none() {
            return self.lost_index();
        }
        let index = self.location.shown(INDEX);
        match self.location.names().await {
            Ok(names) => self.index.later(&names).into_iter().max().map(|(number, _)| {
                format!("{index} lacks generation {number}. Unless a run is just adding that, the index is outdated, or a run was killed. To use the generation, delete the index")
            }),
            Err(error) => Some(format!("{index} may be outdated, which only a listing shows: {error}")),
        }
    }

    /// Without its index, nothing shows a generation that is gone or unlisted.
    pub(crate) fn lost_index(&self) -> Option<String> {
        self.index.is_rebuilt.then(|| {
            format!(
                "{} is missing, so the generations {} are taken from a listing, and the loss of another one would go unnoticed",
                self.location.shown(INDEX),
                listed(self.generations())
            )
        })
    }

    /// The numbers of its generations, in ascending order.
    #[must_use]
    pub fn generations(&self) -> Vec<u32> {
        self.index.generations.keys().copied().collect()
    }

    /// A generation, or the latest one.
    ///
    /// # Errors
    /// If there is none, or its manifest is damaged.
    pub async fn manifest(&self, generation: Option<u32>) -> Outcome<Manifest> {
        let (all, shown) = (&self.index.generations, &self.location);
        let Some(latest) = all.keys().next_back() else {
            return Err(BackupError::Damaged(format!(
                "no run of `ottla backup create` has finished in {shown}: run it again"
            )));
        };
        let number = generation.unwrap_or(*latest);
        let crc = all.get(&number).ok_or_else(|| {
            BackupError::NotFound(format!(
                "{shown} has no generation {number}: `ottla backup list` shows them"
            ))
        })?;
        let name = self.index.manifest_name(number);
        let path = self.location.shown(&name);
        match self.location.read(&name).await? {
            Some((found, manifest)) if found == *crc => self.located(manifest),
            Some(_) => Err(damaged(&path, "it belongs to another backup")),
            None => Err(damaged(&path, "it is missing")),
        }
    }

    /// Reads all files of some generations, and returns what is wrong with them.
    ///
    /// # Errors
    /// If a generation does not exist.
    pub async fn verify(&self, generations: &[u32], progress: &dyn Fn(Progress)) -> Outcome<Vec<String>> {
        let (mut damage, mut segments) = (Vec::new(), BTreeMap::new());
        for generation in generations {
            match self.manifest(Some(*generation)).await {
                Ok(manifest) => {
                    let partitions = manifest.topics.iter().flat_map(|topic| &topic.partitions);
                    let pairs = partitions.flat_map(|partition| partition.segments.array_windows());
                    let overlapping = pairs.filter(|[one, next]| next.base < one.end);
                    damage.extend(overlapping.map(|[_, next]| next.with_damage(&overlap_at(next.base))));
                    segments.extend(manifest.segments().map(|one| (one.path.clone(), one.clone())))
                }
                Err(BackupError::Damaged(text)) => damage.push(text),
                Err(other) => return Err(other),
            }
        }
        damage.extend(damage_of(segments.values().collect(), progress).await?);
        if !damage.is_empty() {
            self.require_kept(generations).await?;
        }
        Ok(damage)
    }

    /// Fails if a run has removed one of some generations since this was opened. That explains missing files in a bucket.
    ///
    /// # Errors
    /// [`BackupError::NotFound`], or if the store fails.
    pub async fn require_kept(&self, generations: &[u32]) -> Outcome {
        let Some(now) = Index::read(&self.location).await? else { return Ok(()) };
        generations.iter().find(|number| !now.generations.contains_key(number)).map_or(Ok(()), |number| {
            Err(BackupError::NotFound(format!(
                "`ottla backup create --keep` has removed generation {number} of {} meanwhile: run the command again, for a later generation",
                self.location
            )))
        })
    }

    /// Fails unless a generation has these topics, and names the latest one that has.
    ///
    /// # Errors
    /// [`BackupError::NotFound`].
    pub async fn require_topics(&self, manifest: &Manifest, topics: &BTreeSet<String>) -> Outcome {
        let has = |manifest: &Manifest, name: &str| manifest.topics.iter().any(|topic| topic.name == name);
        let Some(name) = topics.iter().find(|name| !has(manifest, name)) else { return Ok(()) };
        let other = self.latest(|other| has(other, name)).await?;
        let remedy = other.map_or("`ottla backup verify` lists the topics".to_owned(), |number| {
            format!("the latest one with it is --generation {number}")
        });
        Err(BackupError::NotFound(format!(
            "generation {} has no topic {name}; {remedy}",
            manifest.generation
        )))
    }

    /// Fails if a generation has only some topics, while another one has the whole cluster.
    ///
    /// # Errors
    /// [`BackupError::Refused`].
    pub async fn require_whole_cluster(&self, manifest: &Manifest) -> Outcome {
        let is_whole = |manifest: &Manifest| manifest.selection.topics.is_empty();
        let whole = if is_whole(manifest) { None } else { self.latest(is_whole).await? };
        whole.map_or(Ok(()), |number| {
            Err(BackupError::Refused(format!(
                "generation {0} has only some topics: choose --generation {0}, or --generation {number} for the whole cluster",
                manifest.generation
            )))
        })
    }

    /// The latest generation whose manifest is readable and fits.
    async fn latest(&self, fits: impl Fn(&Manifest) -> bool) -> Outcome<Option<u32>> {
        for number in self.generations().into_iter().rev() {
            if self.readable(number).await?.as_ref().is_some_and(&fits) {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    async fn readable(&self, generation: u32) -> Outcome<Option<Manifest>> {
        self.unless_damaged(self.manifest(Some(generation)).await)
    }

    /// `None` if one of its files is unreadable.
    pub(crate) fn unless_damaged<T>(&self, read: Outcome<T>) -> Outcome<Option<T>> {
        unless_damaged(&self.location, read)
    }

    /// The segment files that an interrupted run has finished.
    pub(crate) async fn unfinished(&self) -> Outcome<Option<Manifest>> {
        let name =
            self.bucket_run.as_ref().map_or_else(|| Some(layout::unfinished(0)), BucketRun::unfinished);
        let Some(name) = name else { return Ok(None) };
        let found = self.unless_damaged(self.location.read(&name).await)?.flatten();
        let manifest = found.and_then(|(_, manifest)| self.located(manifest).ok());
        Ok(manifest.filter(|manifest| manifest.generation == self.next_generation()))
    }

    pub(crate) async fn save_unfinished(&self, topics: Vec<Topic>) -> Outcome {
        if let Some(run) = &self.bucket_run {
            run.require_latest(&self.index).await?;
        }
        let manifest = Manifest { generation: self.next_generation(), topics, ..Manifest::default() };
        self.location.write(&layout::unfinished(self.run()), &manifest, self.index.run).await.map(drop)
    }

    pub(crate) fn next_generation(&self) -> u32 {
        self.index.next_generation()
    }

    /// The number in the names of new files.
    fn run(&self) -> u32 {
        self.bucket_run.as_ref().map_or(0, |run| run.number)
    }

    /// The folder with the segment files of a partition.
    pub(crate) fn partition_path(&self, topic: &str, index: usize) -> PathBuf {
        self.location.path(&layout::partition(topic, index))
    }

    /// An empty segment after `previous`.
    pub(crate) fn new_segment(&self, previous: Option<&Segment>, base: i64) -> Segment {
        self.bucket_run.iter().fold(Segment::after(previous, base), |segment, run| run.name(segment))
    }

    /// The size from which a run begins another segment.
    pub(crate) const fn segment_bytes(&self) -> u64 {
        if self.location.store().is_some() { OBJECT_BYTES } else { FILE_BYTES }
    }

    /// Whether the files of some segments are there, with the right sizes.
    pub(crate) async fn has_all(&self, segments: &[Segment]) -> Outcome<bool> {
        for segment in segments {
            let is_present = match &self.bucket_run {
                Some(run) => run.has(segment).await?,
                None => segment.path.metadata().is_ok_and(|file| file.len() == segment.bytes),
            };
            if !is_present {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The generations that have to go so that `keep` with a selection are left after the next one is added. One with an unreadable
    /// manifest counts for any selection.
    pub(crate) async fn surplus(&self, keep: u32, selection: &Selection) -> Outcome<Vec<u32>> {
        let (kept, mut all) = (usize::try_from(keep.saturating_sub(1)).unwrap_or(usize::MAX), Vec::new());
        for number in self.generations() {
            let manifest = self.readable(number).await?;
            all.extend(manifest.is_none_or(|manifest| manifest.selection == *selection).then_some(number));
        }
        all.truncate(all.len().saturating_sub(kept));
        Ok(all)
    }

    /// Adds a generation whose segment files are durable, and drops others in the same step.
    pub(crate) async fn commit(&mut self, manifest: &Manifest, dropped: &[u32]) -> Outcome {
        let (number, mut index) = (manifest.generation, self.index.clone());
        let mut released = BTreeSet::new();
        if let Some(run) = &self.bucket_run {
            for generation in dropped {
                let manifest = self.readable(*generation).await?.unwrap_or_default();
                released.extend(self.files(&index.manifest_name(*generation), &manifest));
            }
            run.require_segments(manifest, &index).await?;
            index.runs.insert(number, run.number);
        }
        let crc = self.location.write(&index.manifest_name(number), manifest, index.run).await?;
        index.generations.insert(number, crc);
        for by_generation in [&mut index.generations, &mut index.runs] {
            by_generation.retain(|number, _| !dropped.contains(number));
        }
        match &self.bucket_run {
            Some(run) => run.commit(&index, number).await?,
            None => drop(self.location.write(INDEX, &index, index.run).await?),
        }
        (self.index, self.released) = (index, released);
        Ok(())
    }

    /// The paths of a manifest and its segments.
    fn files(&self, name: &str, manifest: &Manifest) -> Vec<PathBuf> {
        manifest.segments().map(|segment| segment.path.clone()).chain([self.location.path(name)]).collect()
    }

    /// Removes the files that neither a generation nor an interrupted run needs. Removes nothing if a manifest is unreadable, or in
    /// a bucket before the commit: a later run may use what this one would remove. Returns a note on the objects that it spares.
    pub(crate) async fn remove_unused(&self) -> Outcome<Option<String>> {
        if self.bucket_run.is_some() && !self.index.runs.values().any(|run| *run == self.run()) {
            return Ok(None);
        }
        let mut used = BTreeSet::new();
        for generation in self.generations() {
            used.extend(
                self.files(&self.index.manifest_name(generation), &self.manifest(Some(generation)).await?),
            );
        }
        match (&self.location, &self.bucket_run) {
            (Location::Directory(root), _) => {
                used.extend(
                    self.unfinished().await?.iter().flat_map(|it| self.files(&layout::unfinished(0), it)),
                );
                directory::remove_unused(root, &used).map(|()| None)
            }
            (Location::Bucket(store), Some(run)) => {
                let (mut garbage, spared) = run.unused(&self.index, &used, &self.released).await?;
                // A generation that is kept shares segments with earlier ones.
                for name in
                    spared.iter().filter(|name| matches!(layout::parse(name), Some((Kind::Manifest(_), _))))
                {
                    let found = self.unless_damaged(self.location.read(name).await)?.flatten();
                    used.extend(
                        found
                            .and_then(|(_, it)| self.located(it).ok())
                            .iter()
                            .flat_map(|it| self.files(name, it)),
                    );
                }
                garbage.retain(|name| !used.contains(&self.location.path(name)));
                store.delete(garbage).await?;
                Ok(note_on_spared(&spared))
            }
            (Location::Bucket(_), None) => Ok(None),
        }
    }

    /// Gives the segments their paths, none of which may leave the backup.
    fn located(&self, mut manifest: Manifest) -> Outcome<Manifest> {
        for topic in &mut manifest.topics {
            if cluster::controller::check_topic_name(&topic.name).is_err() {
                return Err(damaged(
                    &self.location.shown(&self.index.manifest_name(manifest.generation)),
                    "it has an invalid topic name",
                ));
            }
            for (index, partition) in topic.partitions.iter_mut().enumerate() {
                let directory = self.partition_path(&topic.name, index);
                for segment in &mut partition.segments {
                    (segment.path, segment.store) =
                        (directory.join(segment.file_name()), self.location.store().cloned());
                }
            }
        }
        Ok(manifest)
    }
}
