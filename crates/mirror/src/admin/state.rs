//! How far all brokers have copied: each knows it of the partitions that it leads.

use super::{MirrorError, Outcome};
use crate::link::plan::CONNECTING;
use crate::link::topics::{PROMOTED, settings_of};
use cluster::config::{
    MIRROR_LINK_KEY, MIRROR_PAUSED, MIRROR_SKIPPED_KEY, MIRROR_STATE_KEY, Mirroring, Overrides, items,
};
use cluster::mirror_link::{CopyState, LinkNote};
use std::collections::{BTreeMap, BTreeSet};
use wire::describe_mirror_links::DescribedMirrorLink;

/// The links as the brokers report them, and the mirror topics as the metadata has them.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The links, by name.
    pub links: BTreeMap<String, LinkState>,
    /// The mirror topics by name, whether or not their link is connected or exists.
    pub topics: BTreeMap<String, MirrorTopic>,
}

/// A topic that belongs to a link.
#[derive(Clone, Debug)]
pub struct MirrorTopic {
    /// The name of the link.
    pub link: String,
    /// The leader of each partition.
    pub leaders: Vec<Option<i32>>,
    /// Whether records are copied to it.
    pub mirroring: Mirroring,
    /// Its `ottla.mirror.state`.
    pub state: Option<String>,
    /// The ranges that were skipped, as `PARTITION:FIRST-LAST`.
    pub skipped: Vec<String>,
}

/// The lag of several partitions together. A value is unknown if it is for one of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals {
    /// The sum in records.
    pub missing: Option<i64>,
    /// The maximum in milliseconds.
    pub lag_ms: Option<i64>,
}

/// A link, as all brokers together see it.
#[derive(Clone, Debug, Default)]
pub struct LinkState {
    /// How many brokers know of it.
    brokers: usize,
    /// Why nothing is copied, by broker.
    pub errors: BTreeMap<i32, String>,
    /// The id of the other cluster, once it has been reached.
    pub source_cluster: Option<String>,
    /// How far each partition is copied, by topic and number.
    pub partitions: BTreeMap<(String, i32), CopyState>,
    /// Where topics end in the other cluster that are stopped there.
    source_ends: BTreeMap<(String, i32), i64>,
    /// Partitions that are compared with those of the other cluster.
    pub compared: BTreeMap<(String, i32), Compared>,
    /// Topics that are not copied, with the reason.
    pub conflicts: BTreeMap<String, String>,
    /// Facts that are not failures, by kind and subject.
    notes: BTreeMap<(LinkNote, String), String>,
}

/// What both clusters have of a partition.
#[derive(Clone, Debug)]
pub struct Compared {
    /// The end of the log here.
    pub end: i64,
    /// Before it, both clusters have the same records.
    pub common: i64,
    /// Clients cannot write to it.
    pub is_stopped: bool,
    /// Why a failback copies the whole partition again.
    pub copy_again: Option<String>,
    /// Where its tier allows a cut, if it has uploaded records. The common records after that are copied again.
    pub tier_cut: Option<i64>,

    /// The records before `common` in transactions that only this cluster has committed. `None` if that is unknown.
    pub torn: Option<i64>,
    /// Why they are not compared.
    pub error: Option<String>,
}

impl Compared {
    /// How many offsets only this cluster has, with those of markers and aborted records.
    #[must_use]
    pub fn only_here(&self) -> i64 {
        (self.end - self.common).max(0) + self.torn.unwrap_or(0)
    }

    /// Where a failback truncates the log, if it does.
    #[must_use]
    pub fn cut(&self) -> Option<i64> {
        Some(if self.copy_again.is_some() { 0 } else { self.tier_cut.unwrap_or(self.common) })
            .filter(|cut| *cut < self.end)
    }
}

impl MirrorTopic {
    /// The keys that [`MirrorTopic::new`] reads.
    pub(super) const KEYS: [&str; 3] = [MIRROR_LINK_KEY, MIRROR_SKIPPED_KEY, MIRROR_STATE_KEY];

    /// `None` if a topic with these settings has no link.
    #[must_use]
    pub fn new(set: &Overrides, leaders: impl Iterator<Item = Option<i32>>) -> Option<Self> {
        Some(Self {
            link: set.get(MIRROR_LINK_KEY)?.clone(),
            leaders: leaders.collect(),
            mirroring: Mirroring::of(set),
            state: set.get(MIRROR_STATE_KEY).cloned(),
            skipped: set
                .get(MIRROR_SKIPPED_KEY)
                .into_iter()
                .flat_map(|list| items(list))
                .map(str::to_owned)
                .collect(),
        })
    }
}

impl Status {
    /// The topics of a link.
    #[must_use]
    pub fn topics_of(&self, link: &str) -> BTreeSet<String> {
        self.topics.iter().filter(|(_, topic)| topic.link == link).map(|(name, _)| name.clone()).collect()
    }

    /// The named topics, or else all topics of the link.
    ///
    /// # Errors
    /// If there are none, or a named topic is not a mirror topic.
    pub fn select(&self, named: &[String], link: Option<&str>) -> Outcome<BTreeSet<String>> {
        if let Some(other) = named.iter().find(|name| !self.topics.contains_key(*name)) {
            return Err(MirrorError::Refused(format!("{other} is not a mirror topic")));
        }
        let link = link.unwrap_or_default();
        let topics = if named.is_empty() { self.topics_of(link) } else { named.iter().cloned().collect() };
        if topics.is_empty() {
            return Err(MirrorError::NotFound(format!("no topic is copied over a link {link}")));
        }
        Ok(topics)
    }

    /// Every partition of a mirror topic. Those that no broker reports have an error and unknown offsets.
    #[must_use]
    pub fn partitions(&self, name: &str) -> Vec<(i32, CopyState)> {
        let Some(topic) = self.topics.get(name) else { return Vec::new() };
        let link = self.links.get(&topic.link);
        let unreported = |leader: Option<i32>| match (topic.mirroring, link, leader) {
            (_, _, None) => "the partition has no leader",
            (Mirroring::Ends, ..) => "it is being promoted",
            (Mirroring::Off | Mirroring::Stopped, ..) => "it is stopped, or in a failback",
            (Mirroring::Copies, ..) if topic.link == cluster::config::RESTORE_LINK => {
                "its restore or import has not finished"
            }
            (Mirroring::Copies, None, _) => "its link was deleted",
            (Mirroring::Copies, Some(link), Some(leader)) => {
                link.errors.get(&leader).map_or(CONNECTING, String::as_str)
            }
        };
        let state = |(index, leader): (i32, &Option<i32>)| {
            let reported = link.and_then(|link| link.partitions.get(&(name.to_owned(), index))).cloned();
            (
                index,
                reported.unwrap_or_else(|| CopyState {
                    error: Some(unreported(*leader).to_owned()),
                    ..CopyState::default()
                }),
            )
        };
        (0..).zip(&topic.leaders).map(state).collect()
    }

    /// The lag of some mirror topics.
    pub fn totals<'a>(&self, topics: impl IntoIterator<Item = &'a String>) -> Totals {
        let parts = topics.into_iter().flat_map(|topic| self.partitions(topic));
        parts.fold(Totals { missing: Some(0), lag_ms: Some(0) }, |totals, (_, part)| Totals {
            missing: totals.missing.zip(part.missing()).map(|(sum, missing)| sum + missing),
            lag_ms: totals.lag_ms.filter(|_| part.lag_ms >= 0).map(|lag| lag.max(part.lag_ms)),
        })
    }

    /// The lag of a link. Without a connection it is unknown even if the link has no topics yet.
    #[must_use]
    pub fn totals_of(&self, link: &str) -> Totals {
        let topics = self.topics_of(link);
        let is_connected =
            self.links.get(link).is_some_and(|link| link.errors.is_empty() && link.source_cluster.is_some());
        if topics.is_empty() && !is_connected {
            Totals { missing: None, lag_ms: None }
        } else {
            self.totals(&topics)
        }
    }

    /// The first error among the partitions of a topic.
    #[must_use]
    pub fn error(&self, topic: &str) -> Option<String> {
        self.partitions(topic)
            .into_iter()
            .find_map(|(index, part)| Some(format!("partition {index}: {}", part.error?)))
    }

    /// Whether a topic has no other error than that a partition waits for its first response.
    #[must_use]
    pub fn is_connecting(&self, topic: &str) -> bool {
        let errors: BTreeSet<String> =
            self.partitions(topic).into_iter().filter_map(|(_, part)| part.error).collect();
        errors.iter().eq([CONNECTING])
    }

    /// How a mirror topic differs from its source although it has no lag.
    #[must_use]
    pub fn differences(&self, name: &str) -> Vec<String> {
        let Some(topic) = self.topics.get(name) else { return Vec::new() };
        let mut all: Vec<String> = skipped(topic).collect();
        if let Some(link) = self.links.get(&topic.link) {
            all.extend(
                link.conflicts.get(&settings_of(name)).map(|why| format!("settings are not copied: {why}")),
            );
            all.extend(
                [LinkNote::Settings, LinkNote::Groups]
                    .iter()
                    .filter_map(|kind| link.notes.get(&(*kind, name.to_owned())).cloned()),
            );
        }
        all
    }

    /// The source topics that a link should mirror and that are not among `covered`, with the reason.
    #[must_use]
    pub fn left_out(&self, link: &str, covered: &BTreeSet<String>) -> BTreeMap<String, String> {
        let mut conflicts = self.links.get(link).map(|link| link.conflicts.clone()).unwrap_or_default();
        conflicts.extend(
            self.topics_of(link)
                .into_iter()
                .map(|topic| (topic, "it became a mirror topic meanwhile".to_owned())),
        );
        // Other subjects, such as users, have a space in them.
        conflicts.retain(|name, _| !name.contains(' ') && !covered.contains(name));
        conflicts
    }

    /// Those of `selected` that a link has neither mirrored nor reported yet.
    #[must_use]
    pub fn unnoticed(&self, link: &str, mut selected: Vec<String>) -> Vec<String> {
        if let Some(link) = self.links.get(link) {
            let omitted: BTreeMap<String, String> = link.notes(LinkNote::Omitted).collect();
            selected.retain(|topic| !omitted.contains_key(topic) && !link.conflicts.contains_key(topic));
        }
        selected.retain(|topic| !self.topics.contains_key(topic));
        selected
    }

    /// The source topics that a link leaves out on purpose, with the reason.
    #[must_use]
    pub fn omitted(&self, link: &str) -> BTreeMap<String, String> {
        let notes = self.links.get(link).into_iter().flat_map(|link| link.notes(LinkNote::Omitted));
        notes.filter(|(name, why)| why != PROMOTED && !self.topics.contains_key(name)).collect()
    }

    /// Everything that a link fails to copy, with the reason.
    #[must_use]
    pub fn problems(&self, name: &str) -> Vec<(String, String)> {
        let Some(link) = self.links.get(name) else { return Vec::new() };
        let mut all: Vec<_> =
            link.errors.iter().map(|(broker, why)| (format!("broker {broker}"), why.clone())).collect();
        all.extend(link.conflicts.clone());
        all.extend(link.notes(LinkNote::Throttled));
        for (topic, state) in self.topics.iter().filter(|(_, topic)| topic.link == name) {
            all.extend(skipped(state).map(|why| (topic.clone(), why)));
            all.extend(
                self.partitions(topic)
                    .into_iter()
                    .filter_map(|(index, part)| Some((format!("{topic}-{index}"), part.error?))),
            );
        }
        all
    }
}

fn skipped(topic: &MirrorTopic) -> impl Iterator<Item = String> {
    let ranges = topic.skipped.iter().filter_map(|range| range.split_once(':'));
    ranges.map(|(index, range)| {
        format!("partition {index}: skipped offsets {range}, which the source had deleted")
    })
}

impl LinkState {
    /// Adds the report of a broker.
    pub fn add(&mut self, broker: i32, mut link: DescribedMirrorLink) {
        self.brokers += 1;
        for kind in LinkNote::ALL {
            self.notes.extend(
                kind.field(&mut link)
                    .iter()
                    .map(|note| ((kind, note.topic.to_string()), note.reason.to_string())),
            );
        }
        self.errors.extend(link.error_message.map(|error| (broker, error.to_string())));
        if let Some(cluster) = link.source_cluster_id {
            self.source_cluster = Some(cluster.to_string());
        }
        for part in link.partitions {
            let state = CopyState {
                end: part.end_offset,
                source_end: part.source_end_offset,
                lag_ms: part.lag_ms,
                error: part.error_message.map(|error| error.to_string()),
                ..CopyState::default()
            };
            self.partitions.insert((part.topic.to_string(), part.partition_index), state);
        }
        let ends = link.source_ends.into_iter();
        self.source_ends
            .extend(ends.map(|end| ((end.topic.to_string(), end.partition_index), end.end_offset)));
        for part in link.compared {
            let note = |kind| self.notes.get(&(kind, format!("{}-{}", part.topic, part.partition_index)));
            let state = Compared {
                end: part.end_offset,
                common: part.common_end_offset,
                is_stopped: part.is_stopped,
                copy_again: note(LinkNote::CopyAgain).cloned(),

                torn: None,
                tier_cut: note(LinkNote::CutAt).and_then(|offset| offset.parse().ok()),
                error: part.error_message.map(|error| error.to_string()),
            };
            self.compared.insert((part.topic.to_string(), part.partition_index), state);
        }
        let conflicts = link.conflicts.into_iter();
        self.conflicts.extend(conflicts.map(|one| (one.topic.to_string(), one.reason.to_string())));
    }

    /// Adds a broker that has not responded.
    pub fn add_silent(&mut self, broker: i32) {
        self.brokers += 1;
        self.errors.insert(broker, format!("broker {broker} of this cluster does not respond"));
    }

    pub(super) fn notes(&self, kind: LinkNote) -> impl Iterator<Item = (String, String)> {
        let notes = self.notes.range((kind, String::new())..).take_while(move |((of, _), _)| *of == kind);
        notes.map(|((_, subject), text)| (subject.clone(), text.clone()))
    }

    /// The topics whose settings differ from those of their source, with the differences.
    pub fn differing_settings(&self) -> impl Iterator<Item = (String, String)> {
        self.notes(LinkNote::Settings)
    }

    /// Whether a quota of the source cluster slows the link down.
    #[must_use]
    pub fn is_throttled(&self) -> bool {
        self.notes(LinkNote::Throttled).next().is_some()
    }

    /// The log end offsets of a topic that is stopped in the source cluster.
    pub fn source_ends(&self, topic: &str) -> impl Iterator<Item = (&(String, i32), &i64)> {
        self.source_ends.range((topic.to_owned(), 0)..=(topic.to_owned(), i32::MAX))
    }

    /// Whether a copy has all records up to the end of the topic in the other cluster.
    #[must_use]
    pub fn is_complete(&self, topic: &str) -> bool {
        let mut ends = self.source_ends(topic).peekable();
        let has_all = |(key, end): (&(String, i32), &i64)| {
            self.partitions.get(key).is_some_and(|part| part.end >= *end && part.error.is_none())
        };
        ends.peek().is_some() && ends.all(has_all)
    }

    /// Whether no broker copies any more because the link is paused.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.brokers > 0
            && self.errors.values().filter(|error| *error == MIRROR_PAUSED).count() == self.brokers
    }

    /// One word for the whole link.
    #[must_use]
    pub fn word(&self) -> &'static str {
        let has_failed =
            self.partitions.values().any(|part| part.error.as_ref().is_some_and(|error| error != CONNECTING));
        match self.errors.values().next() {
            Some(error) if error == MIRROR_PAUSED => "paused",
            Some(_) => "failed",
            None if self.source_cluster.is_none() => "connecting",
            None if has_failed || !self.conflicts.is_empty() => "partly",
            None if self.is_throttled() => "throttled",
            None => "copies",
        }
    }
}
