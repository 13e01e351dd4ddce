//! The directory of a backup: its index, the manifests of its generations, and its lock.
//!
//! A run writes segment files, then its manifest, and then replaces the index. Only that makes it a generation, so a run that
//! is killed leaves the earlier ones as they were. The index has the checksum of each manifest, and those have the checksum of
//! each segment file.

#[cfg(test)]
mod tests;

use crate::error::{BackupError, Outcome, at};
use crate::manifest::{Manifest, Segment, Topic};
use crate::run::Progress;
use crate::run::Selection;
use crate::segment::{damage_of, private, sync_parent};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use wire::record::crc32c;

/// The format that this release writes. It reads this one and all earlier ones.
pub(crate) const FORMAT: u32 = 1;
/// The name of the index, and the first word of it and of each manifest.
const INDEX: &str = "ottla-backup";
const LOCK: &str = "lock";
const TOPICS: &str = "topics";
/// The manifest with the finished segment files of a run that has not ended.
const UNFINISHED: &str = "unfinished";
const GENERATION: &str = "generation-";

/// A backup. No run can change it while this exists, except the one that has opened it.
#[derive(Debug)]
pub struct Backup {
    path: PathBuf,
    index: Index,
    /// A copy of the directory may lack the file.
    _lock: Option<File>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Index {
    cluster_id: String,
    /// The checksum of each manifest.
    generations: BTreeMap<u32, u32>,
}

impl Backup {
    /// Opens a backup for reading.
    ///
    /// # Errors
    /// If the directory is missing, not a backup, of a later format, or being written.
    pub fn open(path: &Path) -> Outcome<Self> {
        if !path.exists() {
            return Err(BackupError::NotFound(format!(
                "{} does not exist: name the directory of a backup",
                path.display()
            )));
        }
        let file = File::open(path.join(LOCK)).ok();
        file.iter().try_for_each(|file| locked(path, file.try_lock_shared()))?;
        let index = read_index(path)?.ok_or_else(|| {
            BackupError::Refused(format!(
                "{} is not a backup: it has no file {INDEX}. `ottla storage import` reads the directories of a stopped broker",
                path.display()
            ))
        })?;
        Ok(Self { path: path.to_owned(), index, _lock: file })
    }

    /// Opens the backup of a cluster for a run. An empty or missing directory becomes one, unless it is a dry run.
    pub(crate) fn open_for(path: &Path, cluster_id: &str, is_dry_run: bool) -> Outcome<Self> {
        if read_index(path)?.is_none() {
            require_empty(path)?;
        }
        let mut file = None;
        if !is_dry_run {
            create_directory(path)?;
            // A mount point may belong to another user. Everything in it is private all the same.
            let _not_the_owner = fs::set_permissions(path, fs::Permissions::from_mode(0o700));
            let lock = private().create(true).truncate(false).open(path.join(LOCK)).map_err(at(path))?;
            locked(path, lock.try_lock())?;
            file = Some(lock);
        }
        let found = read_index(path)?;
        let is_new = found.is_none();
        let index = found
            .unwrap_or_else(|| Index { cluster_id: cluster_id.to_owned(), generations: BTreeMap::new() });
        if index.cluster_id != cluster_id {
            return Err(BackupError::Refused(format!(
                "{} is a backup of the cluster {}, and this is the cluster {cluster_id}: use another directory",
                path.display(),
                index.cluster_id
            )));
        }
        if is_new && !is_dry_run {
            write_sealed(&path.join(INDEX), &index)?;
        }
        Ok(Self { path: path.to_owned(), index, _lock: file })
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
    pub fn manifest(&self, generation: Option<u32>) -> Outcome<Manifest> {
        let (all, shown) = (&self.index.generations, self.path.display());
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
        let path = self.manifest_path(number);
        match read_sealed(&path)? {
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
            match self.manifest(Some(*generation)) {
                Ok(manifest) => {
                    segments.extend(manifest.segments().map(|one| (one.path.clone(), one.clone())))
                }
                Err(BackupError::Damaged(text)) => damage.push(text),
                Err(other) => return Err(other),
            }
        }
        damage.extend(damage_of(segments.values().collect(), progress).await?);
        Ok(damage)
    }

    /// Fails unless a generation has these topics, and names the latest one that has.
    ///
    /// # Errors
    /// [`BackupError::NotFound`].
    pub fn require_topics(&self, manifest: &Manifest, topics: &BTreeSet<String>) -> Outcome {
        let has = |manifest: &Manifest, name: &str| manifest.topics.iter().any(|topic| topic.name == name);
        let Some(name) = topics.iter().find(|name| !has(manifest, name)) else { return Ok(()) };
        let mut others = self.generations().into_iter().rev();
        let other = others.find(|number| self.manifest(Some(*number)).is_ok_and(|other| has(&other, name)));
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
    pub fn require_whole_cluster(&self, manifest: &Manifest) -> Outcome {
        let is_whole = |manifest: &Manifest| manifest.selection.topics.is_empty();
        let mut others = self.generations().into_iter().rev().filter(|_| !is_whole(manifest));
        let whole = others.find(|number| self.manifest(Some(*number)).is_ok_and(|other| is_whole(&other)));
        whole.map_or(Ok(()), |number| {
            Err(BackupError::Refused(format!(
                "generation {0} has only some topics: choose --generation {0}, or --generation {number} for the whole cluster",
                manifest.generation
            )))
        })
    }

    /// The segment files that an interrupted run has finished.
    pub(crate) fn unfinished(&self) -> Option<Manifest> {
        let (_, manifest) = read_sealed::<Manifest>(&self.path.join(UNFINISHED)).ok()??;
        self.located(manifest).ok().filter(|manifest| manifest.generation == self.next_generation())
    }

    pub(crate) fn save_unfinished(&self, topics: Vec<Topic>) -> Outcome {
        let manifest = Manifest { generation: self.next_generation(), topics, ..Manifest::default() };
        write_sealed(&self.path.join(UNFINISHED), &manifest).map(drop)
    }

    pub(crate) fn next_generation(&self) -> u32 {
        self.index.generations.keys().next_back().map_or(1, |latest| latest.saturating_add(1))
    }

    /// The directory with the segment files of a partition.
    pub(crate) fn partition_path(&self, topic: &str, index: usize) -> PathBuf {
        self.path.join(TOPICS).join(format!("{topic}-{index}"))
    }

    /// The generations that have to go so that `keep` with a selection are left after the next one is added. One with an unreadable
    /// manifest counts for any selection.
    pub(crate) fn surplus(&self, keep: u32, selection: &Selection) -> Vec<u32> {
        let kept = usize::try_from(keep.saturating_sub(1)).unwrap_or(usize::MAX);
        let mut all = self.generations();
        all.retain(|number| {
            self.manifest(Some(*number)).ok().is_none_or(|manifest| manifest.selection == *selection)
        });
        all.truncate(all.len().saturating_sub(kept));
        all
    }

    /// Adds a generation whose segment files are durable, and drops others in the same step.
    pub(crate) fn commit(&mut self, manifest: &Manifest, dropped: &[u32]) -> Outcome {
        let crc = write_sealed(&self.manifest_path(manifest.generation), manifest)?;
        self.index.generations.retain(|number, _| !dropped.contains(number));
        self.index.generations.insert(manifest.generation, crc);
        write_sealed(&self.path.join(INDEX), &self.index).map(drop)
    }

    /// Removes the files that neither a generation nor an interrupted run needs. Removes nothing if a manifest is unreadable.
    pub(crate) fn remove_unused(&self) -> Outcome {
        let (mut used, unfinished) = (BTreeSet::new(), self.unfinished());
        for generation in self.generations() {
            used.extend(self.manifest(Some(generation))?.segments().map(|segment| segment.path.clone()));
            used.insert(self.manifest_path(generation));
        }
        if let Some(unfinished) = unfinished {
            used.extend(unfinished.segments().map(|segment| segment.path.clone()));
            used.insert(self.path.join(UNFINISHED));
        }
        let partitions = entries(&self.path.join(TOPICS))?;
        let mut own = entries(&self.path)?;
        own.retain(|path| name_of(path).starts_with(GENERATION) || name_of(path).starts_with(UNFINISHED));
        for partition in partitions.iter().filter(|path| path.is_dir()) {
            own.extend(entries(partition)?.into_iter().filter(|path| name_of(path).ends_with(".log")));
        }
        own.iter()
            .filter(|path| !used.contains(*path))
            .try_for_each(|path| fs::remove_file(path).map_err(at(path)))?;
        for partition in partitions {
            let _has_files = fs::remove_dir(partition);
        }
        Ok(())
    }

    fn manifest_path(&self, generation: u32) -> PathBuf {
        self.path.join(format!("{GENERATION}{generation:06}"))
    }

    /// Gives the segments their paths, none of which may leave the directory.
    fn located(&self, mut manifest: Manifest) -> Outcome<Manifest> {
        for topic in &mut manifest.topics {
            if cluster::controller::check_topic_name(&topic.name).is_err() {
                return Err(damaged(
                    &self.manifest_path(manifest.generation),
                    "it has an invalid topic name",
                ));
            }
            for (index, partition) in topic.partitions.iter_mut().enumerate() {
                let directory = self.partition_path(&topic.name, index);
                partition
                    .segments
                    .iter_mut()
                    .for_each(|segment: &mut Segment| segment.path = directory.join(segment.file_name()));
            }
        }
        Ok(manifest)
    }
}

/// Creates a directory and its missing parents durably, for their owner only.
pub(crate) fn create_directory(path: &Path) -> Outcome {
    let missing: Vec<&Path> =
        path.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(at(path))?;
    missing.into_iter().try_for_each(sync_parent)
}

fn locked(path: &Path, attempt: Result<(), TryLockError>) -> Outcome {
    attempt.map_err(|error| match error {
        TryLockError::WouldBlock => BackupError::Refused(format!(
            "{} is in use by another `ottla backup` command: wait until that has ended",
            path.display()
        )),
        TryLockError::Error(error) => at(&path.join(LOCK))(error),
    })
}

fn read_index(path: &Path) -> Outcome<Option<Index>> {
    match read_sealed(&path.join(INDEX))? {
        Some((_, index)) => Ok(Some(index)),
        None if path.is_dir() => rebuild_index(path),
        None => Ok(None),
    }
}

/// The index of a backup that has lost it. A manifest that is unreadable, or of another cluster than the first, counts as damaged.
fn rebuild_index(path: &Path) -> Outcome<Option<Index>> {
    let (mut cluster_id, mut generations) = (None, BTreeMap::new());
    for file in entries(path)? {
        let Some(number) = name_of(&file).strip_prefix(GENERATION).and_then(|number| number.parse().ok())
        else {
            continue;
        };
        let found = read_sealed::<Manifest>(&file).ok().flatten();
        let own = found.filter(|(_, manifest)| {
            *cluster_id.get_or_insert_with(|| manifest.cluster_id.clone()) == manifest.cluster_id
        });
        generations.insert(number, own.map_or(0, |(crc, _)| crc));
    }
    Ok(cluster_id.map(|cluster_id| Index { cluster_id, generations }))
}

/// A first run that is killed early may leave the lock and a temporary index.
fn require_empty(path: &Path) -> Outcome {
    let present = entries(path)?;
    let mut names = present.iter().map(|path| name_of(path));
    match names.find(|name| ![LOCK, "lost+found"].contains(name) && !name.starts_with(INDEX)) {
        Some(name) => Err(BackupError::Refused(format!(
            "{} is not a backup, and not empty: it has {}. Use a new directory",
            path.display(),
            name
        ))),
        None => Ok(()),
    }
}

/// The paths in a directory, in order. A missing one has none.
pub(crate) fn entries(directory: &Path) -> Outcome<Vec<PathBuf>> {
    let listed = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = match listed {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        other => other.map_err(at(directory))?,
    };
    paths.sort();
    Ok(paths)
}

pub(crate) fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Replaces a file durably by a line with the format and the checksum, followed by JSON. Returns the checksum.
fn write_sealed(path: &Path, content: &impl Serialize) -> Outcome<u32> {
    let mut json = serde_json::to_vec(content).map_err(|error| at(path)(error.into()))?;
    json.push(b'\n');
    let (crc, temporary) = (crc32c(&json), path.with_extension("tmp"));
    let write = || {
        let mut file = private().create(true).truncate(true).open(&temporary)?;
        file.write_all(format!("{INDEX} {FORMAT} {crc:08x}\n").as_bytes())?;
        file.write_all(&json)?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    write().map_err(at(path))?;
    sync_parent(path).map(|()| crc)
}

/// The checksum and the content of such a file. `None` if it does not exist.
fn read_sealed<T: DeserializeOwned>(path: &Path) -> Outcome<Option<(u32, T)>> {
    let bytes = match fs::read(path) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::IsADirectory
            ) =>
        {
            return Ok(None);
        }
        other => other.map_err(at(path))?,
    };
    let (head, json) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1));
    let head = String::from_utf8_lossy(head);
    let mut words = head.split_whitespace();
    let format = words.next().filter(|word| *word == INDEX).and_then(|_| words.next()?.parse::<u32>().ok());
    match format {
        Some(1..=FORMAT) => {}
        Some(0) | None => return Err(damaged(path, "it does not begin as the files of a backup do")),
        Some(later) => {
            return Err(BackupError::Refused(format!(
                "{} has the format {later}, and this release reads up to {FORMAT}: use a later release of ottla",
                path.display()
            )));
        }
    }
    let crc = crc32c(json);
    if words.next() != Some(&format!("{crc:08x}")) {
        return Err(damaged(path, "its checksum is wrong, so it was truncated or edited"));
    }
    serde_json::from_slice(json)
        .map(|content| Some((crc, content)))
        .map_err(|error| damaged(path, &error.to_string()))
}

fn damaged(path: &Path, cause: &str) -> BackupError {
    BackupError::Damaged(format!(
        "{} cannot be used: {cause}. Copy the file again, byte for byte",
        path.display()
    ))
}
