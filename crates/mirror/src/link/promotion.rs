//! Makes copies ordinary topics, on request: by `ottla.mirror.state=promoting` in their settings.
//!
//! From then on nothing is copied to them. Each leader aborts the transactions that are open and forgets the producers of the
//! other cluster. When all have, the settings that make the topic a copy are removed, and clients can write. Everything
//! can be repeated, so that it does not matter which node ends it.

use super::context::Link;
use crate::configs::{self, Changes, alter};
use crate::node::{Node, TIMEOUT};
use base::Uuid;
use broker::View;
use broker::loggers::MIRRORS;
use client::ErrorCode;
use client::Transport as _;
use client::core::Target;
use cluster::Topic;
use cluster::config::{
    MIRROR_ADOPTING_KEY, MIRROR_CUTS_KEY, MIRROR_FOLLOWS_START_KEY, MIRROR_LINK_KEY, MIRROR_ORIGINS_KEY,
    MIRROR_PROMOTED_KEY, MIRROR_SKIPPED_KEY, MIRROR_SOURCE_ID_KEY, MIRROR_SOURCE_KEY, MIRROR_STATE_KEY,
    MIRROR_TRIMMED_KEY, Mirroring, Overrides, ResourceKind, items,
};
use std::collections::BTreeMap;
use wire::limits::STRING_BYTES_MAX;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// The keys that only mirror topics have.
const MIRROR_KEYS: [&str; 10] = [
    MIRROR_ADOPTING_KEY,
    MIRROR_CUTS_KEY,
    MIRROR_FOLLOWS_START_KEY,
    MIRROR_LINK_KEY,
    MIRROR_ORIGINS_KEY,
    MIRROR_SKIPPED_KEY,
    MIRROR_SOURCE_ID_KEY,
    MIRROR_SOURCE_KEY,
    MIRROR_STATE_KEY,
    MIRROR_TRIMMED_KEY,
];

/// Up to where each partition was mirrored, if a topic with these settings was promoted from the topic `source`.
pub(crate) fn ends(set: &Overrides, source: Uuid) -> Option<Vec<i64>> {
    let (id, ends) = set.get(MIRROR_PROMOTED_KEY)?.split_once(':')?;
    (id == source.to_string()).then(|| items(ends).map_while(|end| end.parse().ok()).collect())
}

/// The same for a topic of the link's source cluster that was promoted from the topic `here`.
pub(crate) async fn ends_there<N>(
    link: &Link<N>,
    topic: &str,
    here: &Topic,
) -> Result<Option<Vec<i64>>, String> {
    let described =
        configs::describe(&link.source, Target::Any, &[topic], Some(&[MIRROR_PROMOTED_KEY])).await;
    let theirs = described.map_err(|error| error.to_string())?.remove(topic).and_then(Result::ok);
    Ok(theirs.and_then(|theirs| ends(&theirs.explicit, here.id.0)))
}

/// Finishes all promotions that have begun. False if one of them has to be tried again.
pub(crate) async fn finish<N: Node>(node: &N, view: &View) -> bool {
    let mut is_finished = true;
    let begun = view.image.configs_of(ResourceKind::Topic);
    let begun = begun.filter(|(_, set)| Mirroring::of(set) == Mirroring::Ends);
    for topic in begun.filter_map(|(resource, _)| view.image.topic(&resource.name)) {
        match promote(node, view, topic).await {
            Ok(()) => {
                tracing::info!(target: MIRRORS, "topic {} is promoted: clients can write to it", topic.name)
            }
            Err(error) => {
                is_finished = false;
                tracing::warn!(target: MIRRORS, "topic {} is still a mirror topic: {error}", topic.name);
            }
        }
    }
    is_finished
}

async fn promote<N: Node>(node: &N, view: &View, topic: &Topic) -> Result<(), String> {
    let mut leaders: BTreeMap<_, Vec<PartitionProduceData>> = BTreeMap::new();
    for (index, state) in (0..).zip(&topic.partitions) {
        let leader = state.leader.ok_or_else(|| format!("partition {index} has no leader"))?;
        let part = PartitionProduceData { index, records: None, ..PartitionProduceData::default() };
        leaders.entry(leader).or_default().push(part);
    }
    let mut ends = BTreeMap::new();
    for (leader, partition_data) in leaders {
        let topic_data =
            TopicProduceData { topic_id: topic.id.0, partition_data, ..TopicProduceData::default() };
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX),
            topic_data: vec![topic_data],
            ..ProduceRequest::default()
        };
        let response = node.gateway().call(Target::Broker(leader.0), request, TIMEOUT).await;
        let response = response.map_err(|error| error.to_string())?;
        for part in response.responses.into_iter().flat_map(|topic| topic.partition_responses) {
            let code = ErrorCode::from_code(part.error_code);
            if !code.is_none() {
                let reason = part.error_message.map_or_else(|| code.to_string(), |text| text.to_string());
                return Err(format!("partition {}: {reason}", part.index));
            }
            ends.insert(part.index, part.base_offset.to_string());
        }
    }
    let mut changes: Changes = MIRROR_KEYS.iter().map(|key| ((*key).to_owned(), None)).collect();
    let set = view.image.overrides(ResourceKind::Topic, &topic.name);
    let source = set.and_then(|set| set.get(MIRROR_SOURCE_ID_KEY)).map_or("", String::as_str);
    let mut promoted = format!("{source}:{}", ends.into_values().collect::<Vec<_>>().join(","));
    // Partitions that do not fit are compared by their batches alone.
    while promoted.len() > STRING_BYTES_MAX {
        promoted.truncate(promoted.rfind(',').unwrap_or(0));
    }
    changes.push((MIRROR_PROMOTED_KEY.to_owned(), Some(promoted)));
    alter(node, &topic.name, changes).await
}
