//! OffsetFetch (9): the committed offsets of groups.
//!
//! Version notes: up to version 7 one group, from 8 on many; from version 10 on topics are named by id. A topic
//! that does not exist has no offset, which is an error only for an unknown id. Version 1 has no place for an
//! error of the whole group and gives it to every partition. Version 0 reads offsets from ZooKeeper, so it is refused,
//! as by Kafka 3.9 in KRaft mode.

use super::access::Access;
use super::{Api, CoordinatorContext, Denial, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use crate::security::caller::Caller;
use base::{TopicId, Uuid};
use coordinator::group::api::{Admitted, downgrade_fetch, fetch_command, fetch_response, upgrade_fetch};
use coordinator::group::{Command, Reply};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestTopics, OffsetFetchResponse, OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use wire::{ErrorCode, Str};

pub(super) struct OffsetFetch;

/// "No offset" as a number, and "no epoch".
const NONE: i32 = -1;

impl Api for OffsetFetch {
    type Request = OffsetFetchRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Describe, ResourceType::Group),
        Need::new(Operation::Describe, ResourceType::Topic).denial(Denial::FilteredFromAll),
    ];

    fn upgrade(version: i16, request: &mut OffsetFetchRequest) {
        if version < 8 {
            upgrade_fetch(request);
        }
    }

    fn downgrade(version: i16, response: &mut OffsetFetchResponse) {
        for group in &mut response.groups {
            if version >= 2 && group.error_code != ErrorCode::None.code() {
                group.topics.clear();
            }
            if version >= 10 {
                // A deleted topic has no id, so it cannot be in the response.
                group.topics.retain(|topic| !topic.topic_id.is_zero());
            }
        }
        if version < 8 {
            downgrade_fetch(response);
        }
    }
}

/// A place in the response.
pub(super) struct RequestedGroup {
    /// Which group.
    group: usize,
    /// The requested topics, for the errors of version 1; `None` for all.
    topics: Option<Vec<OffsetFetchRequestTopics>>,
    /// The client, which may lack rights on some topics.
    caller: Arc<Caller>,
    /// Only mirror links see which offsets are mirrored.
    is_link: bool,
}

impl OnCoordinator for OffsetFetch {
    type Part = RequestedGroup;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        mut request: OffsetFetchRequest,
        commands: &mut ShardCommands<RequestedGroup>,
    ) -> OffsetFetchResponse {
        super::limit_repetitions(&mut request.groups, |group| group.group_id.clone());
        let mut response = OffsetFetchResponse::default();
        for (at, mut group) in request.groups.into_iter().enumerate() {
            let mut of_topics = BTreeMap::new();
            for topic in group.topics.iter_mut().flatten() {
                let is_answered =
                    of_topics.entry((topic.name.clone(), topic.topic_id)).or_insert_with(super::first_two);
                topic.partition_indexes.retain(|index| is_answered(*index));
            }
            let access = cx.access::<Self>();
            let (command, reply) =
                fetch_command(&group, request.require_stable, |topic| admit(cx.view, &access, topic));
            response.groups.push(reply);
            let is_link = cx.raw.caller.is_copier(cx.raw.head.client_id.as_deref());
            let requested =
                RequestedGroup { is_link, group: at, topics: group.topics, caller: cx.raw.caller.clone() };
            let served = if cx.raw.head.version == 0 { Err(ErrorCode::UnsupportedVersion) } else { Ok(()) };
            if let Err(code) = access.group(&group.group_id).and(served) {
                Self::add_reply(cx.view, &mut response, requested, Err(code));
                continue;
            }
            let shard = commands.shard_of(&group.group_id);
            commands.add(shard, requested, |token| Command::FetchOffsets(token, command));
        }
        response
    }

    fn add_reply(
        view: &View,
        response: &mut OffsetFetchResponse,
        requested: RequestedGroup,
        outcome: Result<Reply, ErrorCode>,
    ) {
        let Some(reply) = response.groups.get_mut(requested.group) else { return };
        match outcome {
            Ok(Reply::FetchOffsets(mut topics)) => {
                if requested.topics.is_none() {
                    let access = Access::of::<Self>(view, &requested.caller).silent();
                    topics.retain(|topic| access.topic(topic.name.as_ref()).is_ok());
                }
                fetch_response(reply, topics);
                name_by_id(view, reply);
                if !requested.is_link {
                    for part in reply.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                        part.committed_leader_epoch = part.committed_leader_epoch.max(NONE);
                    }
                }
            }
            other => {
                let code = error_of(other).code();
                reply.error_code = code;
                let topics = requested.topics.unwrap_or_default().into_iter();
                reply.topics = topics.map(|topic| refused(topic, code)).collect();
            }
        }
    }
}

/// The topic of a name need not exist; that of an id must.
fn admit(view: &View, access: &Access<'_>, topic: &OffsetFetchRequestTopics) -> Result<Admitted, ErrorCode> {
    if topic.topic_id.is_zero() {
        access.topic(&topic.name)?;
        let id = view.image.topic(&topic.name).map_or(TopicId::ZERO, |topic| topic.id);
        return Ok(Admitted { name: topic.name.as_str().into(), id, partitions: i32::MAX });
    }
    let known = access.find_topic("", topic.topic_id)?;
    Ok(Admitted { name: (&*known.name).into(), id: known.id, partitions: i32::MAX })
}

/// If all offsets of a group are requested, the reply has names only.
fn name_by_id(view: &View, reply: &mut OffsetFetchResponseGroup) {
    for topic in reply.topics.iter_mut().filter(|topic| topic.topic_id.is_zero()) {
        topic.topic_id = view.image.topic(&topic.name).map_or(Uuid::ZERO, |topic| topic.id.0);
    }
}

fn refused(topic: OffsetFetchRequestTopics, error_code: i16) -> OffsetFetchResponseTopics {
    let partitions =
        topic.partition_indexes.into_iter().map(|partition_index| OffsetFetchResponsePartitions {
            partition_index,
            committed_offset: NONE.into(),
            committed_leader_epoch: NONE,
            metadata: Some(Str::EMPTY),
            error_code,
            ..OffsetFetchResponsePartitions::default()
        });
    OffsetFetchResponseTopics {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..OffsetFetchResponseTopics::default()
    }
}
