//! ConsumerGroupHeartbeat (68): a member of a consumer group joins, reports its partitions, receives its assignment, or leaves
//! (KIP-848).
//!
//! Version notes: from version 1 on clients choose their member id, and may subscribe with a regular expression.

use super::{Access, Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, error_of};
use crate::groups::ShardCommands;
use crate::node::view::View;
use cluster::Image;
use cluster::controller::GROUP_VERSION;
use coordinator::group::api::{Peer, consumer_heartbeat_command, consumer_heartbeat_response};
use coordinator::group::{Command, Reply, TopicFilter};
use wire::ErrorCode;
use wire::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

pub(super) struct ConsumerGroupHeartbeat;

impl Api for ConsumerGroupHeartbeat {
    type Request = ConsumerGroupHeartbeatRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Read, ResourceType::Group),
        Need::new(Operation::Describe, ResourceType::Topic),
    ];
}

impl OnCoordinator for ConsumerGroupHeartbeat {
    type Part = ();

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: ConsumerGroupHeartbeatRequest,
        commands: &mut ShardCommands<()>,
    ) -> ConsumerGroupHeartbeatResponse {
        if !is_enabled(&cx.view.image) {
            return refused(ErrorCode::UnsupportedVersion);
        }
        let access = cx.access::<Self>();
        let mut topics = request.subscribed_topic_names.iter().flatten();
        let allowed =
            access.group(&request.group_id).and_then(|()| topics.try_for_each(|name| access.topic(name)));
        if let Err(code) = allowed {
            return refused(code);
        }
        let caller = &cx.raw.caller;
        // Kafka writes addresses as Java does.
        let client_host = format!("/{}", caller.host);
        let peer =
            Peer { client_id: caller.client_id.as_deref().unwrap_or_default(), client_host: &client_host };
        let mut random = [0; 16];
        cx.rng.fill(&mut random);
        let has_own_id = cx.raw.head.version >= 1;
        match consumer_heartbeat_command(&request, peer, has_own_id, random, visible(cx)) {
            Ok(command) => cx.add_group_command::<Self>(&request.group_id, (), commands, |token| {
                Command::ConsumerHeartbeat(token, command)
            }),
            Err(response) => response,
        }
    }

    fn add_reply(
        _view: &View,
        response: &mut ConsumerGroupHeartbeatResponse,
        _part: (),
        outcome: Result<Reply, ErrorCode>,
    ) {
        *response = match outcome {
            Ok(Reply::ConsumerHeartbeat(result)) => consumer_heartbeat_response(result),
            other => refused(error_of(other)),
        };
    }
}

/// True if the cluster has finalized the level of `group.version` that switches consumer groups on.
pub(super) fn is_enabled(image: &Image) -> bool {
    super::group_commands::has_feature(image, GROUP_VERSION)
}

/// A regular expression selects only topics that the client may describe.
fn visible(cx: &CoordinatorContext<'_>) -> TopicFilter {
    let (view, caller) = (cx.view.clone(), cx.raw.caller.clone());
    TopicFilter::new(move |topic| {
        Access::of::<ConsumerGroupHeartbeat>(&view, &caller).silent().topic(topic).is_ok()
    })
}

fn refused(code: ErrorCode) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse { error_code: code.code(), ..ConsumerGroupHeartbeatResponse::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::{Delta, Record};

    #[test]
    fn a_cluster_without_a_level_of_group_version_has_no_consumer_groups() {
        let mut image = Image::new(base::Uuid::ZERO);
        assert!(is_enabled(&image), "nothing is known yet");
        let finalize = |image: &mut Image, name: &str, level| {
            image.replay(&Record::FeatureLevel { name: name.into(), level }, &mut Delta::default());
        };
        finalize(&mut image, "metadata.version", 33);
        assert!(!is_enabled(&image));
        finalize(&mut image, GROUP_VERSION, 1);
        assert!(is_enabled(&image));
    }
}
