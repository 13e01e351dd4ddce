//! The public keys of an issuer (JWKS, RFC 7517).

use jsonwebtoken::jwk::{AlgorithmParameters, Jwk, KeyAlgorithm, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header};
use serde_json::Value;

/// The most keys that one token is checked with. A token without a key id is checked with each key that fits.
const KEYS_MAX: usize = 32;

/// The public keys of an issuer.
#[derive(Clone, Debug, Default)]
pub struct KeySet(Vec<Key>);

#[derive(Clone, Debug)]
struct Key {
    id: Option<String>,
    /// The only algorithm that the key is for, if it says so.
    algorithm: Option<KeyAlgorithm>,
    key: DecodingKey,
}

impl KeySet {
    /// Reads a set of keys. Those that are for something else than public signatures are left out.
    ///
    /// # Errors
    /// When no key is left.
    pub fn parse(text: &str) -> Result<Self, String> {
        let set: Value = serde_json::from_str(text).map_err(|error| format!("no JSON: {error}"))?;
        let entries = set.get("keys").and_then(Value::as_array);
        let entries = entries.ok_or("it has no field `keys`: a set of keys (JWKS) is expected")?;
        let keys: Vec<_> = entries.iter().filter_map(Key::parse).collect();
        if keys.is_empty() {
            return Err("it has no public key for signatures (RSA, EC or Ed25519)".to_owned());
        }
        Ok(Self(keys))
    }

    /// The keys that may have signed a token with this header.
    pub(crate) fn fitting(&self, header: &Header) -> impl Iterator<Item = &DecodingKey> {
        let (id, algorithm) = (header.kid.clone(), KeyAlgorithm::from(header.alg));
        let family = header.alg.family();
        let fits = move |key: &&Key| {
            (id.is_none() || key.id == id)
                && key.algorithm.is_none_or(|only| only == algorithm)
                && key.key.family() == family
        };
        self.0.iter().filter(fits).take(KEYS_MAX).map(|key| &key.key)
    }
}

impl Key {
    fn parse(entry: &Value) -> Option<Self> {
        // An entry of an unknown kind must not make the others useless.
        let jwk: Jwk = serde_json::from_value(without_padding(entry.clone())).ok()?;
        let is_symmetric = matches!(jwk.algorithm, AlgorithmParameters::OctetKey(_));
        let is_for_signatures =
            matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature)) && !is_symmetric;
        let key = is_for_signatures.then(|| DecodingKey::from_jwk(&jwk).ok())??;
        Some(Self { id: jwk.common.key_id, algorithm: jwk.common.key_algorithm, key })
    }
}

/// Some issuers write the numbers of a key in plain Base64 with padding, which Kafka accepts.
fn without_padding(mut entry: Value) -> Value {
    for name in ["n", "e", "x", "y"] {
        if let Some(Value::String(number)) = entry.get_mut(name) {
            *number = number.trim_end_matches('=').replace('+', "-").replace('/', "_");
        }
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::*;
    use jsonwebtoken::Algorithm;
    use serde_json::json;

    #[test]
    fn a_key_with_padding_is_found_after_many_others() {
        let key = |id: usize| json!({"kty": "RSA", "kid": id.to_string(), "n": "u/+7uw==", "e": "AQAB"});
        let keys = KeySet::parse(&json!({"keys": Vec::from_iter((0..100).map(key))}).to_string()).unwrap();
        let mut header = Header::new(Algorithm::RS256);
        assert_eq!(keys.fitting(&header).count(), KEYS_MAX);
        header.kid = Some("99".into());
        assert_eq!(keys.fitting(&header).count(), 1);
    }
}
