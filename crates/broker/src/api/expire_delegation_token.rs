//! ExpireDelegationToken (40): a delegation token expires earlier or later, or at once if the period is negative.

use super::delegation::{admit, outcome};
use super::{Api, Handled, Need, OnController, ResponseOf, ViewContext};
use crate::node::request::RawRequest;
use base::Span;
use cluster::controller::{Command, DelegationCommand, Outcome, Reply, TokenChange};
use wire::ErrorCode;
use wire::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

pub(super) struct ExpireDelegationToken;

/// The controller checks whether the caller owns the token or is one of its renewers.
impl Api for ExpireDelegationToken {
    type Request = ExpireDelegationTokenRequest;
    const NEEDS: &'static [Need] = &[];
}

impl OnController for ExpireDelegationToken {
    fn admit(cx: &ViewContext<'_>, _: &RawRequest) -> Outcome<()> {
        Ok(admit(cx)?)
    }

    fn command(cx: &ViewContext<'_>, request: ExpireDelegationTokenRequest) -> Handled<ResponseOf<Self>> {
        let period = request.expiry_time_period_ms;
        Handled::Command(Command::Delegation(DelegationCommand::Expire(TokenChange {
            hmac: request.hmac[..].into(),
            principal: cx.caller.principal.to_string().into(),
            period: (period >= 0).then(|| Span::from_wire_millis(period)),
        })))
    }

    fn response(
        _: &ViewContext<'_>,
        _: ExpireDelegationTokenRequest,
        reply: Reply,
    ) -> ExpireDelegationTokenResponse {
        let expires = outcome(reply).map(|token| (ErrorCode::None, token.expires.0));
        let (code, expiry_timestamp_ms) = expires.unwrap_or_else(|refused| refused);
        ExpireDelegationTokenResponse {
            error_code: code as i16,
            expiry_timestamp_ms,
            ..ExpireDelegationTokenResponse::default()
        }
    }
}
