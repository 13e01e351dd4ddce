//! Stops and resumes topics in a source cluster that is Ottla, by `ottla.mirror.state=stopped` in their settings there.

use crate::configs::{self, Rejected, TOPICS_MAX, altered};
use crate::offsets::Offsets;
use client::core::Target;
use client::{Admin, AdminError, CallError, ErrorCode};
use cluster::config::{MIRROR_FENCE_KEY, MIRROR_STATE_KEY, MIRROR_STOPPED, Mirroring, StopFence};
use std::collections::BTreeMap;
use wire::describe_mirror_links::DescribeMirrorLinksRequest;
use wire::incremental_alter_configs::IncrementalAlterConfigsRequest;

const KEYS: Option<&[&str]> = Some(&[MIRROR_STATE_KEY, MIRROR_FENCE_KEY]);

/// Stops or resumes topics. Returns those for which that has failed, with the reason.
pub(super) async fn set_stopped(
    source: &Admin,
    topics: &[&str],
    stops: bool,
    fence: StopFence<'_>,
) -> Result<BTreeMap<String, String>, CallError> {
    let described = configs::describe(source, Target::Any, topics, KEYS).await?;
    let set_of = |topic: &str| Some(&described.get(topic)?.as_ref().ok()?.explicit);
    let is_stopped = |topic: &str| set_of(topic).map(|set| Mirroring::of(set) == Mirroring::Stopped);
    // A third cluster may have been promoted, and only that cluster may resume the topic.
    let (foreign, own): (Vec<&str>, Vec<&str>) = topics.iter().partition(|topic| {
        is_stopped(topic) == Some(true)
            && set_of(topic).and_then(StopFence::of).is_some_and(|other| other.cluster != fence.cluster)
    });
    let mut rejected = alter(source, &own, stops, fence).await?;
    // A source that permanently rejects the request has rejected the stop, too.
    rejected.retain(|topic, (code, _)| stops || code.is_retriable() || is_stopped(topic) != Some(false));
    let foreign = foreign
        .into_iter()
        .map(|topic| (topic.to_owned(), "a promotion in another cluster has stopped it".to_owned()));
    Ok(rejected.into_iter().map(|(topic, (_, reason))| (topic, reason)).chain(foreign).collect())
}

async fn alter(
    source: &Admin,
    topics: &[&str],
    stops: bool,
    fence: StopFence<'_>,
) -> Result<Rejected, CallError> {
    let changes = vec![
        (MIRROR_STATE_KEY.to_owned(), stops.then(|| MIRROR_STOPPED.to_owned())),
        (MIRROR_FENCE_KEY.to_owned(), Some(fence.to_string())),
    ];
    let mut rejected = Rejected::new();
    for some in topics.chunks(TOPICS_MAX) {
        let resources = some.iter().map(|topic| altered(topic, changes.clone())).collect();
        let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
        match source.call(Target::Any, 0..=1, request).await {
            Err(error @ CallError::UnsupportedVersion { .. }) => {
                rejected.extend(
                    some.iter().map(|topic| {
                        ((*topic).to_owned(), (ErrorCode::UnsupportedVersion, error.to_string()))
                    }),
                );
            }
            response => rejected.extend(configs::rejected(response?)),
        }
    }
    Ok(rejected)
}

/// Where the partitions of stopped topics end. Those that may still get records are absent.
pub(super) async fn final_ends(
    source: &Admin,
    topics: &[&str],
    fence: StopFence<'_>,
) -> Result<Offsets, AdminError> {
    let mut ends = Offsets::new();
    if topics.is_empty() {
        return Ok(ends);
    }
    for broker in source.describe_cluster().await?.brokers.iter().filter(|broker| !broker.is_fenced) {
        let target = Target::Broker(broker.id);
        // The partitions of a broker that does not respond get another leader, which is asked next time.
        let Ok(described) = configs::describe(source, target, topics, KEYS).await else { continue };
        let Ok(response) = source.call(target, 0..=0, DescribeMirrorLinksRequest::default()).await else {
            continue;
        };
        let code = ErrorCode::from_code(response.error_code);
        if !code.is_none() {
            return Err(AdminError::Refused {
                code,
                subject: "the source cluster".to_owned(),
                message: None,
            });
        }
        for part in response.stopped {
            // A broker that is still in an earlier stop has yet to apply the resumption after it.
            if let Some(Ok(set)) = described.get(part.topic.as_str())
                && StopFence::of(&set.explicit).is_none_or(|seen| seen.index >= fence.index)
            {
                ends.insert((part.topic.to_string(), part.partition_index), part.end_offset);
            }
        }
    }
    Ok(ends)
}
