//! Directories of tiered logs that are no longer replicas, and stay until their objects have been read back.

use super::{LogDir, PartitionKey, RemoveDirJob};
use crate::disk::{DiskError, OpenMode};
use crate::names::{FileKind, PartitionName, Stage, parse_segment_file};
use crate::scan::{HeaderScan, until_damage};
use crate::segment::path;
use base::{EndOffset, TopicId};
use std::ops::Range;
use std::sync::Arc;

const RETAINED: &str = "-retained";

impl LogDir {
    /// Like [`LogDir::delete_partition`], under a name that no start removes.
    ///
    /// # Errors
    /// As the disk.
    pub fn retain_partition(
        self: &Arc<Self>,
        name: &PartitionName,
        topic: TopicId,
    ) -> Result<RemoveDirJob, DiskError> {
        self.take_away(name, topic, RETAINED)
    }

    /// The directories that it has left.
    ///
    /// # Errors
    /// As the disk.
    pub fn retained_partitions(self: &Arc<Self>) -> Result<Vec<(PartitionKey, RemoveDirJob)>, DiskError> {
        self.marked_partitions(RETAINED)
    }
}

impl RemoveDirJob {
    /// The offsets of the directory's segments, without an end if the last one is corrupt. Reads the batch
    /// headers of that segment.
    ///
    /// # Errors
    /// As the disk.
    pub fn offsets(&self) -> Result<Range<EndOffset>, DiskError> {
        let disk = self.dir().disk();
        let entries = disk.list(self.path())?;
        let files = entries.iter().filter_map(|entry| parse_segment_file(&entry.name));
        let bases = files.filter_map(|(base, kind, stage)| {
            ((kind, stage) == (FileKind::Log, Stage::Live)).then_some(base)
        });
        let Some((first, last)) = bases.clone().min().zip(bases.max()) else { return Ok(Range::default()) };
        let file = disk.open(&path(self.path(), last, FileKind::Log, Stage::Live), OpenMode::Read)?;
        let length = file.length()?;
        let mut scan = HeaderScan::new(&*file, 0, length, last);
        while until_damage(scan.next())?.is_some() {}
        Ok(EndOffset(first)..EndOffset(if scan.position() < length { i64::MAX } else { scan.expected() }))
    }
}
