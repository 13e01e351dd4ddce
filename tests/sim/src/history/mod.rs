//! The responses that clients received, and whether the nodes still agree with them.

mod incarnations;
pub(crate) mod promises;
pub(crate) mod queue;
pub(crate) mod transactions;

pub(crate) use incarnations::{TopicIncarnations, base_name};

use base::Uuid;
use promises::Promises;
use queue::Queue;
use std::collections::{BTreeMap, BTreeSet};
use transactions::Transactions;

/// A partition by topic name and number.
pub(crate) type Partition = (String, i32);

/// What became of one value that a producer sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// Sent; there was no response.
    Unknown,
    /// Acknowledged at this offset.
    Acked(i64),
}

/// What a topic promises, and what is done to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is drawn by itself")]
pub(crate) struct Traits {
    /// Acknowledged records survive a power failure.
    pub(crate) is_flushed: bool,
    /// Records are deleted for their age while the run lasts.
    pub(crate) is_short: bool,
    pub(crate) is_compacted: bool,
    /// Records are deleted by request.
    pub(crate) is_trimmed: bool,
    /// It is deleted and created again.
    pub(crate) is_doomed: bool,
    /// Two replicas must have what is acknowledged. While there are fewer, who is elected may not have heard that records were
    /// deleted meanwhile, as in Kafka: the answer waits for those in sync.
    pub(crate) wants_two: bool,
}

/// Where a partition may begin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Trimmed {
    /// Nothing before this may be read any more.
    pub(crate) acked: i64,
    /// Anything from here on must be there.
    pub(crate) sent: i64,
}

/// The known values of a topic's config.
#[derive(Debug, Default)]
struct Setting {
    acked: Option<String>,
    /// Sent; the outcome is unknown.
    in_doubt: Vec<String>,
}

/// Everything that clients saw in one run.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// Per partition: what was sent, in the order of sending, and what became of it.
    sent: BTreeMap<Partition, BTreeMap<u64, WriteOutcome>>,
    /// The values that were sent more than once.
    retried: BTreeSet<u64>,
    /// Per partition: the value that was read first at each offset.
    seen: BTreeMap<Partition, BTreeMap<i64, u64>>,
    /// Topics that were created, and whose deletion was not requested.
    topics: BTreeMap<String, i32>,
    /// The topic that was created last.
    newest: Option<String>,
    traits: BTreeMap<String, Traits>,
    /// How often a topic was deleted.
    eras: BTreeMap<String, u32>,
    /// Acknowledged values of deleted topics.
    buried: BTreeMap<Partition, BTreeSet<u64>>,
    trimmed: BTreeMap<Partition, Trimmed>,
    settings: BTreeMap<String, Setting>,
    /// Partitions with damaged files. They may return errors, but never wrong records.
    damaged: BTreeSet<Partition>,
    /// What the group coordinator promised.
    pub(crate) promises: Promises,
    /// Of producers with transactional ids.
    pub(crate) transactions: Transactions,
    /// Of the share group.
    pub(crate) queue: Queue,
    /// Topics that were made again under their names.
    pub(crate) incarnations: TopicIncarnations,
    /// Nodes apply metadata changes at different times.
    is_of_cluster: bool,
    /// Replicas that a partition has at most.
    replicas: i16,
    /// Disks are lost, so records on only one disk may be lost.
    loses_disks: bool,
    /// The topics of the clients are tiered.
    pub(crate) has_tier: bool,
    /// The cluster is new, so its defaults are three replicas and a minimum ISR of two.
    pub(crate) has_safe_defaults: bool,
    producers: BTreeSet<(i64, i16)>,
}

/// Topics.
impl History {
    pub(crate) fn new(nodes: usize, replicas: i16, loses_disks: bool, has_tier: bool) -> Self {
        let replicas = replicas.min(i16::try_from(nodes).unwrap_or(i16::MAX));
        Self { is_of_cluster: nodes > 1, replicas, loses_disks, has_tier, ..Self::default() }
    }

    /// True if every topic must be where the loss of a disk does not take it away.
    pub(crate) const fn loses_disks(&self) -> bool {
        self.loses_disks
    }

    pub(crate) const fn replicas(&self) -> i16 {
        self.replicas
    }

    /// True if requests may go to a node other than the one that acknowledged a change.
    pub(crate) const fn is_of_cluster(&self) -> bool {
        self.is_of_cluster
    }

    /// Notes the id of a new producer. No other producer may have it.
    pub(crate) fn producer_made(&mut self, id: (i64, i16)) -> Result<(), String> {
        if self.producers.insert(id) { Ok(()) } else { Err(format!("two producers are {id:?}")) }
    }

    /// True for a topic that is identified by its id, because another one with the same name may follow it.
    pub(crate) fn is_identified_by_id(&self, topic: &str) -> bool {
        self.is_of_cluster && self.traits(topic).is_doomed
    }

    /// True if the topic with this id is meant. An id that was not seen before is that of the latest topic of its name.
    pub(crate) fn is_life(&mut self, topic: &str, id: Uuid) -> bool {
        let is_there = self.exists(topic);
        self.incarnations.is(topic, id, is_there)
    }

    pub(crate) fn topic_created(&mut self, name: &str, partitions: i32, traits: Traits) {
        self.topics.insert(name.to_owned(), partitions);
        self.newest = Some(name.to_owned());
        self.traits.insert(name.to_owned(), traits);
    }

    /// The latest topic. Some nodes may not know it yet.
    pub(crate) const fn newest(&self) -> Option<&String> {
        self.newest.as_ref()
    }

    pub(crate) fn topics(&self) -> impl Iterator<Item = (&String, i32)> {
        self.topics.iter().map(|(name, partitions)| (name, *partitions))
    }

    pub(crate) fn exists(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    pub(crate) fn traits(&self, topic: &str) -> Traits {
        self.traits.get(topic).copied().unwrap_or_default()
    }

    /// How often the topic was deleted so far.
    pub(crate) fn era(&self, topic: &str) -> u32 {
        self.eras.get(topic).copied().unwrap_or(0)
    }

    /// From now on the topic need not be there.
    pub(crate) fn deletion_sent(&mut self, topic: &str) {
        self.topics.remove(topic);
        self.settings.remove(topic);
    }

    /// The topic was deleted: none of its records may be read again.
    pub(crate) fn deletion_acked(&mut self, topic: &str) {
        *self.eras.entry(topic.to_owned()).or_default() += 1;
        if self.is_of_cluster {
            self.incarnations.end(topic);
        }
        for (partition, values) in self.sent.iter_mut().filter(|((name, _), _)| name == topic) {
            let buried = self.buried.entry(partition.clone()).or_default();
            buried.extend(
                values.iter().filter(|(_, fate)| **fate != WriteOutcome::Unknown).map(|(value, _)| value),
            );
            values.retain(|_, fate| *fate == WriteOutcome::Unknown);
        }
        self.seen.retain(|(name, _), _| name != topic);
        self.transactions.topic_deleted(topic);
        self.trimmed.retain(|(name, _), _| name != topic);
        self.damaged.retain(|(name, _)| name != topic);
    }

    pub(crate) fn config_sent(&mut self, topic: &str, value: &str) {
        self.settings.entry(topic.to_owned()).or_default().in_doubt.push(value.to_owned());
    }

    pub(crate) fn config_acked(&mut self, topic: &str, value: &str) {
        if self.exists(topic) {
            let setting = Setting { acked: Some(value.to_owned()), in_doubt: Vec::new() };
            self.settings.insert(topic.to_owned(), setting);
        }
    }

    /// The possible values of the config; empty if the default is possible.
    pub(crate) fn configs(&self, topic: &str) -> Vec<String> {
        let Some(setting) = self.settings.get(topic) else { return Vec::new() };
        let Some(acked) = &setting.acked else { return Vec::new() };
        setting.in_doubt.iter().chain([acked]).cloned().collect()
    }
}

/// Beginnings.
impl History {
    /// One past the last acknowledged offset.
    pub(crate) fn acked_end(&self, partition: &Partition) -> i64 {
        let acked = self.sent.get(partition).into_iter().flat_map(BTreeMap::values);
        let acked = acked.filter_map(|fate| match fate {
            WriteOutcome::Acked(offset) => Some(offset + 1),
            WriteOutcome::Unknown => None,
        });
        acked.max().unwrap_or(0)
    }

    pub(crate) fn trim_sent(&mut self, partition: &Partition, offset: i64) {
        let trimmed = self.trimmed.entry(partition.clone()).or_default();
        trimmed.sent = trimmed.sent.max(offset);
    }

    pub(crate) fn trim_acked(&mut self, partition: &Partition, low: i64) {
        let traits = self.traits(&partition.0);
        let volatile = !traits.is_flushed || traits.wants_two;
        let Some(trimmed) = self.trimmed.get_mut(partition).filter(|_| !volatile) else { return };
        trimmed.acked = trimmed.acked.max(low);
    }

    pub(crate) fn all_trimmed(&self) -> impl Iterator<Item = (&Partition, Trimmed)> {
        let there = self.trimmed.iter().filter(|((topic, _), _)| self.exists(topic));
        there.map(|(partition, trimmed)| (partition, *trimmed))
    }

    pub(crate) fn trimmed(&self, partition: &Partition) -> Trimmed {
        self.trimmed.get(partition).copied().unwrap_or_default()
    }

    /// Checks a log start offset against `earlier`, what was known when the request was sent.
    pub(crate) fn saw_start(
        &self,
        partition: &Partition,
        earlier: Trimmed,
        start: i64,
    ) -> Result<(), String> {
        let traits = self.traits(&partition.0);
        if start < earlier.acked {
            return Err(format!(
                "{partition:?} begins at {start} again, after {} was acknowledged",
                earlier.acked
            ));
        }
        if !traits.is_flushed || traits.is_short || self.damaged.contains(partition) {
            return Ok(());
        }
        let kept = self.trimmed(partition).sent..start;
        let acked = self.sent.get(partition).into_iter().flat_map(BTreeMap::values);
        let mut acked = acked.filter(|fate| matches!(fate, WriteOutcome::Acked(at) if kept.contains(at)));
        match acked.next() {
            Some(fate) => Err(format!("{partition:?} begins at {start}, and nobody deleted {fate:?}")),
            None => Ok(()),
        }
    }
}

/// Records.
impl History {
    pub(crate) fn damage(&mut self, partition: Partition) {
        self.damaged.insert(partition);
    }

    /// All that was damaged is as it was.
    pub(crate) fn repaired(&mut self, partition: &Partition) {
        self.damaged.remove(partition);
    }

    pub(crate) fn is_damaged(&self, partition: &Partition) -> bool {
        self.damaged.contains(partition)
    }

    pub(crate) fn sent(&mut self, partition: &Partition, value: u64) {
        if self.sent.entry(partition.clone()).or_default().insert(value, WriteOutcome::Unknown).is_some() {
            self.retried.insert(value);
        }
        if let Some(buried) = self.buried.get_mut(partition) {
            buried.remove(&value);
        }
    }

    /// Notes the offset of an acknowledged value.
    pub(crate) fn acked_at(&mut self, partition: &Partition, value: u64, offset: i64) -> Result<(), String> {
        self.sent.entry(partition.clone()).or_default().insert(value, WriteOutcome::Acked(offset));
        self.has_one_value(partition, offset, value)
    }

    /// One offset never has two values.
    fn has_one_value(&mut self, partition: &Partition, offset: i64, value: u64) -> Result<(), String> {
        let before = self.seen.entry(partition.clone()).or_default().insert(offset, value);
        match before {
            // A crash may remove records that were not acknowledged, on a topic that is not flushed.
            Some(other) if other != value && self.traits(&partition.0).is_flushed => {
                let fate = |value: u64| self.sent.get(partition).and_then(|sent| sent.get(&value));
                let (was, is) = (fate(other), fate(value));
                Err(format!(
                    "{partition:?}: offset {offset} had value {other} ({was:?}) and now has {value} ({is:?})"
                ))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A consumer saw `value` at `offset`.
    pub(crate) fn saw(&mut self, partition: &Partition, offset: i64, value: u64) -> Result<(), String> {
        if self.buried.get(partition).is_some_and(|buried| buried.contains(&value)) {
            return Err(format!("{partition:?}: value {value} at {offset} is of a topic that was deleted"));
        }
        let fate = self.sent.get(partition).and_then(|sent| sent.get(&value)).copied();
        // Without flushes, a power failure may take the acknowledged copy and leave that of an earlier attempt on another replica.
        let may_move = self.retried.contains(&value) && !self.traits(&partition.0).is_flushed;
        match fate {
            None => return Err(format!("{partition:?}: value {value} at offset {offset} was never sent")),
            Some(WriteOutcome::Acked(acked)) if acked != offset && !may_move => {
                return Err(format!(
                    "{partition:?}: value {value} was acknowledged at {acked} and read at {offset}"
                ));
            }
            Some(WriteOutcome::Acked(_) | WriteOutcome::Unknown) => {}
        }
        self.has_one_value(partition, offset, value)
    }

    /// A final read of a whole partition from `start` on found exactly these values.
    pub(crate) fn check_final(
        &self,
        partition: &Partition,
        start: i64,
        found: &BTreeMap<i64, u64>,
        found_all: bool,
    ) -> Result<(), String> {
        let mut by_value = BTreeMap::new();
        for (offset, value) in found {
            if let Some(other) = by_value.insert(*value, *offset) {
                return Err(format!("{partition:?}: value {value} is there twice, at {other} and {offset}"));
            }
        }
        // A reader reached the end of a damaged partition without an error.
        if !self.traits(&partition.0).is_flushed || !found_all {
            return Ok(());
        }
        for (value, fate) in self.sent.get(partition).into_iter().flatten() {
            if let WriteOutcome::Acked(offset) = fate
                && *offset >= start
                && found.get(offset) != Some(value)
            {
                let there = found.get(offset);
                return Err(format!(
                    "{partition:?}: value {value} was acknowledged at offset {offset}, where {there:?} is now"
                ));
            }
        }
        for (offset, value) in self.seen.get(partition).into_iter().flatten() {
            if *offset >= start && found.get(offset) != Some(value) {
                return Err(format!("{partition:?}: value {value} was read at offset {offset} and is gone"));
            }
        }
        Ok(())
    }

    /// Acknowledged values of a volatile topic that a final read did not find.
    pub(crate) fn lost_volatile(&self, partition: &Partition, found: &BTreeMap<i64, u64>) -> usize {
        if self.traits(&partition.0).is_flushed {
            return 0;
        }
        let sent = self.sent.get(partition).into_iter().flatten();
        sent.filter(
            |(value, fate)| matches!(fate, WriteOutcome::Acked(offset) if found.get(offset) != Some(*value)),
        )
        .count()
    }

    /// What became of every value that was sent to a topic that is there.
    pub(crate) fn all_sent(&self) -> impl Iterator<Item = (&Partition, u64, WriteOutcome)> {
        let there = self.sent.iter().filter(|((topic, _), _)| self.exists(topic));
        there.flat_map(|(partition, values)| {
            values.iter().map(move |(value, fate)| (partition, *value, *fate))
        })
    }

    /// How many values were acknowledged.
    pub(crate) fn acked(&self) -> usize {
        self.sent
            .values()
            .flat_map(BTreeMap::values)
            .filter(|fate| matches!(fate, WriteOutcome::Acked(_)))
            .count()
    }
}
