//! StreamsGroupHeartbeat (88): a member of a streams group joins with its topology, receives its tasks, or leaves (KIP-1071).
//!
//! Version notes: from version 1 on, a member can be asked for the description of its topology, and the acceptable recovery
//! lag has 64 bits.

use super::group_commands::{client_of, has_feature, invalid, switched_off};
use super::{
    Access, Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of, outcome,
};
use crate::groups::ShardCommands;
use crate::node::view::View;
use cluster::controller::{Outcome, STREAMS_VERSION};
use coordinator::group::streams::{StreamsHeartbeat, topology_topics};
use coordinator::group::{Command, Reply, TopicFilter};
use std::sync::Arc;
use wire::stored::streams_group::StreamsGroupTopologyValue;
use wire::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use wire::{ErrorCode, Message, Reader, Writer};

/// The largest request of a member. The coordinator keeps parts of it in memory.
pub(super) const REQUEST_BYTES_MAX: usize = 1 << 20;

pub(super) struct StreamsGroupHeartbeat;

impl Api for StreamsGroupHeartbeat {
    type Request = StreamsGroupHeartbeatRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Read, ResourceType::Group),
        Need::new(Operation::Describe, ResourceType::Topic),
        Need::new(Operation::Create, ResourceType::Topic)
            .or(Operation::Create, ResourceType::Cluster)
            .only("for missing internal topics"),
    ];
}

impl OnCoordinator for StreamsGroupHeartbeat {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: Self::Request,
        commands: &mut ShardCommands<()>,
    ) -> StreamsGroupHeartbeatResponse {
        let shard = commands.shard_of(&request.group_id);
        response_of(heartbeat(cx, request).map(|beat| {
            commands.add(shard, (), |token| Command::StreamsHeartbeat(token, beat));
            StreamsGroupHeartbeatResponse::default()
        }))
    }

    fn add_reply(
        _view: &View,
        response: &mut StreamsGroupHeartbeatResponse,
        _part: (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = response_of(match outcome {
            Ok(Reply::StreamsHeartbeat(result)) => result,
            other => Err(error_of(other).into()),
        });
    }
}

fn heartbeat(
    cx: &CoordinatorContext<'_>,
    request: StreamsGroupHeartbeatRequest,
) -> Outcome<StreamsHeartbeat> {
    if !has_feature(&cx.view.image, STREAMS_VERSION) {
        return Err(switched_off(STREAMS_VERSION));
    }
    let access = cx.access::<StreamsGroupHeartbeat>();
    access.group(&request.group_id)?;
    if cx.raw.body.len() > REQUEST_BYTES_MAX {
        return Err(invalid(
            "The heartbeat has more than 1 MiB. Split the application, or run more threads.",
        ));
    }
    let topology = request
        .topology
        .as_ref()
        .map(|topology| recode::<StreamsGroupTopologyValue>(topology, 0))
        .transpose()?;
    topology.iter().flat_map(topology_topics).try_for_each(|name| access.topic(name))?;
    contradiction(&request).map_or(Ok(()), |message| Err(invalid(message)))?;
    let (view, caller) = (cx.view.clone(), cx.raw.caller.clone());
    let may_create = TopicFilter::new(move |topic| {
        Access::of::<StreamsGroupHeartbeat>(&view, &caller).silent().topic_for(Operation::Create, topic)
    });
    let ((client_id, client_host), can_describe) = (client_of(cx), cx.raw.head.version >= 1);
    let (request, topology) = (Arc::new(request), topology.map(Arc::new));
    Ok(StreamsHeartbeat { request, topology, client_id, client_host, may_create, can_describe })
}

/// Copies a structure to another one with the same fields, in a version of that.
pub(super) fn recode<M: Message>(from: &impl Message, version: i16) -> Outcome<M> {
    let mut writer = Writer::default();
    from.encode(&mut writer, 0);
    let copy =
        writer.finish().ok().and_then(|encoded| M::decode(&mut Reader::new(encoded.bytes), version).ok());
    copy.ok_or_else(|| invalid("The topology cannot be stored."))
}

/// What is wrong with a request, whatever the state of the group.
fn contradiction(request: &StreamsGroupHeartbeatRequest) -> Option<&'static str> {
    let names = [
        Some(&request.member_id),
        Some(&request.group_id),
        request.instance_id.as_ref(),
        request.rack_id.as_ref(),
    ];
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    if names.into_iter().flatten().any(|name| name.trim().is_empty()) {
        return Some("MemberId, GroupId, InstanceId and RackId can't be empty.");
    }
    match request.member_epoch {
        0 if request.rebalance_timeout_ms == -1 || request.topology.is_none() => {
            Some("RebalanceTimeoutMs and Topology must be provided when (re-)joining.")
        }
        0 if tasks.iter().any(|tasks| tasks.as_ref().is_none_or(|tasks| !tasks.is_empty())) => {
            Some("The lists of tasks must be empty when (re-)joining.")
        }
        0 => None,
        -2 if request.instance_id.is_none() => Some("InstanceId can't be null."),
        ..-2 => Some("MemberEpoch is invalid."),
        _ if request.topology.is_some() => Some("Topology can only be provided when (re-)joining."),
        _ if tasks.iter().any(|it| it.is_some() != tasks[0].is_some()) => {
            Some("All lists of tasks must be provided, or none.")
        }
        _ => None,
    }
}

fn response_of(result: Outcome<StreamsGroupHeartbeatResponse>) -> StreamsGroupHeartbeatResponse {
    let (error_code, error_message) = outcome(&result);
    StreamsGroupHeartbeatResponse { error_code, error_message, ..result.unwrap_or_default() }
}
