//! LeaveGroup (13): members leave their group, or an operator removes them.
//!
//! Version notes: up to version 2 one member leaves, and what became of it is what became of the request.

use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use coordinator::group::api::{downgrade_leave, leave_command, leave_response, upgrade_leave};
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::leave_group::{LeaveGroupRequest, LeaveGroupResponse};

pub(super) struct LeaveGroup;

impl Api for LeaveGroup {
    type Request = LeaveGroupRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Read, ResourceType::Group)];

    fn upgrade(version: i16, request: &mut LeaveGroupRequest) {
        if version < 3 {
            upgrade_leave(request);
        }
    }

    fn downgrade(version: i16, response: &mut LeaveGroupResponse) {
        if version < 3 {
            downgrade_leave(response);
        }
    }
}

impl OnCoordinator for LeaveGroup {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: LeaveGroupRequest,
        commands: &mut ShardCommands<()>,
    ) -> LeaveGroupResponse {
        let command = leave_command(&request);
        cx.add_group_command::<Self>(&request.group_id, (), commands, |token| Command::Leave(token, command))
    }

    fn add_reply(
        _view: &View,
        response: &mut LeaveGroupResponse,
        _part: (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = match outcome {
            Ok(Reply::Leave(result)) => leave_response(result),
            other => {
                LeaveGroupResponse { error_code: error_of(other).code(), ..LeaveGroupResponse::default() }
            }
        };
    }
}
