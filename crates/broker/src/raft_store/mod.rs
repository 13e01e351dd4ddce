//! The durable side of the quorum: entries in a log of their own, term and vote and snapshots in small files.
//!
//! Entry `index` lies at offset `index − 1`, one batch per entry, its term as the batch's leader epoch.

pub(crate) mod charter;
mod files;
mod removed;
mod split;
pub mod stopped;

use base::{EndOffset, LeaderEpoch, Now, PartitionIndex, Span, TopicId, Uuid, hit, planted};
use bytes::Bytes;
use cluster::Image;
use files::{
    State, parse_snapshot, read_piece, read_snapshot, read_state, seal_of, write_snapshot, write_state,
};
use quorum::{Entry, EntryKind, HardState, Membership, Persist, RaftId, SnapshotPoint};
use replica::scan::{ScanError, each_batch};
use seglog::dir::{Flushed, LogDir};
use seglog::disk::{Disk, DiskError};
use seglog::stopped::StoppedError;
use seglog::{AppendError, Log, LogConfig, OpenLogError, Origin, PartitionName};
use std::sync::{Arc, Mutex, PoisonError};
use wire::record::{Batch, BatchBuilder, BatchMeta, CheckedBatches, RecordFields, Records};

/// Kafka's name for the metadata log.
pub(crate) const METADATA_TOPIC: &str = "__cluster_metadata";
/// The id that Kafka gives to its topic.
const TOPIC_ID: TopicId = TopicId(Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]));
/// Why the metadata cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The log cannot be opened.
    #[error(transparent)]
    Open(OpenLogError),
    /// The log cannot be written.
    #[error(transparent)]
    Append(AppendError),
    /// The log cannot be read.
    #[error("{0}")]
    Scan(String),
    /// A small file cannot be read or written.
    #[error(transparent)]
    Disk(DiskError),
    /// A small file is damaged, or of a version that this program does not know.
    #[error("'{0}' is damaged or of a later version of this program")]
    Damaged(&'static str),
    /// Something was missing to flush the log: room on the disk, memory, open files.
    #[error("the metadata log cannot be flushed for want of disk space, memory or open files")]
    NotFlushed,
    /// The node has found its quorum without committed entries. This has the remedy.
    #[error("{0}")]
    Split(String),
}

impl StoreError {
    /// True when the disk is full or something else is missing: nothing is lost, and the same write may succeed later.
    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            Self::Append(error) => matches!(error, AppendError::Unavailable(_)),
            Self::Disk(error) | Self::Open(OpenLogError::Disk(error)) => error.is_retriable(),
            Self::NotFlushed => true,
            Self::Open(_) | Self::Scan(_) | Self::Damaged(_) | Self::Split(_) => false,
        }
    }
}

impl From<DiskError> for StoreError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

impl From<StoppedError> for StoreError {
    fn from(error: StoppedError) -> Self {
        Self::Scan(error.to_string())
    }
}

impl From<ScanError> for StoreError {
    fn from(error: ScanError) -> Self {
        Self::Scan(error.to_string())
    }
}

/// The quorum's disk. One job at a time uses it.
#[derive(Debug)]
pub struct RaftStore {
    dir: Arc<LogDir>,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    log: Log,
    state: State,
    /// The index of the snapshot on the disk.
    snapshot: u64,
    /// A snapshot that was fetched and is not in place yet.
    fetched: Option<Fetched>,
    /// The metadata of one that was put in place and not taken over yet.
    installed: Option<Image>,
}

/// A snapshot of another node's.
#[derive(Debug)]
struct Fetched {
    point: SnapshotPoint,
    file: Bytes,
    image: Image,
}

/// The stored state at the start of a node.
pub(crate) struct Stored {
    pub(crate) store: Arc<RaftStore>,
    pub(crate) start: quorum::Start,
    /// The metadata of the latest snapshot, or of an empty cluster.
    pub(crate) image: Image,
}

impl Stored {
    /// Whether the cluster has finalized its features, and `ottla.version` is below that of the previous release. Uncommitted
    /// entries count, because the commit index is unknown at a start.
    pub(crate) fn needs_migration(&self) -> bool {
        let entries = self.start.entries.iter().filter(|entry| entry.kind == quorum::EntryKind::Normal);
        let records = entries
            .filter_map(|entry| cluster::record_codec::decode_entry(entry.data.clone()).ok())
            .flatten();
        let mut levels = records.filter(|record| matches!(record, cluster::Record::FeatureLevel { .. }));
        let mut image = self.image.clone();
        while image.feature_level(cluster::controller::OTTLA_VERSION) < cluster::PREVIOUS_LEVEL {
            let Some(record) = levels.next() else { return image.features().next().is_some() };
            image.replay(&record, &mut cluster::Delta::default());
        }
        false
    }
}

impl RaftStore {
    /// Opens the quorum's files. An empty directory becomes a cluster of one node.
    pub(crate) fn open(
        dir: &Arc<LogDir>,
        (cluster_id, directory): (Uuid, Uuid),
        seed: u64,
        now: Now,
    ) -> Result<Stored, StoreError> {
        let state = match read_state(&**dir.disk())? {
            Some(state) => state,
            None => {
                let own = RaftId::of(directory);
                found(dir, cluster_id, own, Membership::of_voters([own]))?
            }
        };
        let (image, snapshot) = read_snapshot(&**dir.disk())?;
        split::check(&**dir.disk(), image.cluster_id)?;
        let mut log =
            Log::create(dir, &log_name()?, TOPIC_ID, log_config(), now).map_err(StoreError::Open)?;
        let entries = read_entries(&mut log, &snapshot)?;
        // What was written last before a crash may be the snapshot.
        let term = state.hard_state.term.max(snapshot.term);
        let covered = snapshot.index;
        let start = quorum::Start {
            id: state.id,
            seed,
            snapshot,
            hard_state: HardState { term, ..state.hard_state },
            membership: state.membership.clone(),
            entries,
        };
        let inner = Inner { log, state, snapshot: covered, fetched: None, installed: None };
        let store = Arc::new(Self { dir: dir.clone(), inner: Mutex::new(inner) });
        Ok(Stored { store, start, image })
    }

    /// Keeps the node out of this quorum from its next start on, and returns the reason for its exit. Waits for the device.
    pub(crate) fn note_split(&self, quorum: Uuid, evidence: &str) -> String {
        split::write(&**self.dir.disk(), quorum, evidence)
    }

    /// Makes a write of the quorum durable. Waits for the device.
    pub(crate) fn persist(&self, persist: &Persist) -> Result<(), StoreError> {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(hard_state) = persist.hard_state {
            let state = State { hard_state, ..inner.state.clone() };
            inner.replace_state(&self.dir, state)?;
        }
        if let Some(point) = &persist.snapshot {
            inner.install(&self.dir, point)?;
        }
        self.persist_entries(&mut inner, &persist.entries)?;
        // Its entry is durable: a membership never runs ahead of the log.
        if persist.membership.is_some() {
            let state = State { membership: persist.membership.clone(), ..inner.state.clone() };
            inner.replace_state(&self.dir, state)?;
        }
        Ok(())
    }

    fn persist_entries(&self, inner: &mut Inner, entries: &[Entry]) -> Result<(), StoreError> {
        let Some(first) = entries.first() else { return Ok(()) };
        removed::write_back(&mut inner.log)?;
        let position = offset_of(first.index);
        if position < inner.log.end() {
            inner.log.truncate_to(position, Now::default()).map_err(StoreError::Open)?;
        }
        for entry in entries {
            append(&mut inner.log, entry)?;
        }
        if planted!(B12) {
            return Ok(());
        }
        let Some(job) = inner.log.flush_job() else { return Ok(()) };
        let mut is_flushed = true;
        for outcome in self.dir.flush_round(vec![job])? {
            inner.log.flushed_to(&outcome);
            is_flushed &= outcome.flushed != Flushed::Postponed;
        }
        if is_flushed { Ok(()) } else { Err(StoreError::NotFlushed) }
    }

    /// Accepts the file of a snapshot from another node. False if it is not the one that was offered.
    pub(crate) fn take_file(&self, point: &SnapshotPoint, file: Bytes) -> bool {
        if seal_of(&file) != point.seal {
            return false;
        }
        let Some((image, found)) = parse_snapshot(&file) else { return false };
        if (found.index, found.term) != (point.index, point.term) {
            return false;
        }
        let fetched = Fetched { point: point.clone(), file, image };
        self.inner.lock().unwrap_or_else(PoisonError::into_inner).fetched = Some(fetched);
        true
    }

    /// The metadata of a fetched snapshot that is in place now.
    pub(crate) fn take_installed(&self) -> Option<Image> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner).installed.take()
    }

    /// The file of the latest snapshot from `position` on, and its size; `None` if it is not the one of this index and
    /// term any more.
    pub(crate) fn piece(
        &self,
        (index, term): (u64, u64),
        position: u64,
        bytes_max: usize,
    ) -> Result<Option<(u64, Bytes)>, StoreError> {
        read_piece(&self.dir, (index, term), position, bytes_max)
    }

    /// Writes a snapshot of the metadata as of `point`, after which the entries that it covers may go. Returns the
    /// point with its seal. Waits for the device.
    pub(crate) fn snapshot(&self, image: &Image, point: SnapshotPoint) -> Result<SnapshotPoint, StoreError> {
        // A later snapshot may have been fetched meanwhile, and the log continues from that one.
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        if point.index < inner.snapshot {
            hit!(own_snapshot_outdated);
            return Ok(point);
        }
        let point = write_snapshot(&**self.dir.disk(), image, point)?;
        inner.snapshot = point.index;
        let covered = match planted!(E2) {
            true => inner.log.end(),
            false => EndOffset(offset_of(point.index).0 + 1),
        };
        let job = inner
            .log
            .delete_records(covered, covered)
            .map_err(|error| StoreError::Scan(error.to_string()))?;
        drop(inner);
        if let Some(job) = job {
            job.run()?.run()?;
        }
        Ok(point)
    }
}

impl Inner {
    /// Puts a fetched snapshot in the place of everything before it. A crash in between leaves a log that does not follow
    /// it, which the next start lets go.
    fn install(&mut self, dir: &LogDir, point: &SnapshotPoint) -> Result<(), StoreError> {
        let is_it =
            |fetched: &&Fetched| (fetched.point.index, fetched.point.term) == (point.index, point.term);
        let Some(fetched) = self.fetched.as_ref().filter(is_it) else {
            return Err(StoreError::Scan(format!("the snapshot up to {} was not fetched", point.index)));
        };
        hit!(snapshot_installed);
        files::write_snapshot_file(&**dir.disk(), &fetched.file)?;
        self.snapshot = point.index;
        let after = EndOffset(offset_of(point.index).0 + 1);
        self.log.start_over_at(after, Now::default()).map_err(StoreError::Open)?;
        // Not before: what a full disk has refused is tried again.
        self.installed = self.fetched.take().map(|fetched| fetched.image);
        Ok(())
    }

    fn replace_state(&mut self, dir: &LogDir, state: State) -> Result<(), StoreError> {
        files::write_state(&**dir.disk(), &state)?;
        self.state = state;
        Ok(())
    }
}

/// True if the directory is a member's.
pub(crate) fn is_member(dir: &LogDir) -> Result<bool, StoreError> {
    Ok(read_state(&**dir.disk())?.is_some())
}

/// Refuses a directory that has lost its `quorum-state`: forming or joining a cluster would overwrite its snapshot. A new member
/// writes that file after the snapshot and before the log.
pub(crate) fn check_never_member(dir: &LogDir) -> Result<(), StoreError> {
    let disk = &**dir.disk();
    if dir.identity().is_some() && has_entry(disk, files::SNAPSHOT_FILE)? && has_log(disk)? {
        return Err(StoreError::Scan(format!("'{}' is missing", files::STATE_FILE)));
    }
    Ok(())
}

/// True if the directory has a metadata log.
pub(crate) fn has_log(disk: &dyn Disk) -> Result<bool, StoreError> {
    has_entry(disk, &log_name()?.to_string())
}

fn has_entry(disk: &dyn Disk, name: &str) -> Result<bool, StoreError> {
    Ok(disk.list("")?.iter().any(|entry| entry.name == name))
}

fn log_name() -> Result<PartitionName, StoreError> {
    PartitionName::new(METADATA_TOPIC, PartitionIndex(0)).ok_or(StoreError::Damaged(METADATA_TOPIC))
}

/// Creates a cluster: first a snapshot without metadata that names the founders, then the file that makes the directory
/// that of a member. Both are durable.
fn found(dir: &LogDir, cluster_id: Uuid, own: RaftId, founders: Membership) -> Result<State, StoreError> {
    let point = SnapshotPoint { index: 1, term: 1, membership: founders, seal: Bytes::new() };
    let hard_state = HardState { term: 1, ..HardState::default() };
    begin(dir, cluster_id, point, State { id: own, hard_state, membership: None })
}

/// Makes the directory that of a founder.
pub(crate) fn become_founder(
    dir: &LogDir,
    cluster_id: Uuid,
    own: RaftId,
    founders: Membership,
) -> Result<(), StoreError> {
    found(dir, cluster_id, own, founders).map(|_| ())
}

/// Makes the directory that of a member without metadata, which the leader will send.
pub(crate) fn become_member(dir: &LogDir, cluster_id: Uuid, own: RaftId) -> Result<(), StoreError> {
    let state = State { id: own, hard_state: HardState::default(), membership: None };
    begin(dir, cluster_id, SnapshotPoint::default(), state).map(|_| ())
}

fn begin(dir: &LogDir, cluster_id: Uuid, point: SnapshotPoint, state: State) -> Result<State, StoreError> {
    let mut image = Image::new(cluster_id);
    (image.index, image.term) = (point.index, point.term);
    write_snapshot(&**dir.disk(), &image, point)?;
    write_state(&**dir.disk(), &state)?;
    Ok(state)
}

/// Where an entry lies.
fn offset_of(index: u64) -> EndOffset {
    EndOffset(i64::try_from(index).unwrap_or(i64::MAX) - 1)
}

fn log_config() -> LogConfig {
    LogConfig {
        segment_bytes: 64 << 20,
        deletes: false,
        retention_time: None,
        segment_time: Span::MAX,
        ..LogConfig::default()
    }
}

fn append(log: &mut Log, entry: &Entry) -> Result<(), StoreError> {
    let mut batch = BatchBuilder::new(BatchMeta::default());
    let key = [entry.kind.code()];
    batch.push(&RecordFields { key: Some(&key), value: Some(&entry.data), ..RecordFields::default() });
    let bytes = batch.finish();
    let checked = CheckedBatches::from_broker(&bytes).map_err(|error| StoreError::Scan(error.to_string()))?;
    let term = LeaderEpoch(i32::try_from(entry.term).unwrap_or(i32::MAX));
    let appended = log.append(&checked, Origin::Broker, term, Now::default()).map_err(StoreError::Append)?;
    assert_eq!(appended.base.0, offset_of(entry.index).0, "an entry must lie where its index says");
    Ok(())
}

fn read_entries(log: &mut Log, snapshot: &SnapshotPoint) -> Result<Vec<Entry>, StoreError> {
    let mut entries = Vec::new();
    let from = EndOffset(offset_of(snapshot.index).0 + 1).max(log.start());
    if log.end() < from {
        // Everything in the log is covered by the snapshot, and the log was cut back by a crash: begin after it.
        log.start_over_at(from, Now::default()).map_err(StoreError::Open)?;
        return Ok(entries);
    }
    let end = log.end();
    each_batch(log, from, end, |batch| {
        entries.push(read_entry(batch)?);
        Ok(())
    })?;
    if entries.first().is_some_and(|first: &Entry| first.term < snapshot.term) {
        // A crash struck between a fetched snapshot and the end of the log that it replaces.
        hit!(log_before_a_fetched_snapshot);
        log.start_over_at(from, Now::default()).map_err(StoreError::Open)?;
        entries.clear();
    }
    Ok(entries)
}

fn read_entry(batch: &Batch<'_>) -> Result<Entry, ScanError> {
    let wrong = |text: &str| {
        ScanError::Content(format!("metadata entry at offset {}: {text}", batch.header().base_offset))
    };
    let record = Records::new(batch.payload(), batch.header().record_count).next();
    let record = record.and_then(Result::ok).ok_or_else(|| wrong("no record"))?;
    let kind = record
        .key
        .and_then(|key| EntryKind::from_code(*key.first()?))
        .ok_or_else(|| wrong("unknown kind"))?;
    Ok(Entry {
        index: u64::try_from(batch.header().base_offset + 1).map_err(|_| wrong("negative index"))?,
        term: u64::try_from(batch.header().partition_leader_epoch).map_err(|_| wrong("negative term"))?,
        kind,
        data: Bytes::copy_from_slice(record.value.unwrap_or_default()),
    })
}
