//! The metadata of a node that does not run: what can be read of them, their repair, and the recovery of a lost quorum.

mod recovery;
mod rejoin;
mod repair;

pub use recovery::{QuorumRecovery, RecoveredPartition, Recovery, RecoveryError};
pub use rejoin::Rejoin;
pub use repair::MetadataRepair;

use super::files::{SNAPSHOT_FILE, STATE_FILE, is_sealed, read_snapshot, read_state};
use super::{METADATA_TOPIC, StoreError, charter, has_log, log_name, read_entry, split};
use base::{BrokerId, TopicId, Uuid};
use cluster::record_codec::decode_entry;
use cluster::{Delta, Image, Record};
use quorum::lineage::LogPosition;
use quorum::{Entry, EntryKind, Membership, RaftId, SnapshotPoint};
use seglog::PartitionName;
use seglog::stopped::{Begin, Piece, StoppedDir, Verified, WholeBatch};
use std::collections::BTreeSet;
use wire::record::Batch;

/// The snapshot and the readable entries of the log, including those that may not be committed.
#[derive(Debug)]
pub struct StoppedMetadata {
    /// What they give. Its cluster id is zero if the snapshot is damaged.
    pub image: Image,
    /// The log. If the snapshot is damaged, it begins with the first entry of the cluster.
    pub log: Verified,
    /// Those of `quorum-state` and `metadata-snapshot` that are damaged or missing.
    pub damaged_files: Vec<&'static str>,
    /// Entries are lost that the snapshot does not cover. Other damage of the log is repaired like that of a partition.
    pub has_lost_entries: bool,
    /// The last entry.
    pub position: LogPosition,
    /// Why the node has left its quorum, if it has found that without committed entries.
    pub split: Option<String>,
    node: BrokerId,
    directory: Uuid,
    /// The latest one that can be read. It is empty if there is none.
    membership: Membership,
    /// The log changes the membership, and the result is lost with `quorum-state`.
    is_membership_outdated: bool,
    /// The highest term that the node has seen.
    term: u64,
    /// The topics that the log deletes.
    deleted: BTreeSet<TopicId>,
    /// The records so far of a decision that spans entries.
    open: Option<Vec<Record>>,
}

impl StoppedMetadata {
    /// The partition with the log.
    #[must_use]
    pub fn is_log(name: &PartitionName) -> bool {
        name.topic() == METADATA_TOPIC
    }

    /// Changes nothing.
    ///
    /// # Errors
    /// If a later release has written a file, or the log has no directory.
    pub fn read(dir: &StoppedDir) -> Result<Self, StoreError> {
        if !has_log(dir.disk())? {
            let why = "is missing. If the node has yet to join its cluster, start it";
            return Err(StoreError::Scan(format!("the directory {} {why}", log_name()?)));
        }
        let state = unless_damaged(dir, read_state(dir.disk()))?.flatten();
        let snapshot = unless_damaged(dir, read_snapshot(dir.disk()))?;
        let files = [(STATE_FILE, state.is_none()), (SNAPSHOT_FILE, snapshot.is_none())];
        // A start passes the deleted entries of the first segment, and fails if they are damaged.
        let begin = if snapshot.is_some() { Begin::WithSegment } else { Begin::At(1) };
        let (image, point) = snapshot.unwrap_or_else(|| first_snapshot(dir));
        let (log, entries) = entries_after(dir, &point, begin)?;
        let last = entries.iter().flatten().next_back().map_or(point.term, |entry| entry.term);
        // No checksum covers the term of an entry.
        let term = state.as_ref().map_or(last, |state| state.hard_state.term).max(point.term);
        let end = if entries.is_empty() { point.index } else { log.offsets.end.cast_unsigned() };
        let changes_members = entries.iter().flatten().any(|entry| entry.kind == EntryKind::Membership);
        let later = state.as_ref().and_then(|state| state.membership.clone());
        let mut metadata = Self {
            split: split::evidence(dir.disk(), image.cluster_id)?,
            image,
            log,
            damaged_files: files
                .iter()
                .filter(|(_, is_damaged)| *is_damaged)
                .map(|(file, _)| *file)
                .collect(),
            has_lost_entries: entries.contains(&None),
            position: LogPosition { term: last.clamp(point.term, term), index: end },
            node: BrokerId(dir.identity().node_id),
            directory: dir.identity().directory_id,
            membership: later
                .filter(|(index, _)| *index > point.index)
                .map_or(point.membership, |later| later.1),
            is_membership_outdated: state.is_none() && changes_members,
            term,
            deleted: BTreeSet::new(),
            open: None,
        };
        for entry in entries {
            // A decision whose end may be lost must not take in the entries after it.
            let records = entry.map_or(Ok(vec![Record::End]), Self::records_of)?;
            records.into_iter().for_each(|record| metadata.replay(record));
        }
        Ok(metadata)
    }

    /// Those of an entry of the log.
    ///
    /// # Errors
    /// If a later release has written it.
    pub fn records(batch: &WholeBatch<'_>) -> Result<Vec<Record>, StoreError> {
        Self::records_of(entry_of(batch)?)
    }

    fn records_of(entry: Entry) -> Result<Vec<Record>, StoreError> {
        if entry.kind == EntryKind::Membership || entry.data.is_empty() {
            return Ok(Vec::new());
        }
        decode_entry(entry.data).map_err(|error| StoreError::Scan(format!("entry {}: {error}", entry.index)))
    }

    fn replay(&mut self, record: Record) {
        match (record, &mut self.open) {
            (Record::Begin, open) => *open = Some(Vec::new()),
            (Record::Abort, open) => *open = None,
            (Record::End, open) => {
                open.take().unwrap_or_default().iter().for_each(|record| self.apply(record))
            }
            (record, Some(open)) => open.push(record),
            (record, None) => self.apply(&record),
        }
    }

    fn apply(&mut self, record: &Record) {
        // The deletion of an earlier topic with this name is lost.
        if let Record::Topic { name, .. } = record
            && let Some(id) = self.image.topic(name).map(|earlier| earlier.id)
        {
            self.apply(&Record::RemoveTopic { id });
        }
        if let Record::RemoveTopic { id } = record {
            self.deleted.insert(*id);
        }
        self.image.replay(record, &mut Delta::default());
    }

    /// Whether the metadata have to be written anew.
    #[must_use]
    pub const fn is_damaged(&self) -> bool {
        self.has_lost_entries || !self.damaged_files.is_empty()
    }

    /// Whether the quorum has no other member. Otherwise the others have the metadata, and a repair would contradict them.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.is_only_voter() && self.membership.learners.is_empty() && self.image.brokers().count() <= 1
    }

    /// Whether no other node can be the controller.
    #[must_use]
    pub fn is_only_voter(&self) -> bool {
        let Membership { voters, outgoing, .. } = &self.membership;
        *voters == [RaftId::of(self.directory)] && outgoing.is_empty() && !self.is_membership_outdated
    }

    /// The voters of the latest membership that can be read.
    #[must_use]
    pub fn voters(&self) -> Voters {
        Voters(self.membership.voters.clone())
    }
}

/// The voters of a quorum.
#[derive(Clone, Debug, Default)]
pub struct Voters(Vec<RaftId>);

impl Voters {
    /// Whether these are the ids of the metadata directories of most of them.
    #[must_use]
    pub fn is_majority(&self, directories: impl Iterator<Item = Uuid>) -> bool {
        let members = BTreeSet::from_iter(directories.map(RaftId::of));
        self.0.iter().filter(|voter| members.contains(voter)).count() * 2 > self.0.len()
    }
}

/// `None` for a small file that is damaged or missing.
fn unless_damaged<T>(dir: &StoppedDir, read: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match read {
        Err(StoreError::Damaged(file)) if !is_sealed(dir.disk(), file)? => Ok(None),
        other => other.map(Some),
    }
}

/// The snapshot with which a cluster begins. Only a node that has formed a cluster alone has no charter file.
fn first_snapshot(dir: &StoppedDir) -> (Image, SnapshotPoint) {
    let was_alone = matches!(charter::read(dir.disk()), Ok(None));
    let membership = Membership::of_voters(was_alone.then(|| RaftId::of(dir.identity().directory_id)));
    (Image::new(Uuid::ZERO), SnapshotPoint { index: 1, term: 1, membership, ..SnapshotPoint::default() })
}

/// The entries after a snapshot, and `None` for each run of lost ones.
fn entries_after(
    dir: &StoppedDir,
    point: &SnapshotPoint,
    begin: Begin,
) -> Result<(Verified, Vec<Option<Entry>>), StoreError> {
    let mut entries = Vec::new();
    let log = dir.verify_from(&log_name()?, begin, |piece| match piece {
        Piece::Batch(batch) if batch.header.base_offset.cast_unsigned() < point.index => {}
        // An earlier repair has put it in the place of damaged entries.
        Piece::Batch(batch) if batch.header.record_count == 0 => entries.push(Ok(None)),
        Piece::Batch(batch) => entries.push(entry_of(&batch).map(Some)),
        Piece::Loss(loss) if loss.offsets.end.cast_unsigned() <= point.index => {}
        Piece::Loss(_) => entries.push(Ok(None)),
    })?;
    let mut entries = entries.into_iter().collect::<Result<Vec<_>, _>>()?;
    // A crash has struck between a fetched snapshot and the end of the log that it replaces.
    let is_replaced = entries.iter().flatten().next().is_some_and(|first| first.term < point.term);
    if is_replaced && point.membership.members().count() > 1 {
        entries.clear();
    }
    Ok((log, entries))
}

fn entry_of(batch: &WholeBatch<'_>) -> Result<Entry, StoreError> {
    let bytes = batch.read()?;
    Ok(read_entry(&Batch::parse(&bytes).map_err(|error| StoreError::Scan(error.to_string()))?)?)
}
