//! Finds the directories of partitions that are not open here: what deletions and moves left behind while the node was down.

use crate::directories::Directories;
use crate::node::view::Replicas;
use base::TopicId;
use cluster::Image;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::disk::DiskError;
use seglog::{Log, PartitionName};
use std::sync::Arc;

/// A search of the log directories.
#[derive(Debug)]
pub struct FindLeftovers {
    /// The partitions that are open, which are not looked at.
    pub(crate) open: Replicas,
    pub(crate) image: Box<Image>,
}

/// What was found.
#[derive(Debug, Default)]
pub struct Leftovers {
    /// Directories of deleted partitions, and copies of interrupted moves.
    pub(crate) removals: Vec<RemoveDirJob>,
    /// Other directories, and the topic that each says it belongs to.
    pub(crate) directories: Vec<(Arc<LogDir>, PartitionName, Option<TopicId>)>,
}

impl FindLeftovers {
    pub(crate) fn run(&self, directories: &Directories) -> Result<Leftovers, DiskError> {
        let mut found = Leftovers::default();
        for dir in directories.online() {
            match self.search(dir, &mut found).inspect_err(|error| directories.fail_on(dir, error)) {
                Err(_) if dir.fenced().is_some() && !directories.is_first(dir) => {}
                searched => searched?,
            }
        }
        Ok(found)
    }

    fn search(&self, dir: &Arc<LogDir>, found: &mut Leftovers) -> Result<(), DiskError> {
        found.removals.extend(dir.deleted_partitions()?);
        for name in dir.partitions()?.into_iter().filter(|name| !self.is_open(dir, name)) {
            // If it cannot be read, opening the partition will report why.
            let topic = Log::topic_of(dir, &name).ok().flatten();
            found.directories.push((dir.clone(), name, topic));
        }
        Ok(())
    }

    /// True if an open partition uses the directory of that name.
    pub(crate) fn is_open(&self, dir: &Arc<LogDir>, name: &PartitionName) -> bool {
        let replica =
            self.image.topic(name.topic()).and_then(|topic| self.open.get(&(topic.id, name.partition())));
        replica.is_some_and(|replica| Arc::ptr_eq(&replica.dir(), dir))
    }
}
