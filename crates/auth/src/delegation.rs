//! Delegation tokens (KIP-48): a client logs in by SCRAM with the id of a token as its name and the HMAC of the id as its
//! password. Nothing secret is stored: every node derives the HMAC from the key in its settings.

use crate::sasl::scram::{Credential, ITERATIONS_MIN, ScramMechanism, hmac, salt_password};
use crate::secret::{NodeSecret, Secret};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

/// The key of the HMACs of tokens. All nodes of a cluster have the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationKey(Secret);

impl DelegationKey {
    /// The key of this text; `None` if it is empty.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| Self(text.into()))
    }

    /// The HMAC of a token.
    #[must_use]
    pub fn hmac(&self, token_id: &str) -> Secret {
        hmac(ScramMechanism::Sha512, self.0.expose(), &[token_id.as_bytes()]).into()
    }

    /// The credential of a token. This takes milliseconds, so it should be kept.
    #[must_use]
    pub fn credential(&self, mechanism: ScramMechanism, token_id: &str, secret: &NodeSecret) -> Credential {
        let password = password_of(self.hmac(token_id).expose());
        // The salt is the one that a token gets which does not exist.
        let salt = secret.salt(token_id);
        let salted = salt_password(mechanism, &password, &salt, ITERATIONS_MIN);
        Credential::of_salted(mechanism, salted.expose(), &salt, ITERATIONS_MIN)
    }
}

/// The password of clients that log in by the token with this HMAC: the HMAC as text.
#[must_use]
pub fn password_of(hmac: &[u8]) -> Secret {
    BASE64_STANDARD.encode(hmac).into_bytes().into()
}

/// The HMAC that a password stands for, if it is that of a token.
#[must_use]
pub fn hmac_of(password: &str) -> Option<Secret> {
    BASE64_STANDARD.decode(password).ok().map(Secret::from)
}
