//! The tasks and the internal topics that follow from a topology and the cluster's topics.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use cluster::Image;
use cluster::controller::{NewTopic, Outcome, Refusal, check_topic_name};
use wire::stored::streams_group::{
    CopartitionGroup, StreamsGroupTopologyValue as Topology, Subtopology, TopicInfo,
};
use wire::{ErrorCode, Str};

/// Kafka's status codes.
const MISSING_SOURCE_TOPICS: i8 = 1;
const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
pub(super) const MISSING_INTERNAL_TOPICS: i8 = 3;
/// The limits of a topology. Planning and assigning it must not delay other groups.
const SUBTOPOLOGIES_MAX: usize = 1_000;
const TASKS_MAX: i64 = 100_000;

/// A status code, and its text.
type Problem = (i8, String);

/// What a group runs.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Why no task can be assigned yet.
    pub(super) problem: Option<Problem>,
    /// The number of tasks of each subtopology, and whether they have state.
    pub(super) tasks: BTreeMap<Str, (i32, bool)>,
    /// The number of partitions of each topic, if they can be derived.
    pub(super) partitions: BTreeMap<Str, i32>,
    /// The internal topics to create.
    pub(super) missing: Vec<NewTopic>,
}

/// The topics that a subtopology reads.
pub(super) fn inputs(part: &Subtopology) -> impl Iterator<Item = &Str> {
    part.source_topics.iter().chain(part.repartition_source_topics.iter().map(|topic| &topic.name))
}

fn internal(part: &Subtopology) -> impl Iterator<Item = &TopicInfo> {
    part.repartition_source_topics.iter().chain(&part.state_changelog_topics)
}

/// All topics that a topology names.
#[must_use]
pub fn topology_topics(topology: &Topology) -> BTreeSet<&Str> {
    let named = topology.subtopologies.iter().flat_map(|part| {
        part.source_topics
            .iter()
            .chain(&part.repartition_sink_topics)
            .chain(internal(part).map(|topic| &topic.name))
    });
    named.collect()
}

/// Refuses a topology that no topics could make work.
pub(super) fn check(topology: &Topology) -> Outcome<()> {
    let invalid = |message: String| Err(Refusal::new(ErrorCode::StreamsInvalidTopology, message));
    let parts = &topology.subtopologies;
    if parts.len() > SUBTOPOLOGIES_MAX {
        return invalid(format!(
            "The topology has more than {SUBTOPOLOGIES_MAX} subtopologies. Split the application."
        ));
    }
    if let Some(name) = topology_topics(topology)
        .iter()
        .find(|name| cluster::is_internal(name) || check_topic_name(name).is_err())
    {
        return invalid(format!("A topology cannot use the topic name {name}."));
    }
    let sinks: BTreeSet<&Str> = parts.iter().flat_map(|part| &part.repartition_sink_topics).collect();
    let mut ids = BTreeSet::new();
    for part in parts {
        let id = &part.subtopology_id;
        if !part.source_topic_regex.is_empty() {
            let message = "Streams groups do not support regular expressions for source topics. Use group.protocol=classic.";
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        if !ids.insert(id) || inputs(part).next().is_none() {
            return invalid(format!("The subtopology {id} has no source topic, or occurs twice."));
        }
        if let Some(topic) = part.state_changelog_topics.iter().find(|topic| topic.partitions != 0) {
            return invalid(format!(
                "The changelog topic {} must not have a number of partitions.",
                topic.name
            ));
        }
        if let Some(topic) =
            part.repartition_source_topics.iter().find(|it| it.partitions <= 0 && !sinks.contains(&it.name))
        {
            return invalid(format!("No subtopology writes to the repartition topic {}.", topic.name));
        }
        if part.copartition_groups.iter().any(|group| copartitioned(part, group).is_none()) {
            return invalid(format!(
                "A copartition group of the subtopology {id} names a topic that it does not have."
            ));
        }
    }
    Ok(())
}

/// The topics of a copartition group, and whether the number of partitions of each is fixed.
fn copartitioned<'t>(part: &'t Subtopology, group: &CopartitionGroup) -> Option<Vec<(&'t Str, bool)>> {
    let at = |index: &i16| usize::try_from(*index).ok();
    let sources = group.source_topics.iter().map(|index| Some((part.source_topics.get(at(index)?)?, true)));
    let repartitioned = group.repartition_source_topics.iter().map(|index| {
        part.repartition_source_topics.get(at(index)?).map(|topic| (&topic.name, topic.partitions > 0))
    });
    sources.chain(repartitioned).collect()
}

impl Plan {
    pub(super) fn new(topology: &Topology, image: &Image) -> Self {
        let mut plan = Self::default();
        plan.problem = plan.derive(&topology.subtopologies, image).err();
        if plan.problem.is_some() {
            plan.tasks.clear();
        }
        plan
    }

    fn derive(&mut self, parts: &[Subtopology], image: &Image) -> Result<(), Problem> {
        let existing = |name: &str| {
            image.topic(name).map(|topic| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
        };
        let sources: BTreeSet<&Str> = parts.iter().flat_map(|part| &part.source_topics).collect();
        let absent: Vec<&str> =
            sources.iter().map(|name| name.as_str()).filter(|name| existing(name).is_none()).collect();
        if !absent.is_empty() {
            return Err((MISSING_SOURCE_TOPICS, format!("Source topics {} are missing.", absent.join(", "))));
        }
        let mut counts: BTreeMap<Str, i32> =
            sources.into_iter().filter_map(|name| Some((name.clone(), existing(name)?))).collect();
        size_repartition_topics(parts, &mut counts)?;
        for part in parts {
            for group in part.copartition_groups.iter().filter_map(|group| copartitioned(part, group)) {
                copartition(&group, &mut counts)?;
            }
        }
        for part in parts {
            let tasks = inputs(part).filter_map(|name| counts.get(name)).copied().max().unwrap_or(0);
            self.tasks.insert(part.subtopology_id.clone(), (tasks, !part.state_changelog_topics.is_empty()));
            for topic in &part.state_changelog_topics {
                counts
                    .entry(topic.name.clone())
                    .and_modify(|count| *count = tasks.max(*count))
                    .or_insert(tasks);
            }
        }
        if self.tasks.values().map(|(count, _)| i64::from(*count)).sum::<i64>() > TASKS_MAX {
            return Err((
                INCORRECTLY_PARTITIONED_TOPICS,
                format!("The topology has more than {TASKS_MAX} tasks."),
            ));
        }
        let internal: BTreeMap<&Str, &TopicInfo> =
            parts.iter().flat_map(internal).map(|it| (&it.name, it)).collect();
        let mut missing = Vec::new();
        for (name, topic) in internal {
            let wanted = counts.get(name).copied().unwrap_or(0);
            match existing(name) {
                None => missing.push(new_topic(topic, wanted)),
                Some(count) if count == wanted => {}
                Some(count) => {
                    let text = format!(
                        "The internal topic {name} has {count} partitions instead of {wanted}. Reset the application."
                    );
                    return Err((INCORRECTLY_PARTITIONED_TOPICS, text));
                }
            }
        }
        (self.partitions, self.missing) = (counts, missing);
        let names: Vec<&str> = self.missing.iter().map(|topic| topic.name.as_str()).collect();
        if names.is_empty() {
            return Ok(());
        }
        Err((MISSING_INTERNAL_TOPICS, format!("Internal topics are missing: {}", names.join(", "))))
    }
}

/// A repartition topic without a number of its own has as many partitions as the largest input of those that write it.
fn size_repartition_topics(parts: &[Subtopology], counts: &mut BTreeMap<Str, i32>) -> Result<(), Problem> {
    let topics = || parts.iter().flat_map(|part| &part.repartition_source_topics);
    counts.extend(
        topics().filter(|topic| topic.partitions > 0).map(|topic| (topic.name.clone(), topic.partitions)),
    );
    let flexible: BTreeSet<&Str> =
        topics().map(|topic| &topic.name).filter(|name| !counts.contains_key(*name)).collect();
    let mut has_grown = true;
    while core::mem::take(&mut has_grown) {
        for part in parts {
            let Some(most) = inputs(part).filter_map(|name| counts.get(name)).copied().max() else {
                continue;
            };
            for sink in part.repartition_sink_topics.iter().filter(|sink| flexible.contains(sink)) {
                let count = counts.entry(sink.clone()).or_insert(0);
                has_grown |= *count < most;
                *count = most.max(*count);
            }
        }
    }
    match flexible.iter().find(|name| !counts.contains_key(**name)) {
        Some(name) => Err((
            INCORRECTLY_PARTITIONED_TOPICS,
            format!("No source topic leads to the repartition topic {name}."),
        )),
        None => Ok(()),
    }
}

fn copartition(group: &[(&Str, bool)], counts: &mut BTreeMap<Str, i32>) -> Result<(), Problem> {
    let count = |name: &Str| counts.get(name).copied().unwrap_or(0);
    let fixed: BTreeSet<i32> =
        group.iter().filter(|(_, is_fixed)| *is_fixed).map(|(name, _)| count(name)).collect();
    if fixed.len() > 1 {
        let topics: Vec<String> = group.iter().map(|(name, _)| format!("{name} ({})", count(name))).collect();
        let text = format!("These topics need the same number of partitions: {}.", topics.join(", "));
        return Err((INCORRECTLY_PARTITIONED_TOPICS, text));
    }
    let common =
        fixed.first().copied().or_else(|| group.iter().map(|(name, _)| count(name)).max()).unwrap_or(0);
    counts.extend(group.iter().map(|(name, _)| ((*name).clone(), common)));
    Ok(())
}

fn new_topic(topic: &TopicInfo, partitions: i32) -> NewTopic {
    NewTopic {
        name: topic.name.to_string(),
        partitions,
        replication_factor: if topic.replication_factor > 0 { topic.replication_factor } else { -1 },
        is_factor_minimum: false,
        assignments: Vec::new(),
        configs: topic
            .topic_configs
            .iter()
            .map(|it| (it.key.to_string(), Some(it.value.to_string())))
            .collect(),
    }
}
