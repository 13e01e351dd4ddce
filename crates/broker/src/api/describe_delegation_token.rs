//! DescribeDelegationToken (41): the delegation tokens that the caller has to do with, and those that it may see. This includes
//! their HMACs, by which one can log in.
//!
//! Version notes: version 3 says who has created a token (KIP-373).

use super::delegation::{admit, parts};
use super::{Api, Denial, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use auth::DelegationKey;
use cluster::DelegationToken;
use wire::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribeDelegationTokenResponse,
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use wire::{ErrorCode, Str};

pub(super) struct DescribeDelegationToken;

impl Api for DescribeDelegationToken {
    type Request = DescribeDelegationTokenRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::DelegationToken)
        .or(Operation::DescribeTokens, ResourceType::User)
        .denial(Denial::Filtered)
        .only("to see tokens of other users")];

    fn downgrade(version: i16, response: &mut DescribeDelegationTokenResponse) {
        if version < 3 {
            for token in &mut response.tokens {
                token.token_requester_principal_type = Str::EMPTY;
                token.token_requester_principal_name = Str::EMPTY;
            }
        }
    }
}

impl OnView for DescribeDelegationToken {
    fn handle(
        cx: &ViewContext<'_>,
        request: DescribeDelegationTokenRequest,
    ) -> Handled<DescribeDelegationTokenResponse> {
        let key = cx.view.node.config.delegation.key.as_ref();
        let key = admit(cx).and_then(|()| key.ok_or(ErrorCode::DelegationTokenAuthDisabled));
        Handled::Response(match key {
            Ok(key) => DescribeDelegationTokenResponse {
                tokens: visible(cx, &request).map(|token| described(key, token)).collect(),
                ..DescribeDelegationTokenResponse::default()
            },
            Err(code) => DescribeDelegationTokenResponse {
                error_code: code as i16,
                ..DescribeDelegationTokenResponse::default()
            },
        })
    }
}

/// The tokens of the owners that a request names, or all, as far as the caller may see them.
fn visible<'a>(
    cx: &ViewContext<'a>,
    request: &DescribeDelegationTokenRequest,
) -> impl Iterator<Item = &'a DelegationToken> {
    let name =
        |owner: &DescribeDelegationTokenOwner| format!("{}:{}", owner.principal_type, owner.principal_name);
    let owners = request.owners.as_ref().map(|owners| owners.iter().map(name).collect::<Vec<_>>());
    let (access, caller) = (cx.access::<DescribeDelegationToken>(), cx.caller.principal.to_string());
    cx.view.image.delegation_tokens.iter().map(|token| &**token).filter(move |token| {
        let is_named = owners.as_ref().is_none_or(|owners| owners.iter().any(|owner| token.concerns(owner)));
        is_named && (token.concerns(&caller) || access.has_delegation_token(&token.id, &token.owner))
    })
}

fn described(key: &DelegationKey, token: &DelegationToken) -> DescribedDelegationToken {
    let (principal_type, principal_name) = parts(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) = parts(&token.requester);
    let renewers = token.renewers.iter().map(|renewer| {
        let (principal_type, principal_name) = parts(renewer);
        DescribedDelegationTokenRenewer {
            principal_type,
            principal_name,
            ..DescribedDelegationTokenRenewer::default()
        }
    });
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issued.0,
        expiry_timestamp: token.expires.0,
        max_timestamp: token.renewable_until.0,
        token_id: token.id.as_ref().into(),
        hmac: key.hmac(&token.id).expose().to_vec().into(),
        renewers: renewers.collect(),
        ..DescribedDelegationToken::default()
    }
}
