//! Opens partitions: recovers their logs and makes what was recovered durable, all of it at once.

use crate::directories::{Deletion, Directories, Found, Placer};
use crate::node::shared::Shared;
use crate::owner::effects::{Level, LogLine};
use base::{Now, PartitionIndex, TopicId, Uuid, hit};
use cluster::Image;
use replica::Opening;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::{Log, LogDamage, OpenLogError, PartitionName, Truncation, Unsettled};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Topics that are known to be deleted, each with its deletion if the files stay for a while.
pub(crate) type Deletions = BTreeMap<TopicId, Option<Arc<Deletion>>>;

/// Partitions to open.
#[derive(Debug)]
pub struct OpenPartitions {
    /// The number of the job.
    pub(crate) number: u64,
    pub(crate) partitions: Vec<Wanted>,
    pub(crate) removed: Deletions,
    /// The metadata, unless they are from before the last start: a topic that they lack does not exist.
    pub(crate) current: Option<Image>,
    /// The ids of the log directories that take new replicas.
    pub(crate) allowed: Vec<Uuid>,
    pub(crate) now: Now,
}

/// A partition to open.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    /// The job finds its directory, and with that its high watermark.
    pub(crate) opening: Opening,
    /// Other brokers hold all that is committed and this one does not count as one of them: if its files are damaged it
    /// may begin with none.
    pub(crate) is_replaceable: bool,
    /// The deleted topic whose files it begins with, if the node has them.
    pub(crate) restored_from: Option<TopicId>,
    /// It is restored, and counts as having the records: it must not begin without files.
    pub(crate) needs_files: bool,
}

/// The result of [`OpenPartitions`].
#[derive(Debug)]
pub struct OpenedPartitions {
    pub(crate) number: u64,
    pub(crate) logs: Vec<(Opening, Result<Log, OpenLogError>)>,
    /// Partitions whose damaged files were put aside for deletion.
    pub(crate) replaced: Vec<(TopicId, PartitionIndex)>,
    /// Directories that had a name which was needed.
    pub(crate) removals: Vec<RemoveDirJob>,
    pub(crate) lines: Vec<LogLine>,
}

/// A job while it runs.
struct Opener<'a> {
    job: &'a OpenPartitions,
    directories: &'a Directories,
    placer: Placer<'a>,
    opened: OpenedPartitions,
}

impl OpenPartitions {
    /// Opens them. Waits for the devices.
    pub(crate) fn run(self, shared: &Shared) -> OpenedPartitions {
        let (directories, (logs, replaced, removals, lines)) = (&shared.directories, Default::default());
        let opened = OpenedPartitions { number: self.number, logs, replaced, removals, lines };
        let mut opener =
            Opener { job: &self, directories, placer: directories.placer(&self.allowed), opened };
        let mut located = Vec::new();
        for wanted in &self.partitions {
            let Opening { name, index, .. } = &wanted.opening;
            let name = PartitionName::new(name, *index).ok_or(OpenLogError::Fenced);
            match name.and_then(|name| Ok((opener.locate(wanted, &name)?, name))) {
                Ok((dir, name)) => {
                    let high_watermark = shared.data_dir.high_watermark(dir, &name);
                    located.push((
                        wanted,
                        name,
                        Opening { dir: dir.clone(), high_watermark, ..wanted.opening.clone() },
                    ));
                }
                Err(error) => opener.opened.logs.push((wanted.opening.clone(), Err(error))),
            }
        }
        if let Err(error) = directories.save_catalog() {
            opener
                .opened
                .logs
                .extend(located.drain(..).map(|(.., opening)| (opening, Err(error.clone().into()))));
        }
        while let Some(dir) = located.first().map(|(.., opening)| opening.dir.clone()) {
            opener.open_in(&dir, located.extract_if(.., |(.., opening)| Arc::ptr_eq(&opening.dir, &dir)));
        }
        opener.opened
    }
}

impl<'a> Opener<'a> {
    /// The log directory of a partition.
    fn locate(&mut self, wanted: &Wanted, name: &PartitionName) -> Result<&'a Arc<LogDir>, OpenLogError> {
        let (directories, key) = (self.directories, (wanted.opening.topic, wanted.opening.index));
        if let Some(deleted) = wanted.restored_from {
            directories.restore(deleted, (name, key.0), |dir| self.make_way(dir, name, deleted))?;
        } else if !directories.has_catalog() {
            return Ok(directories.first());
        }
        let found = match (directories.find(key, name)?, wanted.restored_from) {
            (Found::New, Some(deleted)) => directories.restore_in_place(deleted, (name, key.0))?,
            (found, _) => found,
        };
        let dir = match found {
            Found::In(dir) => dir,
            Found::Expected(_) | Found::New if wanted.needs_files => {
                return Err(OpenLogError::Damaged(LogDamage::Missing));
            }
            Found::Lost(_) if !wanted.is_replaceable => {
                return Err(OpenLogError::Damaged(LogDamage::Missing));
            }
            Found::Expected(dir) | Found::Lost(Some(dir)) => dir,
            Found::Lost(None) | Found::New => self.placer.place(key),
        };
        directories.assign(key, dir);
        Ok(dir)
    }

    /// Frees the name for the files of a deleted partition.
    fn make_way(
        &mut self,
        dir: &Arc<LogDir>,
        name: &PartitionName,
        deleted: TopicId,
    ) -> Result<(), OpenLogError> {
        match Log::topic_of(dir, name)? {
            Some(found) if !self.free(dir, name, found) => Err(OpenLogError::WrongTopic { found }),
            None if dir.has_dir(&name.to_string())? => Ok(dir.set_aside(&name.to_string(), deleted)?),
            Some(_) | None => Ok(()),
        }
    }

    fn open_in<'w>(
        &mut self,
        dir: &Arc<LogDir>,
        partitions: impl Iterator<Item = (&'w Wanted, PartitionName, Opening)>,
    ) {
        let (mut openings, mut logs) = (Vec::new(), Vec::new());
        for (wanted, name, opening) in partitions {
            match self.recover(&opening, &name, wanted.is_replaceable) {
                Ok(log) => {
                    self.opened.lines.extend(log.report().truncation.map(|cut| truncation_line(&name, cut)));
                    openings.push((opening, name, wanted.is_replaceable));
                    logs.push(log);
                }
                Err(error) => {
                    if let OpenLogError::Disk(error) = &error {
                        self.directories.fail_on(dir, error);
                    }
                    self.opened.logs.push((opening, Err(error)));
                }
            }
        }
        for ((opening, name, is_replaceable), log) in openings.into_iter().zip(dir.settle(logs)) {
            let log = log.and_then(|log| match opening.cut(log, self.job.now) {
                Err(OpenLogError::Damaged(damage))
                    if is_replaceable && self.replace(&opening, &name, &damage) =>
                {
                    dir.settle(vec![opening.recover(self.job.now)?]).remove(0)
                }
                cut => cut,
            });
            self.opened.logs.push((opening, log));
        }
    }

    /// Recovers a partition's log. A directory of another topic with the same name is moved if that is safe.
    fn recover(
        &mut self,
        opening: &Opening,
        name: &PartitionName,
        is_replaceable: bool,
    ) -> Result<Unsettled, OpenLogError> {
        let recovered = opening.recover(self.job.now);
        let is_free = match &recovered {
            Err(OpenLogError::WrongTopic { found }) => self.free(&opening.dir, name, *found),
            Err(OpenLogError::Damaged(damage)) if is_replaceable => self.replace(opening, name, damage),
            Ok(_) | Err(_) => false,
        };
        if is_free { opening.recover(self.job.now) } else { recovered }
    }

    /// Sets the files of a damaged replica aside. False if that cannot be done now.
    fn replace(&mut self, opening: &Opening, name: &PartitionName, damage: &seglog::LogDamage) -> bool {
        hit!(damaged_replica_replaced);
        let text =
            format!("Replica {name} is damaged and is copied again from the replicas in sync: {damage}");
        self.opened.lines.push(LogLine { level: Level::Warn, text });
        self.opened.replaced.push((opening.topic, opening.index));
        let replaced = self.directories.replace((&opening.dir, name, opening.topic));
        replaced.map(|removal| self.opened.removals.extend(removal)).is_ok()
    }

    /// Frees the name of a partition that the directory of another topic uses. That directory is deleted only if its
    /// topic is known to be deleted (rule B11). A node that was down for long may get a snapshot instead of the
    /// deletion, and a snapshot does not name deleted topics; the directory is then set aside for the operator. False
    /// if the name is still in use.
    fn free(&mut self, dir: &Arc<LogDir>, name: &PartitionName, found: TopicId) -> bool {
        if let Some(deletion) = self.job.removed.get(&found) {
            hit!(deleted_directory_moved);
            return self.discard((dir, name, found), deletion.as_deref());
        }
        if self.job.current.as_ref().is_none_or(|image| image.topic_by_id(found).is_some()) {
            return false;
        }
        hit!(unknown_directory_moved);
        let text =
            format!("The directory {name} belongs to topic {found}, which does not exist: it is set aside");
        self.opened.lines.push(LogLine { level: Level::Warn, text });
        dir.set_aside(&name.to_string(), found).is_ok()
    }

    /// Gives a directory the name of a deleted one. False if that cannot be done now.
    fn discard(
        &mut self,
        place: (&Arc<LogDir>, &PartitionName, TopicId),
        deletion: Option<&Deletion>,
    ) -> bool {
        self.directories
            .take_away(place, deletion, None)
            .map(|removal| self.opened.removals.extend(removal))
            .is_ok()
    }
}

fn truncation_line(name: &PartitionName, Truncation { end, cause, is_torn, .. }: Truncation) -> LogLine {
    let text = format!("Replica {name} is truncated to offset {end}, past its flush point: {cause}");
    if is_torn {
        return LogLine { level: Level::Info, text };
    }
    let text = format!(
        "{text}. Unless the machine has lost power, that is corruption, and acknowledged records may be lost"
    );
    LogLine { level: Level::Warn, text }
}
