//! The requests about log directories and deleted topics.

use super::requests::{Told, latest};
use super::*;
use wire::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest};
use wire::describe_deleted_topics::DescribeDeletedTopicsRequest;
use wire::restore_topic::{RestoreTopicRequest, RestoredPartition};

pub(super) fn move_replica(guarded: &mut Guarded) -> Told {
    let topics =
        vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0], ..Default::default() }];
    let dirs = vec![AlterReplicaLogDir { path: "data".into(), topics, ..Default::default() }];
    let request = AlterReplicaLogDirsRequest { dirs, ..Default::default() };
    latest(guarded, "t", &request, |response| once(response.results[0].partitions[0].error_code))
}

pub(super) fn describe_deleted(guarded: &mut Guarded) -> Told {
    latest(guarded, "request", &DescribeDeletedTopicsRequest::default(), |response| once(response.error_code))
}

pub(super) fn restore(guarded: &mut Guarded) -> Told {
    let partitions = vec![RestoredPartition { replicas: vec![1], ..Default::default() }];
    let request = RestoreTopicRequest { name: "restored".into(), partitions, ..Default::default() };
    latest(guarded, "request", &request, |response| once(response.error_code))
}
