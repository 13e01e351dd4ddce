use super::*;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::PublicKeyComponents;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, EcdsaSigningAlgorithm,
    Ed25519KeyPair, KeyPair, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RSA_PSS_SHA256,
    RSA_PSS_SHA384, RSA_PSS_SHA512, RsaEncoding, RsaKeyPair,
};
use base::Rng;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;

const NOW: i64 = 1_800_000_000;
const RSA: [(&str, &dyn RsaEncoding); 6] = [
    ("RS256", &RSA_PKCS1_SHA256),
    ("RS384", &RSA_PKCS1_SHA384),
    ("RS512", &RSA_PKCS1_SHA512),
    ("PS256", &RSA_PSS_SHA256),
    ("PS384", &RSA_PSS_SHA384),
    ("PS512", &RSA_PSS_SHA512),
];

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn token(header: &Value, claims: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let message = format!("{}.{}", encoded(header.to_string()), encoded(claims.to_string()));
    format!("{message}.{}", encoded(sign(message.as_bytes())))
}

fn rules() -> Rules {
    Rules {
        audiences: vec!["ottla".into(), "kafka".into()],
        issuer: Some("https://issuer.example".into()),
        user_claim: "sub".into(),
        groups_claim: "groups".into(),
        clock_skew: Span::from_secs(30),
    }
}

fn claims() -> Value {
    json!({"iss": "https://issuer.example", "aud": ["kafka", "other"], "sub": "alice", "iat": NOW, "exp": NOW + 60})
}

fn check(token: &str, keys: &KeySet) -> Result<Bearer, Refusal> {
    rules().check(token, keys, Timestamp(NOW * 1_000))
}

fn ed25519() -> Ed25519KeyPair {
    let document = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
    Ed25519KeyPair::from_pkcs8(document.as_ref()).unwrap()
}

fn ed25519_keys(key: &Ed25519KeyPair) -> KeySet {
    let x = encoded(key.public_key());
    KeySet::parse(&json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x}]}).to_string())
        .unwrap()
}

fn accepted() -> Result<Bearer, Refusal> {
    Ok(Bearer { user: "alice".into(), lifetime: Span::from_secs(60), groups: Vec::new() })
}

#[test]
fn rsa_signatures_are_checked() {
    let pair = RsaKeyPair::from_pkcs8(include_bytes!("rsa-of-tests.der")).unwrap();
    let PublicKeyComponents::<Vec<u8>> { n, e } = pair.public_key().into();
    // Some issuers write a leading zero.
    let n = encoded([vec![0], n].concat());
    let keys = json!({"keys": [{"kty": "RSA", "use": "sig", "kid": "1", "n": n, "e": encoded(e)}]});
    let keys = KeySet::parse(&keys.to_string()).unwrap();
    for (name, padding) in RSA {
        let sign = |message: &[u8]| {
            let mut signature = vec![0; pair.public_modulus_len()];
            pair.sign(padding, &SystemRandom::new(), message, &mut signature).unwrap();
            signature
        };
        let token = token(&json!({"alg": name, "kid": "1"}), &claims(), sign);
        assert_eq!(check(&token, &keys), accepted(), "{name}");
    }
}

#[test]
fn signatures_of_elliptic_curves_are_checked() {
    let algorithms: [(&str, &str, &'static EcdsaSigningAlgorithm); 2] = [
        ("ES256", "P-256", &ECDSA_P256_SHA256_FIXED_SIGNING),
        ("ES384", "P-384", &ECDSA_P384_SHA384_FIXED_SIGNING),
    ];
    for (name, curve, algorithm) in algorithms {
        let random = SystemRandom::new();
        let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref()).unwrap();
        let point = &pair.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        let keys =
            json!({"keys": [{"kty": "EC", "crv": curve, "alg": name, "x": encoded(x), "y": encoded(y)}]});
        let keys = KeySet::parse(&keys.to_string()).unwrap();
        let sign = |message: &[u8]| pair.sign(&random, message).unwrap().as_ref().to_vec();
        assert_eq!(check(&token(&json!({"alg": name}), &claims(), sign), &keys), accepted(), "{name}");
    }
}

#[test]
fn every_claim_counts() {
    let pair = ed25519();
    let keys = ed25519_keys(&pair);
    let with = |name: &str, value: Value| {
        let mut claims = claims();
        claims[name] = value;
        let sign = |message: &[u8]| pair.sign(message).as_ref().to_vec();
        check(&token(&json!({"alg": "EdDSA", "kid": "1"}), &claims, sign), &keys)
    };
    assert_eq!(with("aud", json!("ottla")), accepted());
    assert_eq!(with("nbf", json!(NOW + 30)), accepted());
    assert!(with("exp", json!(NOW - 29)).is_ok_and(|bearer| bearer.lifetime == Span::from_nanos(0)));
    let refused = [
        ("exp", json!(NOW - 30)),
        ("exp", json!("tomorrow")),
        ("exp", Value::Null),
        ("iat", Value::Null),
        ("iat", json!(NOW + 31)),
        ("nbf", json!(NOW + 31)),
        ("nbf", json!("today")),
        ("iss", json!("https://issuer.example.org")),
        ("iss", Value::Null),
        ("aud", json!(["other"])),
        ("aud", Value::Null),
        ("sub", json!(" ")),
        ("sub", json!(7)),
    ];
    for (name, value) in refused {
        let result = with(name, value.clone());
        assert!(matches!(result, Err(Refusal::Invalid(_))), "{name} {value}: {result:?}");
    }
}

#[test]
fn only_a_signature_by_a_key_of_the_issuer_counts() {
    let (pair, other) = (ed25519(), ed25519());
    let keys = ed25519_keys(&pair);
    let sign = |message: &[u8]| pair.sign(message).as_ref().to_vec();
    let header = json!({"alg": "EdDSA", "kid": "1"});
    let good = token(&header, &claims(), sign);
    assert_eq!(check(&good, &keys), accepted());
    let changed = good
        .replace(&encoded(claims().to_string()), &encoded(claims().to_string().replace("alice", "admin")));
    assert_ne!(changed, good);
    let secret = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, pair.public_key().as_ref());
    let refused = [
        changed,
        token(&header, &claims(), |message| other.sign(message).as_ref().to_vec()),
        token(&json!({"alg": "none", "kid": "1"}), &claims(), |_| Vec::new()),
        token(&json!({"kid": "1"}), &claims(), sign),
        token(&json!({"alg": "HS256", "kid": "1"}), &claims(), |message| {
            aws_lc_rs::hmac::sign(&secret, message).as_ref().to_vec()
        }),
        token(&json!({"alg": "EdDSA", "kid": "1", "crit": ["x"], "x": 1}), &claims(), sign),
        good.rsplit_once('.').unwrap().0.to_owned(),
        String::new(),
    ];
    for token in refused {
        let result = check(&token, &keys);
        assert!(matches!(result, Err(Refusal::Invalid(_))), "{token}: {result:?}");
    }
    for header in [json!({"alg": "EdDSA", "kid": "2"}), json!({"alg": "ES256", "kid": "1"})] {
        let result = check(&token(&header, &claims(), sign), &keys);
        assert!(matches!(result, Err(Refusal::NotYet(_))), "{header}: {result:?}");
    }
}

#[test]
fn keys_that_sign_nothing_public_are_left_out() {
    let symmetric = json!({"kty": "oct", "k": "c2VjcmV0", "kid": "1"});
    let encrypting = json!({"kty": "OKP", "crv": "Ed25519", "x": "AA", "use": "enc"});
    let unknown = json!({"kty": "new", "crv": 7});
    assert!(KeySet::parse(&json!({"keys": [symmetric, encrypting, unknown]}).to_string()).is_err());
    assert!(KeySet::parse(r#"{"access_token": "x"}"#).is_err());
}

/// Changes a few characters of a valid token, and of the issuer's keys.
#[test]
fn garbled_tokens_never_log_in() {
    let pair = ed25519();
    let keys = ed25519_keys(&pair);
    let valid = token(&json!({"alg": "EdDSA", "kid": "1"}), &claims(), |message| {
        pair.sign(message).as_ref().to_vec()
    });
    assert_eq!(check(&valid, &keys), accepted());
    let set =
        json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": encoded(pair.public_key())}]})
            .to_string();
    let mut rng = Rng::new(base::seed(5));
    for _ in 0..base::rounds(500) {
        let other = garbled(&valid, &mut rng);
        assert!(other == valid || check(&other, &keys).is_err(), "{other}");
        let _any = KeySet::parse(&garbled(&set, &mut rng)).map(|keys| check(&valid, &keys));
    }
}

fn garbled(text: &str, rng: &mut Rng) -> String {
    const CHARACTERS: [char; 10] = ['.', 'A', 'e', '0', '-', '=', '"', '{', ',', 'ä'];
    let mut text: Vec<char> = text.chars().collect();
    for _ in 0..=rng.below(3) {
        let (at, character) = (rng.index(text.len()), CHARACTERS[rng.index(CHARACTERS.len())]);
        match rng.below(3) {
            0 => text.insert(at, character),
            1 if text.len() > 1 => drop(text.remove(at)),
            _ => text[at] = character,
        }
    }
    text.into_iter().collect()
}

#[test]
fn groups_are_a_list_of_names_or_one_name() {
    let groups = |value: Value| {
        let claims = json!({"groups": value});
        rules().groups(claims.as_object().unwrap())
    };
    assert_eq!(groups(json!(["analysts", "admins"])), ["analysts", "admins"]);
    assert_eq!(groups(json!("analysts")), ["analysts"]);
    assert_eq!(groups(json!({"id": 7})), [""; 0]);
    assert_eq!(groups(json!([7, "analysts"])), ["analysts"]);
}
