//! Takes a partition's directory away: its name is free at once, its files are removed by another job.

use base::TopicId;
use replica::Replica;
use seglog::PartitionName;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::disk::{DiskError, DiskErrorKind};
use std::sync::Arc;

/// A partition to remove from this node.
#[derive(Clone, Debug)]
pub struct Discard {
    pub(crate) name: PartitionName,
    pub(crate) topic: TopicId,
    /// The partition itself, if it was open.
    pub(crate) replica: Option<Arc<Replica>>,
    /// The partition is to be opened anew from the files that there are.
    pub(crate) keeps_files: bool,
}

/// The result of a [`Discard`].
#[derive(Debug)]
pub struct Discarded {
    pub(crate) discard: Discard,
    /// Removes the files, unless they are kept or have been taken away already.
    pub(crate) outcome: Result<Option<RemoveDirJob>, DiskError>,
}

impl Discard {
    /// Frees the name. Waits until no other job is at work in the directory.
    pub(crate) fn run(self, dir: &Arc<LogDir>) -> Discarded {
        if let Some(replica) = &self.replica {
            replica.abandon();
        }
        let outcome = if self.keeps_files { Ok(None) } else { self.delete(dir) };
        Discarded { discard: self, outcome }
    }

    fn delete(&self, dir: &Arc<LogDir>) -> Result<Option<RemoveDirJob>, DiskError> {
        match dir.delete_partition(&self.name, self.topic) {
            // The directory was listed just before an earlier job renamed it.
            Err(error) if error.kind == DiskErrorKind::NotFound => Ok(None),
            deleted => deleted.map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::PartitionIndex;
    use seglog::disk::{Disk, MemDisk};

    #[test]
    fn a_directory_that_was_found_twice_is_deleted_once() {
        let disk = MemDisk::new();
        let dir = LogDir::open(Arc::new(disk.clone()), "boot").unwrap();
        disk.create_dir("t-0").unwrap();
        let name = PartitionName::new("t", PartitionIndex(0)).unwrap();
        let discard =
            Discard { name, topic: TopicId(base::Uuid([7; 16])), replica: None, keeps_files: false };
        let outcome = |discard: &Discard| discard.clone().run(&dir).outcome;
        assert!(matches!(outcome(&discard), Ok(Some(_))));
        assert!(matches!(outcome(&discard), Ok(None)));
    }
}
