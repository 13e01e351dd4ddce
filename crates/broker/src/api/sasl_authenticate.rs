//! SaslAuthenticate (36): a message of the login's mechanism.
//!
//! Version notes: version 1 says after what time the client has to log in again (KIP-368).

use super::{Api, Malformed, Need};
use crate::effects::{Effects, EncodedFrame, RawRequest};
use crate::reactor::{DelayedLogin, Reactor};
use crate::session::Outcome;
use base::{Now, Span};
use wire::ErrorCode;
use wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};

pub(super) struct SaslAuthenticate;

impl Api for SaslAuthenticate {
    type Request = SaslAuthenticateRequest;
    const NEEDS: &'static [Need] = &[];
}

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

/// Handles a message whose password can be checked now.
pub(crate) fn authenticate(
    reactor: &mut Reactor,
    raw: &RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<SaslAuthenticate>(raw)?;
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
    let reply = super::encode::<SaslAuthenticate>(raw, reply)?;
    reactor.answer_login(raw.token, EncodedFrame::bytes(reply), now, fx);
    Ok(())
}

fn accepted(message: Vec<u8>, lifetime: Option<Span>) -> SaslAuthenticateResponse {
    let lifetime = lifetime.map_or(0, |lifetime| i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX));
    SaslAuthenticateResponse {
        auth_bytes: message.into(),
        session_lifetime_ms: lifetime,
        ..SaslAuthenticateResponse::default()
    }
}

fn refused(code: ErrorCode, text: String) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: code as i16,
        error_message: Some(text.into()),
        ..SaslAuthenticateResponse::default()
    }
}
