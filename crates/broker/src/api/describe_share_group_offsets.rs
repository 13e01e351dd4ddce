//! DescribeShareGroupOffsets (90): the start offsets of share groups.
//!
//! Version notes: version 1 adds the lag (KIP-1226).

use super::share_group_heartbeat::check_enabled;
use super::{Access, Api, CoordinatorContext, Denial, Need, OnCoordinator, Operation, ResourceType, outcome};
use crate::groups::ShardCommands;
use crate::node::view::View;
use crate::security::caller::Caller;
use base::{PartitionIndex, TopicId, Uuid};
use cluster::controller::Outcome;
use coordinator::group::share::{ShareOffset, ShareOffsets, ShareOffsetsRequest};
use coordinator::group::{Command, Reply};
use std::sync::Arc;
use wire::ErrorCode;
use wire::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestTopic as AskedTopic,
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as Group,
    DescribeShareGroupOffsetsResponsePartition as Partition, DescribeShareGroupOffsetsResponseTopic as Topic,
};

pub(super) struct DescribeShareGroupOffsets;

impl Api for DescribeShareGroupOffsets {
    type Request = DescribeShareGroupOffsetsRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Describe, ResourceType::Group),
        Need::new(Operation::Describe, ResourceType::Topic).denial(Denial::FilteredFromAll),
    ];
}

impl OnCoordinator for DescribeShareGroupOffsets {
    /// The group's position in the response, and the client if it asks for all topics.
    type Part = (usize, Option<Arc<Caller>>);

    fn start(
        cx: &mut CoordinatorContext<'_>,
        mut request: Self::Request,
        commands: &mut ShardCommands<Self::Part>,
    ) -> DescribeShareGroupOffsetsResponse {
        super::limit_repetitions(&mut request.groups, |group| group.group_id.clone());
        let access = cx.access::<Self>();
        let mut response = DescribeShareGroupOffsetsResponse::default();
        for (at, asked) in request.groups.into_iter().enumerate() {
            let mut group = Group { group_id: asked.group_id, ..Group::default() };
            match check_enabled(&cx.view.image).and_then(|()| access.group(&group.group_id)) {
                Err(code) => group.error_code = code.code(),
                Ok(()) => {
                    group.topics = asked.topics.iter().flatten().map(|topic| named(&access, topic)).collect();
                    let parts = group
                        .topics
                        .iter()
                        .flat_map(|topic| topic.partitions.iter().map(|it| part_of(topic.topic_id, it)));
                    let request =
                        ShareOffsetsRequest::Describe(asked.topics.as_ref().map(|_| parts.collect()));
                    let (id, caller) = (
                        group.group_id.as_str().into(),
                        asked.topics.is_none().then(|| cx.raw.caller.clone()),
                    );
                    commands.add(commands.shard_of(&group.group_id), (at, caller), |token| {
                        Command::ShareOffsets(token, id, request)
                    });
                }
            }
            response.groups.push(group);
        }
        response
    }

    fn add_reply(
        view: &View,
        response: &mut DescribeShareGroupOffsetsResponse,
        (at, caller): Self::Part,
        reply: Result<Reply, ErrorCode>,
    ) {
        let (group, result) = (&mut response.groups[at], offsets_of(reply));
        (group.error_code, group.error_message) = outcome(&result);
        let Ok(offsets) = result else { return group.topics.clear() };
        let Some(caller) = caller else {
            for topic in &mut group.topics {
                for it in &mut topic.partitions {
                    offsets
                        .get(&part_of(topic.topic_id, it))
                        .into_iter()
                        .for_each(|found| *it = partition(it.partition_index, *found));
                }
            }
            return;
        };
        let access = Access::of::<Self>(view, &caller).silent();
        let partitions = offsets.into_iter().map(|(part, found)| (part, partition(part.1.0, found)));
        for (id, partitions) in super::share_requests::by_topic(partitions) {
            if let Ok(topic) = access.find_topic("", id.0) {
                group.topics.push(Topic {
                    topic_name: (&*topic.name).into(),
                    topic_id: id.0,
                    partitions,
                    ..Topic::default()
                });
            }
        }
    }
}

pub(super) fn offsets_of(reply: Result<Reply, ErrorCode>) -> Outcome<ShareOffsets> {
    match reply {
        Ok(Reply::ShareOffsets(result)) => result,
        other => Err(super::error_of(other).into()),
    }
}

/// A topic that the request names, without offsets yet.
fn named(access: &Access<'_>, asked: &AskedTopic) -> Topic {
    let found = access.find_topic(&asked.topic_name, Uuid::ZERO);
    let unknown = found
        .err()
        .filter(|code| *code == ErrorCode::TopicAuthorizationFailed)
        .map_or(Ok(ShareOffset::NONE), Err);
    Topic {
        topic_name: asked.topic_name.clone(),
        topic_id: found.map_or(Uuid::ZERO, |topic| topic.id.0),
        partitions: asked.partitions.iter().map(|index| partition(*index, unknown)).collect(),
        ..Topic::default()
    }
}

const fn part_of(topic: Uuid, partition: &Partition) -> (TopicId, PartitionIndex) {
    (TopicId(topic), PartitionIndex(partition.partition_index))
}

fn partition(partition_index: i32, found: Result<ShareOffset, ErrorCode>) -> Partition {
    let ShareOffset { start, leader_epoch, lag } = found.unwrap_or(ShareOffset::NONE);
    let error_code = found.err().unwrap_or(ErrorCode::None).code();
    Partition { partition_index, start_offset: start, leader_epoch, lag, error_code, ..Partition::default() }
}
