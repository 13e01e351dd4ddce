//! DeleteGroups (42): forget groups that have no members, each at the shard that keeps it.

use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use coordinator::group::api::deleted_groups;
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};

pub(super) struct DeleteGroups;

impl Api for DeleteGroups {
    type Request = DeleteGroupsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Delete, ResourceType::Group)];
}

impl OnCoordinator for DeleteGroups {
    /// The places of the groups in the response.
    type Part = Vec<usize>;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: DeleteGroupsRequest,
        commands: &mut ShardCommands<Vec<usize>>,
    ) -> DeleteGroupsResponse {
        let mut names = request.groups_names;
        super::keep_first(&mut names, Clone::clone);
        let empty = |name: &wire::Str| DeletableGroupResult { group_id: name.clone(), ..Default::default() };
        let mut response = DeleteGroupsResponse {
            results: names.iter().map(empty).collect(),
            ..DeleteGroupsResponse::default()
        };
        cx.add_group_commands::<Self>(&names, &mut response, commands, Command::Delete);
        response
    }

    fn changes(_places: &Vec<usize>, reply: &Reply) -> Vec<(String, ErrorCode)> {
        let Reply::Delete(results) = reply else { return Vec::new() };
        let change = |one: DeletableGroupResult| {
            (format!("group {}", one.group_id), ErrorCode::from_code(one.error_code))
        };
        deleted_groups(results.clone()).into_iter().map(change).collect()
    }

    fn add_reply(
        _view: &View,
        response: &mut DeleteGroupsResponse,
        places: Vec<usize>,
        outcome: Result<Reply, ErrorCode>,
    ) {
        match outcome {
            Ok(Reply::Delete(results)) => {
                for (at, result) in places.into_iter().zip(deleted_groups(results)) {
                    response.results[at] = result;
                }
            }
            other => {
                let code = error_of(other).code();
                places.into_iter().for_each(|at| response.results[at].error_code = code);
            }
        }
    }
}
