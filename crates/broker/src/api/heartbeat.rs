//! Heartbeat (12): a member of a group is alive, and learns whether it has to join again.

use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use coordinator::group::api::{heartbeat_command, heartbeat_response};
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};

pub(super) struct Heartbeat;

impl Api for Heartbeat {
    type Request = HeartbeatRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Read, ResourceType::Group)];
}

impl OnCoordinator for Heartbeat {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: HeartbeatRequest,
        commands: &mut ShardCommands<()>,
    ) -> HeartbeatResponse {
        let command = heartbeat_command(&request);
        cx.add_group_command::<Self>(&request.group_id, (), commands, |token| {
            Command::Heartbeat(token, command)
        })
    }

    fn add_reply(
        _view: &View,
        response: &mut HeartbeatResponse,
        _part: (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = match outcome {
            Ok(Reply::Heartbeat(result)) => heartbeat_response(result),
            // A shard that is being loaded will know its members soon: as in Kafka, the heartbeat succeeds.
            Err(ErrorCode::CoordinatorLoadInProgress) => HeartbeatResponse::default(),
            other => HeartbeatResponse { error_code: error_of(other).code(), ..HeartbeatResponse::default() },
        };
    }
}
