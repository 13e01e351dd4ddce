//! OffsetDelete (47): forget committed offsets of topics that the group does not read.

use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use base::Uuid;
use coordinator::group::api::{delete_offsets_command, delete_offsets_response};
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};

pub(super) struct OffsetDelete;

impl Api for OffsetDelete {
    type Request = OffsetDeleteRequest;
    const NEEDS: &'static [Need] =
        &[Need::new(Operation::Delete, ResourceType::Group), Need::new(Operation::Read, ResourceType::Topic)];
}

impl OnCoordinator for OffsetDelete {
    /// The group.
    type Part = String;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: OffsetDeleteRequest,
        commands: &mut ShardCommands<String>,
    ) -> OffsetDeleteResponse {
        let access = cx.access::<Self>();
        if let Err(code) = access.group(&request.group_id) {
            return OffsetDeleteResponse { error_code: code.code(), ..OffsetDeleteResponse::default() };
        }
        let (command, response) =
            delete_offsets_command(&request, |name| access.admit_topic(name, Uuid::ZERO));
        let shard = commands.shard_of(&request.group_id);
        commands.add(shard, request.group_id.to_string(), |token| Command::DeleteOffsets(token, command));
        response
    }

    fn changes(group: &String, reply: &Reply) -> Vec<(String, ErrorCode)> {
        let Reply::DeleteOffsets(result) = reply else { return Vec::new() };
        let outcome = result.as_ref().err().map_or(ErrorCode::None, |error| (*error).into());
        vec![(format!("offsets of group {group}"), outcome)]
    }

    fn add_reply(
        _view: &View,
        response: &mut OffsetDeleteResponse,
        _group: String,
        outcome: Result<Reply, ErrorCode>,
    ) {
        match outcome {
            Ok(Reply::DeleteOffsets(result)) => delete_offsets_response(response, result),
            other => {
                let error_code = error_of(other).code();
                *response = OffsetDeleteResponse { error_code, ..OffsetDeleteResponse::default() };
            }
        }
    }
}
