//! BrokerHeartbeat (63): the heartbeat of a broker, with the metadata offset that it has replayed. Also sent by this
//! node.

use super::{Api, Handled, NODE, Need, OnController, ResponseOf, ToController, ViewContext};
use base::{BrokerId, PartitionIndex, TopicId, Uuid};
use bytes::{Buf as _, BufMut as _, Bytes};
use cluster::controller::{Command, Heartbeat, HeartbeatReply, Reply};
use cluster::load::{LARGEST_MAX, Load, Room};
use cluster::traffic::{BUSIEST_MAX, Key, Traffic};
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
            unverified: request.unverified_brokers.as_deref().map(decode_brokers),
            load: request.load.as_deref().and_then(decode_load),
            traffic: request.traffic.as_deref().and_then(decode_traffic),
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
        let Command::Heartbeat(Heartbeat { broker, epoch, replayed, wants_fence, unverified, load, traffic }) =
            command
        else {
            return None;
        };
        Some(BrokerHeartbeatRequest {
            broker_id: broker.0,
            broker_epoch: *epoch,
            current_metadata_offset: i64::try_from(*replayed).unwrap_or(i64::MAX),
            want_fence: *wants_fence,
            unverified_brokers: unverified
                .as_ref()
                .map(|ids| ids.iter().flat_map(|id| id.0.to_be_bytes()).collect()),
            load: load
                .as_ref()
                .map(|Load { room, largest }| encode_figures(&[room.free, room.total], largest)),
            traffic: traffic.as_ref().map(|Traffic { busiest, rest }| encode_figures(&[*rest], busiest)),
            ..BrokerHeartbeatRequest::default()
        })
    }

    fn reply(response: BrokerHeartbeatResponse) -> Reply {
        let BrokerHeartbeatResponse { error_code, is_caught_up, is_fenced, .. } = response;
        super::refusal(error_code)
            .map_or(Reply::Heartbeat(HeartbeatReply { is_caught_up, is_fenced }), super::refused)
    }
}

fn decode_brokers(content: &[u8]) -> Vec<BrokerId> {
    content.as_chunks().0.iter().map(|id| BrokerId(i32::from_be_bytes(*id))).collect()
}

fn decode_load(mut content: &[u8]) -> Option<Load> {
    let room = Room { free: content.try_get_u64().ok()?, total: content.try_get_u64().ok()? };
    Some(Load { room, largest: decode_figures(content).take(LARGEST_MAX).collect() })
}

fn decode_traffic(mut content: &[u8]) -> Option<Traffic> {
    let rest = content.try_get_u64().ok()?;
    Some(Traffic { rest, busiest: decode_figures(content).take(BUSIEST_MAX).collect() })
}

fn encode_figures(head: &[u64], by_partition: &[(Key, u64)]) -> Bytes {
    let mut content: Vec<u8> = head.iter().flat_map(|figure| figure.to_be_bytes()).collect();
    for ((topic, index), figure) in by_partition {
        content.put_slice(&topic.0.0);
        content.put_i32(index.0);
        content.put_u64(*figure);
    }
    content.into()
}

fn decode_figures(mut content: &[u8]) -> impl Iterator<Item = (Key, u64)> {
    std::iter::from_fn(move || {
        let topic = TopicId(Uuid(content.try_get_u128().ok()?.to_be_bytes()));
        Some(((topic, PartitionIndex(content.try_get_i32().ok()?)), content.try_get_u64().ok()?))
    })
}
