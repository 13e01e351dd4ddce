//! Log start offsets and high watermarks of many partitions in either cluster, with one request per leader.
//!
//! Partitions without a leader or with an error are absent from the results.

use crate::node::{Node, TIMEOUT};
use client::Transport as _;
use client::{Admin, OffsetSpec, TopicDescription};
use cluster::Topic;
use std::collections::BTreeMap;
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic};

/// Offsets by topic and partition.
pub(crate) type Offsets = BTreeMap<(String, i32), i64>;

/// Offsets in this cluster.
pub(crate) async fn here<N: Node>(node: &N, topics: &[&Topic], spec: OffsetSpec) -> Offsets {
    let parts = topics.iter().flat_map(|topic| {
        (0..).zip(&topic.partitions).filter_map(|(index, state)| Some((state.leader?.0, &*topic.name, index)))
    });
    let mut found = Offsets::new();
    for (leader, request) in requests(parts, spec) {
        if let Ok(response) =
            node.gateway().call(client::core::Target::Broker(leader), request, TIMEOUT).await
        {
            collect(&response, &mut found);
        }
    }
    found
}

/// Offsets in the source cluster.
pub(crate) async fn there(source: &Admin, topics: &[&TopicDescription], spec: OffsetSpec) -> Offsets {
    of_leaders(source, led(topics), spec).await
}

/// The high watermarks of the source's partitions that have no open transaction.
pub(crate) async fn stable_ends_there(source: &Admin, topics: &[&TopicDescription]) -> Offsets {
    let mut committed = requests(led(topics), OffsetSpec::Latest);
    committed.values_mut().for_each(|request| request.isolation_level = 1);
    let stable = ask(source, committed).await;
    let mut ends = there(source, topics, OffsetSpec::Latest).await;
    ends.retain(|partition, end| stable.get(partition) == Some(end));
    ends
}

fn led<'a>(topics: &'a [&TopicDescription]) -> impl Iterator<Item = (i32, &'a str, i32)> {
    topics.iter().flat_map(|topic| {
        topic.partitions.iter().filter_map(|part| Some((part.leader?, topic.name.as_str(), part.index)))
    })
}

/// Offsets in the source cluster, of partitions given as leader, topic and index.
pub(crate) async fn of_leaders<'a>(
    source: &Admin,
    parts: impl Iterator<Item = (i32, &'a str, i32)>,
    spec: OffsetSpec,
) -> Offsets {
    ask(source, requests(parts, spec)).await
}

async fn ask(source: &Admin, requests: BTreeMap<i32, ListOffsetsRequest>) -> Offsets {
    let mut found = Offsets::new();
    for (leader, request) in requests {
        if let Ok(response) = source.call(client::core::Target::Broker(leader), 1..=7, request).await {
            collect(&response, &mut found);
        }
    }
    found
}

fn requests<'a>(
    parts: impl Iterator<Item = (i32, &'a str, i32)>,
    spec: OffsetSpec,
) -> BTreeMap<i32, ListOffsetsRequest> {
    let mut requests = BTreeMap::new();
    for (leader, name, partition_index) in parts {
        let request = requests
            .entry(leader)
            .or_insert_with(|| ListOffsetsRequest { replica_id: -1, ..Default::default() });
        let part = ListOffsetsPartition { partition_index, timestamp: spec.code(), ..Default::default() };
        match request.topics.last_mut().filter(|topic| topic.name.as_str() == name) {
            Some(topic) => topic.partitions.push(part),
            None => request.topics.push(ListOffsetsTopic {
                name: name.into(),
                partitions: vec![part],
                ..Default::default()
            }),
        }
    }
    requests
}

fn collect(response: &ListOffsetsResponse, found: &mut Offsets) {
    for topic in &response.topics {
        for part in topic.partitions.iter().filter(|part| part.error_code == 0 && part.offset >= 0) {
            found.insert((topic.name.to_string(), part.partition_index), part.offset);
        }
    }
}
