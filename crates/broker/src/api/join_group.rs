//! JoinGroup (11): join the next generation of a group. The response is sent when the rebalance is over.
//!
//! Version notes: from version 4 on a new dynamic member gets an id and joins again with it (KIP-394), from 9 on a
//! static leader that returns may keep its assignment (KIP-814). Up to version 6 the protocol in a response cannot be
//! null.

use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use coordinator::group::api::{JoinAbilities, Peer, downgrade_join, join_command, join_response};
use coordinator::group::{Command, Reply};
use wire::join_group::{JoinGroupRequest, JoinGroupResponse};
use wire::{ErrorCode, Str};

pub(super) struct JoinGroup;

impl Api for JoinGroup {
    type Request = JoinGroupRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Read, ResourceType::Group)];

    fn downgrade(version: i16, response: &mut JoinGroupResponse) {
        if version < 7 {
            downgrade_join(response);
        }
    }
}

const fn abilities(version: i16) -> JoinAbilities {
    JoinAbilities { is_id_required: version >= 4, can_skip_assignment: version >= 9 }
}

impl OnCoordinator for JoinGroup {
    /// The id that the member sent, which a refusal repeats.
    type Part = Str;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: JoinGroupRequest,
        commands: &mut ShardCommands<Str>,
    ) -> JoinGroupResponse {
        let caller = &cx.raw.caller;
        // Kafka writes addresses as Java does.
        let client_host = format!("/{}", caller.host);
        let peer =
            Peer { client_id: caller.client_id.as_deref().unwrap_or_default(), client_host: &client_host };
        let mut random = [0; 16];
        cx.rng.fill(&mut random);
        let command = join_command(&request, peer, abilities(cx.raw.head.version), random);
        let join = |token| Command::Join(token, command);
        cx.add_group_command::<Self>(&request.group_id, request.member_id, commands, join)
    }

    fn add_reply(
        _view: &View,
        response: &mut JoinGroupResponse,
        member_id: Str,
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = match outcome {
            Ok(Reply::Join(result)) => join_response(result),
            other => {
                let error_code = error_of(other).code();
                JoinGroupResponse {
                    error_code,
                    member_id,
                    protocol_name: None,
                    ..JoinGroupResponse::default()
                }
            }
        };
    }
}
