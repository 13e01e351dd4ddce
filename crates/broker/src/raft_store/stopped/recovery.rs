//! The forced recovery of a lost quorum: a stopped node becomes the only voter of a new one
//! (`docs/internals/design/cluster.md`).

use super::repair::Adopted;
use super::{MetadataRepair, StoppedMetadata};
use crate::raft_store::StoreError;
use base::{BrokerId, PartitionIndex, Uuid};
use cluster::config::{ResourceKind, SCHEMA_IDS_KEY, SchemaIds};
use cluster::partition::Outlook;
use cluster::{Image, PartitionState, Record, Resource, Topic};
use quorum::RaftId;
use quorum::lineage::{self, LogPosition, Relation};
use seglog::stopped::Verified;
use std::sync::Arc;

/// The operator's choices for a recovery.
#[derive(Debug)]
pub struct Recovery<'a> {
    /// The brokers whose data is lost. `None` means the other voters.
    pub lost: Option<&'a [BrokerId]>,
    /// The metadata of another survivor, to be used instead of the node's own.
    pub source: Option<StoppedMetadata>,
    /// They are used even if the node's own look newer, as those of a restored controller do after its election.
    pub discards_newer: bool,
    /// Randomness for the id of the new quorum.
    pub random: Uuid,
    /// The time, beyond which producer ids continue.
    pub now: base::Timestamp,
}

/// What a recovery does.
#[derive(Debug)]
pub struct QuorumRecovery {
    /// The id of the new quorum, which other survivors need to join it.
    pub quorum: Uuid,
    /// The last entry of the metadata that it keeps.
    pub position: LogPosition,
    /// The number of other voters before.
    pub other_voters: usize,
    /// Whether this node was a voter.
    pub was_voter: bool,
    /// The brokers whose data is lost.
    pub lost: Vec<BrokerId>,
    /// The other brokers that keep their replicas.
    pub survivors: Vec<BrokerId>,
    /// All partitions.
    pub partitions: Vec<RecoveredPartition>,
    /// The new metadata, to be applied.
    pub metadata: MetadataRepair,
}

/// What becomes of a partition.
#[derive(Debug)]
pub struct RecoveredPartition {
    /// Its topic before the recovery.
    pub topic: Arc<Topic>,
    /// Its number.
    pub index: PartitionIndex,
    /// What is left of its records.
    pub outlook: Outlook,
    /// Its replicas afterwards, and those that may lead.
    pub state: PartitionState,
}

/// Why a directory is not recovered, or does not join a recovered quorum. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The metadata cannot be read.
    #[error("the metadata cannot be read: {0}")]
    Store(StoreError),
    /// The node has not received any metadata yet.
    #[error(
        "the node has not received the metadata of its cluster: recover another node, or use that node's metadata with --metadata-from"
    )]
    NoMetadata,
    /// Entries of the node's metadata are lost, and another node may have them.
    #[error(
        "the metadata are damaged: use those of another node with --metadata-from. If no other node is left, name all other brokers with --lost"
    )]
    Damaged,
    /// So are entries of the other metadata.
    #[error("the metadata of --metadata-from are damaged: use those of another node")]
    SourceDamaged,
    /// The other metadata are older than the node's own.
    #[error(
        "the node's own metadata are newer: leave out --metadata-from. If its disk was restored from a snapshot, add --discard-newer-metadata instead"
    )]
    SourceOlder,
    /// The other metadata, or the quorum to join, are of another cluster.
    #[error("the directory belongs to another cluster, or to a later recovery of this one")]
    OtherCluster,
    /// The node has run in a quorum that another recovery has made.
    #[error(
        "the two nodes have run in different quorums since a recovery, and their histories cannot be merged: keep one of them, and start the other with an empty data directory"
    )]
    Diverged,
    /// The node has metadata that the quorum to join lacks.
    #[error(
        "the node has newer metadata ({own}) than the recovery has kept ({kept}). If the recovered node has not been started, recover it again with \
         --metadata-from and a copy of these. Otherwise add --discard-newer-metadata: the later changes are lost, and this node deletes the replicas \
         that they have moved to it"
    )]
    Newer {
        /// The node's last entry.
        own: LogPosition,
        /// The last one that the recovery has kept.
        kept: LogPosition,
    },
    /// The node has entries of an earlier term that the quorum to join lacks. They may have been committed.
    #[error(
        "the node has metadata ({own}) that the recovery has not kept ({kept}). If the recovered node's disk was restored from a snapshot, do not \
         start it: recover it again with `--metadata-from THIS_NODE --discard-newer-metadata`. Otherwise these entries were never committed: \
         add --discard-newer-metadata"
    )]
    Conflicting {
        /// The node's last entry.
        own: LogPosition,
        /// The last one that the recovery has kept.
        kept: LogPosition,
    },
    /// A broker that is named as lost is this one, or not registered.
    #[error("--lost names {0}, which is not another broker of the cluster")]
    NoOtherBroker(BrokerId),
    /// The node is the only voter already, and a broker that is named as lost is still in sync or eligible.
    #[error(
        "the node is already the only voter, and --lost cannot give up broker {0} afterwards: start the node, and set \
         unclean.leader.election.enable=true for the topics that stay without a leader"
    )]
    NotLost(BrokerId),
}

impl StoppedMetadata {
    /// Plans the recovery. `logs` are all partitions of the node. `None` if the node is the only voter already, as after a recovery.
    ///
    /// # Errors
    /// If the metadata are not fit for it.
    pub fn plan_recovery(
        mut self,
        logs: &[Verified],
        how: Recovery<'_>,
    ) -> Result<Option<QuorumRecovery>, RecoveryError> {
        let is_needless = self.is_only_voter()
            && self.damaged_files.is_empty()
            && self.log.losses.is_empty()
            && self.split.is_none();
        let has_taken_over =
            how.source.map_or(Ok(false), |source| self.take_over(source, how.discards_newer))?;
        if is_needless && !has_taken_over {
            return self.check_recovered(how.lost.unwrap_or_default()).map(|()| None);
        }
        let lost = self.lost_brokers(how.lost)?;
        let others = self.image.brokers().map(|broker| broker.id).filter(|id| *id != self.node);
        let survivors: Vec<_> = others.filter(|id| !lost.contains(id)).collect();
        let adopted = match self.is_complete() {
            true if self.image.features().next().is_none() => return Err(RecoveryError::NoMetadata),
            true => Adopted::default(),
            // The survivors would delete the replicas that only the lost entries assign to them.
            false if how.lost.is_none() || !survivors.is_empty() => return Err(RecoveryError::Damaged),
            false => self.adopt_all(logs),
        };
        let partitions = self.fail_over(&lost);
        self.skip_schema_ids();
        let earlier = Some(self.image.cluster_id).filter(|id| !id.is_zero()).unwrap_or(how.random);
        self.image.cluster_id = lineage::successor(earlier, self.position, how.random);
        let (own, voters) = (RaftId::of(self.directory), &self.membership.voters);
        Ok(Some(QuorumRecovery {
            quorum: self.image.cluster_id,
            position: self.position,
            other_voters: voters.iter().filter(|voter| **voter != own).count(),
            was_voter: voters.contains(&own),
            lost,
            survivors,
            partitions,
            metadata: self.skip_ahead(logs, adopted, how.now),
        }))
    }

    /// The lost nodes may have registered schemas that no survivor has.
    fn skip_schema_ids(&mut self) {
        let value = Some(SchemaIds::of(&self.image).with_margin().encode()).filter(|ids| !ids.is_empty());
        let resource = Resource { kind: ResourceKind::Broker, name: "".into() };
        self.apply(&Record::Config { resource, key: SCHEMA_IDS_KEY.into(), value });
    }

    /// Whether the image has all entries up to the last one.
    fn is_complete(&self) -> bool {
        !self.image.cluster_id.is_zero() && !self.has_lost_entries
    }

    /// Whether a node that a recovery has made the only voter has been started since. Its first election raises the term.
    pub(super) fn has_run_since_recovery(&self) -> bool {
        self.position.term > LogPosition::kept_by(self.image.cluster_id).term
    }

    /// Continues with the metadata of another node. False if the node's own have all of them.
    fn take_over(&mut self, source: Self, discards_newer: bool) -> Result<bool, RecoveryError> {
        if !source.is_complete() {
            return Err(RecoveryError::SourceDamaged);
        }
        let (own, theirs) = (self.image.cluster_id, source.image.cluster_id);
        let is_kept = match discards_newer {
            true => source.position == LogPosition::kept_by(own),
            false => !source.position.is_beyond(own),
        };
        let quorum = match lineage::relation(own, theirs) {
            _ if own.is_zero()
                && source
                    .image
                    .broker(self.node)
                    .is_some_and(|broker| !broker.directories.contains(&self.directory)) =>
            {
                return Err(RecoveryError::OtherCluster);
            }
            _ if own.is_zero() => theirs,
            Relation::Same if discards_newer => own,
            Relation::Same if self.is_complete() && self.position > source.position => {
                return Err(RecoveryError::SourceOlder);
            }
            Relation::Same if self.is_complete() && self.position == source.position => return Ok(false),
            Relation::Same => own,
            Relation::Successor if self.is_complete() && is_kept => return Ok(false),
            Relation::Successor if !self.has_run_since_recovery() => own,
            Relation::Successor | Relation::Sibling | Relation::Predecessor => {
                return Err(RecoveryError::Diverged);
            }
            Relation::Unrelated => return Err(RecoveryError::OtherCluster),
        };
        let index = source.position.index.max(self.position.index);
        (self.image, self.membership, self.has_lost_entries) = (source.image, source.membership, false);
        (self.image.cluster_id, self.term) = (quorum, self.term.max(source.term));
        self.position = if discards_newer { source.position } else { self.position.max(source.position) };
        // The new snapshot has to cover the node's own, and the membership in its `quorum-state`.
        self.image.index = index;
        Ok(true)
    }

    /// A second run must not pass for one that has given up more brokers than the first.
    fn check_recovered(&self, lost: &[BrokerId]) -> Result<(), RecoveryError> {
        let states = self.image.topics().flat_map(|topic| &topic.partitions);
        let surviving = states.filter(|state| state.replicas.iter().any(|id| !lost.contains(id)));
        let mut complete = surviving.flat_map(|state| state.isr.iter().chain(&state.elr));
        complete.find(|id| lost.contains(id)).map_or(Ok(()), |id| Err(RecoveryError::NotLost(*id)))
    }

    /// The brokers whose replicas do not count. This one is among them if its registration is that of an earlier disk.
    fn lost_brokers(&self, named: Option<&[BrokerId]>) -> Result<Vec<BrokerId>, RecoveryError> {
        let is_unknown = |id: BrokerId| self.is_complete() && self.image.broker(id).is_none();
        if let Some(id) = named.into_iter().flatten().find(|id| **id == self.node || is_unknown(**id)) {
            return Err(RecoveryError::NoOtherBroker(*id));
        }
        let votes = |directory: &Uuid| {
            self.membership
                .voters
                .iter()
                .chain(&self.membership.outgoing)
                .any(|id| *id == RaftId::of(*directory))
        };
        let lost = self.image.brokers().filter(|broker| match named {
            _ if broker.id == self.node => !broker.directories.contains(&self.directory),
            Some(named) => named.contains(&broker.id),
            None => broker.directories.iter().any(votes),
        });
        Ok(lost.map(|broker| broker.id).collect())
    }

    /// Fences all brokers, and decides which replicas may lead when they start.
    fn fail_over(&mut self, lost: &[BrokerId]) -> Vec<RecoveredPartition> {
        let (before, mut partitions) = (self.image.clone(), Vec::new());
        for broker in before.brokers() {
            self.apply(&Record::BrokerFence { id: broker.id, epoch: broker.epoch, fenced: true });
        }
        let node = self.node;
        self.change_partitions(|topic, index, old| {
            // A broker that was unregistered may still be a replica.
            let gone = old.replicas.iter().filter(|id| **id != node && before.broker(**id).is_none());
            let lost: Vec<_> = gone.chain(lost).copied().collect();
            let (state, outlook) = old.recovered(node, &lost, min_isr(&before, topic, old));
            partitions.push(RecoveredPartition {
                topic: topic.clone(),
                index,
                outlook,
                state: state.clone(),
            });
            if outlook == Outlook::OutOfSync { state.before_unclean_election() } else { state }
        });
        partitions
    }
}

/// The highest `min.insync.replicas` of a partition's brokers.
fn min_isr(image: &Image, topic: &Topic, state: &PartitionState) -> usize {
    let on = |id: &BrokerId| {
        let settings = image.broker(*id).and_then(|broker| broker.settings.clone()).unwrap_or_default();
        image.topic_config(&topic.name, *id, settings.by_key()).min_isr.of(state)
    };
    state.replicas.iter().map(on).max().unwrap_or(1)
}

impl From<StoreError> for RecoveryError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
