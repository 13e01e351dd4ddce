//! RenewDelegationToken (39): a delegation token is valid for longer.

use super::delegation::{admit, outcome};
use super::{Api, Handled, Need, OnController, ResponseOf, ViewContext};
use crate::node::request::RawRequest;
use base::Span;
use cluster::controller::{Command, DelegationCommand, Outcome, Reply, TokenChange};
use wire::ErrorCode;
use wire::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

pub(super) struct RenewDelegationToken;

/// The controller checks whether the caller owns the token or is one of its renewers.
impl Api for RenewDelegationToken {
    type Request = RenewDelegationTokenRequest;
    const NEEDS: &'static [Need] = &[];
}

impl OnController for RenewDelegationToken {
    fn admit(cx: &ViewContext<'_>, _: &RawRequest) -> Outcome<()> {
        Ok(admit(cx)?)
    }

    fn command(cx: &ViewContext<'_>, request: RenewDelegationTokenRequest) -> Handled<ResponseOf<Self>> {
        let period = request.renew_period_ms;
        Handled::Command(Command::Delegation(DelegationCommand::Renew(TokenChange {
            hmac: request.hmac[..].into(),
            principal: cx.caller.principal.to_string().into(),
            period: (period > 0).then(|| Span::from_wire_millis(period)),
        })))
    }

    fn response(
        _: &ViewContext<'_>,
        _: RenewDelegationTokenRequest,
        reply: Reply,
    ) -> RenewDelegationTokenResponse {
        let expires = outcome(reply).map(|token| (ErrorCode::None, token.expires.0));
        let (code, expiry_timestamp_ms) = expires.unwrap_or_else(|refused| refused);
        RenewDelegationTokenResponse {
            error_code: code as i16,
            expiry_timestamp_ms,
            ..RenewDelegationTokenResponse::default()
        }
    }
}
