//! SyncGroup (14): a member requests its assignment, and the leader sends those of all members. The response waits for
//! them.

use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use coordinator::group::api::{sync_command, sync_response};
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::sync_group::{SyncGroupRequest, SyncGroupResponse};

pub(super) struct SyncGroup;

impl Api for SyncGroup {
    type Request = SyncGroupRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Read, ResourceType::Group)];
}

impl OnCoordinator for SyncGroup {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: SyncGroupRequest,
        commands: &mut ShardCommands<()>,
    ) -> SyncGroupResponse {
        let command = sync_command(&request);
        cx.add_group_command::<Self>(&request.group_id, (), commands, |token| Command::Sync(token, command))
    }

    fn add_reply(
        _view: &View,
        response: &mut SyncGroupResponse,
        _part: (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = match outcome {
            Ok(Reply::Sync(result)) => sync_response(result),
            other => SyncGroupResponse { error_code: error_of(other).code(), ..SyncGroupResponse::default() },
        };
    }
}
