//! ConsumerGroupDescribe (69): members and state of consumer groups, each from the shard that keeps it.
//!
//! Version notes: from version 1 on the response has the protocol of each member.

use super::access::NOT_ASKED;
use super::consumer_group_heartbeat::is_enabled;
use super::{Access, Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use crate::security::caller::Caller;
use coordinator::group::api::described_consumers;
use coordinator::group::{Command, GroupId, Reply};
use std::sync::Arc;
use wire::ErrorCode;
use wire::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedGroup,
};

pub(super) struct ConsumerGroupDescribe;

impl Api for ConsumerGroupDescribe {
    type Request = ConsumerGroupDescribeRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Describe, ResourceType::Group),
        Need::new(Operation::Describe, ResourceType::Topic),
    ];
}

/// The positions of the groups in the response, and the client, which may lack rights on some topics.
pub(super) struct Places {
    groups: Vec<usize>,
    caller: Arc<Caller>,
}

impl OnCoordinator for ConsumerGroupDescribe {
    type Part = Places;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        mut request: ConsumerGroupDescribeRequest,
        commands: &mut ShardCommands<Places>,
    ) -> ConsumerGroupDescribeResponse {
        super::limit_repetitions(&mut request.group_ids, Clone::clone);
        let access = cx.access::<Self>();
        let names = &request.group_ids;
        let is_enabled = is_enabled(&cx.view.image);
        let allowed =
            |name: &_| if is_enabled { access.group(name) } else { Err(ErrorCode::UnsupportedVersion) };
        let empty = |name: &wire::Str| DescribedGroup {
            error_code: allowed(name).err().unwrap_or(ErrorCode::None).code(),
            group_id: name.clone(),
            authorized_operations: match request.include_authorized_operations && allowed(name).is_ok() {
                true => access.operations(ResourceType::Group, name),
                false => NOT_ASKED,
            },
            ..DescribedGroup::default()
        };
        let groups: Vec<_> = names.iter().map(empty).collect();
        for (shard, mut places) in commands.by_shard(names.iter().map(AsRef::as_ref)) {
            places.retain(|at| groups[*at].error_code == ErrorCode::None.code());
            if !places.is_empty() {
                let ids = places.iter().map(|at| GroupId::from(names[*at].as_str())).collect();
                let part = Places { groups: places, caller: cx.raw.caller.clone() };
                commands.add(shard, part, |token| Command::DescribeConsumers(token, ids));
            }
        }
        ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() }
    }

    fn add_reply(
        view: &View,
        response: &mut ConsumerGroupDescribeResponse,
        places: Places,
        outcome: Result<Reply, ErrorCode>,
    ) {
        let access = Access::of::<Self>(view, &places.caller);
        match outcome {
            Ok(Reply::DescribeConsumers(groups)) => {
                for (at, group) in places.groups.into_iter().zip(described_consumers(groups)) {
                    let place = &mut response.groups[at];
                    let mut group = if_visible(group, &access);
                    if group.error_code == ErrorCode::None.code() {
                        group.authorized_operations = place.authorized_operations;
                    }
                    *place = group;
                }
            }
            other => {
                let error_code = error_of(other).code();
                for at in places.groups {
                    let group_id = core::mem::take(&mut response.groups[at].group_id);
                    response.groups[at] =
                        DescribedGroup { error_code, group_id, ..DescribedGroup::default() };
                }
            }
        }
    }
}

/// A group with a topic that the client may not describe is refused as a whole.
fn if_visible(group: DescribedGroup, access: &Access<'_>) -> DescribedGroup {
    let assignments = group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
    let is_visible = assignments
        .flat_map(|assignment| &assignment.topic_partitions)
        .all(|topic| access.topic(&topic.topic_name).is_ok());
    if is_visible {
        return group;
    }
    DescribedGroup {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        error_message: Some("The group has topics that the client may not describe.".into()),
        group_id: group.group_id,
        ..DescribedGroup::default()
    }
}
