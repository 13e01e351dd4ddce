//! The metadata of a node that does not run, and its repair after entries of the log were lost.
//!
//! A repair writes a snapshot of all that can be read, and sets the log aside. The directories of partitions show what the lost
//! entries may have created or handed out.

use super::files::{read_snapshot, read_state, write_snapshot};
use super::{METADATA_TOPIC, StoreError, read_entry};
use base::{BrokerId, LeaderEpoch, PartitionIndex, ProducerId, TopicId};
use bytes::Bytes;
use cluster::config::ResourceKind;
use cluster::record_codec::decode_entry;
use cluster::{Delta, Image, PartitionState, Record, Resource};
use quorum::{EntryKind, Membership, SnapshotPoint};
use seglog::PartitionName;
use seglog::stopped::{Piece, StoppedDir, Verified, WholeBatch};
use std::collections::BTreeSet;
use wire::record::Batch;

/// By how much producer ids, and the epochs of leaders, skip ahead of all that is known.
const PRODUCER_ID_MARGIN: i64 = 1_000_000;
const EPOCH_MARGIN: i32 = 1_000;

/// The snapshot and the readable entries of the log, including those that may not be committed.
#[derive(Debug)]
pub struct StoppedMetadata {
    /// What they give.
    pub image: Image,
    /// The log.
    pub log: Verified,
    membership: Membership,
    term: u64,
    /// The topics that the log deletes.
    deleted: BTreeSet<TopicId>,
    /// The records so far of a decision that spans entries.
    open: Option<Vec<Record>>,
}

/// The metadata after a repair.
#[derive(Debug)]
pub struct MetadataRepair {
    /// The topics that only their directories show. Their settings are unknown, so they keep all records.
    pub adopted_topics: Vec<String>,
    /// The partitions that are added to known topics.
    pub adopted_partitions: Vec<String>,
    /// The first producer id that is handed out afterwards.
    pub next_producer_id: i64,
    image: Image,
    point: SnapshotPoint,
    log: Verified,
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
    /// If the snapshot or `quorum-state` is damaged, or the log has no directory.
    pub fn read(dir: &StoppedDir) -> Result<Self, StoreError> {
        let state = read_state(dir.disk())?.ok_or(StoreError::Damaged("quorum-state"))?;
        let (image, point) = read_snapshot(dir.disk())?;
        let name = PartitionName::new(METADATA_TOPIC, PartitionIndex(0))
            .ok_or(StoreError::Damaged(METADATA_TOPIC))?;
        let mut entries = Vec::new();
        let log = dir.verify(&name, |piece| match piece {
            Piece::Batch(batch) if batch.header.base_offset.cast_unsigned() < point.index => {}
            Piece::Batch(batch) => entries.push(Self::records(&batch)),
            // A decision whose end may be lost must not take in the entries after it.
            Piece::Loss(_) => entries.push(Ok(vec![Record::End])),
        });
        let log = log.map_err(|error| StoreError::Scan(error.to_string()))?;
        let later =
            state.membership.filter(|(index, _)| *index > point.index).map(|(_, membership)| membership);
        let (membership, term) = (later.unwrap_or(point.membership), state.hard_state.term.max(point.term));
        let mut metadata = Self { image, log, membership, term, deleted: BTreeSet::new(), open: None };
        for records in entries {
            records?.into_iter().for_each(|record| metadata.replay(record));
        }
        Ok(metadata)
    }

    /// Those of an entry of the log.
    ///
    /// # Errors
    /// If a later release has written it.
    pub fn records(batch: &WholeBatch<'_>) -> Result<Vec<Record>, StoreError> {
        let bytes = batch.read()?;
        let entry = read_entry(&Batch::parse(&bytes).map_err(|error| StoreError::Scan(error.to_string()))?)?;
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

    /// Whether the quorum has no other member. Otherwise the others have the metadata, and a repair would contradict them.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.membership.members().count() == 1 && self.image.brokers().count() <= 1
    }

    /// What a repair of a node that [is alone](Self::is_alone) gives. `logs` are all of its partitions.
    #[must_use]
    pub fn plan(mut self, node: BrokerId, logs: &[Verified]) -> MetadataRepair {
        let (mut adopted_topics, mut adopted_partitions) = (Vec::new(), Vec::new());
        let on_disk: BTreeSet<TopicId> = logs.iter().filter_map(|log| log.topic).collect();
        for (log, id) in logs.iter().filter_map(|log| Some((log, log.topic?))) {
            let name = log.name.topic();
            // A known topic without a directory may be an earlier one with this name, whose deletion is lost.
            let is_known = self.image.topic(name).is_some_and(|topic| on_disk.contains(&topic.id));
            if !is_known && !self.deleted.contains(&id) {
                self.adopt(name, id);
                adopted_topics.push(name.to_owned());
            }
            let Some(count) = self.image.topic_by_id(id).map(|topic| topic.partitions.len()) else {
                continue;
            };
            for index in i32::try_from(count).unwrap_or(i32::MAX)..=log.name.partition().0 {
                let (index, state) = (PartitionIndex(index), PartitionState::new(vec![node]));
                self.apply(&Record::Partition { topic: id, index, state });
                adopted_partitions.extend(
                    (!adopted_topics.iter().any(|own| own == name)).then(|| format!("{name}-{index}")),
                );
            }
        }
        self.skip_epochs(logs);
        let Self { mut image, log, membership, term, .. } = self;
        let used = logs.iter().map(|log| log.producer_id).fold(image.next_producer_id.0, i64::max);
        image.next_producer_id = ProducerId(used.saturating_add(PRODUCER_ID_MARGIN));
        (image.index, image.term) = (image.index.max(log.offsets.end.cast_unsigned()), term);
        let point = SnapshotPoint { index: image.index, term, membership, seal: Bytes::new() };
        MetadataRepair {
            adopted_topics,
            adopted_partitions,
            next_producer_id: image.next_producer_id.0,
            image,
            point,
            log,
        }
    }

    fn adopt(&mut self, name: &str, id: TopicId) {
        self.apply(&Record::Topic { name: name.into(), id, implicit_factor: true, restored_from: None });
        let is_state =
            [cluster::OFFSETS_TOPIC, cluster::TRANSACTIONS_TOPIC, cluster::SCHEMAS_TOPIC].contains(&name);
        let settings: &[_] = match is_state {
            true => &[("cleanup.policy", "compact")],
            false => &[("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")],
        };
        for (key, value) in settings {
            if self.image.overrides(ResourceKind::Topic, name).is_none_or(|set| !set.contains_key(*key)) {
                let resource = Resource { kind: ResourceKind::Topic, name: name.into() };
                self.apply(&Record::Config { resource, key: (*key).into(), value: Some((*value).into()) });
            }
        }
    }

    fn skip_epochs(&mut self, logs: &[Verified]) {
        for (log, topic) in logs.iter().filter_map(|log| Some((log, log.topic?))) {
            let index = log.name.partition();
            let Some(old) = self.image.topic_by_id(topic).and_then(|topic| topic.partition(index)) else {
                continue;
            };
            let leader_epoch = LeaderEpoch(old.leader_epoch.0.max(log.epoch).saturating_add(EPOCH_MARGIN));
            let partition_epoch = old.partition_epoch.saturating_add(EPOCH_MARGIN);
            let state = PartitionState { leader_epoch, partition_epoch, ..old.clone() };
            self.apply(&Record::Partition { topic, index, state });
        }
    }
}

impl MetadataRepair {
    /// Writes the snapshot, and then sets the log aside. Waits for the device.
    ///
    /// # Errors
    /// As the disk. It can then be planned and applied again.
    pub fn apply(self, dir: &mut StoppedDir) -> Result<(), StoreError> {
        let failed = |error: seglog::stopped::StoppedError| StoreError::Scan(error.to_string());
        dir.require_writable().map_err(failed)?;
        write_snapshot(dir.disk(), &self.image, self.point)?;
        dir.set_aside(&self.log).map_err(failed)
    }
}
