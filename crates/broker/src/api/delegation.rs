//! What the APIs of delegation tokens have in common.

use super::ViewContext;
use crate::security::caller::Principal;
use cluster::DelegationToken;
use cluster::config::SecurityProtocol;
use cluster::controller::Reply;
use std::sync::Arc;
use wire::{ErrorCode, Str};

/// The time in the response to a request that did not reach the controller.
const NO_TIME: i64 = -1;

/// Refuses clients that have not authenticated, and those that have by a token: a stolen token must not lead to further ones.
pub(super) fn admit(cx: &ViewContext<'_>) -> Result<(), ErrorCode> {
    let principal = &cx.caller.principal;
    let is_authenticated = match cx.view.node.config.listeners.protocol(&cx.caller.listener) {
        Some(SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl) => true,
        Some(SecurityProtocol::Ssl) => *principal != Principal::ANONYMOUS,
        Some(SecurityProtocol::Plaintext) | None => false,
    };
    if is_authenticated && !principal.has_token {
        Ok(())
    } else {
        Err(ErrorCode::DelegationTokenRequestNotAllowed)
    }
}

/// The token in a reply of the controller; otherwise the error code and the time for the response.
pub(super) fn outcome(reply: Reply) -> Result<Arc<DelegationToken>, (ErrorCode, i64)> {
    if let Reply::Delegation(outcome) = reply {
        outcome.map_err(|refusal| (refusal.code, 0))
    } else {
        Err((super::refusal_code(&reply), NO_TIME))
    }
}

/// Type and name of a principal such as `User:alice`.
pub(super) fn parts(principal: &str) -> (Str, Str) {
    let (kind, name) = principal.split_once(':').unwrap_or(("", principal));
    (kind.into(), name.into())
}
