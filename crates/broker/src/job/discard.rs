//! Takes a partition's directory away: its name is free at once, its files are removed by another job.

use crate::directories::{Deletion, Directories};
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
    pub(crate) files: Files,
    pub(crate) fate: Fate,
}

/// Whose files are meant.
#[derive(Clone, Debug)]
pub(crate) enum Files {
    /// Those of a partition that was open.
    Of(Arc<Replica>),
    /// Those in a log directory.
    In(Arc<LogDir>),
}

/// What becomes of them.
#[derive(Clone, Debug)]
pub(crate) enum Fate {
    /// The partition is to be opened anew from them.
    Reopen,
    /// They are removed at once.
    Remove,
    /// They stay until `file.delete.delay.ms` is over.
    Trash(Arc<Deletion>),
    /// They are damaged, and stay until the new copy is in sync.
    Replace,
    /// They stay until their objects have been read back from the store.
    Retain,
    /// The same, and the partition is opened anew with an empty log.
    StartOver,
    /// They are renamed for the operator.
    SetAside,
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
    pub(crate) fn run(self, directories: &Directories) -> Discarded {
        let (dir, end) = match &self.files {
            Files::Of(replica) => {
                replica.abandon();
                (replica.dir(), Some(replica.extent().1))
            }
            Files::In(dir) => (dir.clone(), None),
        };
        let place = (&dir, &self.name, self.topic);
        let outcome = match &self.fate {
            Fate::Reopen => Ok(None),
            Fate::Remove => directories.take_away(place, None, end),
            Fate::Trash(deletion) => directories.take_away(place, Some(deletion), end),
            Fate::Replace => directories.replace(place),
            Fate::Retain => directories.retain(place).map(|()| None),
            Fate::StartOver => directories.start_over(place).map(|()| None),
            Fate::SetAside => dir.set_aside(&self.name.to_string(), self.topic).map(|()| None),
        };
        let outcome = outcome.or_else(|error| {
            directories.fail_on(&dir, &error);
            let is_offline = dir.fenced().is_some() && !directories.is_first(&dir);
            // The directory may have been listed just before an earlier job renamed it.
            if is_offline || error.kind == DiskErrorKind::NotFound { Ok(None) } else { Err(error) }
        });
        Discarded { discard: self, outcome }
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
        let discard = Discard {
            name,
            topic: TopicId(base::Uuid([7; 16])),
            files: Files::In(dir.clone()),
            fate: Fate::Remove,
        };
        let directories = Directories::of_one(dir);
        let outcome = |discard: &Discard| discard.clone().run(&directories).outcome;
        assert!(matches!(outcome(&discard), Ok(Some(_))));
        assert!(matches!(outcome(&discard), Ok(None)));
    }
}
