//! A data directory: its lock, identity, flush points and fence; shared by all logs in it.
//!
//! Kafka's files (`meta.properties`, the offset checkpoints, the clean-shutdown marker) are read and written
//! for Kafka's tools and for moving in and out; what recovery relies on are our own flush points.

mod arrivals;
mod canary;
mod fence;
mod foreign;
mod gaps;
mod journal;
mod partition;
mod points;
mod reserve;
mod retained;
mod retired;
mod round;
mod settle;
#[cfg(test)]
mod tests;
mod track;

pub use crate::disk::reserve_bytes;
pub(crate) use arrivals::StoredArrival;
pub use foreign::find_kafka_file;
pub(crate) use gaps::GapRule;
pub use journal::{JournalFault, JournalPlan, JournalSizes};
pub(crate) use journal::{Journaled, TAIL_BYTES_MAX, entry_bytes};
pub(crate) use partition::{FUTURE, marked_name, topic_in};
pub use partition::{RemoveDirJob, parse_retained};
pub(crate) use points::FlushPoints;
pub use points::{FlushPoint, Indexed, PartitionKey};
pub(crate) use reserve::Priority;
pub use reserve::full_below;
pub(crate) use round::Tail;
pub use round::{FlushJob, FlushOutcome, Flushed};
pub use track::{FlushKind, FlushNeed, FlushThreads, Track};

use crate::disk::{Consequence, Disk, DiskError, DiskErrorKind, DiskFile, OpenMode};
use crate::durable::{read_small, remove_if_there, seal, sync_parent, unseal, write_small};
use crate::names::{self, PartitionName};
use crate::text::{self, DirIdentity, Offsets};
use base::{EndOffset, planted};
use fence::Fence;
use reserve::Reserve;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

const FORMAT_MAGIC: [u8; 4] = *b"OTLD";
const FORMAT_VERSION: u32 = 1;
/// The format of a directory that may have a journal.
const FORMAT_VERSION_JOURNAL: u32 = 2;
/// In the format file of a directory that was Apache Kafka's.
const WAS_KAFKAS: u8 = 1;
/// Files to be flushed from which on the whole file system is flushed instead: measured, 200 files of 1 KiB cost
/// 25 ms one by one and 1.9 ms together.
const SYNC_FS_FILES: usize = 12;

/// An open data directory.
#[derive(Debug)]
pub struct LogDir {
    disk: Arc<dyn Disk>,
    boot: Box<str>,
    fence: Fence,
    threads: OnceLock<Arc<dyn FlushThreads>>,
    is_slow: AtomicBool,
    reserve: Reserve,
    producers: Arc<crate::producer::Tally>,
    retired: retired::Retired,
    points: Mutex<FlushPoints>,
    journal: Mutex<journal::Journal>,
    /// How far each log has been compacted.
    cleaned: Mutex<Offsets>,
    arrivals: Mutex<arrivals::ArrivalTimes>,
    imported: Imported,
    /// Apache Kafka has written here before.
    was_kafkas: bool,
    /// The same is true of another directory of the node, from which partitions may have moved here.
    is_beside_kafkas: AtomicBool,
    clean_broker_epoch: Option<i64>,
    was_clean: bool,
    identity: Option<DirIdentity>,
    /// Held until the directory is closed.
    _lock: Arc<dyn DiskFile>,
}

/// What the format file says.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Format {
    version: u32,
    /// Apache Kafka has written here before.
    pub(crate) was_kafkas: bool,
}

/// What Apache Kafka left in a directory that we open for the first time.
#[derive(Debug, Default)]
struct Imported {
    recovery_points: Offsets,
    start_offsets: Offsets,
}

/// Why a directory cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenDirError {
    /// Another process has it.
    #[error("the data directory is in use by another process")]
    Locked,
    /// A flush failed in this boot of the machine.
    #[error("a flush failed in this boot of the machine; reboot, or check the disk and remove 'fenced'")]
    Fenced,
    /// Written by a later version of this program.
    #[error("the data directory has format {version}, which this version does not know")]
    UnknownFormat {
        /// The version found.
        version: u32,
    },
    /// A small file is there and cannot be understood.
    #[error("'{file}' in the data directory is damaged")]
    Damaged {
        /// Its name.
        file: &'static str,
    },
    /// The disk failed.
    #[error(transparent)]
    Disk(DiskError),
}

impl LogDir {
    /// Opens the directory that is the root of `disk`, making it ours if it is new or Kafka's. `boot` names
    /// this boot of the machine. Waits for the device.
    ///
    /// # Errors
    /// Any [`OpenDirError`].
    pub fn open(disk: Arc<dyn Disk>, boot: &str) -> Result<Arc<Self>, OpenDirError> {
        let lock = disk.lock(names::LOCK)?;
        let format = check_format(&*disk)?;
        if fence::is_closed(&*disk, boot)? {
            return Err(OpenDirError::Fenced);
        }
        let identity = Self::read_identity(&*disk)?;
        let imported = if format.is_some() { Imported::default() } else { Imported::read(&*disk)? };
        let clean = consume_clean_shutdown(&*disk)?;
        if clean.is_none() && format.is_some() {
            // The last process may have ended between a rename and its flush.
            sync_parent(&*disk, names::FORMAT)?;
        }
        let points = FlushPoints::open(Arc::clone(&disk))?;
        // Flush points are recorded only after the format file is written.
        let has_lost_format = format.is_none() && !points.is_empty();
        let was_kafkas = format.map_or(identity.is_some() && !has_lost_format, |format| format.was_kafkas);
        let version = match format {
            Some(format) => format.version,
            None if has_lost_format && disk.list("")?.iter().any(|file| file.name == names::JOURNAL) => {
                FORMAT_VERSION_JOURNAL
            }
            None => FORMAT_VERSION,
        };
        // Damage here counts as nothing, which only means that more is compacted again.
        let cleaned = read_small(&*disk, names::CLEANER_OFFSETS)?;
        let cleaned = cleaned.and_then(|bytes| text::decode_offsets(&bytes)).unwrap_or_default();
        if format.is_none() {
            write_format(&*disk, version, was_kafkas)?;
        }
        let arrivals = arrivals::ArrivalTimes::open(&*disk, &points)?;
        let dir = Self {
            disk,
            boot: boot.into(),
            fence: Fence::default(),
            threads: OnceLock::new(),
            is_slow: AtomicBool::new(false),
            reserve: Reserve::default(),
            producers: Arc::default(),
            retired: retired::Retired::default(),
            points: Mutex::new(points),
            journal: Mutex::default(),
            cleaned: Mutex::new(cleaned),
            arrivals: Mutex::new(arrivals),
            imported,
            was_kafkas,
            is_beside_kafkas: AtomicBool::new(false),
            clean_broker_epoch: clean.flatten(),
            was_clean: clean.is_some(),
            identity,
            _lock: lock,
        };
        if version == FORMAT_VERSION_JOURNAL {
            let journal = Journaled::read(&*dir.disk)?;
            let raise = |(key, end)| dir.raise_point(key, EndOffset::ZERO, end);
            let raised = journal.ends_after_damage().try_for_each(raise);
            dir.fence_on_error(raised.and_then(|()| journal.replay(&*dir.disk)))?;
        }
        Ok(Arc::new(dir))
    }

    /// Keeps releases away that would ignore the journal. Waits for the device.
    fn require_journal_support(&self) -> Result<(), DiskError> {
        write_format(&*self.disk, FORMAT_VERSION_JOURNAL, self.was_kafkas)
    }

    /// Reads `meta.properties`, without locking or changing the directory.
    ///
    /// # Errors
    /// If the file is there and cannot be read.
    pub fn read_identity(disk: &dyn Disk) -> Result<Option<DirIdentity>, OpenDirError> {
        decode_if_there(disk, names::META_PROPERTIES, text::decode_identity)
    }

    /// The disk below.
    #[must_use]
    pub const fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// From now on, records leave [`reserve_bytes`] of the file system free.
    pub fn keep_reserve(&self) {
        self.reserve.keep();
    }

    /// Creates or refills the file that holds space for the time when another program fills the disk.
    pub fn hold_space(&self) {
        reserve::hold_space(&*self.disk);
    }

    /// The number of producers that the logs of this directory track.
    #[must_use]
    pub const fn producers(&self) -> &Arc<crate::producer::Tally> {
        &self.producers
    }

    /// Fails like a full disk if so many bytes would take more of the reserve than they may.
    pub(crate) fn admit(&self, path: &str, bytes: u64, priority: Priority) -> Result<(), DiskError> {
        self.reserve.admit(&*self.disk, path, bytes, priority)
    }

    /// The same for a partition, unless it has a directory already.
    pub(crate) fn admit_partition(&self, name: &PartitionName) -> Result<(), DiskError> {
        /// A directory and its small files take a block each.
        const BYTES: u64 = 32 << 10;
        let path = name.to_string();
        if !self.reserve.is_kept() || self.disk.length(&path).is_ok() {
            return Ok(());
        }
        self.admit(&path, BYTES, Priority::of(name).raised())
    }

    /// True if the last process shut down cleanly, with everything flushed.
    #[must_use]
    pub const fn was_clean(&self) -> bool {
        self.was_clean
    }

    /// The broker epoch at that clean shutdown (KIP-966).
    #[must_use]
    pub const fn clean_broker_epoch(&self) -> Option<i64> {
        self.clean_broker_epoch
    }

    /// The contents of `meta.properties` when the directory was opened.
    #[must_use]
    pub const fn identity(&self) -> Option<&DirIdentity> {
        self.identity.as_ref()
    }

    /// Writes `meta.properties`. Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn write_identity(&self, identity: &DirIdentity) -> Result<(), DiskError> {
        self.write_text(names::META_PROPERTIES, &text::encode_identity(identity))
    }

    /// The error that closed the directory, if any. To be checked before anything is acknowledged.
    #[must_use]
    pub fn fenced(&self) -> Option<&DiskError> {
        self.fence.cause()
    }

    /// # Errors
    /// The error that has fenced the directory.
    pub fn check_fence(&self) -> Result<(), DiskError> {
        self.fenced().map_or(Ok(()), |cause| Err(cause.clone()))
    }

    /// Closes the directory at once (rules B1, B2).
    pub fn fence(&self, cause: &DiskError) {
        self.fence.trip(&*self.disk, &self.boot, cause);
    }

    /// Closes the directory if its identity cannot be read from the device, so that the failure of an idle disk is noticed. Waits for
    /// the device.
    pub fn probe(&self) {
        let file = self.disk.open(names::META_PROPERTIES, OpenMode::Read).and_then(DiskFile::uncached);
        if let Err(error) = file.and_then(|file| file.read_at(&mut [0], 0))
            && !error.is_retriable()
        {
            self.fence(&error);
        }
    }

    /// The flush point of a partition, if there is one.
    #[must_use]
    pub fn flush_point(&self, key: PartitionKey, name: &PartitionName) -> Option<FlushPoint> {
        let imported = || {
            let start = self.imported.start_offsets.get(name).copied().unwrap_or(EndOffset::ZERO);
            let end = self.imported.recovery_points.get(name).copied()?;
            Some(FlushPoint { end, start, ..FlushPoint::default() })
        };
        self.points().get(key).or_else(imported)
    }

    /// True if Apache Kafka has written here: its cleaner leaves gaps where ours leaves none.
    pub(crate) const fn was_kafkas(&self) -> bool {
        self.was_kafkas
    }

    /// True if the flush point is one of ours and not Kafka's.
    pub(crate) fn is_recorded(&self, key: PartitionKey) -> bool {
        self.points().get(key).is_some()
    }

    /// Durably moves a log's start; data before it may be deleted afterwards (rule B15). Waits for the device.
    ///
    /// # Errors
    /// As the disk. The directory is fenced if that is the [`Consequence`] of the error.
    pub fn set_start(&self, key: PartitionKey, start: EndOffset) -> Result<(), DiskError> {
        let written = self.points().set_start(key, start);
        self.fence_on_error(written.and_then(|file| file.sync_data()))
    }

    /// Durably records that everything from `start` to `end` is durable. Waits for the device.
    pub(crate) fn raise_point(
        &self,
        key: PartitionKey,
        start: EndOffset,
        end: EndOffset,
    ) -> Result<(), DiskError> {
        let file = self.points().raise(key, start, end)?;
        file.sync_data()
    }

    /// Durably lowers a flush point before its log is cut or replaced (rule B8), and returns the log's new generation. Waits for the
    /// device.
    pub(crate) fn lower_point(&self, key: PartitionKey, point: FlushPoint) -> Result<u64, DiskError> {
        let lowered = self.points().lower(key, point);
        let generation = self.fence_on_error(lowered)?;
        if !planted!(B23) {
            self.drain_journal_of(key)?;
        }
        Ok(generation)
    }

    /// The high watermarks that were last written.
    ///
    /// # Errors
    /// [`OpenDirError::Damaged`], or as the disk.
    pub fn read_high_watermarks(&self) -> Result<Offsets, OpenDirError> {
        let read = decode_if_there(&*self.disk, names::HIGH_WATERMARKS, text::decode_offsets)?;
        Ok(read.unwrap_or_default())
    }

    /// Writes Kafka's `replication-offset-checkpoint`. Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn write_high_watermarks(&self, offsets: &Offsets) -> Result<(), DiskError> {
        self.write_text(names::HIGH_WATERMARKS, &text::encode_offsets(offsets))
    }

    /// How far a log has been compacted.
    pub(crate) fn cleaned(&self, name: &PartitionName) -> EndOffset {
        let cleaned = self.cleaned.lock().unwrap_or_else(PoisonError::into_inner);
        cleaned.get(name).copied().unwrap_or_default()
    }

    /// Notes how far a log has been compacted in Kafka's `cleaner-offset-checkpoint`. Waits for the device.
    pub(crate) fn note_cleaned(&self, name: &PartitionName, offset: EndOffset) -> Result<(), DiskError> {
        let mut cleaned = self.cleaned.lock().unwrap_or_else(PoisonError::into_inner);
        if cleaned.get(name).copied().unwrap_or_default() == offset {
            return Ok(());
        }
        cleaned.insert(name.clone(), offset);
        self.write_text(names::CLEANER_OFFSETS, &text::encode_offsets(&cleaned))
    }

    /// Says that everything is flushed: Kafka's recovery points and start offsets, then the marker with the
    /// broker's epoch. Only after all logs are loaded, flushed and closed (rule B5). Waits for the device.
    ///
    /// # Errors
    /// As the disk; the directory then counts as not cleanly closed.
    pub fn close(&self, ends: &Offsets, starts: &Offsets, broker_epoch: i64) -> Result<(), DiskError> {
        self.check_fence()?;
        self.close_journal()?;
        // What the last round reached is not recorded yet.
        self.flush_round(Vec::new())?;
        let purged = self.points().purge_deleted();
        self.fence_on_error(purged)?;
        self.write_text(names::RECOVERY_POINTS, &text::encode_offsets(ends))?;
        self.write_text(names::START_OFFSETS, &text::encode_offsets(starts))?;
        self.write_text(names::CLEAN_SHUTDOWN, &text::encode_clean_shutdown(broker_epoch))
    }

    /// Makes everything on the file system durable. After an error the directory is fenced.
    fn sync_fs(&self) -> Result<(), DiskError> {
        self.fence.sync_fs(&*self.disk, &self.boot)
    }

    pub(crate) fn points(&self) -> MutexGuard<'_, FlushPoints> {
        self.points.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the directory if that is the consequence of an error.
    ///
    /// # Errors
    /// That one.
    pub fn fence_on_error<T>(&self, result: Result<T, DiskError>) -> Result<T, DiskError> {
        if let Err(error) = &result
            && error.consequence() == Consequence::Fence
        {
            self.fence(error);
        }
        result
    }

    fn write_text(&self, name: &str, text: &str) -> Result<(), DiskError> {
        write_small(&*self.disk, name, text.as_bytes())
    }
}

impl Imported {
    fn read(disk: &dyn Disk) -> Result<Self, OpenDirError> {
        let read = |name| decode_if_there(disk, name, text::decode_offsets).map(Option::unwrap_or_default);
        Ok(Self {
            recovery_points: read(names::RECOVERY_POINTS)?,
            start_offsets: read(names::START_OFFSETS)?,
        })
    }
}

/// Whether so many files, all of which have been opened, are flushed with the whole file system.
fn uses_sync_fs(disk: &dyn Disk, files: usize) -> bool {
    files >= SYNC_FS_FILES && (disk.is_sync_fs_reliable() || planted!(B28))
}

fn decode_if_there<T>(
    disk: &dyn Disk,
    file: &'static str,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Option<T>, OpenDirError> {
    let Some(bytes) = read_small(disk, file)? else { return Ok(None) };
    if bytes.is_empty() {
        // Kafka makes its checkpoints empty and fills them later.
        return Ok(None);
    }
    decode(&bytes).map(Some).ok_or(OpenDirError::Damaged { file })
}

fn write_format(disk: &dyn Disk, version: u32, was_kafkas: bool) -> Result<(), DiskError> {
    let body: &[u8] = if was_kafkas { &[WAS_KAFKAS] } else { &[] };
    write_small(disk, names::FORMAT, &seal(FORMAT_MAGIC, version, body))
}

/// The directory's format, if it is ours already.
pub(crate) fn check_format(disk: &dyn Disk) -> Result<Option<Format>, OpenDirError> {
    let Some(sealed) = read_small(disk, names::FORMAT)? else { return Ok(None) };
    match unseal(FORMAT_MAGIC, &sealed) {
        Some((version @ (FORMAT_VERSION | FORMAT_VERSION_JOURNAL), body)) => {
            Ok(Some(Format { version, was_kafkas: body == [WAS_KAFKAS] }))
        }
        Some((version, _)) => Err(OpenDirError::UnknownFormat { version }),
        None => Err(OpenDirError::Damaged { file: names::FORMAT }),
    }
}

/// Removes the marker durably before anything is loaded: if loading ends in a crash, it must not be there.
/// `None` if there was none; the broker epoch in it may be missing.
fn consume_clean_shutdown(disk: &dyn Disk) -> Result<Option<Option<i64>>, DiskError> {
    let Some(marker) = read_small(disk, names::CLEAN_SHUTDOWN)? else { return Ok(None) };
    if !planted!(B5) {
        remove_if_there(disk, names::CLEAN_SHUTDOWN)?;
        sync_parent(disk, names::CLEAN_SHUTDOWN)?;
    }
    Ok(Some(text::decode_clean_shutdown(&marker)))
}

impl From<DiskError> for OpenDirError {
    fn from(error: DiskError) -> Self {
        if error.kind == DiskErrorKind::Locked { Self::Locked } else { Self::Disk(error) }
    }
}
