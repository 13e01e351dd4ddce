//! Requests about delegation tokens. They need a connection that has logged in.

use super::Guarded;
use super::requests::Told;
use wire::Request;
use wire::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use wire::describe_delegation_token::DescribeDelegationTokenRequest;
use wire::expire_delegation_token::ExpireDelegationTokenRequest;
use wire::renew_delegation_token::RenewDelegationTokenRequest;

fn send_as<R: Request>(guarded: &mut Guarded, user: &str, request: &R) -> R::Response {
    let conn = guarded.node.log_in(user);
    let sent = guarded.node.send_on(conn, *R::VERSIONS.end(), request);
    guarded.node.reply::<R>(sent).unwrap()
}

fn create_for(guarded: &mut Guarded, owner: &str) -> CreateDelegationTokenResponse {
    let request = CreateDelegationTokenRequest {
        owner_principal_type: Some("User".into()),
        owner_principal_name: Some(owner.into()),
        ..Default::default()
    };
    send_as(guarded, "alice", &request)
}

/// For another user.
pub(super) fn create(guarded: &mut Guarded) -> Told {
    vec![("request", create_for(guarded, "bob").error_code)]
}

pub(super) fn renew(guarded: &mut Guarded) -> Told {
    let hmac = create_for(guarded, "alice").hmac;
    let request = RenewDelegationTokenRequest { hmac, ..Default::default() };
    vec![("request", send_as(guarded, "alice", &request).error_code)]
}

pub(super) fn expire(guarded: &mut Guarded) -> Told {
    let hmac = create_for(guarded, "alice").hmac;
    let request = ExpireDelegationTokenRequest { hmac, ..Default::default() };
    vec![("request", send_as(guarded, "alice", &request).error_code)]
}

/// The tokens of another user.
pub(super) fn describe(guarded: &mut Guarded) -> Told {
    assert_eq!(create_for(guarded, "alice").error_code, 0);
    let request = DescribeDelegationTokenRequest { owners: None, ..Default::default() };
    let described = send_as(guarded, "bob", &request);
    let mut codes = vec![("request", described.error_code)];
    codes.extend(described.tokens.iter().map(|_| ("token", 0)));
    codes
}
