//! The handler of Fetch (1). Its definition is in [`crate::protocol::fetch`].

pub(super) use crate::protocol::fetch::Fetch;

use super::Malformed;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::fetch::refusal;
use crate::reactor::Reactor;
use crate::reactor::fetch::{Consumer, FetchParams};
use base::{BrokerId, Now, Span, hit, planted};
use cluster::partition::Incarnation;
use replica::Isolation;
use wire::ErrorCode;
use wire::fetch::FetchRequest;

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<Fetch>(&raw)?;
    let follower = match follower(reactor, &raw, &request) {
        Ok(follower) => follower,
        Err(code) => {
            let response = refusal(&raw, code)?;
            reactor.complete(raw.token, response, fx);
            return Ok(());
        }
    };
    let max = u32::try_from(request.max_bytes).unwrap_or(0).min(reactor.view.node.config.fetch.bytes_max);
    let max = if follower.is_none() {
        max.min(reactor.shared.fetch_bytes_max(&reactor.view, &raw.caller, now.mono))
    } else {
        max
    };
    let params = FetchParams {
        isolation: if request.isolation_level == 1 {
            Isolation::ReadCommitted
        } else {
            Isolation::ReadUncommitted
        },
        bytes_min: u64::try_from(request.min_bytes).unwrap_or(0).min(u64::from(max)),
        bytes_max: max,
        wait_max: Span::from_wire_millis(i64::from(request.max_wait_ms)),
        follower,
        consumer: Consumer {
            // Racks came with version 11.
            may_follow: raw.head.version >= 11,
            skips_empty: raw.head.version < 12 && follower.is_none(),
            // kafka-go and kafka-python 2.0 deliver control records to the application.
            hides_promotion: raw.head.version < 11 && follower.is_none(),
            rack: request.rack_id.as_str().to_owned(),
        },
    };
    reactor.fetch(now, raw.without_body(), request, params, fx);
    Ok(())
}

/// The follower that sent the request, if it is one. An earlier broker epoch is refused.
fn follower(
    reactor: &Reactor,
    raw: &RawRequest,
    request: &FetchRequest,
) -> Result<Option<Incarnation>, ErrorCode> {
    if request.replica_id < 0 {
        return Ok(None);
    }
    let incarnation =
        Incarnation { id: BrokerId(request.replica_id), epoch: request.replica_state.replica_epoch };
    if incarnation.epoch < 0 || raw.caller.node != Some(incarnation.id) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    let known = reactor.view.image.broker(incarnation.id);
    if known.is_some_and(|known| known.epoch > incarnation.epoch) && !planted!(E9) {
        hit!(follower_with_a_stale_epoch);
        return Err(ErrorCode::StaleBrokerEpoch);
    }
    Ok(Some(incarnation))
}
