//! Turns an existing topic that never had a record into a mirror topic, such as the `_schemas` of an unused registry.
//!
//! A client may write at any moment. So the topic is stopped first, and becomes a mirror topic only if every leader then
//! reports that it ends at offset 0.

use super::context::Link;
use super::promotion;
use crate::configs::{Changes, Retention};
use crate::node::{Node, TIMEOUT};
use crate::offsets;
use base::PartitionIndex;
use client::Transport as _;
use client::core::Target;
use client::{OffsetSpec, TopicDescription};
use cluster::config::{MIRROR_ADOPTING_KEY, MIRROR_LINK_KEY, MIRROR_STATE_KEY, MIRROR_STOPPED, Overrides};
use cluster::{SCHEMAS_TOPIC, Topic};
use std::collections::{BTreeMap, BTreeSet};
use wire::describe_mirror_links::DescribeMirrorLinksRequest;

/// What becomes of an ordinary topic that has the name of a mirror topic.
pub(crate) enum Adoption {
    /// These changes stop it.
    Begins(Changes),
    /// Nothing yet: with links in both directions, each topic would become the mirror of the other.
    BothEmpty,
    /// It stays as it is.
    Impossible,
}

pub(crate) async fn begin<N: Node>(
    link: &Link<N>,
    (here, set): (&Topic, &Overrides),
    theirs: &TopicDescription,
) -> Adoption {
    let view = link.node.view();
    // A link of an earlier release may have promoted the topic without recording it.
    let may_be_promoted = link.settings.retention == Retention::Explicit && &*here.name != SCHEMAS_TOPIC;
    let mut replicas = (0..)
        .take(here.partitions.len())
        .filter_map(|index| view.replicas.get(&(here.id, PartitionIndex(index))));
    if may_be_promoted
        || set.contains_key(MIRROR_STATE_KEY)
        || here.partitions.len() > theirs.partitions.len()
        || replicas.any(|replica| replica.extent().1.0 > 0)
    {
        return Adoption::Impossible;
    }
    let count_empty = |ends: &offsets::Offsets| ends.values().filter(|end| **end == 0).count();
    if count_empty(&offsets::here(&link.node, &[here], OffsetSpec::Latest).await) < here.partitions.len() {
        return Adoption::Impossible;
    }
    let ends = offsets::there(&link.source, &[theirs], OffsetSpec::Latest).await;
    if count_empty(&ends) == theirs.partitions.len() {
        return Adoption::BothEmpty;
    }
    // After a failover, the operator decides on the failback.
    if count_empty(&ends) == ends.len() || promotion::ends_there(link, &theirs.name, here).await != Ok(None) {
        return Adoption::Impossible;
    }
    link.is_outdated.notify_one();
    let set =
        [(MIRROR_LINK_KEY, &*link.name), (MIRROR_STATE_KEY, MIRROR_STOPPED), (MIRROR_ADOPTING_KEY, "true")];
    Adoption::Begins(set.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))).into())
}

/// The changes that make a stopped topic a mirror topic with `settings`, or an ordinary one again if it has records. `None`
/// until all leaders have stopped it.
pub(crate) async fn finish<N: Node>(link: &Link<N>, here: &Topic, settings: Changes) -> Option<Changes> {
    let mut ends = BTreeMap::new();
    for leader in here.partitions.iter().filter_map(|state| state.leader).collect::<BTreeSet<_>>() {
        let response = link
            .node
            .gateway()
            .call(Target::Broker(leader.0), DescribeMirrorLinksRequest::default(), TIMEOUT)
            .await
            .ok()?;
        let stopped = response.stopped.into_iter().filter(|part| part.topic.as_str() == &*here.name);
        ends.extend(stopped.map(|part| (part.partition_index, part.end_offset)));
    }
    let mut changes = if ends.values().any(|end| *end > 0) {
        vec![(MIRROR_LINK_KEY.to_owned(), None)]
    } else {
        (ends.len() == here.partitions.len()).then_some(settings)?
    };
    changes.extend([MIRROR_STATE_KEY, MIRROR_ADOPTING_KEY].map(|key| (key.to_owned(), None)));
    Some(changes)
}
