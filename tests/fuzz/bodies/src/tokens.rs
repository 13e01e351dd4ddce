//! Any bytes as a token, as a set of keys, and as claims with a valid signature: no panic, and no forged token is accepted.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base::{Span, Timestamp};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ottla_oauth::{KeySet, Rules};
use std::sync::LazyLock;

const HEADER: &str = r#"{"alg":"EdDSA","kid":"1","typ":"JWT"}"#;
const CLAIMS: &str = r#"{"iss":"i","aud":["a"],"sub":"alice","groups":["g"],"iat":90,"nbf":9e1,"exp":160.5}"#;

static ISSUER: LazyLock<Ed25519KeyPair> =
    LazyLock::new(|| Ed25519KeyPair::from_seed_unchecked(&[1; 32]).expect("a key"));
static KEYS: LazyLock<KeySet> = LazyLock::new(|| KeySet::parse(&public_keys()).expect("keys"));
static VALID: LazyLock<String> = LazyLock::new(|| signed(HEADER, CLAIMS));

fn public_keys() -> String {
    let x = BASE64.encode(ISSUER.public_key());
    format!(
        r#"{{"keys":[{{"kty":"OKP","crv":"Ed25519","kid":"1","x":"{x}"}},{{"kty":"RSA","n":"{x}","e":"AQAB"}},
        {{"kty":"EC","crv":"P-256","x":"{x}","y":"{x}"}}]}}"#
    )
}

fn signed(header: &str, claims: &str) -> String {
    let message = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
    format!("{message}.{}", BASE64.encode(ISSUER.sign(message.as_bytes())))
}

fn is_accepted(token: &str, keys: &KeySet) -> bool {
    let rules = Rules {
        audiences: vec!["a".into()],
        issuer: Some("i".into()),
        user_claim: "sub".into(),
        groups_claim: "groups".into(),
        clock_skew: Span::from_secs(30),
    };
    rules.check(token, keys, Timestamp(100_000)).is_ok()
}

/// Reads the bytes as a token, as a set of keys, and as a header and claims that get a valid signature.
pub fn tokens(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    assert_eq!(is_accepted(&text, &KEYS), text == *VALID, "{text}");
    let _ = KeySet::parse(&text).map(|keys| is_accepted(&VALID, &keys));
    if let Some((header, claims)) = text.split_once('\n') {
        is_accepted(&signed(header, claims), &KEYS);
    }
}

/// Valid inputs to start from.
pub fn seeds() -> Vec<Vec<u8>> {
    let headers = [HEADER, r#"{"alg":"RS256"}"#, r#"{"alg":"ES256"}"#];
    let unsigned = headers.map(|header| format!("{header}\n{CLAIMS}"));
    unsigned.into_iter().chain([VALID.clone(), public_keys()]).map(Vec::from).collect()
}
