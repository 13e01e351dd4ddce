//! The APIs of the share coordinator, which brokers send: InitializeShareGroupState (83), ReadShareGroupState (84),
//! WriteShareGroupState (85), DeleteShareGroupState (86) and ReadShareGroupStateSummary (87).

use super::{Api, CoordinatorContext, NODE, Need, OnCoordinator};
use crate::node::view::View;
use crate::runtime::ShardCommands;
use base::{LeaderEpoch, PartitionIndex, TopicId, Uuid};
use coordinator::share::{Deliveries, ShareKey, ShareState, StateMachine, StateOperation, StateReply};
use wire::{
    ErrorCode, delete_share_group_state as delete, initialize_share_group_state as initialize,
    read_share_group_state as read, read_share_group_state_summary as summary,
    write_share_group_state as write,
};

/// The positions of a topic and of its partition in the response.
type ResponsePosition = (usize, usize);

/// Adds the command for one partition.
fn add(
    cx: &CoordinatorContext<'_>,
    commands: &mut ShardCommands<StateMachine, ResponsePosition>,
    place: ResponsePosition,
    (group, topic, partition): (&str, Uuid, i32),
    operation: StateOperation,
) -> Result<(), ErrorCode> {
    let key = ShareKey { group: group.into(), topic: TopicId(topic), partition: PartitionIndex(partition) };
    if group.is_empty() || group.len() > wire::limits::STRING_BYTES_MAX || partition < 0 {
        return Err(ErrorCode::InvalidRequest);
    }
    let exists =
        cx.view.image.topic_by_id(key.topic).is_some_and(|topic| topic.partition(key.partition).is_some());
    // The state of a topic is deleted after the topic, and its start offset is read before that.
    let is_retained =
        operation == StateOperation::Summarize && cx.view.image.topic_by_id(key.topic).is_none();
    if !exists && !is_retained && operation != StateOperation::Delete {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    commands.add(commands.shard_of(&key.coordinator_key()), place, |token| Some((token, key, operation)));
    Ok(())
}

/// Defines an API by the operation for a partition of its request, and by what its result takes from the state.
macro_rules! state_api {
    ($name:ident, $api:ident::{$request:ident, $response:ident, $topic:ident}, $operation:expr, $fill:expr) => {
        pub(super) struct $name;

        impl Api for $name {
            type Request = $api::$request;
            const NEEDS: &'static [Need] = NODE;
        }

        impl OnCoordinator<StateMachine> for $name {
            type Part = ResponsePosition;

            fn start(
                cx: &mut CoordinatorContext<'_>,
                request: $api::$request,
                commands: &mut ShardCommands<StateMachine, ResponsePosition>,
            ) -> $api::$response {
                let operation: fn(&$api::PartitionData) -> StateOperation = $operation;
                let allowed = cx.access::<Self>().cluster();
                let mut response = $api::$response::default();
                for (at, topic) in request.topics.iter().enumerate() {
                    let partitions = topic.partitions.iter().enumerate().map(|(index, it)| {
                        let key = (request.group_id.as_str(), topic.topic_id, it.partition);
                        let added = allowed.and_then(|()| add(cx, commands, (at, index), key, operation(it)));
                        let error_code = added.err().unwrap_or(ErrorCode::None).code();
                        $api::PartitionResult { partition: it.partition, error_code, ..Default::default() }
                    });
                    let partitions = partitions.collect();
                    response.results.push($api::$topic {
                        topic_id: topic.topic_id,
                        partitions,
                        ..Default::default()
                    });
                }
                response
            }

            fn add_reply(
                _view: &View,
                response: &mut $api::$response,
                (at, index): ResponsePosition,
                outcome: Result<StateReply, ErrorCode>,
            ) {
                let fill: fn(&mut $api::PartitionResult, ShareState) = $fill;
                let result = &mut response.results[at].partitions[index];
                match outcome.flatten() {
                    Ok(state) => fill(result, state),
                    Err(code) => result.error_code = code.code(),
                }
            }
        }
    };
}

state_api!(
    InitializeShareGroupState,
    initialize::{InitializeShareGroupStateRequest, InitializeShareGroupStateResponse, InitializeStateResult},
    |it| StateOperation::Initialize { state_epoch: it.state_epoch, start: it.start_offset },
    |_, _| {}
);

state_api!(
    ReadShareGroupState,
    read::{ReadShareGroupStateRequest, ReadShareGroupStateResponse, ReadStateResult},
    |it| StateOperation::Read(LeaderEpoch(it.leader_epoch)),
    |result, state| {
        (result.state_epoch, result.start_offset) = (state.state_epoch, state.deliveries.start());
        for (first_offset, last_offset, delivery_state, delivery_count) in state.deliveries.batches() {
            let batch = read::StateBatch { first_offset, last_offset, delivery_state, delivery_count, ..Default::default() };
            result.state_batches.push(batch);
        }
    }
);

state_api!(
    WriteShareGroupState,
    write::{WriteShareGroupStateRequest, WriteShareGroupStateResponse, WriteStateResult},
    |it| {
        let batches = it.state_batches.iter().map(|it| (it.first_offset, it.last_offset, it.delivery_state, it.delivery_count));
        let changes = Deliveries::from_batches(it.start_offset, batches);
        StateOperation::Write { state_epoch: it.state_epoch, leader_epoch: LeaderEpoch(it.leader_epoch), changes }
    },
    |_, _| {}
);

state_api!(
    DeleteShareGroupState,
    delete::{DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, DeleteStateResult},
    |_| StateOperation::Delete,
    |_, _| {}
);

state_api!(
    ReadShareGroupStateSummary,
    summary::{ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse, ReadStateSummaryResult},
    |_| StateOperation::Summarize,
    |result, state| {
        (result.state_epoch, result.leader_epoch) = (state.state_epoch, state.leader_epoch.max(0));
        result.start_offset = state.deliveries.start();
        result.delivery_complete_count = i32::try_from(state.finished).ok().filter(|_| result.start_offset >= 0).unwrap_or(-1);
    }
);
