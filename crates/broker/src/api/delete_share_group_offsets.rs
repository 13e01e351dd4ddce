//! DeleteShareGroupOffsets (92): deletes what a share group without members has stored about topics.

use super::alter_share_group_offsets::{audited, check_group};
use super::describe_share_group_offsets::offsets_of;
use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, outcome};
use crate::groups::ShardCommands;
use crate::node::view::View;
use base::{TopicId, Uuid};
use coordinator::group::share::ShareOffsetsRequest;
use coordinator::group::{Command, Reply};
use wire::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic as Topic,
};
use wire::{ErrorCode, Str};

pub(super) struct DeleteShareGroupOffsets;

impl Api for DeleteShareGroupOffsets {
    type Request = DeleteShareGroupOffsetsRequest;
    const NEEDS: &'static [Need] =
        &[Need::new(Operation::Delete, ResourceType::Group), Need::new(Operation::Read, ResourceType::Topic)];
}

impl OnCoordinator for DeleteShareGroupOffsets {
    /// The group.
    type Part = Str;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        mut request: Self::Request,
        commands: &mut ShardCommands<Str>,
    ) -> DeleteShareGroupOffsetsResponse {
        let access = cx.access::<Self>();
        let mut response = DeleteShareGroupOffsetsResponse::default();
        if let Err(code) = check_group(cx, &access, &request.group_id) {
            return DeleteShareGroupOffsetsResponse { error_code: code.code(), ..response };
        }
        super::keep_first(&mut request.topics, |topic| topic.topic_name.clone());
        let mut ids = Vec::new();
        for asked in request.topics {
            let found = access.find_topic(&asked.topic_name, Uuid::ZERO).map(|topic| topic.id);
            ids.extend(found);
            let (topic_id, error_code) =
                (found.map_or(Uuid::ZERO, |id| id.0), found.err().unwrap_or(ErrorCode::None).code());
            response.responses.push(Topic {
                topic_name: asked.topic_name,
                topic_id,
                error_code,
                ..Topic::default()
            });
        }
        let (shard, id) = (commands.shard_of(&request.group_id), request.group_id.as_str().into());
        commands.add(shard, request.group_id, |token| {
            Command::ShareOffsets(token, id, ShareOffsetsRequest::Delete(ids))
        });
        response
    }

    fn changes(group: &Str, reply: &Reply) -> Vec<(String, ErrorCode)> {
        audited(group, reply)
    }

    fn add_reply(
        _view: &View,
        response: &mut DeleteShareGroupOffsetsResponse,
        _group: Str,
        reply: Result<Reply, ErrorCode>,
    ) {
        let result = offsets_of(reply);
        (response.error_code, response.error_message) = outcome(&result);
        let Ok(results) = result else { return response.responses.clear() };
        for topic in response.responses.iter_mut().filter(|topic| topic.error_code == 0) {
            let wanted = TopicId(topic.topic_id);
            let mut own = results.iter().filter(|((id, _), _)| *id == wanted).peekable();
            if own.peek().is_none() {
                (topic.topic_id, topic.error_code) = (Uuid::ZERO, ErrorCode::UnknownTopicOrPartition.code());
                topic.error_message = Some("The group has no offsets for this topic.".into());
            }
            own.filter_map(|(_, result)| result.err()).for_each(|code| topic.error_code = code.code());
        }
    }
}
