//! StreamsGroupTopologyDescriptionUpdate (93): a member sends the nodes of its topology, for operators (KIP-1331).

use super::group_commands::{has_feature, invalid, switched_off};
use super::streams_group_heartbeat::{REQUEST_BYTES_MAX, recode};
use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of, outcome};
use crate::groups::ShardCommands;
use crate::node::view::View;
use cluster::controller::{Outcome, STREAMS_VERSION};
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest as UpdateRequest,
    StreamsGroupTopologyDescriptionUpdateResponse as UpdateResponse,
};

pub(super) struct StreamsGroupTopologyDescriptionUpdate;

impl Api for StreamsGroupTopologyDescriptionUpdate {
    type Request = UpdateRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Read, ResourceType::Group)];
}

impl OnCoordinator for StreamsGroupTopologyDescriptionUpdate {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: UpdateRequest,
        commands: &mut ShardCommands<()>,
    ) -> UpdateResponse {
        let mut add = || {
            if !has_feature(&cx.view.image, STREAMS_VERSION) {
                return Err(switched_off(STREAMS_VERSION));
            }
            cx.access::<Self>().group(&request.group_id)?;
            if cx.raw.body.len() > REQUEST_BYTES_MAX {
                return Err(invalid("The description of the topology has more than 1 MiB."));
            }
            let nodes = recode(&request.topology_description, 1)?;
            let member = (request.group_id.as_str().into(), request.member_id.as_str().into());
            let command = |token| Command::DescribeTopology(token, member, request.topology_epoch, nodes);
            commands.add(commands.shard_of(&request.group_id), (), command);
            Ok(())
        };
        response_of(&add())
    }

    fn add_reply(_view: &View, response: &mut UpdateResponse, _part: (), outcome: Result<Reply, ErrorCode>) {
        *response = response_of(&match outcome {
            Ok(Reply::TopologyDescribed(result)) => result,
            other => Err(error_of(other).into()),
        });
    }
}

fn response_of(result: &Outcome<()>) -> UpdateResponse {
    let (error_code, error_message) = outcome(result);
    UpdateResponse { error_code, error_message, ..UpdateResponse::default() }
}
