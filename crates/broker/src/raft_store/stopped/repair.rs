//! Replaces the metadata of a stopped node by a snapshot in which it is the only member, and sets its log aside.
//!
//! Lost entries may have created partitions, and handed out producer ids and leader epochs. The directories of partitions show some
//! of that, and margins cover the rest.

use super::StoppedMetadata;
use crate::raft_store::StoreError;
use crate::raft_store::files::{SNAPSHOT_FILE, STATE_FILE, State, write_snapshot, write_state};
use base::{LeaderEpoch, PartitionIndex, ProducerId, Timestamp, TopicId, Uuid, planted};
use cluster::config::{
    EPOCH_MARGIN, PRODUCER_ID_FLOOR_KEY, PRODUCER_ID_MARGIN, ResourceKind, first_producer_id_at,
};
use cluster::controller::FEATURES;
use cluster::{Image, PartitionState, Record, Resource, Topic};
use quorum::{HardState, Membership, RaftId, SnapshotPoint};
use seglog::stopped::{StoppedDir, Verified};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The metadata after a repair.
#[derive(Debug)]
pub struct MetadataRepair {
    /// The topics that only their directories show. Their settings are unknown, so they keep all records.
    pub adopted_topics: Vec<String>,
    /// The partitions that are added to known topics.
    pub adopted_partitions: Vec<String>,
    /// The feature levels are lost, and are set to the highest of this release.
    pub finalizes_features: bool,
    /// The first producer id that is handed out afterwards.
    pub next_producer_id: i64,
    image: Image,
    point: SnapshotPoint,
    state: State,
    log: Verified,
}

/// The names of adopted topics, and of partitions that are added to other topics.
pub(super) type Adopted = (Vec<String>, Vec<String>);

impl StoppedMetadata {
    /// What a repair of a node that [is alone](Self::is_alone) gives. `logs` are all of its partitions. `random` is the id of the
    /// quorum if that is lost with the snapshot.
    #[must_use]
    pub fn plan(mut self, logs: &[Verified], random: Uuid, now: Timestamp) -> MetadataRepair {
        if self.image.cluster_id.is_zero() {
            self.image.cluster_id = random;
        }
        let adopted = self.adopt_all(logs);
        self.skip_ahead(logs, adopted, now)
    }

    /// Adds the partitions whose creation is lost. No other broker may have replicas of them: it would delete those.
    pub(super) fn adopt_all(&mut self, logs: &[Verified]) -> Adopted {
        let (mut adopted_topics, mut adopted_partitions) = (Vec::new(), Vec::new());
        let on_disk: BTreeSet<TopicId> = logs.iter().filter_map(|log| log.topic).collect();
        for (log, id) in logs.iter().filter_map(|log| Some((log, log.topic?))).filter(|_| !planted!(E21)) {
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
                let (index, state) = (PartitionIndex(index), PartitionState::new(vec![self.node]));
                self.apply(&Record::Partition { topic: id, index, state });
                adopted_partitions.extend(
                    (!adopted_topics.iter().any(|own| own == name)).then(|| format!("{name}-{index}")),
                );
            }
        }
        (adopted_topics, adopted_partitions)
    }

    fn adopt(&mut self, name: &str, id: TopicId) {
        let factor_source = cluster::FactorSource::of_new_topic(&self.image, true);
        self.apply(&Record::Topic { name: name.into(), id, factor_source, restored_from: None });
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

    /// Adds the margins, and makes this node the only member.
    pub(super) fn skip_ahead(
        mut self,
        logs: &[Verified],
        adopted: Adopted,
        now: Timestamp,
    ) -> MetadataRepair {
        self.skip_epochs(logs);
        cluster::controller::distrust_tiers(&self.image).iter().for_each(|record| self.apply(record));
        let finalizes_features = self.restore_features();
        self.skip_producer_ids(logs, now);
        let Self { mut image, log, position, directory, term, .. } = self;
        // The snapshot covers the whole log, so the node ignores a log that an interrupted run has left.
        (image.index, image.term) =
            (image.index.max(position.index).max(log.offsets.end.cast_unsigned()), position.term);
        let id = RaftId::of(directory);
        let membership = Membership::of_voters([id]);
        let hard_state = HardState { term: term.max(position.term), ..HardState::default() };
        MetadataRepair {
            adopted_topics: adopted.0,
            adopted_partitions: adopted.1,
            finalizes_features,
            next_producer_id: image.next_producer_id.0,
            state: State { id, hard_state, membership: Some((image.index, membership.clone())) },
            point: SnapshotPoint {
                index: image.index,
                term: image.term,
                membership,
                ..SnapshotPoint::default()
            },
            image,
            log,
        }
    }

    /// The stored data may need any level. The controller would not raise them, because a broker is registered already.
    fn restore_features(&mut self) -> bool {
        let are_lost = self.image.features().next().is_none();
        for (name, _, level) in FEATURES.iter().filter(|_| are_lost) {
            self.apply(&Record::FeatureLevel { name: (*name).to_owned(), level: *level });
        }
        are_lost
    }

    /// Transactional ids get new producer ids too, which makes a margin for producer epochs unnecessary.
    fn skip_producer_ids(&mut self, logs: &[Verified], now: Timestamp) {
        let used = logs
            .iter()
            .map(|log| log.producer_id)
            .fold(self.image.next_producer_id.0.max(first_producer_id_at(now)), i64::max);
        if !planted!(E16) {
            self.image.next_producer_id = ProducerId(used.saturating_add(PRODUCER_ID_MARGIN));
        }
        self.apply(&Record::Config {
            resource: Resource { kind: ResourceKind::Broker, name: "".into() },
            key: PRODUCER_ID_FLOOR_KEY.into(),
            value: Some(self.image.next_producer_id.0.to_string()),
        });
    }

    fn skip_epochs(&mut self, logs: &[Verified]) {
        let written: BTreeMap<_, _> =
            logs.iter().map(|log| ((log.topic, log.name.partition()), log.epoch)).collect();
        let margin = if planted!(E17) { 0 } else { EPOCH_MARGIN };
        self.change_partitions(|topic, index, old| {
            let written = written.get(&(Some(topic.id), index)).copied().unwrap_or(0);
            let leader_epoch = LeaderEpoch(old.leader_epoch.0.max(written).saturating_add(margin));
            PartitionState {
                leader_epoch,
                unclean_epoch: if old.unclean_epoch > old.leader_epoch {
                    leader_epoch
                } else {
                    old.unclean_epoch
                },
                partition_epoch: old.partition_epoch.saturating_add(margin),
                ..old.clone()
            }
        });
    }

    pub(super) fn change_partitions(
        &mut self,
        mut change: impl FnMut(&Arc<Topic>, PartitionIndex, &PartitionState) -> PartitionState,
    ) {
        for topic in self.image.clone().topics() {
            for (index, old) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                self.apply(&Record::Partition { topic: topic.id, index, state: change(topic, index, old) });
            }
        }
    }
}

impl MetadataRepair {
    /// Copies the old files aside, and writes the new ones. The snapshot comes first: with it the repair takes effect, and until
    /// then the node must keep its vote. Waits for the device.
    ///
    /// # Errors
    /// As the disk. It can then be planned and applied again.
    pub fn apply(self, dir: &mut StoppedDir) -> Result<(), StoreError> {
        [SNAPSHOT_FILE, STATE_FILE].iter().try_for_each(|file| dir.save_file(&self.log.name, file))?;
        write_snapshot(dir.disk(), &self.image, self.point)?;
        write_state(dir.disk(), &self.state)?;
        Ok(dir.set_aside(&self.log)?)
    }
}
