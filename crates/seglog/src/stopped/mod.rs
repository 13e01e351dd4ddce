//! The data directory of a node that does not run: its logs are read without being recovered, and can be repaired.

mod evidence;
mod journal;
mod lineage;
#[cfg(test)]
mod marker_tests;
mod markers;
mod overlap;
mod patch;
mod refill;
mod repair;
mod segment_file;
#[cfg(test)]
mod tests;
mod walk;

pub use lineage::Lineage;
pub use markers::{LostMarker, Spanning};
pub use refill::Refill;
pub use repair::Filling;
pub use walk::verify_segment;

use crate::dir::{
    FlushPoint, FlushPoints, Journaled, LogDir, OpenDirError, PartitionKey, check_format, topic_in,
};
use crate::disk::{Disk, DiskError, DiskFile};
use crate::durable::{read_small, write_small};
use crate::epochs::EpochCache;
use crate::names::{self, PartitionName};
use crate::scan::marker_of;
use crate::text::{self, DirIdentity};
use base::{EndOffset, LeaderEpoch, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock};
use wire::record::{Batch, BatchError, BatchHeader, EndTxn};

/// A data directory that no node uses. None can start on it while this exists.
#[derive(Debug)]
pub struct StoppedDir {
    disk: Arc<dyn Disk>,
    identity: DirIdentity,
    points: BTreeMap<PartitionKey, FlushPoint>,
    /// Reads see it until the first write replays it.
    journal: Mutex<Journaled>,
    was_kafkas: bool,
    uncompacted: OnceLock<BTreeSet<TopicId>>,
    _lock: Option<Arc<dyn DiskFile>>,
}

/// Why a directory or a log cannot be read or repaired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoppedError {
    /// No node of ours has written it.
    Foreign,
    /// It cannot be opened, or the disk has failed.
    Directory(OpenDirError),
    /// A compaction was interrupted, so the segments do not fit together.
    Compacting,
}

/// Whether a file is named as a segment of `ottla backup`, such as `00000000000000004200.0.log`. A log would ignore it.
#[must_use]
pub fn is_backup_segment(name: &str) -> bool {
    let numbers = name.strip_suffix(".log").and_then(|stem| stem.split_once('.'));
    numbers.is_some_and(|(base, copy)| base.parse::<u64>().is_ok() && copy.parse::<u64>().is_ok())
}

/// A batch with a valid checksum.
#[derive(Clone, Copy, Debug)]
pub struct WholeBatch<'a> {
    /// The base offset of its segment.
    pub segment: i64,
    /// Where it begins in that.
    pub position: u64,
    /// Its header.
    pub header: BatchHeader,
    file: &'a dyn DiskFile,
}

/// Durable records that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// Their offsets. In a compacted log, some may have had no record.
    pub offsets: Range<i64>,
    /// The bytes in their place. `None` if the log lacks them.
    pub damage: Option<DamagedBytes>,
    /// The leader epoch of the batch before them.
    epoch: i32,
    /// They are one whole batch, which has another leader epoch than this one.
    right_epoch: Option<LeaderEpoch>,
}

/// Bytes of a segment that are not batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedBytes {
    /// The base offset of the segment.
    pub segment: i64,
    /// Where they are in it.
    pub bytes: Range<u64>,
    /// What is wrong with the first batch.
    pub cause: BatchError,
}

/// Where a walk of a log begins.
#[derive(Clone, Copy, Debug)]
pub enum Begin {
    /// At the log start offset.
    AtStart,
    /// With the segment that has that offset.
    WithSegment,
    /// At this offset.
    At(i64),
}

/// What a walk of a log meets, in the order of the offsets.
#[derive(Clone, Copy, Debug)]
pub enum Piece<'a> {
    /// A batch.
    Batch(WholeBatch<'a>),
    /// Something else.
    Loss(&'a Loss),
}

/// What a walk of a whole log has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// The partition.
    pub name: PartitionName,
    /// Its topic, unless its directory has no readable `partition.metadata`.
    pub topic: Option<TopicId>,
    /// From the log start offset to the log end offset.
    pub offsets: Range<i64>,
    /// The bytes of its whole batches.
    pub bytes: u64,
    /// What cannot be read. The torn end that a crash leaves behind the flush point is not among it.
    pub losses: Vec<Loss>,
    /// Damage before the log start offset. It loses nothing, but a node that reads the segment from its beginning cannot pass it.
    pub deleted_damage: Vec<Loss>,
    /// The highest leader epoch of a batch.
    pub epoch: i32,
    /// The highest producer id of a batch, or -1.
    pub producer_id: i64,
    /// Whether a batch belongs to a transaction.
    pub has_transactions: bool,
    /// The end of the last batch in or before which compaction has removed records; zero without one.
    pub compacted_to: i64,
    /// The offsets from the first to the last whole batch of each leader epoch.
    pub epochs: Vec<(Range<i64>, i32)>,
    /// The last offset of the batch at the flush point, if it has another leader epoch than was recorded.
    pub diverged: Option<i64>,
    /// The segments with a gap that their gap index lacks.
    pub unindexed: BTreeSet<i64>,
}

impl StoppedDir {
    /// Locks the directory that is the root of `disk`, and changes nothing else.
    ///
    /// # Errors
    /// If it is in use, or not a data directory of this release.
    pub fn open(disk: Arc<dyn Disk>) -> Result<Self, StoppedError> {
        check_format(&*disk)?.ok_or(StoppedError::Foreign)?;
        let lock = disk.lock(names::LOCK)?;
        Ok(Self { _lock: Some(lock), ..Self::open_unlocked(disk)? })
    }

    /// The same for a caller that only reads, and has a lock of its own. It works on a read-only file system.
    ///
    /// # Errors
    /// If it is not a data directory of this release.
    pub fn open_unlocked(disk: Arc<dyn Disk>) -> Result<Self, StoppedError> {
        let was_kafkas = check_format(&*disk)?.ok_or(StoppedError::Foreign)?.was_kafkas;
        let identity = LogDir::read_identity(&*disk)?.ok_or(StoppedError::Foreign)?;
        let (journal, mut points) = (Journaled::read(&*disk)?, FlushPoints::read(&*disk)?);
        for (key, end) in journal.ends_after_damage() {
            let point = points.entry(key).or_default();
            *point = point.raised(EndOffset::ZERO, end).unwrap_or(*point);
        }
        let (journal, uncompacted) = (Mutex::new(journal), OnceLock::new());
        Ok(Self { points, journal, disk, identity, was_kafkas, uncompacted, _lock: None })
    }

    /// Names the topics that do not compact. A node refuses their logs if a gap covers the flush point, so later walks report that
    /// as damage. Only the first call counts.
    pub fn note_uncompacted(&self, topics: &BTreeSet<TopicId>) {
        self.uncompacted.get_or_init(|| topics.clone());
    }

    /// The disk below.
    #[must_use]
    pub fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    /// The contents of `meta.properties`.
    #[must_use]
    pub const fn identity(&self) -> &DirIdentity {
        &self.identity
    }

    /// The partitions that have a directory here.
    ///
    /// # Errors
    /// As the disk.
    pub fn partitions(&self) -> Result<Vec<PartitionName>, DiskError> {
        let dirs = self.disk.list("")?.into_iter().filter(|entry| entry.is_dir);
        Ok(dirs.filter_map(|entry| PartitionName::parse(&entry.name)).collect())
    }

    /// The offsets that were durable in a partition, whether or not it has a directory.
    #[must_use]
    pub fn durable(&self, key: PartitionKey) -> Range<i64> {
        self.points.get(&key).map_or(0..0, |point| point.start.0..point.end.0)
    }

    fn topic_of(&self, name: &PartitionName) -> Result<Option<TopicId>, DiskError> {
        topic_in(&*self.disk, &name.to_string())
    }

    /// Empty if the checkpoint is missing or malformed.
    fn epochs_of(&self, name: &PartitionName) -> Result<EpochCache, DiskError> {
        let checkpoint = read_small(&*self.disk, &format!("{name}/{}", names::LEADER_EPOCHS))?;
        Ok(EpochCache::new(checkpoint.as_deref().and_then(text::decode_epochs).unwrap_or_default()))
    }

    /// A repair writes what it has read, and after a failed flush that may not be what the device has.
    ///
    /// # Errors
    /// [`OpenDirError::Fenced`], or as the disk.
    pub fn require_writable(&self) -> Result<(), StoppedError> {
        read_small(&*self.disk, names::FENCED)?.map_or(Ok(()), |_| Err(OpenDirError::Fenced.into()))
    }
}

/// Puts back the marker of a clean shutdown, which opening a directory has removed. Only for a process that drops `dir` without
/// opening a log. Waits for the device.
///
/// # Errors
/// As the disk.
pub fn leave_clean(dir: &LogDir) -> Result<(), DiskError> {
    let Some(epoch) = dir.clean_broker_epoch() else { return Ok(()) };
    write_small(&**dir.disk(), names::CLEAN_SHUTDOWN, text::encode_clean_shutdown(epoch).as_bytes())
}

impl WholeBatch<'_> {
    /// All of its bytes.
    ///
    /// # Errors
    /// As the disk.
    pub fn read(&self) -> Result<Vec<u8>, DiskError> {
        let mut bytes = vec![0; usize::try_from(self.header.total_bytes()).unwrap_or(0)];
        self.file.read_at(&mut bytes, self.position).map(|_| bytes)
    }

    /// The outcome, if it is a transaction marker.
    ///
    /// # Errors
    /// As the disk.
    pub fn outcome(&self) -> Result<Option<EndTxn>, DiskError> {
        let bytes = self.header.attributes.is_control().then(|| self.read()).transpose()?;
        Ok(bytes.and_then(|bytes| Some(marker_of(&Batch::parse(&bytes).ok()?)?.end)))
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.offsets.end - self.offsets.start {
            ..=0 => f.write_str("no offset")?,
            1 => write!(f, "offset {}", self.offsets.start)?,
            2.. => write!(f, "offsets {} to {}", self.offsets.start, self.offsets.end - 1)?,
        }
        let Some(DamagedBytes { segment, bytes, cause }) = &self.damage else {
            return f.write_str(": missing");
        };
        let file = names::segment_file(*segment, names::FileKind::Log, names::Stage::Live);
        let cause = if self.right_epoch.is_some() {
            "corrupt leader epoch".to_owned()
        } else if matches!(cause, BatchError::OffsetsNotIncreasing { expected, found } if found > expected) {
            "corrupt base offset".to_owned()
        } else {
            cause.to_string()
        };
        write!(
            f,
            ": {} bytes at position {} of {file} are damaged ({cause})",
            bytes.end - bytes.start,
            bytes.start
        )
    }
}

impl From<OpenDirError> for StoppedError {
    fn from(error: OpenDirError) -> Self {
        Self::Directory(error)
    }
}

impl From<DiskError> for StoppedError {
    fn from(error: DiskError) -> Self {
        Self::Directory(error.into())
    }
}

impl fmt::Display for StoppedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Foreign => f.write_str("it is not the data directory of an Ottla node"),
            Self::Directory(error) => error.fmt(f),
            Self::Compacting => {
                f.write_str("a compaction was interrupted: start and stop the node, which completes it")
            }
        }
    }
}

impl std::error::Error for StoppedError {}
