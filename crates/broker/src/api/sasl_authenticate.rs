//! The handler of SaslAuthenticate (36). Its definition is in [`crate::protocol::sasl_authenticate`].

pub(super) use crate::protocol::sasl_authenticate::SaslAuthenticate;

use super::Malformed;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::reactor::login::sasl::authenticate;
use crate::reactor::{DelayedLogin, Reactor};
use base::Now;

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<SaslAuthenticate>(&raw)?;
    let again = || DelayedLogin::Request(raw.clone());
    if reactor.delay_login(raw.token.conn, &request.auth_bytes, now, fx, again) {
        return Ok(());
    }
    authenticate(reactor, &raw, now, fx)
}
