//! Creates, grows and deletes topics. The placement of replicas depends on the image, and on how full the disks are.

use super::settings::Settings;
use super::{Outcome, PARTITIONS_PER_REQUEST_MAX, Refusal, Reply, VolatileState, configs, protection, tiers};
use crate::health::Demotions;
use crate::image::{Image, Topic};
use crate::load::Loads;
use crate::partition::{PartitionState, Preference};
use crate::placement::{self, Location};
use crate::record::{FactorSource, Record};
use crate::topic_names::{can_collide, check_topic_name, collide};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, TopicId, planted};
use wire::ErrorCode;

/// How many replicas new partitions get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Factor {
    /// This many, on unfenced brokers.
    Exactly(i16),
    /// This many, or one for each registered broker if those are fewer. An outage does not lower the number (E22).
    UpTo(i16),
}

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// How many partitions; −1 for the default.
    pub partitions: i32,
    /// How many replicas; −1 for "implicit".
    pub replication_factor: i16,
    /// For a topic that holds a copy or a result of another, whose factor it names: the topic gets the default if that is
    /// higher, and fewer replicas if there are too few brokers.
    pub is_factor_minimum: bool,
    /// A manual placement: partition numbers with their replicas; empty for none.
    pub assignments: Vec<(i32, Vec<BrokerId>)>,
    /// Its configs.
    pub configs: Vec<(String, Option<String>)>,
}

/// What was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Its identity.
    pub id: TopicId,
    /// Its partitions.
    pub partitions: i32,
    /// Its replicas per partition.
    pub replication_factor: i16,
    /// The configs that were set.
    pub configs: Vec<(String, String)>,
}

/// A topic to delete, by name or by id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicRef {
    /// By name.
    Name(String),
    /// By id.
    Id(TopicId),
}

/// A topic to grow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrowTopic {
    /// Its name.
    pub name: String,
    /// How many partitions it shall have in all.
    pub total: i32,
    /// The replicas of each new partition; `None` lets the planner choose.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

pub(super) fn create(
    image: &Image,
    soft: &mut VolatileState,
    topics: Vec<NewTopic>,
    validate_only: bool,
    records: &mut Vec<Record>,
) -> Reply {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for topic in &topics {
        *seen.entry(topic.name.clone()).or_default() += 1;
    }
    let mut room = PARTITIONS_PER_REQUEST_MAX;
    let mut placement = Placement::new(image, &soft.loads);
    let outcomes = topics.into_iter().map(|topic| {
        if seen.get(&topic.name).is_some_and(|times| *times > 1) {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name."));
        }
        let (created, decided) = create_one(image, soft, &mut placement, &topic)?;
        room -= created.partitions;
        if room < 0 {
            return Err(Refusal::new(
                ErrorCode::PolicyViolation,
                format!("Unable to perform excessively large batch operation: at most {PARTITIONS_PER_REQUEST_MAX} partitions at once."),
            ));
        }
        if !validate_only {
            records.extend(decided);
        }
        Ok(created)
    });
    Reply::Created(outcomes.collect())
}

fn create_one(
    image: &Image,
    soft: &mut VolatileState,
    placement: &mut Placement<'_>,
    topic: &NewTopic,
) -> Outcome<(CreatedTopic, Vec<Record>)> {
    check_new_name(image, &topic.name)?;
    let config_records = configs::for_new_topic(&topic.name, &topic.configs)?;
    let is_implicit =
        topic.assignments.is_empty() && (topic.replication_factor == -1 || topic.is_factor_minimum);
    let factor_source = FactorSource::of_new_topic(image, is_implicit);
    let replicas = if topic.assignments.is_empty() {
        place_automatically(Settings::new(image, soft), placement, topic, factor_source)?
    } else {
        place_manually(image, topic)?
    };
    let id = soft.next_topic_id();
    let created = CreatedTopic {
        id,
        partitions: i32::try_from(replicas.len()).unwrap_or(i32::MAX),
        replication_factor: replicas.first().map_or(-1, |r| i16::try_from(r.len()).unwrap_or(i16::MAX)),
        configs: config_records.iter().filter_map(set_by).collect(),
    };
    let mut records = alloc::vec![Record::Topic {
        name: topic.name.as_str().into(),
        id,
        factor_source,
        restored_from: None
    }];
    let preference = if topic.assignments.is_empty() { Preference::Count } else { Preference::Manual };
    records.extend(partition_records(image, id, 0, replicas, preference));
    records.extend(config_records);
    let (before, after) = (&BTreeMap::new(), &created.configs.iter().cloned().collect());
    records.extend(tiers::configure(
        image,
        soft,
        &tiers::Reconfigured { name: &topic.name, id, before, after, is_named: true, is_from_link: false },
    )?);
    Ok((created, records))
}

fn set_by(record: &Record) -> Option<(String, String)> {
    let Record::Config { key, value, .. } = record else { return None };
    Some((key.clone(), value.clone()?))
}

/// As in Kafka, the fenced brokers of a manual assignment are not in sync.
fn partition_records(
    image: &Image,
    topic: TopicId,
    first: i32,
    replicas: Vec<Vec<BrokerId>>,
    preference: Preference,
) -> impl Iterator<Item = Record> {
    let record = move |(index, replicas): (i32, Vec<BrokerId>)| {
        let serving: Vec<_> = replicas.iter().copied().filter(|id| image.serves(*id)).collect();
        let isr = if serving.is_empty() { replicas.clone() } else { serving };
        let state =
            PartitionState { preference, leader: isr.first().copied(), isr, ..PartitionState::new(replicas) };
        Record::Partition { topic, index: PartitionIndex(index), state }
    };
    (first..).zip(replicas).map(record)
}

pub(super) fn check_new_name(image: &Image, name: &str) -> Outcome<()> {
    check_topic_name(name)?;
    if image.topic(name).is_some() {
        return Err(Refusal::new(ErrorCode::TopicAlreadyExists, format!("Topic '{name}' already exists.")));
    }
    if !can_collide(name) {
        return Ok(());
    }
    match image.topics().find(|topic| collide(name, &topic.name)) {
        Some(other) => Err(Refusal::new(
            ErrorCode::InvalidTopicException,
            format!("Topic '{name}' collides with existing topic: {}", other.name),
        )),
        None => Ok(()),
    }
}

fn place_automatically(
    settings: Settings<'_>,
    placement: &mut Placement<'_>,
    topic: &NewTopic,
    source: FactorSource,
) -> Outcome<Vec<Vec<BrokerId>>> {
    let count = match topic.partitions {
        -1 => settings.partitions(),
        count if count < 1 => {
            return Err(Refusal::new(
                ErrorCode::InvalidPartitions,
                "Number of partitions was set to an invalid non-positive value.",
            ));
        }
        count => count,
    };
    if count > PARTITIONS_PER_REQUEST_MAX {
        return Err(Refusal::new(
            ErrorCode::PolicyViolation,
            format!(
                "Unable to perform excessively large batch operation: at most {PARTITIONS_PER_REQUEST_MAX} partitions at once."
            ),
        ));
    }
    let factor = match topic.replication_factor {
        factor if factor < 1 && factor != -1 => {
            return Err(Refusal::new(
                ErrorCode::InvalidReplicationFactor,
                "Replication factor must be larger than 0, or -1 to use the default value.",
            ));
        }
        factor if source.is_implicit() => {
            Factor::UpTo(factor.max(settings.target_factor(&topic.name, source)))
        }
        factor => Factor::Exactly(factor),
    };
    placement.place(count, factor)
}

fn place_manually(image: &Image, topic: &NewTopic) -> Outcome<Vec<Vec<BrokerId>>> {
    let refuse = |code, message: String| Err(Refusal::new(code, message));
    if topic.replication_factor != -1 {
        return refuse(
            ErrorCode::InvalidRequest,
            "A manual partition assignment was specified, but replication factor was not set to -1.".into(),
        );
    }
    if topic.partitions != -1 {
        return refuse(
            ErrorCode::InvalidRequest,
            "A manual partition assignment was specified, but numPartitions was not set to -1.".into(),
        );
    }
    let by_index: BTreeMap<i32, &Vec<BrokerId>> =
        topic.assignments.iter().map(|(index, r)| (*index, r)).collect();
    if by_index.len() != topic.assignments.len() {
        let message = "Found multiple manual partition assignments for the same partition.".into();
        return refuse(ErrorCode::InvalidReplicaAssignment, message);
    }
    if !by_index.keys().copied().eq(0..i32::try_from(by_index.len()).unwrap_or(i32::MAX)) {
        let message = "partitions should be a consecutive 0-based integer sequence".into();
        return refuse(ErrorCode::InvalidReplicaAssignment, message);
    }
    let width = topic.assignments[0].1.len();
    by_index
        .values()
        .map(|replicas| check_new_assignment(image, replicas, width).map(|()| (*replicas).clone()))
        .collect()
}

fn check_new_assignment(image: &Image, replicas: &[BrokerId], width: usize) -> Outcome<()> {
    check_assignment(image, replicas, width)?;
    let is_cordoned = |id: &&BrokerId| image.broker(**id).is_some_and(|broker| image.is_cordoned(broker));
    replicas.iter().find(is_cordoned).map_or(Ok(()), |id| {
        let message = format!(
            "The manual partition assignment includes broker {id}, but all its log directories are cordoned."
        );
        Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message))
    })
}

pub(super) fn check_assignment(image: &Image, replicas: &[BrokerId], width: usize) -> Outcome<()> {
    let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    if replicas.is_empty() {
        return refuse("The manual partition assignment includes an empty replica list.".into());
    }
    let distinct: BTreeSet<_> = replicas.iter().collect();
    if distinct.len() != replicas.len() {
        return refuse("The manual partition assignment includes the broker more than once.".into());
    }
    if let Some(unknown) = replicas.iter().find(|id| image.broker(**id).is_none()) {
        return refuse(format!(
            "The manual partition assignment includes broker {unknown}, but no such broker is registered."
        ));
    }
    if replicas.len() != width {
        return refuse(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is not consistent with previous partitions, which have {width} replica(s).",
            replicas.len()
        ));
    }
    Ok(())
}

/// Chooses replicas round robin over the available brokers, starting after the last choice. With each round the
/// followers are one broker further on, so that after a failure the leaders of one broker move to many others.
struct Placement<'a> {
    brokers: Vec<Location<'a>>,
    /// Brokers whose disks are much fuller. They get a replica only if it needs them, or their rack.
    crowded: Vec<Location<'a>>,
    /// Fenced brokers that are not cordoned. They get a replica only if there are too few others.
    fenced: Vec<Location<'a>>,
    demotions: Demotions,
    next: usize,
}

/// Available brokers, with alternating racks, so that neighbours are in different racks if possible.
fn by_turns_of_racks(image: &Image) -> Vec<BrokerId> {
    let mut racks: BTreeMap<Option<&str>, Vec<BrokerId>> = BTreeMap::new();
    for broker in image.brokers().filter(|broker| image.takes_replicas(broker)) {
        racks.entry(broker.rack.as_deref()).or_default().push(broker.id);
    }
    let deepest = racks.values().map(Vec::len).max().unwrap_or(0);
    (0..deepest).flat_map(|turn| racks.values().filter_map(move |rack| rack.get(turn).copied())).collect()
}

impl<'a> Placement<'a> {
    fn new(image: &'a Image, loads: &Loads) -> Self {
        let all = by_turns_of_racks(image);
        let locations = all.iter().map(|id| Location::of(image, *id));
        let (crowded, brokers) = locations.partition(|broker| loads.is_avoided(broker.id, &all));
        let fenced =
            image.brokers().filter(|broker| broker.fenced && !image.is_cordoned(broker) && !planted!(E22));
        let fenced = fenced.map(|broker| Location::of(image, broker.id)).collect();
        Self { brokers, crowded, fenced, demotions: Demotions::of(image), next: image.topic_count() }
    }

    fn place(&mut self, count: i32, factor: Factor) -> Outcome<Vec<Vec<BrokerId>>> {
        let usable = self.brokers.len() + self.crowded.len();
        let (wanted, needed) = match factor {
            Factor::Exactly(factor) => [usize::try_from(factor).unwrap_or(0); 2].into(),
            Factor::UpTo(factor) => {
                (usize::try_from(factor).unwrap_or(1).min(usable + self.fenced.len()).max(1), 1)
            }
        };
        if needed > usable {
            return Err(Refusal::new(
                ErrorCode::InvalidReplicationFactor,
                format!(
                    "Unable to replicate the partition {wanted} time(s): The target replication factor of {wanted} cannot be reached because only {usable} broker(s) are registered, unfenced and not cordoned."
                ),
            ));
        }
        Ok((0..count).map(|_| self.one(wanted)).collect())
    }

    fn one(&mut self, width: usize) -> Vec<BrokerId> {
        let count = self.brokers.len();
        if width == 1 {
            // An only replica has to lead.
            let may_lead = |next: &usize| !self.demotions.contains(self.brokers[next % count].id);
            self.next = (self.next..self.next + count).find(may_lead).unwrap_or(self.next);
        }
        let (round, start) = (self.next / count, self.next % count);
        self.next += 1;
        let other = |k: usize| self.brokers[(start + 1 + (round + k) % (count - 1)) % count];
        let candidates = (0..count - 1).map(other).chain(self.crowded.iter().copied());
        let chosen = placement::place(vec![self.brokers[start]], width, candidates);
        let chosen = placement::place(chosen, width, self.fenced.iter().copied());
        chosen.iter().map(|replica| replica.id).collect()
    }
}

pub(super) fn delete(
    image: &Image,
    soft: &VolatileState,
    topics: Vec<TopicRef>,
    records: &mut Vec<Record>,
) -> Reply {
    let mut gone = BTreeSet::new();
    let outcomes = topics.into_iter().map(|topic| {
        let outcome = delete_one(image, soft, &topic).inspect(|(name, id)| {
            // The readers of a later topic with this name must not get its dead letters.
            let doomed = core::iter::successors(Some((name.as_str(), *id)), |(source, _)| {
                image
                    .dead_letter_topic(source)
                    .filter(|_| !planted!(H10))
                    .map(|letters| (&*letters.name, letters.id))
            });
            for (name, id) in doomed.filter(|(_, id)| gone.insert(*id)) {
                records.push(Record::RemoveTopic { id });
                records.extend(tiers::of_deleted(image, soft, id, name));
            }
        });
        (topic, outcome)
    });
    Reply::Deleted(outcomes.collect())
}

fn delete_one(image: &Image, soft: &VolatileState, topic: &TopicRef) -> Outcome<(String, TopicId)> {
    if !Settings::new(image, soft).allows_topic_deletion() {
        return Err(Refusal::new(ErrorCode::TopicDeletionDisabled, "Topic deletion is disabled."));
    }
    let found = match topic {
        TopicRef::Name(name) => image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition),
        TopicRef::Id(id) => image.topic_by_id(*id).ok_or(ErrorCode::UnknownTopicId),
    };
    let topic = found.map_err(|code| Refusal::new(code, code.message()))?;
    protection::check(image, &topic.name, "Deleting it")?;
    Ok((topic.name.to_string(), topic.id))
}

pub(super) fn grow(
    image: &Image,
    soft: &VolatileState,
    topics: Vec<GrowTopic>,
    validate_only: bool,
    records: &mut Vec<Record>,
) -> Reply {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for topic in &topics {
        *seen.entry(topic.name.clone()).or_default() += 1;
    }
    let mut placement = Placement::new(image, &soft.loads);
    let outcomes = topics.into_iter().map(|topic| {
        if seen.get(&topic.name).is_some_and(|times| *times > 1) {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name."));
        }
        let decided = grow_one(image, &mut placement, &topic)?;
        if !validate_only {
            records.extend(decided);
        }
        Ok(())
    });
    Reply::Changed(outcomes.collect())
}

fn grow_one(image: &Image, placement: &mut Placement<'_>, wanted: &GrowTopic) -> Outcome<Vec<Record>> {
    let unknown =
        || Refusal::new(ErrorCode::UnknownTopicOrPartition, ErrorCode::UnknownTopicOrPartition.message());
    let topic = image.topic(&wanted.name).ok_or_else(unknown)?;
    let current = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let added = check_growth(topic, current, wanted.total)?;
    protection::check(image, &topic.name, "Adding partitions")?;
    let width = topic.partitions.first().map_or(1, |partition| partition.replicas.len());
    let replicas = match &wanted.assignments {
        None => {
            let factor = if topic.factor_source.is_implicit() { Factor::UpTo } else { Factor::Exactly };
            placement.place(added, factor(i16::try_from(width).unwrap_or(1)))?
        }
        Some(lists) if lists.len() != usize::try_from(added).unwrap_or(0) => {
            return Err(Refusal::new(
                ErrorCode::InvalidReplicaAssignment,
                format!(
                    "Attempted to add {added} additional partition(s), but only {} assignment(s) were specified.",
                    lists.len()
                ),
            ));
        }
        Some(lists) => {
            lists.iter().try_for_each(|list| check_new_assignment(image, list, width))?;
            lists.clone()
        }
    };
    let preference = wanted.assignments.as_ref().map_or(Preference::Count, |_| Preference::Manual);
    Ok(partition_records(image, topic.id, current, replicas, preference).collect())
}

fn check_growth(topic: &Topic, current: i32, total: i32) -> Outcome<i32> {
    let refuse = |message| Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    if total == current {
        return refuse(format!("Topic already has {current} partition(s)."));
    }
    if total < current {
        return refuse(format!(
            "The topic {} currently has {current} partition(s); {total} would not be an increase.",
            topic.name
        ));
    }
    if total - current > PARTITIONS_PER_REQUEST_MAX {
        return Err(Refusal::new(
            ErrorCode::PolicyViolation,
            format!(
                "Unable to perform excessively large batch operation: at most {PARTITIONS_PER_REQUEST_MAX} partitions at once."
            ),
        ));
    }
    Ok(total - current)
}
