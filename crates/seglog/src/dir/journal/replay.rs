//! What the journal of an earlier process has, and how it gets back into the segments.

use super::format::{self, Place};
use super::overlay::Overlay;
use super::{SYNC_FS_FILES, open_segment, remove};
use crate::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::durable::{read_small, remove_if_there};
use crate::names::{FileKind, JOURNAL, PARTITION_METADATA, Stage};
use crate::segment::path;
use crate::text::decode_partition_metadata;
use base::{TopicId, Uuid, hit, planted};
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::sync::Arc;

/// The content of a journal. It is empty if there is none.
#[derive(Debug, Default)]
pub(crate) struct Journaled {
    /// By the directory of the partition, the base offset and the topic.
    segments: BTreeMap<(String, i64, TopicId), Vec<Run>>,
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
}

impl Journaled {
    /// Changes nothing.
    pub(crate) fn read(disk: &dyn Disk) -> Result<Self, DiskError> {
        let file = read_small(disk, JOURNAL)?.unwrap_or_default();
        let mut segments = BTreeMap::<_, Vec<Run>>::new();
        for (Place { dir, topic, base, position }, bytes) in format::entries(&file) {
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
        Ok(Self { segments })
    }

    /// Writes the entries to their segments, flushes these, and removes the journal. Can be repeated after a crash. Waits for the
    /// device.
    pub(crate) fn replay(&self, disk: &dyn Disk) -> Result<(), DiskError> {
        remove_if_there(disk, &format!("{JOURNAL}.tmp"))?;
        let (is_flushed, are_many) = (!planted!(B24), self.segments.len() >= SYNC_FS_FILES);
        for ((dir, base, topic), runs) in &self.segments {
            let Some(file) = open_segment(disk, dir, *base, OpenMode::Write)? else { continue };
            // Also if the page cache has the bytes: after a failed flush, it may take them for written.
            for run in fitting(disk, (dir, *topic), &*file, runs)? {
                hit!(journal_replayed);
                file.write_at(&mut [IoSlice::new(&run.bytes)], run.position)?;
            }
            if is_flushed && !are_many {
                file.sync_data()?;
            }
        }
        if is_flushed && are_many {
            disk.sync_fs()?;
        }
        // Also if there is none: an earlier process may have ended before the removal was durable.
        remove(disk)
    }

    /// A segment as it will be after a replay, for reading.
    pub(crate) fn open(&self, disk: &dyn Disk, dir: &str, base: i64) -> Result<Arc<dyn DiskFile>, DiskError> {
        let mut file = disk.open(&path(dir, base, FileKind::Log, Stage::Live), OpenMode::Read)?;
        for ((_, _, topic), runs) in self.of(dir).filter(|((_, own, _), _)| *own == base) {
            let runs = fitting(disk, (dir, *topic), &*file, runs)?.to_vec();
            file = Arc::new(Overlay { file, runs });
        }
        Ok(file)
    }

    /// Whether a replay would change a segment of the partition in `dir`.
    pub(crate) fn changes(&self, disk: &dyn Disk, dir: &str) -> Result<bool, DiskError> {
        for ((_, base, topic), runs) in self.of(dir) {
            let Some(file) = open_segment(disk, dir, *base, OpenMode::Read)? else { continue };
            for run in fitting(disk, (dir, *topic), &*file, runs)? {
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
}

/// The runs that belong into `file`: none if its directory is that of another topic, and none behind a hole. A segment that lacks
/// durable bytes is damaged, which its flush point shows.
fn fitting<'r>(
    disk: &dyn Disk,
    (dir, topic): (&str, TopicId),
    file: &dyn DiskFile,
    runs: &'r [Run],
) -> Result<&'r [Run], DiskError> {
    let identity = read_small(disk, &format!("{dir}/{PARTITION_METADATA}"))?;
    if identity.and_then(|text| decode_partition_metadata(&text)).is_some_and(|found| found != topic) {
        return Ok(&[]);
    }
    // Bytes between two runs were flushed in the segment itself.
    let length = file.length()?;
    Ok(&runs[..runs.iter().take_while(|run| run.position <= length).count()])
}
