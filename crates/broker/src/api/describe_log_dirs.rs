//! DescribeLogDirs (35): what each data directory holds and how much room it has.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use crate::directories::Directory;
use cluster::tier::Field as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::ErrorCode;
use wire::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult,
    DescribeLogDirsTopic,
};

pub(super) struct DescribeLogDirs;

impl Api for DescribeLogDirs {
    type Request = DescribeLogDirsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Cluster)];
}

impl OnView for DescribeLogDirs {
    fn handle(cx: &ViewContext<'_>, request: DescribeLogDirsRequest) -> Handled<DescribeLogDirsResponse> {
        if let Err(code) = cx.access::<Self>().cluster() {
            let error_code = code.code();
            return Handled::Response(DescribeLogDirsResponse {
                error_code,
                ..DescribeLogDirsResponse::default()
            });
        }
        let results = cx.directories.all().iter().zip(cx.view.cordons());
        let results = results.map(|(directory, is_cordoned)| DescribeLogDirsResult {
            is_cordoned,
            ..result(cx, directory, &request)
        });
        Handled::Response(DescribeLogDirsResponse {
            results: results.collect(),
            // Without it, a partition without a rate would not be known to be idle.
            read_rate: request.read_rate,
            ..DescribeLogDirsResponse::default()
        })
    }
}

fn result(
    cx: &ViewContext<'_>,
    directory: &Directory,
    request: &DescribeLogDirsRequest,
) -> DescribeLogDirsResult {
    let empty =
        DescribeLogDirsResult { log_dir: directory.path.as_str().into(), ..DescribeLogDirsResult::default() };
    let Some(((id, dir), room)) = directory.online().zip(directory.room()) else {
        return DescribeLogDirsResult { error_code: ErrorCode::KafkaStorageError.code(), ..empty };
    };
    let bytes = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    let mut topics: BTreeMap<&str, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for (key, replica) in
        cx.view.replicas.iter().filter(|(_, replica)| is_wanted(request, &replica.name, replica.index.0))
    {
        let mut partition = DescribeLogDirsPartition {
            partition_index: replica.index.0,
            ..DescribeLogDirsPartition::default()
        };
        if Arc::ptr_eq(&replica.dir(), dir) {
            partition.partition_size = bytes(replica.size_bytes());
            if request.read_rate >= 0 {
                partition.read_rate = bytes(replica.meter.read_rate(cx.now));
            }
            let tier = request.tier_usage.as_ref().and_then(|_| replica.tier_metrics());
            partition.tier_usage = tier.map(|usage| usage.encoded());
        } else if cx.directories.target(*key) == Some(id) {
            let ((size, reached), (start, end)) = (cx.directories.copied(*key), replica.local_extent());
            (partition.partition_size, partition.offset_lag, partition.is_future_key) =
                (bytes(size), end.0 - reached.clamp(start, end).0, true);
        } else {
            continue;
        }
        topics.entry(&replica.name).or_default().push(partition);
    }
    let topic = |(name, partitions): (&str, Vec<DescribeLogDirsPartition>)| DescribeLogDirsTopic {
        name: name.into(),
        partitions,
        ..DescribeLogDirsTopic::default()
    };
    let topics = topics.into_iter().map(topic).collect();
    DescribeLogDirsResult { topics, total_bytes: bytes(room.total), usable_bytes: bytes(room.free), ..empty }
}

fn is_wanted(request: &DescribeLogDirsRequest, topic: &str, index: i32) -> bool {
    let Some(topics) = &request.topics else { return true };
    topics.iter().any(|wanted| wanted.topic.as_str() == topic && wanted.partitions.contains(&index))
}
