//! Authentication, the authorizer and delegation tokens.

use super::{Case, Scope, Site, Trial, case, check};
use crate::ConnId;
use wire::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use wire::sasl_handshake::SaslHandshakeRequest;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
pub(super) const SASL: &str = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT sasl.enabled.mechanisms=PLAIN \
    listener.name.plaintext.plain.sasl.jaas.config=PlainLoginModule/**/required/**/user_alice=secret;";
const TOKENS: &str = "delegation.token.secret.key=key";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("authorizer.class.name", AUTHORIZER, |t| start(t, "super.users=User:admin").create("t", &[1], "") != 0),
    case("super.users", "User:ANONYMOUS", anonymous_may_create),
    case("allow.everyone.if.no.acl.found", "true", anonymous_may_create),
    case("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", |t| handshake(&mut start(t, SASL), "PLAIN").1 != 0),
    case("ottla.nodes.network.trusted", "true", |t| super::admission::can_be_joined(start(t, SASL))),
    case("sasl.enabled.mechanisms", "SCRAM-SHA-256", |t| handshake(&mut start(t, SASL), "SCRAM-SHA-256").1 == 0),
    case("listener.name.plaintext.plain.sasl.jaas.config", "PlainLoginModule/**/required/**/user_alice=new;", |t| authenticate(&mut start(t, SASL), "new").1.error_code == 0),
    case("connections.max.reauth.ms", "5000", |t| authenticate(&mut start(t, SASL), "secret").1.session_lifetime_ms == 5_000),
    case("connection.failed.authentication.delay.ms", "2000", |t| start(t, SASL).timed(|site| authenticate(site, "wrong")) >= 2_000),
    case("delegation.token.secret.key delegation.token.master.key", "key", |t| token(t, "").1.error_code == 0),
    case("delegation.token.expiry.time.ms delegation.token.max.lifetime.ms", "1000", |t| token_is_removed(t, "delegation.token.expiry.check.interval.ms=1000")),
    case("delegation.token.expiry.check.interval.ms", "1000", |t| token_is_removed(t, "delegation.token.expiry.time.ms=1000")),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

/// A node without topics: anonymous clients may not be able to create one.
fn start(trial: &Trial, file: &str) -> Site {
    Site::start(&[&format!("{file} {}", if trial.place == Scope::File { &trial.setting } else { "" })])
}

fn anonymous_may_create(trial: &Trial) -> bool {
    start(trial, &format!("authorizer.class.name={AUTHORIZER} super.users=User:admin")).create("t", &[1], "")
        == 0
}

fn handshake(site: &mut Site, mechanism: &str) -> (ConnId, i16) {
    let conn = site.send(1, 1, &SaslHandshakeRequest { mechanism: mechanism.into() });
    (conn, site.await_response::<SaslHandshakeRequest>(1, 1, conn).error_code)
}

fn authenticate(site: &mut Site, password: &str) -> (ConnId, SaslAuthenticateResponse) {
    let (conn, _) = handshake(site, "PLAIN");
    let auth_bytes = format!("\0alice\0{password}").into_bytes().into();
    site.send_on((1, conn), 2, &SaslAuthenticateRequest { auth_bytes, ..Default::default() });
    (conn, site.await_response::<SaslAuthenticateRequest>(1, 2, conn))
}

fn token(trial: &Trial, file: &str) -> (Site, CreateDelegationTokenResponse) {
    let mut site = start(trial, &format!("{SASL} {file}"));
    let (conn, _) = authenticate(&mut site, "secret");
    site.send_on((1, conn), 2, &CreateDelegationTokenRequest { max_lifetime_ms: -1, ..Default::default() });
    let response = site.await_response::<CreateDelegationTokenRequest>(1, 2, conn);
    (site, response)
}

fn token_is_removed(trial: &Trial, file: &str) -> bool {
    let (mut site, created) = token(trial, &format!("{TOKENS} {file}"));
    assert_eq!(created.error_code, 0);
    site.run(5_000);
    site.image().delegation_tokens.is_empty()
}
