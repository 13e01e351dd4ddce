//! Which tokens are accepted. The rules are those of Kafka's `BrokerJwtValidator`.

use crate::keys::KeySet;
use crate::provider;
use auth::sasl::{Bearer, Refusal};
use base::{Span, Timestamp};
use jsonwebtoken::{Algorithm, AlgorithmFamily, TokenData, Validation};
use serde_json::{Map, Value};
use std::time::Duration;

/// The longest lifetime that is reported: nothing depends on longer ones.
const LIFETIME_MAX: f64 = 10.0 * 365.0 * 24.0 * 3_600.0;

/// What a token must contain, besides a signature, `exp` and `iat`.
#[derive(Clone, Debug)]
pub struct Rules {
    /// The token must be for one of them. Empty: for anybody.
    pub audiences: Vec<String>,
    /// The token must be of this issuer.
    pub issuer: Option<String>,
    /// The claim with the name of the user.
    pub user_claim: String,
    /// The claim with the names of the user's groups.
    pub groups_claim: String,
    /// How much the clocks of the issuer and of this node may differ.
    pub clock_skew: Span,
}

type Claims = Map<String, Value>;

impl Rules {
    /// Checks a token.
    ///
    /// # Errors
    /// Says why the token is refused. [`Refusal::NotYet`] says that no key fits: the issuer may have new ones.
    pub fn check(&self, token: &str, keys: &KeySet, now: Timestamp) -> Result<Bearer, Refusal> {
        provider::install();
        let invalid = |error: jsonwebtoken::errors::Error| Refusal::Invalid(error.to_string());
        let header = jsonwebtoken::decode_header(token).map_err(invalid)?;
        if header.alg.family() == AlgorithmFamily::Hmac {
            return Err(Refusal::Invalid(format!("{:?} has no public keys", header.alg)));
        }
        let validation = self.validation(header.alg);
        let key = header.kid.as_deref().unwrap_or("(none)");
        let mut found =
            Err(Refusal::NotYet(format!("the issuer has no {:?} key with the id {key}", header.alg)));
        for key in keys.fitting(&header) {
            match jsonwebtoken::decode::<Claims>(token, key, &validation) {
                Ok(TokenData { claims, .. }) => {
                    return self.bearer(&claims, now).map_err(Refusal::Invalid);
                }
                Err(error) => found = Err(invalid(error)),
            }
        }
        found
    }

    /// Signature, audience and issuer. The claims with times are checked by [`Self::lifetime`], whose clock is an argument.
    fn validation(&self, algorithm: Algorithm) -> Validation {
        let mut validation = Validation::new(algorithm);
        validation.validate_exp = false;
        validation.required_spec_claims.clear();
        validation.validate_aud = !self.audiences.is_empty();
        if !self.audiences.is_empty() {
            validation.set_audience(&self.audiences);
            validation.required_spec_claims.insert("aud".to_owned());
        }
        if let Some(issuer) = &self.issuer {
            validation.set_issuer(&[issuer]);
            validation.required_spec_claims.insert("iss".to_owned());
        }
        validation
    }

    fn bearer(&self, claims: &Claims, now: Timestamp) -> Result<Bearer, String> {
        let lifetime = self.lifetime(claims, now)?;
        let name = &self.user_claim;
        let user = claims.get(name).and_then(Value::as_str).map(str::trim).filter(|user| !user.is_empty());
        let user = user.ok_or_else(|| format!("its claim {name} has no name of a user"))?;
        Ok(Bearer { user: user.to_owned(), lifetime, groups: self.groups(claims) })
    }

    /// The groups: a list of names, or one name. Some issuers put something else into a claim of this name, which is left out.
    fn groups(&self, claims: &Claims) -> Vec<String> {
        let names = match claims.get(&self.groups_claim) {
            Some(Value::Array(names)) => &names[..],
            Some(name) => core::slice::from_ref(name),
            None => &[],
        };
        names.iter().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    fn lifetime(&self, claims: &Claims, now: Timestamp) -> Result<Span, String> {
        let now = now.0 as f64 / 1_000.0;
        let skew = self.clock_skew.as_millis() as f64 / 1_000.0;
        let time = |name: &str| match claims.get(name) {
            None => Ok(None),
            Some(value) => value.as_f64().map(Some).ok_or_else(|| format!("its claim {name} is no number")),
        };
        let expires = time("exp")?.ok_or("it has no claim exp")?;
        let issued = time("iat")?.ok_or("it has no claim iat")?;
        if expires + skew <= now {
            return Err(format!("it expired {:.0} seconds ago", now - expires));
        }
        if issued - skew > now || time("nbf")?.is_some_and(|begin| begin - skew > now) {
            return Err("it is not valid yet: compare the clocks of the issuer and of this node".to_owned());
        }
        let lifetime = Duration::from_secs_f64((expires - now).clamp(0.0, LIFETIME_MAX));
        Ok(Span::from_millis(u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests;
