//! AlterReplicaLogDirs (34): moves replicas between the log directories of this broker (KIP-113).
//!
//! The response does not wait for the move, which DescribeLogDirs shows. For a replica that the broker does not have yet, the
//! directory is remembered. A request for the present directory cancels a move.

use super::{Access, Api, Malformed, Need, Operation, ResourceType};
use crate::directories::Directories;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::view::View;
use crate::owner::effects::Effects;
use crate::owner::mail::StorageMail;
use crate::reactor::Reactor;
use crate::security::audit;
use base::{Now, PartitionIndex, Uuid};
use cluster::config::is_same_dir;
use cluster::controller::Reply;
use std::collections::BTreeMap;
use wire::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use wire::{ApiKey, ErrorCode};

pub(super) struct AlterReplicaLogDirs;

impl Api for AlterReplicaLogDirs {
    type Request = AlterReplicaLogDirsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

/// The id of a directory, and whether it is cordoned.
type Target = Result<(Uuid, bool), ErrorCode>;

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    _now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<AlterReplicaLogDirs>(&raw)?;
    let (view, directories) = (&*reactor.view, &reactor.shared.directories);
    let allowed = Access::of::<AlterReplicaLogDirs>(view, &raw.caller).cluster();
    let (mut codes, mut changes) = (BTreeMap::<_, BTreeMap<_, _>>::new(), Vec::new());
    for dir in &request.dirs {
        let target = allowed.and_then(|()| target(view, directories, &dir.path));
        for (topic, index) in dir
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(move |index| (&topic.name, *index)))
        {
            let outcome = target
                .and_then(|target| request_move(view, directories, (topic, PartitionIndex(index)), target));
            changes.extend(outcome.ok().map(|()| format!("{topic}-{index} to {}", dir.path)));
            codes.entry(topic.clone()).or_default().insert(index, outcome.err().unwrap_or(ErrorCode::None));
        }
    }
    view.audit(&raw.caller, ApiKey::AlterReplicaLogDirs, audit::decided(&changes, &Reply::Done(Ok(()))));
    fx.send(StorageMail::MaintenanceDue);
    let partition = |(partition_index, code): (i32, ErrorCode)| AlterReplicaLogDirPartitionResult {
        partition_index,
        error_code: code.code(),
        ..Default::default()
    };
    let results = codes.into_iter().map(|(topic_name, codes)| AlterReplicaLogDirTopicResult {
        topic_name,
        partitions: codes.into_iter().map(partition).collect(),
        ..Default::default()
    });
    let response = AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() };
    reactor.complete(
        raw.token,
        EncodedFrame::bytes(super::encode::<AlterReplicaLogDirs>(&raw, response)?),
        fx,
    );
    Ok(())
}

fn target(view: &View, directories: &Directories, path: &str) -> Target {
    let mut all = directories.all().iter().zip(view.cordons());
    let found = all.find(|(directory, _)| is_same_dir(&directory.path, path));
    let (directory, is_cordoned) = found.ok_or(ErrorCode::LogDirNotFound)?;
    let (id, _) = directory.online().ok_or(ErrorCode::KafkaStorageError)?;
    Ok((id, is_cordoned))
}

fn request_move(
    view: &View,
    directories: &Directories,
    (topic, index): (&str, PartitionIndex),
    (target, is_cordoned): (Uuid, bool),
) -> Result<(), ErrorCode> {
    let topic = view.image.topic(topic).filter(|topic| topic.partition(index).is_some());
    let key = (topic.ok_or(ErrorCode::UnknownTopicOrPartition)?.id, index);
    let present = view.replicas.get(&key).map(|replica| directories.describe(&replica.dir()).0);
    if present == Some(target) {
        directories.set_target(key, None);
        return Ok(());
    }
    if is_cordoned {
        return Err(ErrorCode::InvalidReplicaAssignment);
    }
    if directories.is_lost(key) {
        return Err(ErrorCode::KafkaStorageError);
    }
    directories.set_target(key, directories.are_several().then_some(target));
    present.map(drop).ok_or(ErrorCode::ReplicaNotAvailable)
}
