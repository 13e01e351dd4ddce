//! ShareGroupDescribe (77) and StreamsGroupDescribe (89): members and state of groups, each from the shard that keeps it.
//!
//! Version notes: version 1 of StreamsGroupDescribe adds the assignor and the description of the topology (KIP-1331).

use super::access::NOT_ASKED;
use super::group_commands::{has_feature, switched_off};
use super::{
    Access, Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of, outcome,
};
use crate::groups::ShardCommands;
use crate::node::view::View;
use crate::security::caller::Caller;
use cluster::controller::{Outcome, SHARE_VERSION, STREAMS_VERSION};
use coordinator::Token;
use coordinator::group::{Command, GroupId, Reply};
use std::sync::Arc;
use wire::{ErrorCode, Str, share_group_describe as share, streams_group_describe as streams};

const NEEDS: &[Need] = &[
    Need::new(Operation::Describe, ResourceType::Group),
    Need::new(Operation::Describe, ResourceType::Topic),
];
/// The values of `TopologyDescriptionStatus`.
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;
const AVAILABLE: i8 = 3;

/// A group's position in the response, and what its client may see.
pub(super) struct GroupToDescribe {
    at: usize,
    caller: Arc<Caller>,
    has_description: bool,
}

/// Adds a command for each group, and returns its name with its authorized operations, or with its refusal.
fn add_commands(
    cx: &CoordinatorContext<'_>,
    commands: &mut ShardCommands<GroupToDescribe>,
    (mut names, feature): (Vec<Str>, &str),
    (has_operations, has_description): (bool, bool),
    command: fn(Token, Vec<GroupId>) -> Command,
) -> Vec<(Str, Outcome<i32>)> {
    super::limit_repetitions(&mut names, Clone::clone);
    let access = Access::new(NEEDS, cx.view, &cx.raw.caller);
    let mut add = |at: usize, name: &Str| {
        if !has_feature(&cx.view.image, feature) {
            return Err(switched_off(feature));
        }
        access.group(name)?;
        if name.is_empty() {
            return Err(ErrorCode::InvalidGroupId.into());
        }
        let place = GroupToDescribe { at, caller: cx.raw.caller.clone(), has_description };
        commands.add(commands.shard_of(name), place, |token| command(token, vec![name.as_str().into()]));
        Ok(if has_operations { access.operations(ResourceType::Group, name) } else { NOT_ASKED })
    };
    names.into_iter().enumerate().map(|(at, name)| (name.clone(), add(at, &name))).collect()
}

/// A group with a topic that the client may not describe is refused as a whole.
fn check_topics<'a>(
    view: &View,
    place: &GroupToDescribe,
    mut topics: impl Iterator<Item = &'a Str>,
) -> Outcome<()> {
    let access = Access::new(NEEDS, view, &place.caller);
    Ok(topics.try_for_each(|name| access.topic(name))?)
}

/// A `DescribedGroup` of either API with its name and its error, and its authorized operations if it has no error.
macro_rules! described {
    ($api:ident, $name:expr, $operations:expr, $result:expr) => {{
        let result: Outcome<$api::DescribedGroup> = $result;
        let (error_code, error_message) = outcome(&result);
        let authorized_operations = if result.is_ok() { $operations } else { NOT_ASKED };
        $api::DescribedGroup {
            group_id: $name,
            error_code,
            error_message,
            authorized_operations,
            ..result.unwrap_or_default()
        }
    }};
}

pub(super) struct ShareGroupDescribe;

impl Api for ShareGroupDescribe {
    type Request = share::ShareGroupDescribeRequest;
    const NEEDS: &'static [Need] = NEEDS;
}

impl OnCoordinator for ShareGroupDescribe {
    type Part = GroupToDescribe;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: Self::Request,
        commands: &mut ShardCommands<GroupToDescribe>,
    ) -> share::ShareGroupDescribeResponse {
        let wishes = (request.include_authorized_operations, false);
        let groups = add_commands(
            cx,
            commands,
            (request.group_ids, SHARE_VERSION),
            wishes,
            Command::DescribeShareGroups,
        );
        let groups = groups.into_iter().map(|(name, it)| {
            described!(share, name, it.unwrap_or(NOT_ASKED), it.clone().map(|_| Default::default()))
        });
        share::ShareGroupDescribeResponse { groups: groups.collect(), ..Default::default() }
    }

    fn add_reply(
        view: &View,
        response: &mut share::ShareGroupDescribeResponse,
        place: GroupToDescribe,
        reply: Result<Reply, ErrorCode>,
    ) {
        let result = match reply {
            Ok(Reply::DescribeShareGroups(mut groups)) if !groups.is_empty() => groups.remove(0),
            other => Err(error_of(other).into()),
        };
        let result = result.and_then(|group| {
            let topics = group.members.iter().flat_map(|member| &member.assignment.topic_partitions);
            check_topics(view, &place, topics.map(|topic| &topic.topic_name)).map(|()| group)
        });
        let group = &mut response.groups[place.at];
        *group = described!(share, group.group_id.clone(), group.authorized_operations, result);
    }
}

pub(super) struct StreamsGroupDescribe;

impl Api for StreamsGroupDescribe {
    type Request = streams::StreamsGroupDescribeRequest;
    const NEEDS: &'static [Need] = NEEDS;
}

impl OnCoordinator for StreamsGroupDescribe {
    type Part = GroupToDescribe;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: Self::Request,
        commands: &mut ShardCommands<GroupToDescribe>,
    ) -> streams::StreamsGroupDescribeResponse {
        let wishes = (request.include_authorized_operations, request.include_topology_description);
        let groups = add_commands(
            cx,
            commands,
            (request.group_ids, STREAMS_VERSION),
            wishes,
            Command::DescribeStreamsGroups,
        );
        let groups = groups.into_iter().map(|(name, it)| {
            described!(streams, name, it.unwrap_or(NOT_ASKED), it.clone().map(|_| Default::default()))
        });
        streams::StreamsGroupDescribeResponse { groups: groups.collect(), ..Default::default() }
    }

    fn add_reply(
        view: &View,
        response: &mut streams::StreamsGroupDescribeResponse,
        place: GroupToDescribe,
        reply: Result<Reply, ErrorCode>,
    ) {
        let result = match reply {
            Ok(Reply::DescribeStreamsGroups(mut groups)) if !groups.is_empty() => groups.remove(0),
            other => Err(error_of(other).into()),
        };
        let result = result.and_then(|mut group| {
            let parts = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
            let topics = parts.flat_map(|part| {
                let internal = part.state_changelog_topics.iter().chain(&part.repartition_source_topics);
                part.source_topics
                    .iter()
                    .chain(&part.repartition_sink_topics)
                    .chain(internal.map(|topic| &topic.name))
            });
            check_topics(view, &place, topics)?;
            group.topology_description.take_if(|_| !place.has_description);
            group.topology_description_status = match group.topology_description {
                Some(_) => AVAILABLE,
                None if place.has_description => NOT_STORED,
                None => NOT_REQUESTED,
            };
            Ok(group)
        });
        let group = &mut response.groups[place.at];
        *group = described!(streams, group.group_id.clone(), group.authorized_operations, result);
    }
}
