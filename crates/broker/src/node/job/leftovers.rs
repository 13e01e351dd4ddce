//! Finds the directories of partitions that are not open here: what deletions and moves left behind while the node was down.

use crate::node::view::Replicas;
use base::TopicId;
use cluster::Image;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::disk::DiskError;
use seglog::{Log, PartitionName};
use std::sync::Arc;

/// A search of the data directory.
#[derive(Debug)]
pub struct FindLeftovers {
    /// The partitions that are open, which are not looked at.
    pub(crate) open: Replicas,
    pub(crate) image: Image,
}

/// What was found.
#[derive(Debug)]
pub struct Leftovers {
    /// Removals that were interrupted.
    pub(crate) removals: Vec<RemoveDirJob>,
    /// Other directories, and the topic that each says it belongs to.
    pub(crate) directories: Vec<(PartitionName, Option<TopicId>)>,
}

impl FindLeftovers {
    pub(crate) fn run(&self, dir: &Arc<LogDir>) -> Result<Leftovers, DiskError> {
        let removals = dir.deleted_partitions()?;
        let unknown = dir.partitions()?.into_iter().filter(|name| !self.is_open(name));
        let directories = unknown.map(|name| {
            // If it cannot be read, opening the partition will report why.
            let topic = Log::topic_of(dir, &name).ok().flatten();
            (name, topic)
        });
        Ok(Leftovers { removals, directories: directories.collect() })
    }

    fn is_open(&self, name: &PartitionName) -> bool {
        let topic = self.image.topic(name.topic());
        topic.is_some_and(|topic| self.open.contains_key(&(topic.id, name.partition())))
    }
}
