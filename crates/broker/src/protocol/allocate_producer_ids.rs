//! AllocateProducerIds (67): a broker requests a block of producer ids. Also sent by this node.

use super::{Api, Handled, NODE, Need, OnController, ResponseOf, ToController, ViewContext};
use base::{BrokerId, ProducerId};
use cluster::controller::{Command, Reply};
use wire::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};

pub(crate) struct AllocateProducerIds;

impl Api for AllocateProducerIds {
    type Request = AllocateProducerIdsRequest;
    const NEEDS: &'static [Need] = NODE;
}

impl OnController for AllocateProducerIds {
    fn command(_: &ViewContext<'_>, request: AllocateProducerIdsRequest) -> Handled<ResponseOf<Self>> {
        Handled::Command(Command::AllocateProducerIds { broker: BrokerId(request.broker_id) })
    }

    fn response(
        _: &ViewContext<'_>,
        _: AllocateProducerIdsRequest,
        reply: Reply,
    ) -> AllocateProducerIdsResponse {
        let Reply::ProducerIds { first, count } = reply else {
            let error_code = super::refusal_code(&reply) as i16;
            return AllocateProducerIdsResponse { error_code, ..AllocateProducerIdsResponse::default() };
        };
        AllocateProducerIdsResponse {
            producer_id_start: first.0,
            producer_id_len: i32::try_from(count).unwrap_or(i32::MAX),
            ..AllocateProducerIdsResponse::default()
        }
    }
}

impl ToController for AllocateProducerIds {
    fn request(command: &Command) -> Option<AllocateProducerIdsRequest> {
        let Command::AllocateProducerIds { broker } = command else { return None };
        Some(AllocateProducerIdsRequest { broker_id: broker.0, ..AllocateProducerIdsRequest::default() })
    }

    fn reply(response: AllocateProducerIdsResponse) -> Reply {
        let AllocateProducerIdsResponse { error_code, producer_id_start, producer_id_len, .. } = response;
        let ids = Reply::ProducerIds { first: ProducerId(producer_id_start), count: producer_id_len.into() };
        super::refusal(error_code).map_or(ids, super::refused)
    }
}
