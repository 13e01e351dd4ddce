//! BrokerHeartbeat (63): the heartbeat of a broker, with the metadata offset that it has replayed. Also sent by this
//! node.

use super::{Api, Handled, NODE, Need, OnController, ResponseOf, ToController, ViewContext};
use crate::peer::tags;
use base::BrokerId;
use cluster::config::RegisteredSettings;
use cluster::controller::{Command, Heartbeat, HeartbeatReply, Reply};
use wire::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

pub(crate) struct BrokerHeartbeat;

impl Api for BrokerHeartbeat {
    type Request = BrokerHeartbeatRequest;
    const NEEDS: &'static [Need] = NODE;
}

impl OnController for BrokerHeartbeat {
    fn command(_: &ViewContext<'_>, request: BrokerHeartbeatRequest) -> Handled<ResponseOf<Self>> {
        Handled::Command(Command::Heartbeat(Heartbeat {
            broker: BrokerId(request.broker_id),
            epoch: request.broker_epoch,
            replayed: u64::try_from(request.current_metadata_offset).unwrap_or(0),
            wants_fence: request.want_fence,
            settings: RegisteredSettings::from_tags(&request.unknown_tags),
            unverified: tags::unverified(&request.unknown_tags),
            load: tags::load(&request.unknown_tags),
            traffic: tags::traffic(&request.unknown_tags),
        }))
    }

    fn response(_: &ViewContext<'_>, _: BrokerHeartbeatRequest, reply: Reply) -> BrokerHeartbeatResponse {
        let Reply::Heartbeat(HeartbeatReply { is_caught_up, is_fenced }) = reply else {
            let error_code = super::refusal_code(&reply) as i16;
            return BrokerHeartbeatResponse { error_code, ..BrokerHeartbeatResponse::default() };
        };
        BrokerHeartbeatResponse { is_caught_up, is_fenced, ..BrokerHeartbeatResponse::default() }
    }
}

impl ToController for BrokerHeartbeat {
    fn request(command: &Command) -> Option<BrokerHeartbeatRequest> {
        let Command::Heartbeat(Heartbeat {
            broker,
            epoch,
            replayed,
            wants_fence,
            settings,
            unverified,
            load,
            traffic,
        }) = command
        else {
            return None;
        };
        let tags = tags::with_load(RegisteredSettings::to_tags(settings.as_ref()), load.as_ref());
        Some(BrokerHeartbeatRequest {
            broker_id: broker.0,
            broker_epoch: *epoch,
            current_metadata_offset: i64::try_from(*replayed).unwrap_or(i64::MAX),
            want_fence: *wants_fence,
            unknown_tags: tags::with_unverified(
                tags::with_traffic(tags, traffic.as_ref()),
                unverified.as_deref(),
            ),
            ..BrokerHeartbeatRequest::default()
        })
    }

    fn reply(response: BrokerHeartbeatResponse) -> Reply {
        let BrokerHeartbeatResponse { error_code, is_caught_up, is_fenced, .. } = response;
        super::refusal(error_code)
            .map_or(Reply::Heartbeat(HeartbeatReply { is_caught_up, is_fenced }), super::refused)
    }
}
