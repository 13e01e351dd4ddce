//! Decides which partitions this node opens, closes and deletes, and their roles. The work on the disk is done by jobs
//! of [`crate::job`].

pub(super) use crate::directories::Key;
use crate::job::{Discard, Fate, Files, Wanted};
use crate::node::shared::Shared;
use crate::node::view::{Node, Replicas};
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::StorageMail;
use base::{BrokerId, EndOffset, LeaderEpoch, Now, PartitionIndex, Span, TopicId, hit, planted};
use cluster::config::{Durability, EPOCH_MARGIN, ResourceKind, TopicConfig};
use cluster::{Delta, Image, PartitionState, Topic};
use replica::{Opening, Replica, TierState};
use seglog::{Log, OpenLogError, PartitionName};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Partitions whose directories are being opened or deleted.
#[derive(Debug, Default)]
pub(super) struct InTransit {
    /// Being opened.
    pub(super) opening: BTreeSet<Key>,
    /// Directory names that a job opens or deletes. They are not used for anything else meanwhile: a topic may be
    /// deleted and created again before its partitions are open.
    pub(super) names: BTreeSet<PartitionName>,
    /// Topics with partitions that wait for such a name.
    pub(super) blocked: BTreeSet<TopicId>,
    /// The last leader epoch of each partition that was closed to be opened again.
    closed_in: BTreeMap<Key, LeaderEpoch>,
}

impl InTransit {
    /// True if the leader of this epoch may know progress that a partition has made with its present files. It could add the replica
    /// to the ISR for that at any time.
    pub(super) fn has_served_in(&self, key: Key, open: Option<&Arc<Replica>>, epoch: LeaderEpoch) -> bool {
        open.map_or_else(|| self.closed_in.get(&key).copied(), |replica| replica.epoch()) >= Some(epoch)
    }
}

/// The work that remains after a delta was applied.
#[derive(Debug, Default)]
pub(super) struct Remaining {
    /// Partitions to open.
    pub(super) wanted: Vec<Wanted>,
    /// Partitions to discard.
    pub(super) discards: Vec<Discard>,
    /// Topics with a partition that could not be opened, to be retried.
    pub(super) topics: Vec<TopicId>,
    /// Why, for the operator.
    pub(super) reason: Option<String>,
    /// Damaged partitions that cannot be replaced yet: as far as these metadata say, other replicas do not have all
    /// committed records.
    pub(super) damaged: Vec<Key>,
    /// Damaged partitions that start again without files.
    pub(super) replaced: Vec<Key>,
    /// Partitions that were updated or closed.
    pub(super) touched: Vec<Key>,
}

impl Remaining {
    fn wait(&mut self, topic: TopicId, reason: Option<String>) {
        if self.topics.last() != Some(&topic) {
            self.topics.push(topic);
        }
        self.reason = self.reason.take().or(reason);
    }
}

/// Applies a delta to the local partitions.
pub(super) fn apply(
    target: &Target<'_>,
    delta: &Delta,
    replicas: &mut Replicas,
    transit: &mut InTransit,
    (now, fx): (Now, &mut Effects),
) -> Remaining {
    let mut remaining = Remaining::default();
    for (id, name) in &delta.removed {
        let gone: Vec<_> = replicas.range(keys_of(*id, None)).map(|(key, _)| *key).collect();
        for key in gone {
            remaining.touched.push(key);
            close_partition(key, replicas, transit, &mut remaining, fx);
        }
        fx.log(Level::Info, format!("Topic {name} is deleted"));
    }
    let mut seen = BTreeSet::new();
    // The creation of a topic is replayed before its deletion. It stays only if a repair or a recovery has lost the deletion.
    let is_deleted = |id: TopicId| !target.has_roles && target.shared.directories.has_deleted(id);
    let topics = delta.topics.iter().filter(|id| seen.insert(**id) && !is_deleted(**id));
    for topic in topics.filter_map(|id| target.image.topic_by_id(*id)) {
        target.open_topic(topic, replicas, transit, (now, fx), &mut remaining);
    }
    remaining
}

/// Closes the partitions that have moved to other nodes, once all metadata have been replayed.
pub(super) fn close_moved(
    own: BrokerId,
    image: &Image,
    replicas: &mut Replicas,
    transit: &mut InTransit,
    fx: &mut Effects,
) -> Remaining {
    let mut remaining = Remaining::default();
    let moved: Vec<_> = replicas.keys().filter(|key| !is_on(image, **key, own)).copied().collect();
    for key in moved {
        hit!(partition_moved_away);
        remaining.touched.push(key);
        close_partition(key, replicas, transit, &mut remaining, fx);
    }
    remaining
}

/// One partition of a topic, or all.
pub(super) fn keys_of(topic: TopicId, index: Option<PartitionIndex>) -> std::ops::RangeInclusive<Key> {
    (topic, index.unwrap_or(PartitionIndex(i32::MIN)))..=(topic, index.unwrap_or(PartitionIndex(i32::MAX)))
}

/// True if a node is a replica of a partition.
pub(super) fn is_on(image: &Image, (topic, index): Key, node: BrokerId) -> bool {
    let state = image.topic_by_id(topic).and_then(|topic| topic.partition(index));
    state.is_some_and(|state| state.is_on(node))
}

/// Closes a partition that is not on this node any more.
fn close_partition(
    key: Key,
    replicas: &mut Replicas,
    transit: &mut InTransit,
    remaining: &mut Remaining,
    fx: &mut Effects,
) {
    if let Some(replica) = replicas.get(&key) {
        remaining.discards.extend(discard(replica, Fate::Remove, transit, fx));
    }
    replicas.remove_mut(&key);
}

/// Closes a partition and returns the job for its directory.
pub(super) fn discard(
    replica: &Arc<Replica>,
    fate: Fate,
    transit: &mut InTransit,
    fx: &mut Effects,
) -> Option<Discard> {
    let key = (replica.topic, replica.index);
    match replica.epoch().filter(|_| matches!(fate, Fate::Reopen)) {
        Some(epoch) => transit.closed_in.insert(key, epoch),
        None => transit.closed_in.remove(&key),
    };
    fx.with_replica(|fx| replica.close(fx));
    let name = PartitionName::new(&replica.name, replica.index)?;
    transit.names.insert(name.clone());
    Some(Discard { name, topic: replica.topic, files: Files::Of(replica.clone()), fate })
}

/// The state that the partitions are to have.
pub(super) struct Target<'a> {
    pub(super) node: &'a Node,
    pub(super) shared: &'a Shared,
    pub(super) image: &'a Image,
    /// The image that was applied before; `None` to look at all partitions of the topics.
    pub(super) before: Option<&'a Image>,
    /// Also retries partitions that could not be opened and have not changed.
    pub(super) opens_missing: bool,
    pub(super) producer_expiration: Span,
    /// The settings that were found last.
    pub(super) latest_config: &'a RefCell<Option<Arc<TopicConfig>>>,
    /// Damaged partitions.
    pub(super) damaged: &'a BTreeSet<Key>,
    /// The image is not older than this start: a topic that it lacks does not exist.
    pub(super) is_current: bool,
    /// The image contains the registration of this process. An older image may name this node as a leader in an epoch
    /// that is over: it must not accept or commit records then.
    pub(super) has_roles: bool,
}

impl Target<'_> {
    /// The settings of a topic. Topics with the same settings share them.
    fn config(&self, topic: &str) -> Arc<TopicConfig> {
        let mut config = self.image.topic_config(topic, self.node.config.node_id, &self.node.fixed);
        config.has_indexed_gaps = !self.node.is_migrating;
        let mut latest = self.latest_config.borrow_mut();
        if let Some(latest) = latest.as_ref().filter(|latest| ***latest == config) {
            return latest.clone();
        }
        latest.insert(Arc::new(config)).clone()
    }

    /// Updates the local partitions of a topic, and requests those that are not open.
    fn open_topic(
        &self,
        topic: &Topic,
        replicas: &mut Replicas,
        transit: &mut InTransit,
        (now, fx): (Now, &mut Effects),
        remaining: &mut Remaining,
    ) {
        let own = self.node.config.node_id;
        let config = self.config(&topic.name);
        let before = self.before.and_then(|image| image.topic_by_id(topic.id)).map(|topic| &**topic);
        for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let key = (topic.id, index);
            let lacks = || self.opens_missing && state.is_on(own) && !replicas.contains_key(&key);
            if self.has_same(before, index, state) && !self.damaged.contains(&key) && !lacks() {
                continue;
            }
            remaining.touched.push(key);
            if let Some(replica) = replicas.get(&key).filter(|_| self.damaged.contains(&key))
                && self.is_replaceable(state, transit.has_served_in(key, Some(replica), state.leader_epoch))
            {
                self.note_replaced(topic, index, fx, remaining);
                remaining.discards.extend(discard(replica, Fate::Replace, transit, fx));
                replicas.remove_mut(&key);
            }
            if let Some(replica) = replicas.get(&key)
                && replica.has_to_be_cut(&config, state.leader_epoch)
            {
                remaining.discards.extend(discard(replica, Fate::Reopen, transit, fx));
                replicas.remove_mut(&key);
            }
            if let Some(replica) = replicas.get(&key) {
                if self.has_roles {
                    fx.with_replica(|fx| replica.apply_state(own, state, now.mono, fx));
                }
                // While old records are replayed, the partition may have moved back since.
                if !state.is_on(own) && self.is_current {
                    hit!(partition_moved_away);
                    close_partition(key, replicas, transit, remaining, fx);
                }
            } else if state.is_on(own) {
                self.request_open(topic, index, (state, &config), transit, remaining);
            }
        }
    }

    /// Requests a partition to be opened, unless a job is opening it or its name is in use.
    fn request_open(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        (state, config): (&PartitionState, &Arc<TopicConfig>),
        transit: &mut InTransit,
        remaining: &mut Remaining,
    ) {
        let Some(name) = PartitionName::new(&topic.name, index) else { return };
        if transit.opening.contains(&(topic.id, index)) {
            return;
        }
        if self.shared.directories.is_offline((topic.id, index)) {
            remaining.damaged.push((topic.id, index));
        } else if transit.names.contains(&name) {
            hit!(partition_waits_for_its_name);
            transit.blocked.insert(topic.id);
        } else {
            transit.opening.insert((topic.id, index));
            transit.names.insert(name);
            let opening = self.opening(topic, index, config);
            // A partition with a lower epoch was restored empty.
            let restored_from = topic.restored_from.filter(|_| state.leader_epoch.0 >= EPOCH_MARGIN);
            let own = self.node.config.node_id;
            let needs_files =
                restored_from.is_some() && state.isr.iter().chain(&state.elr).any(|id| *id == own);
            remaining.wanted.push(Wanted {
                opening,
                is_replaceable: self.is_replaceable(
                    state,
                    transit.has_served_in((topic.id, index), None, state.leader_epoch),
                ),
                restored_from,
                needs_files,
            });
        }
    }

    /// True if a partition's state has been applied already.
    fn has_same(&self, before: Option<&Topic>, index: PartitionIndex, state: &Arc<PartitionState>) -> bool {
        let at = usize::try_from(index.0).ok();
        let old = before.zip(at).and_then(|(topic, at)| topic.partitions.get(at));
        old.is_some_and(|old| Arc::ptr_eq(old, state))
    }

    fn opening(&self, topic: &Topic, index: PartitionIndex, config: &Arc<TopicConfig>) -> Opening {
        Opening {
            dir: self.shared.directories.first().clone(),
            topic: topic.id,
            name: topic.name.clone(),
            index,
            config: config.clone(),
            producer_expiration: self.producer_expiration,
            high_watermark: EndOffset::ZERO,
        }
    }

    fn note_replaced(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        fx: &mut Effects,
        remaining: &mut Remaining,
    ) {
        hit!(damaged_replica_replaced);
        let text = format!(
            "Replica {}-{index} is damaged and is copied again from the replicas in sync",
            topic.name
        );
        fx.log(Level::Warn, text);
        remaining.replaced.push((topic.id, index));
    }

    /// True if other replicas have all committed records and this broker is not counted among them, nor about to be: its replica may
    /// start again without files.
    fn is_replaceable(&self, state: &PartitionState, has_served_in_its_epoch: bool) -> bool {
        let own = self.node.config.node_id;
        let mut holders = state.isr.iter().chain(&state.elr).peekable();
        let is_spare = holders.peek().is_some() && !holders.any(|holder| *holder == own);
        self.has_roles && (planted!(E11) || (is_spare && !has_served_in_its_epoch))
    }

    /// Adds a partition that was opened, with its current role and settings.
    pub(super) fn add_opened(
        &self,
        opening: Opening,
        log: Log,
        (replicas, transit): (&mut Replicas, &mut InTransit),
        (now, fx): (Now, &mut Effects),
        remaining: &mut Remaining,
    ) {
        let key = (opening.topic, opening.index);
        let config = opening.config.clone();
        let replica = Arc::new(Replica::new(opening, log));
        let own = self.node.config.node_id;
        let topic = self.image.topic_by_id(key.0);
        let state = topic.and_then(|topic| topic.partition(key.1));
        let Some((topic, state)) = topic.zip(state).filter(|(_, state)| state.is_on(own) || !self.is_current)
        else {
            hit!(partition_gone_when_open);
            return remaining.discards.extend(discard(&replica, Fate::Remove, transit, fx));
        };
        self.set_tiers(&replica, now, fx);
        let now_in_force = self.config(&topic.name);
        if replica.has_to_be_cut(&now_in_force, state.leader_epoch) {
            // The metadata have changed while it was being opened.
            remaining.discards.extend(discard(&replica, Fate::Reopen, transit, fx));
            return remaining.wait(key.0, None);
        }
        if now_in_force != config {
            fx.with_replica(|fx| replica.configure(now_in_force, self.producer_expiration, fx));
        }
        if self.has_roles {
            fx.with_replica(|fx| replica.apply_state(own, state, now.mono, fx));
        }
        fx.with_replica(|fx| {
            self.shared.data_dir.maintain(&replica, now, fx);
            self.shared.data_dir.flush_if_new(&replica, now, fx);
        });
        if replica.has_flaws() {
            fx.send(StorageMail::Damaged(replica.clone()));
        }
        replicas.insert_mut(key, replica);
    }

    pub(super) fn open_failed(
        &self,
        opening: &Opening,
        error: &OpenLogError,
        transit: &InTransit,
        fx: &mut Effects,
        remaining: &mut Remaining,
    ) {
        let (topic, name, index) = (opening.topic, &opening.name, opening.index);
        match error {
            _ if self.shared.directories.is_offline((topic, index)) => remaining.damaged.push((topic, index)),
            OpenLogError::Disk(error) if error.is_retriable() => {
                hit!(partition_waits_for_space);
                remaining.wait(topic, Some(error.to_string()));
            }
            // Whether the directory's topic exists is known when all metadata have been replayed.
            OpenLogError::WrongTopic { .. } if !self.is_current => remaining.wait(topic, None),
            // The error may be temporary.
            OpenLogError::Disk(error) => {
                hit!(partition_opened_later);
                remaining.wait(topic, Some(error.to_string()));
            }
            // The partition stays closed: clients get NOT_LEADER_OR_FOLLOWER, and nothing is overwritten.
            OpenLogError::Damaged(_) | OpenLogError::WrongTopic { .. } | OpenLogError::Fenced => {
                fx.log(Level::Error, format!("Replica {name}-{index} cannot be opened: {error}"));
                if matches!(error, OpenLogError::Damaged(_)) {
                    remaining.damaged.push((topic, index));
                    let state = self.image.topic_by_id(topic).and_then(|topic| topic.partition(index));
                    let has_served = |state: &PartitionState| {
                        transit.has_served_in((topic, index), None, state.leader_epoch)
                    };
                    if state.is_some_and(|state| self.is_replaceable(state, has_served(state))) {
                        // It has become replaceable while it was being opened.
                        remaining.wait(topic, None);
                    }
                }
            }
        }
    }

    /// Gives replicas the changes of their tiers. Those of a deleted topic keep their log start until they are closed.
    pub(super) fn apply_tiers(&self, delta: &Delta, replicas: &Replicas, (now, fx): (Now, &mut Effects)) {
        for (topic, index) in delta.tiers.iter().filter(|(topic, _)| self.image.topic_by_id(*topic).is_some())
        {
            replicas.range(keys_of(*topic, *index)).for_each(|(_, replica)| self.set_tiers(replica, now, fx));
        }
    }

    fn set_tiers(&self, replica: &Arc<Replica>, now: Now, fx: &mut Effects) {
        let (tiers, topic, partition) = (&self.image.tiers, replica.topic, replica.index);
        let place = tiers.active(topic).map(|tier| tier::TierPartition { tier: tier.id, partition });
        let state = TierState {
            place,
            point: place.and_then(|place| tiers.point(place.tier, partition)).copied(),
            floor: tiers.floor(topic, partition),
            known: tiers.of(topic).map(|tier| tier.id).collect(),
        };
        fx.with_replica(|fx| replica.set_tiers(state, &self.shared.downloads, now.mono, fx));
    }

    /// Applies the settings of the topics in a delta, or of all.
    pub(super) fn configure(
        &self,
        delta: &Delta,
        all: bool,
        replicas: &Replicas,
        (now, fx): (Now, &mut Effects),
    ) {
        let named = delta.configs.iter().filter(|resource| resource.kind == ResourceKind::Topic);
        let named = named.filter_map(|resource| self.image.topic(&resource.name));
        let topics: Vec<_> = if all { self.image.topics().collect() } else { named.collect() };
        for topic in topics {
            let config = self.config(&topic.name);
            let indexes = (0..).map(PartitionIndex).take(topic.partitions.len());
            for replica in indexes.filter_map(|index| replicas.get(&(topic.id, index))) {
                fx.with_replica(|fx| {
                    replica.configure(config.clone(), self.producer_expiration, fx);
                    self.shared.data_dir.maintain(replica, now, fx);
                    if config.durability == Durability::Flushed {
                        // The controller now counts on records that were acknowledged without a flush.
                        self.shared.data_dir.flush_if_new(replica, now, fx);
                    }
                });
            }
        }
    }
}
