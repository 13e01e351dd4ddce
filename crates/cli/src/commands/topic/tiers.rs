//! How much of each partition of a tiered topic is local, remote, and waiting for its upload.

use crate::output::{Json, note};
use client::core::Target;
use client::{Admin, ErrorCode, TopicDescription};
use cluster::tier::{Field as _, TierUsage};
use indicatif::HumanBytes;
use std::collections::{BTreeMap, BTreeSet};
use wire::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};

pub(super) const COLUMNS: [&str; 5] = ["local start", "tier end", "local size", "remote size", "upload lag"];

/// What the leader of a partition reports.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    local_bytes: u64,
    tier: TierUsage,
}

/// By partition, as far as the leaders report it.
pub(super) async fn usage(admin: &Admin, topic: &TopicDescription) -> BTreeMap<i32, Usage> {
    let mut found = BTreeMap::new();
    for leader in topic.partitions.iter().filter_map(|partition| partition.leader).collect::<BTreeSet<_>>() {
        let led = topic.partitions.iter().filter(|partition| partition.leader == Some(leader));
        let wanted = DescribableLogDirTopic {
            topic: topic.name.as_str().into(),
            partitions: led.map(|partition| partition.index).collect(),
            ..DescribableLogDirTopic::default()
        };
        let tier_usage = Some(bytes::Bytes::new());
        let request = DescribeLogDirsRequest { topics: Some(vec![wanted]), tier_usage, ..Default::default() };
        let unknown =
            |cause: &str| note(&format!("warning: the sizes of {} are unknown: {cause}", topic.name));
        match admin.call(Target::Broker(leader), 3..=5, request).await {
            Ok(response) if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() => {
                unknown("they need the permission Describe on the cluster");
                break;
            }
            Ok(response) => {
                let replicas =
                    response.results.iter().flat_map(|dir| &dir.topics).flat_map(|it| &it.partitions);
                found.extend(replicas.filter(|replica| !replica.is_future_key).filter_map(|replica| {
                    let local_bytes = replica.partition_size.try_into().ok()?;
                    let tier = TierUsage::decoded(replica.tier_usage.clone()?)?;
                    Some((replica.partition_index, Usage { local_bytes, tier }))
                }));
            }
            Err(error) => unknown(&format!("broker {leader}: {error}")),
        }
    }
    found
}

pub(super) fn cells(usage: Option<&Usage>) -> [String; 5] {
    let size = |bytes: u64| HumanBytes(bytes).to_string();
    let Some(Usage { local_bytes, tier }) = usage else { return COLUMNS.map(|_| "-".to_owned()) };
    let lag = tier.lag_bytes.map_or_else(|| "-".to_owned(), size);
    [
        tier.local_start.to_string(),
        tier.tier_end.to_string(),
        size(*local_bytes),
        size(tier.remote_bytes),
        lag,
    ]
}

pub(super) fn json(Usage { local_bytes, tier }: &Usage) -> Json {
    Json::Object(vec![
        ("local_start_offset", tier.local_start.into()),
        ("end_offset", tier.tier_end.into()),
        ("local_bytes", (*local_bytes).into()),
        ("remote_bytes", tier.remote_bytes.into()),
        ("upload_lag_bytes", tier.lag_bytes.into()),
    ])
}
