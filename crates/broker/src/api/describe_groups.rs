//! DescribeGroups (15): members and state of groups, each from the shard that keeps it.
//!
//! Version notes: up to version 5 a group that does not exist is in the state Dead, without an error. From version 3 on
//! a client can request its allowed operations.

use super::access::NOT_ASKED;
use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use coordinator::group::api::{described_groups, downgrade_describe};
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup};

pub(super) struct DescribeGroups;

impl Api for DescribeGroups {
    type Request = DescribeGroupsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Group)];

    fn downgrade(version: i16, response: &mut DescribeGroupsResponse) {
        if version < 6 {
            downgrade_describe(response);
        }
    }
}

impl OnCoordinator for DescribeGroups {
    /// The places of the groups in the response.
    type Part = Vec<usize>;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        mut request: DescribeGroupsRequest,
        commands: &mut ShardCommands<Vec<usize>>,
    ) -> DescribeGroupsResponse {
        super::limit_repetitions(&mut request.groups, Clone::clone);
        let names = &request.groups;
        let access = cx.access::<Self>();
        let operations = |group: &str| match request.include_authorized_operations {
            true => access.operations(ResourceType::Group, group),
            false => NOT_ASKED,
        };
        let empty = |name: &wire::Str| DescribedGroup {
            group_id: name.clone(),
            authorized_operations: operations(name),
            ..DescribedGroup::default()
        };
        let mut response = DescribeGroupsResponse {
            groups: names.iter().map(empty).collect(),
            ..DescribeGroupsResponse::default()
        };
        cx.add_group_commands::<Self>(names, &mut response, commands, Command::Describe);
        response
    }

    fn add_reply(
        _view: &View,
        response: &mut DescribeGroupsResponse,
        places: Vec<usize>,
        outcome: Result<Reply, ErrorCode>,
    ) {
        match outcome {
            Ok(Reply::Describe(groups)) => {
                for (at, group) in places.into_iter().zip(described_groups(groups)) {
                    let place = &mut response.groups[at];
                    *place = DescribedGroup { authorized_operations: place.authorized_operations, ..group };
                }
            }
            other => {
                let code = error_of(other).code();
                for at in places {
                    response.groups[at].error_code = code;
                    response.groups[at].authorized_operations = NOT_ASKED;
                }
            }
        }
    }
}
