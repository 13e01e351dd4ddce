//! Creates the topics of a link here, and lets their partitions and settings follow those of the other cluster.

use super::adoption::{self, Adoption};
use super::context::{Link, SourceTopics, Unchanged};
use super::origins::{Origins, SourceLinks, source_links};
use super::restored;
use crate::configs::{self, Changes, Configs, Retention, Rules, TOPICS_MAX, altered};
use crate::node::{Node, TIMEOUT, is_in_charge};
use crate::offsets::{self, Offsets};
use broker::View;
use broker::loggers::MIRRORS;
use client::Transport as _;
use client::core::Target;
use client::{ErrorCode, OffsetSpec, TopicDescription};
use cluster::config::{
    MIRROR_ADOPTING_KEY, MIRROR_FOLLOWS_START_KEY, MIRROR_LINK_KEY, MIRROR_NOT_A_COPY, MIRROR_ORIGINS_KEY,
    MIRROR_PROMOTED_KEY, MIRROR_SOURCE_ID_KEY, MIRROR_SOURCE_KEY, MIRROR_TRIMMED_KEY, Mirroring, Overrides,
    ResourceKind,
};
use cluster::mirror_link::LinkNote;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use wire::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::incremental_alter_configs::AlterConfigsResource;
use wire::limits::STRING_BYTES_MAX;

/// How often the other cluster is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The shortest pause between two looks, if the topics are known to be outdated.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// Why a topic that both clusters have is no longer mirrored.
pub(crate) const PROMOTED: &str = "it was promoted here";
/// Why a topic that both clusters have is not mirrored yet.
pub(crate) const BOTH_EMPTY: &str = "it is empty in both clusters";

/// The subject of a conflict about a topic's settings.
pub(crate) fn settings_of(topic: &str) -> String {
    format!("settings of {topic}")
}

/// Tells which topics there are, and creates and changes them here if this node is in charge. Returns why it cannot go on.
pub(crate) async fn follow<N: Node>(link: &Link<N>, known: &watch::Sender<Arc<SourceTopics>>) -> String {
    let mut is_first = true;
    loop {
        let all = match link.source.describe_all_topics().await {
            Ok(all) => all,
            Err(error) => return format!("the topics of the source cluster cannot be read: {error}"),
        };
        link.responded_at.set(link.node.now());
        let wanted = all.iter().filter(|topic| !topic.is_internal && link.settings.topics.has(&topic.name));
        let wanted: Arc<SourceTopics> =
            Arc::new(wanted.map(|topic| (topic.name.clone(), topic.clone())).collect());
        known.send_if_modified(|before| {
            let is_new = std::mem::take(&mut is_first) || *before != wanted;
            *before = wanted;
            is_new
        });
        if !is_in_charge(&link.node.view()) {
            Report::default().publish(link);
        } else if let Err(error) = sync(link, &all).await {
            tracing::warn!(target: MIRRORS, link = %link.name, "topics are not created or changed: {error}");
        }
        let pause = tokio::time::sleep(PAUSE_MIN);
        tokio::select! {
            biased;
            () = tokio::time::sleep(LOOK_EVERY) => {}
            () = link.is_outdated.notified() => pause.await,
        }
    }
}

/// Brings the mirror topics in line with all topics of the source. Returns the topics whose settings may be outdated, with
/// the reason.
pub(crate) async fn sync<N: Node>(
    link: &Link<N>,
    all: &[TopicDescription],
) -> Result<BTreeMap<String, String>, String> {
    let mut unchanged = link.topic_sync.lock().await;
    let names: BTreeSet<&String> = all.iter().map(|topic| &topic.name).collect();
    unchanged.retain(|name, _| names.contains(name));
    let filter = &link.settings.topics;
    let included = all.iter().filter(|topic| !topic.is_internal && filter.includes(&topic.name));
    let (wanted, excluded): (Vec<_>, Vec<_>) = included.partition(|topic| filter.has(&topic.name));
    let links = source_links(&link.source).await.map_err(|error| error.to_string())?;
    let mut pass =
        Pass { link, view: link.node.view(), links, unchanged: &mut unchanged, report: Report::default() };
    for topic in excluded.into_iter().filter(|topic| !topic.name.starts_with("__")) {
        pass.report.omitted.insert(pass.name_of(topic), "it matches topics.exclude".to_owned());
    }
    for name in filter.unmatched(&names) {
        let name = format!("{}{name}", link.settings.prefix);
        pass.report.omitted.insert(name, "the link names it, but the source has no such topic".to_owned());
    }
    for topics in wanted.chunks(TOPICS_MAX) {
        pass.sync(topics).await?;
    }
    let outdated = pass.report.outdated.clone();
    pass.report.publish(link);
    Ok(outdated)
}

/// What a pass has found, by the name of the topic here.
#[derive(Default)]
struct Report {
    conflicts: BTreeMap<String, String>,
    outdated: BTreeMap<String, String>,
    omitted: BTreeMap<String, String>,
    differences: BTreeMap<String, String>,
}

impl Report {
    fn publish<N: Node>(self, link: &Link<N>) {
        link.node.links().update(&link.name, |state| {
            state.conflicts = self.conflicts;
            state.conflicts.extend(self.outdated.into_iter().map(|(topic, why)| (settings_of(&topic), why)));
            state.notes.extend([(LinkNote::Omitted, self.omitted), (LinkNote::Settings, self.differences)]);
        });
    }
}

/// One pass over the topics of a link.
struct Pass<'a, N> {
    link: &'a Link<N>,
    view: Arc<View>,
    links: Option<SourceLinks>,
    unchanged: &'a mut Unchanged,
    report: Report,
}

/// What has to be done for some topics.
#[derive(Default)]
struct Work<'a> {
    missing: Vec<(&'a TopicDescription, Changes)>,
    grown: Vec<(String, usize)>,
    changed: Vec<AlterConfigsResource>,
}

impl<N: Node> Pass<'_, N> {
    fn name_of(&self, topic: &TopicDescription) -> String {
        format!("{}{}", self.link.settings.prefix, topic.name)
    }

    async fn sync(&mut self, topics: &[&TopicDescription]) -> Result<(), String> {
        let link = self.link;
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let described = configs::describe(&link.source, Target::Any, &names, None).await;
        let mut described = described.map_err(|error| error.to_string())?;
        link.responded_at.set(link.node.now());
        self.view = link.node.view();
        let mut work = Work::default();
        for topic in topics {
            let theirs = described.remove(&topic.name).unwrap_or(Err(ErrorCode::UnknownServerError));
            if let Some(theirs) = self.readable(topic, theirs) {
                self.plan(topic, &theirs, &mut work).await;
            }
        }
        for (topic, (_, reason)) in configs::alter_each(&link.node, work.changed).await? {
            self.report.outdated.insert(topic, format!("they cannot be changed: {reason}"));
        }
        let missing: Vec<_> = work.missing.iter().map(|(topic, _)| *topic).collect();
        let starts = offsets::there(&link.source, &missing, OffsetSpec::Earliest).await;
        let missing =
            work.missing.into_iter().map(|(topic, set)| self.new_topic(topic, set, &starts)).collect();
        create(link, missing, &mut self.report.conflicts).await?;
        grow(link, work.grown, &mut self.report.conflicts).await
    }

    /// The settings to follow, which are empty if they are unreadable. `None` after a temporary error.
    fn readable(&mut self, topic: &TopicDescription, theirs: Result<Configs, ErrorCode>) -> Option<Configs> {
        let Err(code) = theirs else { return theirs.ok() };
        let (name, reason) =
            (self.name_of(topic), format!("the source returns {} for DescribeConfigs", code.name()));
        if code.is_retriable() {
            let exists = self.view.image.topic(&name).is_some();
            if exists { &mut self.report.outdated } else { &mut self.report.conflicts }.insert(name, reason);
            return None;
        }
        if self.link.settings.copies_config("retention.ms") {
            self.report.conflicts.insert(
                settings_of(&name),
                format!("{reason}, so this cluster's default retention is not applied"),
            );
        }
        Some(Configs::default())
    }

    async fn plan<'t>(&mut self, topic: &'t TopicDescription, theirs: &Configs, work: &mut Work<'t>) {
        let (link, view, name, none) = (self.link, self.view.clone(), self.name_of(topic), Overrides::new());
        let set = view.image.overrides(ResourceKind::Topic, &name).map_or(&none, |set| set);
        let origins = Origins::of(theirs, self.links.as_ref());
        let Report { conflicts, omitted, .. } = &mut self.report;
        let (list, reason) = match (view.image.topic(&name), set.get(MIRROR_LINK_KEY)) {
            (Some(_), Some(of)) if **of != *link.name => (conflicts, "it is copied over another link"),
            (Some(here), Some(_)) => {
                if set.contains_key(MIRROR_ADOPTING_KEY) {
                    let mut changes = self.settings(topic, theirs, &none);
                    changes.retain(|(key, _)| key != MIRROR_LINK_KEY);
                    work.changed.extend(
                        adoption::finish(link, here, changes).await.map(|changes| altered(&name, changes)),
                    );
                } else if Mirroring::of(set) == Mirroring::Copies {
                    if !topic.id.is_zero()
                        && set.get(MIRROR_SOURCE_ID_KEY).is_some_and(|id| *id != topic.id.to_string())
                    {
                        // Unless it was restored, it is another topic, and the mirror topic is the only copy of the deleted one.
                        let is_restored = restored::continues(link, here, topic).await == Some(true);
                        let new_id = vec![(MIRROR_SOURCE_ID_KEY.to_owned(), Some(topic.id.to_string()))];
                        return work.changed.extend(is_restored.then(|| altered(&name, new_id)));
                    }
                    let changes = self.settings(topic, theirs, set);
                    work.changed.extend((!changes.is_empty()).then(|| altered(&name, changes)));
                    if here.partitions.len() < topic.partitions.len() {
                        work.grown.push((name, topic.partitions.len()));
                    }
                }
                return;
            }
            _ if origins.known.iter().any(|id| **id == *view.node.cluster_id) => {
                (omitted, "its records came from this cluster")
            }
            (None, _) if origins.may_loop(&topic.name, &link.settings.prefix) => (
                conflicts,
                "its name has the link's prefix and its origin is unknown, so it may have come from this cluster",
            ),
            (None, _) => return work.missing.push((topic, self.settings(topic, theirs, &none))),
            (Some(_), None) if set.contains_key(MIRROR_PROMOTED_KEY) => (omitted, PROMOTED),
            (Some(here), None) => match adoption::begin(link, (here, set), topic).await {
                Adoption::Begins(changes) => return work.changed.push(altered(&name, changes)),
                Adoption::BothEmpty => (omitted, BOTH_EMPTY),
                Adoption::Impossible => (conflicts, MIRROR_NOT_A_COPY),
            },
        };
        list.insert(name, reason.to_owned());
    }

    /// The changes by which a topic with the settings `here` follows its source.
    fn settings(&mut self, topic: &TopicDescription, theirs: &Configs, here: &Overrides) -> Changes {
        let (link, view, name) = (self.link, &self.view, self.name_of(topic));
        if theirs.effective.is_empty() || link.settings.retention != Retention::Explicit {
            self.unchanged.remove(&topic.name);
        } else {
            let unchanged =
                self.unchanged.entry(topic.name.clone()).or_insert_with(|| theirs.explicit.clone());
            unchanged.retain(|key, value| theirs.explicit.get(key) == Some(value));
        }
        let unchanged = self.unchanged.get(&topic.name).unwrap_or(&theirs.explicit);
        // A partition has additional replicas while it is reassigned.
        let source_replicas = topic.partitions.iter().map(|it| it.replicas.len()).min().unwrap_or(0);
        let own_replicas = view
            .image
            .topic(&name)
            .and_then(|own| own.partitions.iter().map(|it| it.settled_replicas().len()).min());
        let mut followed = view.image.with_layers(view.node.config.node_id, &view.node.fixed, |layers| {
            let is_copied = &|key: &str| link.settings.copies_config(key);
            Rules {
                retention: link.settings.retention,
                unchanged,
                is_copied,
                layers,
                replicas: own_replicas
                    .unwrap_or_else(|| source_replicas.min(view.image.brokers().count()))
                    .max(1),
                default_min_isr: view.image.default_min_isr(),
                source_is_ottla: self.links.is_some(),
            }
            .follow(theirs, here)
        });
        let mut own = vec![
            (MIRROR_LINK_KEY, Some(link.name.to_string())),
            (MIRROR_FOLLOWS_START_KEY, link.settings.follows_log_start().then(|| "true".to_owned())),
            (MIRROR_PROMOTED_KEY, None),
        ];
        if name != topic.name && !here.contains_key(MIRROR_SOURCE_KEY) {
            own.push((MIRROR_SOURCE_KEY, Some(topic.name.clone())));
        }
        if !topic.id.is_zero() {
            own.push((MIRROR_SOURCE_ID_KEY, Some(topic.id.to_string())));
        }
        let mut origins = Origins::of(theirs, self.links.as_ref()).known;
        origins.retain(|id| *id != link.source_cluster);
        origins.push(&link.source_cluster);
        own.push((MIRROR_ORIGINS_KEY, Some(origins.join(","))));
        let fewer = own_replicas.filter(|own| *own < source_replicas);
        followed
            .differences
            .extend(fewer.map(|own| format!("replication factor {own} (source: {source_replicas})")));
        if !followed.differences.is_empty() {
            self.report
                .differences
                .insert(name, format!("settings differ: {}", followed.differences.join(", ")));
        }
        own.retain(|(key, value)| here.get(*key) != value.as_ref());
        own.into_iter().map(|(key, value)| (key.to_owned(), value)).chain(followed.changes).collect()
    }

    fn new_topic(&self, topic: &TopicDescription, mut set: Changes, starts: &Offsets) -> CreatableTopic {
        let trimmed =
            topic.partitions.iter().filter(|part| starts.get(&(topic.name.clone(), part.index)) != Some(&0));
        let trimmed = trimmed.map(|part| part.index.to_string()).collect::<Vec<_>>().join(",");
        if trimmed.len() <= STRING_BYTES_MAX {
            set.push((MIRROR_TRIMMED_KEY.to_owned(), Some(trimmed)));
        }
        let config = |(key, value): (String, Option<String>)| CreatableTopicConfig {
            name: key.into(),
            value: value.map(Into::into),
            ..CreatableTopicConfig::default()
        };
        // A copy is at least as safe as its source, as far as there are brokers.
        let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or(0);
        let replicas = replicas.min(self.view.image.brokers().count()).max(1);
        CreatableTopic {
            name: self.name_of(topic).into(),
            num_partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            is_factor_minimum: true,
            configs: set.into_iter().map(config).collect(),
            ..CreatableTopic::default()
        }
    }
}

async fn create<N: Node>(
    link: &Link<N>,
    topics: Vec<CreatableTopic>,
    conflicts: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    // The work of a deleted link ends with a delay.
    if topics.is_empty() || link.node.view().image.overrides(ResourceKind::MirrorLink, &link.name).is_none() {
        return Ok(());
    }
    let timeout_ms = i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX);
    let request = CreateTopicsRequest { topics, timeout_ms, ..CreateTopicsRequest::default() };
    let response =
        link.node.gateway().call(Target::Any, request, TIMEOUT).await.map_err(|error| error.to_string())?;
    for topic in response.topics {
        let code = ErrorCode::from_code(topic.error_code);
        if code == ErrorCode::None {
            tracing::info!(target: MIRRORS, link = %link.name, "topic {} is created as a mirror topic", topic.name);
        } else if code != ErrorCode::TopicAlreadyExists {
            let reason = topic.error_message.map_or_else(|| code.to_string(), |text| text.to_string());
            conflicts.insert(topic.name.to_string(), format!("it cannot be created: {reason}"));
        }
    }
    Ok(())
}

async fn grow<N: Node>(
    link: &Link<N>,
    topics: Vec<(String, usize)>,
    conflicts: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    if topics.is_empty() {
        return Ok(());
    }
    let topic = |(name, count): (String, usize)| CreatePartitionsTopic {
        name: name.into(),
        count: i32::try_from(count).unwrap_or(i32::MAX),
        assignments: None,
        ..CreatePartitionsTopic::default()
    };
    let request = CreatePartitionsRequest {
        topics: topics.into_iter().map(topic).collect(),
        timeout_ms: i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX),
        ..CreatePartitionsRequest::default()
    };
    let response =
        link.node.gateway().call(Target::Any, request, TIMEOUT).await.map_err(|error| error.to_string())?;
    for failed in response.results.into_iter().filter(|result| result.error_code != 0) {
        let reason = failed.error_message.map(|text| text.to_string()).unwrap_or_default();
        conflicts.insert(failed.name.to_string(), format!("its new partitions cannot be created: {reason}"));
    }
    Ok(())
}
