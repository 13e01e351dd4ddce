//! CreateDelegationToken (38): a token by which others can log in as a user, without its password.
//!
//! Version notes: version 3 has tokens for other users than the one that creates them (KIP-373).

use super::delegation::{admit, outcome, parts};
use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, refused};
use crate::node::request::RawRequest;
use base::Span;
use cluster::DelegationToken;
use cluster::controller::{Command, DelegationCommand, NewDelegationToken, Outcome, Reply};
use wire::create_delegation_token::{
    CreatableRenewers, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use wire::{ErrorCode, Str};

pub(super) struct CreateDelegationToken;

/// The only type of principals that may renew tokens.
const USER: &str = "User";

impl Api for CreateDelegationToken {
    type Request = CreateDelegationTokenRequest;
    const NEEDS: &'static [Need] =
        &[Need::new(Operation::CreateTokens, ResourceType::User).only("to create tokens for other users")];

    fn downgrade(version: i16, response: &mut CreateDelegationTokenResponse) {
        if version < 3 {
            response.token_requester_principal_type = Str::EMPTY;
            response.token_requester_principal_name = Str::EMPTY;
        }
    }
}

impl OnController for CreateDelegationToken {
    fn admit(cx: &ViewContext<'_>, _: &RawRequest) -> Outcome<()> {
        Ok(admit(cx)?)
    }

    fn command(cx: &ViewContext<'_>, request: CreateDelegationTokenRequest) -> Handled<ResponseOf<Self>> {
        let requester = cx.caller.principal.to_string();
        let owner = owner(cx, &request);
        let is_allowed = if owner == requester { Ok(()) } else { cx.access::<Self>().user(&owner) };
        // A client with the token is a user, whatever type the owner has.
        let has_odd_type =
            parts(&owner).0 != USER || request.renewers.iter().any(|renewer| renewer.principal_type != USER);
        let checked =
            is_allowed.and(if has_odd_type { Err(ErrorCode::InvalidPrincipalType) } else { Ok(()) });
        if let Err(code) = checked {
            return Handled::Response(Self::response(cx, request, refused(code)));
        }
        let renewer = |renewer: &CreatableRenewers| {
            format!("{}:{}", renewer.principal_type, renewer.principal_name).into()
        };
        let lifetime_max = request.max_lifetime_ms;
        Handled::Command(Command::Delegation(DelegationCommand::Create(NewDelegationToken {
            owner: owner.into(),
            requester: requester.into(),
            renewers: request.renewers.iter().map(renewer).collect(),
            lifetime_max: (lifetime_max > 0).then(|| Span::from_wire_millis(lifetime_max)),
        })))
    }

    fn response(
        cx: &ViewContext<'_>,
        request: CreateDelegationTokenRequest,
        reply: Reply,
    ) -> CreateDelegationTokenResponse {
        let (principal_type, principal_name) = parts(&owner(cx, &request));
        let requester = cx.caller.principal.clone();
        let response = CreateDelegationTokenResponse {
            principal_type,
            principal_name,
            token_requester_principal_type: requester.kind,
            token_requester_principal_name: requester.name,
            ..CreateDelegationTokenResponse::default()
        };
        match outcome(reply) {
            Ok(token) => created(cx, &token, response),
            Err((code, time)) => CreateDelegationTokenResponse {
                error_code: code as i16,
                issue_timestamp_ms: time,
                expiry_timestamp_ms: time,
                max_timestamp_ms: time,
                ..response
            },
        }
    }
}

/// The principal that clients with the token will be: the caller, unless the request names another one.
fn owner(cx: &ViewContext<'_>, request: &CreateDelegationTokenRequest) -> String {
    match request.owner_principal_name.as_deref() {
        None | Some("") => cx.caller.principal.to_string(),
        Some(name) => format!("{}:{name}", request.owner_principal_type.as_deref().unwrap_or_default()),
    }
}

fn created(
    cx: &ViewContext<'_>,
    token: &DelegationToken,
    response: CreateDelegationTokenResponse,
) -> CreateDelegationTokenResponse {
    let hmac = cx.view.node.config.delegation.key.as_ref().map(|key| key.hmac(&token.id));
    CreateDelegationTokenResponse {
        issue_timestamp_ms: token.issued.0,
        expiry_timestamp_ms: token.expires.0,
        max_timestamp_ms: token.renewable_until.0,
        token_id: token.id.as_ref().into(),
        hmac: hmac.map(|hmac| hmac.expose().to_vec().into()).unwrap_or_default(),
        ..response
    }
}
