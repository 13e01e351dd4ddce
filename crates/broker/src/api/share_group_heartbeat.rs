//! ShareGroupHeartbeat (76): a member of a share group joins, receives its partitions, or leaves (KIP-932).

use super::group_commands::{client_of, has_feature, invalid, switched_off};
use super::share_requests::is_member_id;
use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of, outcome};
use crate::groups::ShardCommands;
use crate::node::view::View;
use cluster::Image;
use cluster::controller::{Outcome, SHARE_VERSION};
use coordinator::group::share::ShareHeartbeat;
use coordinator::group::{Command, Epoch, Reply};
use wire::ErrorCode;
use wire::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

pub(super) struct ShareGroupHeartbeat;

impl Api for ShareGroupHeartbeat {
    type Request = ShareGroupHeartbeatRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Read, ResourceType::Group),
        Need::new(Operation::Describe, ResourceType::Topic),
    ];
}

impl OnCoordinator for ShareGroupHeartbeat {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: ShareGroupHeartbeatRequest,
        commands: &mut ShardCommands<()>,
    ) -> ShareGroupHeartbeatResponse {
        response_of(heartbeat(cx, &request).map(|beat| {
            commands
                .add(commands.shard_of(&request.group_id), (), |token| Command::ShareHeartbeat(token, beat));
            ShareGroupHeartbeatResponse::default()
        }))
    }

    fn add_reply(
        _view: &View,
        response: &mut ShareGroupHeartbeatResponse,
        _part: (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = response_of(match outcome {
            Ok(Reply::ShareHeartbeat(result)) => result,
            other => Err(error_of(other).into()),
        });
    }
}

pub(super) fn check_enabled(image: &Image) -> Result<(), ErrorCode> {
    has_feature(image, SHARE_VERSION).then_some(()).ok_or(ErrorCode::UnsupportedVersion)
}

fn heartbeat(cx: &CoordinatorContext<'_>, request: &ShareGroupHeartbeatRequest) -> Outcome<ShareHeartbeat> {
    check_enabled(&cx.view.image).map_err(|_| switched_off(SHARE_VERSION))?;
    let (access, topics) = (cx.access::<ShareGroupHeartbeat>(), request.subscribed_topic_names.as_ref());
    access.group(&request.group_id)?;
    topics.into_iter().flatten().try_for_each(|name| access.topic(name))?;
    if !is_member_id(&request.member_id) {
        return Err(invalid("MemberId has to have 1 to 36 characters."));
    }
    if request.group_id.trim().is_empty()
        || request.rack_id.as_deref().is_some_and(|rack| rack.trim().is_empty())
    {
        return Err(invalid("GroupId and RackId can't be empty."));
    }
    if request.member_epoch < -1 || (request.member_epoch == 0 && topics.is_none_or(Vec::is_empty)) {
        return Err(invalid("MemberEpoch is invalid, or the first request has no SubscribedTopicNames."));
    }
    let (client_id, client_host) = client_of(cx);
    Ok(ShareHeartbeat {
        group: request.group_id.as_str().into(),
        member: request.member_id.as_str().into(),
        epoch: Epoch(request.member_epoch),
        rack: request.rack_id.as_deref().map(Into::into),
        client_id,
        client_host,
        topics: topics.map(|names| names.iter().map(|name| name.as_str().into()).collect()),
    })
}

fn response_of(result: Outcome<ShareGroupHeartbeatResponse>) -> ShareGroupHeartbeatResponse {
    let (error_code, error_message) = outcome(&result);
    ShareGroupHeartbeatResponse { error_code, error_message, ..result.unwrap_or_default() }
}
