//! SaslAuthenticate (36): a message of the login's mechanism.
//!
//! Version notes: version 1 says after what time the client has to log in again (KIP-368).

use super::{Api, Need};
use base::Span;
use wire::ErrorCode;
use wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};

pub(crate) struct SaslAuthenticate;

impl Api for SaslAuthenticate {
    type Request = SaslAuthenticateRequest;
    const NEEDS: &'static [Need] = &[];
}

pub(crate) fn accepted(message: Vec<u8>, lifetime: Option<Span>) -> SaslAuthenticateResponse {
    let lifetime = lifetime.map_or(0, |lifetime| i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX));
    SaslAuthenticateResponse {
        auth_bytes: message.into(),
        session_lifetime_ms: lifetime,
        ..SaslAuthenticateResponse::default()
    }
}

pub(crate) fn refused(code: ErrorCode, text: String) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: code as i16,
        error_message: Some(text.into()),
        ..SaslAuthenticateResponse::default()
    }
}
