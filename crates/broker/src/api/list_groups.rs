//! ListGroups (16): all groups that this node coordinates.
//!
//! Version notes: there are states from version 4 on, and types from 5 on.

use super::access::Access;
use super::{Api, CoordinatorContext, Denial, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use crate::security::caller::Caller;
use coordinator::group::api::{list_command, listed_groups};
use coordinator::group::{Command, Reply};
use std::sync::Arc;
use wire::ErrorCode;
use wire::list_groups::{ListGroupsRequest, ListGroupsResponse};

pub(super) struct ListGroups;

impl Api for ListGroups {
    type Request = ListGroupsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Group)
        .or(Operation::Describe, ResourceType::Cluster)
        .denial(Denial::Filtered)];
}

impl OnCoordinator for ListGroups {
    /// The client, which may lack rights on some groups.
    type Part = Arc<Caller>;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: ListGroupsRequest,
        commands: &mut ShardCommands<Arc<Caller>>,
    ) -> ListGroupsResponse {
        let command = list_command(&request);
        for shard in cx.shards {
            commands.add(*shard, cx.raw.caller.clone(), |token| Command::List(token, command.clone()));
        }
        ListGroupsResponse::default()
    }

    /// The list fails if one shard has no reply, unless another node has become its coordinator.
    fn add_reply(
        view: &View,
        response: &mut ListGroupsResponse,
        caller: Arc<Caller>,
        outcome: Result<Reply, ErrorCode>,
    ) {
        match outcome {
            Ok(Reply::List(groups)) if response.error_code == ErrorCode::None.code() => {
                let access = Access::of::<Self>(view, &caller);
                let groups = listed_groups(groups).into_iter();
                response.groups.extend(groups.filter(|group| access.group(&group.group_id).is_ok()));
            }
            Ok(Reply::List(_)) | Err(ErrorCode::NotCoordinator) => {}
            other => {
                response.error_code = error_of(other).code();
                response.groups.clear();
            }
        }
    }
}
