//! Answers a SaslAuthenticate request whose turn has come.

use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::effects::Effects;
use crate::protocol::sasl_authenticate::{SaslAuthenticate, accepted, refused};
use crate::protocol::{Malformed, decode, encode};
use crate::reactor::Reactor;
use crate::session::Outcome;
use base::Now;
use wire::ErrorCode;

/// Handles a message whose password can be checked now.
pub(crate) fn authenticate(
    reactor: &mut Reactor,
    raw: &RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = decode::<SaslAuthenticate>(raw)?;
    let reply = match reactor.authenticate(raw.token.conn, &request.auth_bytes, now, fx) {
        Outcome::Continue(message) => accepted(message, None),
        Outcome::Done { message, lifetime, .. } => accepted(message, lifetime),
        Outcome::Failed(Some(text)) => refused(ErrorCode::SaslAuthenticationFailed, text),
        Outcome::Failed(None) => {
            reactor.answer_login(raw.token, EncodedFrame::default(), now, fx);
            return Ok(());
        }
        Outcome::Unexpected => {
            let text = "SaslAuthenticate request received after successful authentication";
            refused(ErrorCode::IllegalSaslState, text.to_owned())
        }
    };
    let reply = encode::<SaslAuthenticate>(raw, reply)?;
    reactor.answer_login(raw.token, EncodedFrame::bytes(reply), now, fx);
    Ok(())
}
