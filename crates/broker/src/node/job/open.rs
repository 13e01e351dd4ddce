//! Opens partitions: recovers their logs and makes what was recovered durable, all of it at once.

use crate::node::effects::{Level, LogLine};
use base::{Now, PartitionIndex, TopicId, hit};
use cluster::Image;
use replica::Opening;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::{Log, OpenLogError, PartitionName, Unsettled};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Partitions to open.
#[derive(Debug)]
pub struct OpenPartitions {
    /// The number of the job.
    pub(crate) number: u64,
    pub(crate) partitions: Vec<Wanted>,
    /// Topics that are known to be deleted.
    pub(crate) removed: BTreeSet<TopicId>,
    /// The metadata, unless they are from before the last start: a topic that they lack does not exist.
    pub(crate) current: Option<Image>,
    pub(crate) now: Now,
}

/// A partition to open.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) opening: Opening,
    /// Other brokers hold all that is committed and this one does not count as one of them: if its files are damaged it
    /// may begin with none.
    pub(crate) is_replaceable: bool,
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

impl OpenPartitions {
    /// Opens them. Waits for the device.
    pub(crate) fn run(self, dir: &Arc<LogDir>) -> OpenedPartitions {
        let (replaced, removals, lines) = (Vec::new(), Vec::new(), Vec::new());
        let mut opened =
            OpenedPartitions { number: self.number, logs: Vec::new(), replaced, removals, lines };
        let (mut openings, mut logs) = (Vec::new(), Vec::new());
        for wanted in &self.partitions {
            let opening = wanted.opening.clone();
            // A new partition has files that are not flushed. If this fails, so does opening the next one.
            let _fenced = dir.flush_if_files_run_out();
            match self.recover(wanted, dir, &mut opened) {
                Ok(log) => {
                    openings.push(opening);
                    logs.push(log);
                }
                Err(error) => opened.logs.push((opening, Err(error))),
            }
        }
        let settled = openings.into_iter().zip(dir.settle(logs));
        opened.logs.extend(settled.map(|(opening, log)| {
            let log = log.and_then(|log| opening.cut(log, self.now));
            (opening, log)
        }));
        opened
    }

    /// Recovers a partition's log. A directory of another topic with the same name is moved if that is safe.
    fn recover(
        &self,
        wanted: &Wanted,
        dir: &Arc<LogDir>,
        opened: &mut OpenedPartitions,
    ) -> Result<Unsettled, OpenLogError> {
        let opening = &wanted.opening;
        let recovered = opening.recover(self.now);
        let Some(name) = PartitionName::new(&opening.name, opening.index) else { return recovered };
        let is_free = match &recovered {
            Err(OpenLogError::WrongTopic { found }) => self.free(&name, *found, dir, opened),
            Err(OpenLogError::Damaged(damage)) if wanted.is_replaceable => {
                hit!(damaged_replica_replaced);
                let text = format!(
                    "Replica {name} is damaged and is copied again from the replicas in sync: {damage}"
                );
                opened.lines.push(LogLine { level: Level::Warn, text });
                opened.replaced.push((opening.topic, opening.index));
                discard(&name, opening.topic, dir, opened)
            }
            Ok(_) | Err(_) => false,
        };
        if is_free { opening.recover(self.now) } else { recovered }
    }

    /// Frees the name of a partition that the directory of another topic uses. That directory is deleted only if its
    /// topic is known to be deleted (rule B11). A node that was down for long may get a snapshot instead of the
    /// deletion, and a snapshot does not name deleted topics; the directory is then set aside for the operator. False
    /// if the name is still in use.
    fn free(
        &self,
        name: &PartitionName,
        found: TopicId,
        dir: &Arc<LogDir>,
        opened: &mut OpenedPartitions,
    ) -> bool {
        if self.removed.contains(&found) {
            hit!(deleted_directory_moved);
            return discard(name, found, dir, opened);
        }
        if self.current.as_ref().is_none_or(|image| image.topic_by_id(found).is_some()) {
            return false;
        }
        hit!(unknown_directory_moved);
        let text =
            format!("The directory {name} belongs to topic {found}, which does not exist: it is set aside");
        opened.lines.push(LogLine { level: Level::Warn, text });
        dir.set_aside(&name.to_string(), found).is_ok()
    }
}

/// Gives a directory the name of a deleted one. False if that cannot be done now.
fn discard(name: &PartitionName, topic: TopicId, dir: &Arc<LogDir>, opened: &mut OpenedPartitions) -> bool {
    match dir.delete_partition(name, topic) {
        Ok(removal) => {
            opened.removals.push(removal);
            true
        }
        Err(_) => false,
    }
}
