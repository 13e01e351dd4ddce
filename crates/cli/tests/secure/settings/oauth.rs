//! The validation of OAuth tokens, and the refresh of their keys.

use super::{AUTHORIZER, Case, Machine, SettingSource, Trial, case};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::{SystemTime, UNIX_EPOCH};

const OAUTH: &str = "listeners=PLAINTEXT://HOST:19092,SASL_PLAINTEXT://HOST:19093 sasl.enabled.mechanisms=OAUTHBEARER \
    sasl.oauthbearer.jwks.endpoint.url=file:DIR/keys sasl.oauthbearer.expected.audience=kafka sasl.oauthbearer.expected.issuer=idp \
    super.users=User:alice;User:ANONYMOUS";
/// Nothing listens on this port.
const UNREACHABLE: &str = "sasl.oauthbearer.jwks.endpoint.url=http://HOST:19099/";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("sasl.oauthbearer.jwks.endpoint.url", "file:DIR/keys", |t| admits(t, "sasl.oauthbearer.jwks.endpoint.url=file:DIR/other-keys", &json!({}))),
    case("sasl.oauthbearer.expected.audience", "other", |t| admits(t, "", &json!({"aud": "other"}))),
    case("sasl.oauthbearer.expected.issuer", "other", |t| admits(t, "", &json!({"iss": "other"}))),
    case("sasl.oauthbearer.allow.unverified.audience", "True", |t| admits(t, "sasl.oauthbearer.expected.audience=", &json!({"aud": "other"}))),
    case("sasl.oauthbearer.allow.unverified.issuer", "True", |t| admits(t, "sasl.oauthbearer.expected.issuer=", &json!({"iss": "other"}))),
    case("sasl.oauthbearer.clock.skew.seconds", "900", |t| admits(t, "", &json!({"nbf": now() + 600}))),
    case("sasl.oauthbearer.sub.claim.name", "name", |t| admits(t, "", &json!({"sub": "17", "name": "alice"}))),
    case("confluent.oauth.groups.claim.name", "teams", |t| admits(t, "", &json!({"sub": "bob", "teams": ["operators"]}))),
    case("sasl.oauthbearer.jwks.endpoint.refresh.ms", "100", withdrawn_key_is_dropped),
    case("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "10", |t| retries(t, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=10000", 5)),
    case("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "100", |t| retries(t, "", 12)),
];

#[test]
fn each_setting_takes_effect() {
    let machine = Machine::new(3);
    publish(&machine, "keys", 1);
    publish(&machine, "other-keys", 2);
    machine.check(CASES);
}

#[test]
fn a_live_view_ends_when_its_token_expires() {
    let machine = Machine::new(4);
    publish(&machine, "keys", 1);
    let trial = Trial { machine: &machine, setting: String::new(), place: SettingSource::Nowhere };
    let file =
        format!("{OAUTH} sasl.oauthbearer.clock.skew.seconds=0 ottla.http.listeners=http://HOST:19094");
    assert!(trial.node(&file, |t| {
        t.ottla("topic create t").unwrap();
        let (address, expiry) = (format!("{}:19094", machine.host), now() + 10);
        let mut socket = TcpStream::connect(&address).unwrap();
        let headers = format!(
            "Host: {address}\r\nOttla-Console: 1\r\nAuthorization: Bearer {}",
            token(&json!({"exp": expiry}))
        );
        write!(socket, "GET /ui/api/topics/t/tail HTTP/1.0\r\n{headers}\r\n\r\n").unwrap();
        let mut lines = BufReader::new(socket).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.starts_with("data:")));
        lines.all(|_| now() < expiry + 60) && now() >= expiry
    }));
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn publish(machine: &Machine, file: &str, seed: u8) {
    let x = URL_SAFE_NO_PAD.encode(key(seed).public_key());
    let keys = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x}]});
    std::fs::write(machine.path(file), keys.to_string()).unwrap();
}

/// A token that differs from a valid one of alice in these claims.
fn token(changed: &Value) -> String {
    let mut claims =
        json!({"iss": "idp", "aud": "kafka", "sub": "alice", "iat": now(), "exp": now() + 3_600});
    claims.as_object_mut().unwrap().extend(changed.as_object().unwrap().clone());
    let message = [json!({"alg": "EdDSA", "kid": "1"}), claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(key(1).sign(message.as_bytes())))
}

/// Whether such a token has the permissions of an administrator.
fn is_admin(trial: &Trial<'_>, changed: &Value) -> bool {
    std::fs::write(trial.machine.path("token"), token(changed)).unwrap();
    let client = "security.protocol=SASL_PLAINTEXT sasl.mechanism=OAUTHBEARER sasl.oauthbearer.token.endpoint.url=file:DIR/token";
    trial.check_client(client).is_some_and(|report| report.contains("AlterConfigs"))
}

fn admits(trial: &Trial<'_>, file: &str, claims: &Value) -> bool {
    trial.node(&format!("{OAUTH} {AUTHORIZER} {file}"), |t| {
        t.ottla("acl add --user Group:operators --operation all --cluster").unwrap();
        is_admin(t, claims)
    })
}

fn withdrawn_key_is_dropped(trial: &Trial<'_>) -> bool {
    publish(trial.machine, "rotated", 1);
    trial.node(&format!("{OAUTH} sasl.oauthbearer.jwks.endpoint.url=file:DIR/rotated"), |t| {
        assert!(is_admin(t, &json!({})));
        publish(t.machine, "rotated", 2);
        t.soon(|| !is_admin(t, &json!({})))
    })
}

fn retries(trial: &Trial<'_>, file: &str, times: usize) -> bool {
    let attempts = || trial.machine.read("node.log").matches("cannot be fetched").count();
    trial.node(&format!("{OAUTH} {UNREACHABLE} {file}"), |t| t.soon(|| attempts() >= times))
}
