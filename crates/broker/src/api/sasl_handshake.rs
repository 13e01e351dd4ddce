//! SaslHandshake (17): the client chooses the mechanism of its login.
//!
//! Version notes: after version 0, the messages of the login are bare frames; after version 1, SaslAuthenticate requests.

use super::{Api, Malformed, Need};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use base::Now;
use wire::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

pub(super) struct SaslHandshake;

impl Api for SaslHandshake {
    type Request = SaslHandshakeRequest;
    const NEEDS: &'static [Need] = &[];
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<SaslHandshake>(&raw)?;
    let chosen = (raw.head.version, request.mechanism.as_str());
    let (handshake, mechanisms) = reactor.choose_mechanism(raw.token.conn, chosen);
    let response = SaslHandshakeResponse {
        error_code: handshake.code() as i16,
        mechanisms: mechanisms.into_iter().map(|mechanism| mechanism.name().into()).collect(),
    };
    let reply = super::encode::<SaslHandshake>(&raw, response)?;
    reactor.answer_login(raw.token, EncodedFrame::bytes(reply), now, fx);
    Ok(())
}
