//! Which partitions this node copies, and from which broker of the other cluster.

use super::context::{Link, SourceTopics};
use super::copier::{self, Parts};
use crate::node::Node;
use base::PartitionIndex;
use broker::View;
use client::TopicPartition;
use cluster::config::{
    MIRROR_LINK_KEY, MIRROR_SOURCE_ID_KEY, MIRROR_SOURCE_KEY, Mirroring, Overrides, ResourceKind,
};
use cluster::mirror_link::CopyState;
use cluster::{Resource, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The state of a partition before the first response of its source.
pub(crate) const CONNECTING: &str = "connecting";

/// What a view says about the copies of a link.
#[derive(Default)]
struct Plan {
    /// By broker of the other cluster.
    brokers: BTreeMap<i32, Parts>,
    /// What cannot be copied now, with the reason.
    errors: BTreeMap<(Arc<str>, i32), String>,
    /// The mirror topics with a partition that is missing in the source cluster's metadata.
    unknown: BTreeSet<Arc<str>>,
}

/// Keeps a task for each broker of the other cluster that leads partitions of the copies here.
pub(crate) async fn follow<N: Node>(
    link: &Arc<Link<N>>,
    mut topics: watch::Receiver<Arc<SourceTopics>>,
) -> String {
    let mut copiers: BTreeMap<i32, watch::Sender<Arc<Parts>>> = BTreeMap::new();
    let mut work = JoinSet::new();
    let mut last: Option<(Arc<View>, Arc<SourceTopics>)> = None;
    let mut views = link.views.clone();
    let mut unknown = BTreeSet::new();
    if topics.changed().await.is_err() {
        return "the link has ended".to_owned();
    }
    loop {
        let began = link.node.now();
        let (view, known) = (link.node.view(), topics.borrow_and_update().clone());
        let is_same =
            last.as_ref().is_some_and(|last| Arc::ptr_eq(&last.0, &view) && Arc::ptr_eq(&last.1, &known));
        if !is_same {
            let plan = plan(&view, &link.name, &known);
            show(&link.node, &link.name, &plan);
            // Another node may have found a new source topic first.
            if !plan.unknown.is_subset(&unknown) {
                link.is_outdated.notify_one();
            }
            unknown = plan.unknown;
            // A copier ends when its sender is dropped.
            copiers.retain(|broker, _| plan.brokers.contains_key(broker));
            for (broker, parts) in plan.brokers {
                let parts = Arc::new(parts);
                if let Some(copier) = copiers.get(&broker) {
                    copier.send_if_modified(|before| {
                        let is_new = **before != *parts;
                        *before = parts;
                        is_new
                    });
                    continue;
                }
                let (sender, receiver) = watch::channel(parts);
                copiers.insert(broker, sender);
                work.spawn_local(copier::run(link.clone(), broker, receiver));
            }
            last = Some((view, known));
        }
        while work.try_join_next().is_some() {}
        tokio::select! {
            biased;
            changed = topics.changed() => if changed.is_err() { return "the link has ended".to_owned() },
            () = views.next_after_work(began, link.node.now()) => {}
        }
    }
}

/// The copies of a link, with their settings.
pub(crate) fn copies<'a>(
    view: &'a View,
    link: &str,
) -> impl Iterator<Item = (&'a Arc<Topic>, &'a Arc<Overrides>)> {
    let is_copy = move |(_, set): &(&Resource, &Arc<Overrides>)| {
        Mirroring::of(set) == Mirroring::Copies && set.get(MIRROR_LINK_KEY).is_some_and(|name| name == link)
    };
    let copies = view.image.configs_of(ResourceKind::Topic).filter(is_copy);
    copies.filter_map(|(resource, set)| Some((view.image.topic(&resource.name)?, set)))
}

fn plan(view: &View, link: &str, known: &SourceTopics) -> Plan {
    let mut plan = Plan::default();
    let own = view.node.config.node_id;
    for (topic, set) in copies(view, link) {
        let source = set.get(MIRROR_SOURCE_KEY).map_or(&*topic.name, String::as_str);
        let theirs = known.get(source);
        let is_other = theirs
            .zip(set.get(MIRROR_SOURCE_ID_KEY))
            .is_some_and(|(theirs, id)| !theirs.id.is_zero() && theirs.id.to_string() != *id);
        for (index, state) in (0..).zip(&topic.partitions) {
            if state.leader != Some(own) {
                continue;
            }
            let partition = theirs.and_then(|theirs| theirs.partitions.get(usize::try_from(index).ok()?));
            if partition.is_none() {
                plan.unknown.insert(topic.name.clone());
            }
            let leader = partition.and_then(|partition| partition.leader);
            let error = match (theirs, leader) {
                (None, _) => format!(
                    "{source} is not in the source cluster, may not be read there, or is excluded from the link. To detach it, use `ottla mirror failover` or delete it here"
                ),
                (Some(_), _) if is_other => {
                    format!(
                        "{source} was deleted and created again in the source cluster. Mirroring continues if it was restored with all records that are here. Otherwise save those, and delete the topic here to copy it anew"
                    )
                }
                (Some(_), None) => "the partition has no leader in the source cluster".to_owned(),
                (Some(_), Some(leader)) => {
                    let part = TopicPartition { topic: source.into(), partition: index };
                    plan.brokers.entry(leader).or_default().insert(part, topic.clone());
                    continue;
                }
            };
            plan.errors.insert((topic.name.clone(), index), error);
        }
    }
    plan
}

/// Notes all partitions as not copied, because the link does not work. What was known of the other cluster stays.
pub(crate) fn show_idle<N: Node>(node: &N, link: &str, error: &str) {
    let view = node.view();
    let own = view.node.config.node_id;
    let mut errors = BTreeMap::new();
    for (topic, _) in copies(&view, link) {
        let led = (0..).zip(&topic.partitions).filter(|(_, state)| state.leader == Some(own));
        errors.extend(led.map(|(index, _)| ((topic.name.clone(), index), error.to_owned())));
    }
    show(node, link, &Plan { errors, ..Plan::default() });
}

/// Forgets the state of partitions that are copied by others now, and notes what cannot be copied.
fn show<N: Node>(node: &N, link: &str, plan: &Plan) {
    let here = plan.brokers.values().flatten().map(|(part, topic)| (topic.name.clone(), part.partition));
    let here: BTreeSet<_> = here.collect();
    let view = node.view();
    node.links().update(link, |state| {
        state.partitions.retain(|key, _| here.contains(key) || plan.errors.contains_key(key));
        for key in &here {
            state.partitions.entry(key.clone()).or_insert_with(|| CopyState {
                end: end_of(&view, key).unwrap_or(-1),
                error: Some(CONNECTING.to_owned()),
                ..CopyState::default()
            });
        }
        for (key, error) in &plan.errors {
            let copy = state.partitions.entry(key.clone()).or_default();
            (copy.end, copy.error) = (end_of(&view, key).unwrap_or(-1), Some(error.clone()));
            if copy.lag_ms >= 0 {
                copy.behind_since.get_or_insert(node.now());
            }
        }
    });
}

fn end_of(view: &View, (topic, index): &(Arc<str>, i32)) -> Option<i64> {
    let topic = view.image.topic(topic)?;
    let replica = view.replicas.get(&(topic.id, PartitionIndex(*index)))?;
    Some(replica.extent().1.0)
}
