//! What the journal of an earlier process has, and how it gets back into the segments.

use super::format::{Decoded, SegmentPosition};
use super::overlay::Overlay;
use super::saved::JournalFault;
use super::{open_segment, remove};
use crate::dir::{PartitionKey, topic_in, uses_sync_fs};
use crate::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::durable::{read_small, remove_if_there};
use crate::names::{FileKind, JOURNAL, PartitionName, Stage, path};
use base::{EndOffset, TopicId, Uuid, hit, planted};
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::sync::Arc;
use wire::record::BatchHeader;

/// The content of a journal. It is empty if there is none.
#[derive(Debug, Default)]
pub(crate) struct Journaled {
    /// By the directory of the partition, the base offset and the topic.
    segments: BTreeMap<(String, i64, TopicId), Vec<Run>>,
    /// Blocks are missing, so segments may get holes.
    is_damaged: bool,
}

/// Consecutive bytes of a segment. The runs of a segment are in order, and do not touch each other.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) position: u64,
    pub(super) bytes: Vec<u8>,
}

impl Run {
    pub(super) const fn end(&self) -> u64 {
        self.position + self.bytes.len() as u64
    }

    /// The offset after its last batch.
    fn end_offset(&self) -> Option<EndOffset> {
        let mut rest = self.bytes.as_slice();
        let headers = std::iter::from_fn(|| {
            let header = BatchHeader::decode(rest).ok()?;
            rest = rest.get(usize::try_from(header.total_bytes()).ok()?..)?;
            Some(header)
        });
        headers.last().map(|header| header.end_offset())
    }
}

impl Journaled {
    /// Changes nothing.
    pub(crate) fn read(disk: &dyn Disk) -> Result<Self, DiskError> {
        let file = read_small(disk, JOURNAL)?.unwrap_or_default();
        let mut segments = BTreeMap::<_, Vec<Run>>::new();
        let decoded = Decoded::new(&file);
        let is_damaged = decoded.is_damaged;
        for (SegmentPosition { dir, topic, base, position }, bytes) in decoded.entries() {
            let runs = segments.entry((dir.to_owned(), base, topic)).or_default();
            match runs.last_mut() {
                // A round that was postponed is repeated from the same position.
                Some(run) if (run.position..=run.end()).contains(&position) => {
                    run.bytes.truncate(usize::try_from(position - run.position).unwrap_or(usize::MAX));
                    run.bytes.extend_from_slice(bytes);
                }
                Some(_) | None => runs.push(Run { position, bytes: bytes.to_vec() }),
            }
        }
        Ok(Self { segments, is_damaged })
    }

    pub(crate) const fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// How far logs were durable, if the journal is damaged. Their flush points have to be raised before a replay, or a hole would
    /// pass for a torn end.
    pub(crate) fn ends_after_damage(&self) -> impl Iterator<Item = (PartitionKey, EndOffset)> {
        self.segments.iter().filter(|_| self.is_damaged).filter_map(|((dir, _, topic), runs)| {
            let partition = PartitionName::parse(dir)?.partition();
            Some((PartitionKey { topic: *topic, partition }, runs.last()?.end_offset()?))
        })
    }

    /// Takes the entries of the partitions that were moved by hand from the directory of `other` to this one.
    pub(crate) fn adopt(&mut self, disk: &dyn Disk, other: (&mut Self, &dyn Disk)) -> Result<(), DiskError> {
        let (other, its_disk) = other;
        for key in other.segments.keys().cloned().collect::<Vec<_>>() {
            let (dir, _, topic) = &key;
            if topic_in(its_disk, dir)?.is_none() && topic_in(disk, dir)? == Some(*topic) {
                self.segments.extend(other.segments.remove_entry(&key));
            }
        }
        Ok(())
    }

    /// Writes the entries to their segments, flushes these, and removes the journal. One that cannot be replayed in full is saved
    /// instead. Can be repeated after a crash. Waits for the device.
    pub(crate) fn replay(&self, disk: &dyn Disk) -> Result<(), DiskError> {
        remove_if_there(disk, &format!("{JOURNAL}.tmp"))?;
        let has_orphans = self.write(disk)?;
        if self.is_damaged {
            JournalFault::Damaged.save(disk)?;
        } else if has_orphans {
            JournalFault::Orphaned.save(disk)?;
        }
        // Also if there is none: an earlier process may have ended before the removal was durable.
        remove(disk)
    }

    /// Writes the entries to their segments, and flushes these. True if the directory of a partition is missing.
    pub(crate) fn write(&self, disk: &dyn Disk) -> Result<bool, DiskError> {
        let mut has_orphans = false;
        let (is_flushed, mut needs_sync_fs) = (!planted!(B24), false);
        for ((dir, base, topic), runs) in &self.segments {
            let Some(file) = open_segment(disk, dir, *base, OpenMode::Write)? else {
                // The journal is drained before the node itself takes a directory away.
                has_orphans |= topic_in(disk, dir)?.is_none();
                continue;
            };
            // Also if the page cache has the bytes: after a failed flush, it may take them for written.
            for run in self.fitting(disk, (dir, *topic), &*file, runs)? {
                hit!(journal_replayed);
                file.write_at(&mut [IoSlice::new(&run.bytes)], run.position)?;
            }
            // Decided for each file, because this one may be the first on another file system.
            if uses_sync_fs(disk, self.segments.len()) {
                needs_sync_fs = true;
            } else if is_flushed {
                file.sync_data()?;
            }
        }
        if is_flushed && needs_sync_fs {
            disk.sync_fs()?;
        }
        Ok(has_orphans)
    }

    /// A segment as it will be after a replay, for reading.
    pub(crate) fn open(&self, disk: &dyn Disk, dir: &str, base: i64) -> Result<Arc<dyn DiskFile>, DiskError> {
        let mut file = disk.open(&path(dir, base, FileKind::Log, Stage::Live), OpenMode::Read)?;
        for ((_, _, topic), runs) in self.of(dir).filter(|((_, own, _), _)| *own == base) {
            let runs = self.fitting(disk, (dir, *topic), &*file, runs)?.to_vec();
            file = Arc::new(Overlay { file, runs });
        }
        Ok(file)
    }

    /// Whether a replay would change a segment of the partition in `dir`.
    pub(crate) fn changes(&self, disk: &dyn Disk, dir: &str) -> Result<bool, DiskError> {
        for ((_, base, topic), runs) in self.of(dir) {
            let Some(file) = open_segment(disk, dir, *base, OpenMode::Read)? else { continue };
            for run in self.fitting(disk, (dir, *topic), &*file, runs)? {
                let mut found = vec![0; run.bytes.len()];
                if file.read_at(&mut found, run.position)? < found.len() || found != run.bytes {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn of<'a>(&'a self, dir: &'a str) -> impl Iterator<Item = (&'a (String, i64, TopicId), &'a Vec<Run>)> {
        let first = (dir.to_owned(), i64::MIN, TopicId(Uuid::ZERO));
        self.segments.range(first..).take_while(move |((own, ..), _)| own == dir)
    }

    /// The runs that belong into `file`: none if its directory is that of another topic, and none behind a hole that the journal has
    /// not caused. A segment that lacks durable bytes is damaged, which its flush point shows.
    fn fitting<'r>(
        &self,
        disk: &dyn Disk,
        (dir, topic): (&str, TopicId),
        file: &dyn DiskFile,
        runs: &'r [Run],
    ) -> Result<&'r [Run], DiskError> {
        if topic_in(disk, dir)?.is_some_and(|found| found != topic) {
            return Ok(&[]);
        }
        // Bytes between two runs were flushed in the segment itself.
        let length = file.length()?;
        Ok(&runs[..runs.iter().take_while(|run| self.is_damaged || run.position <= length).count()])
    }
}
