//! The client's side of SCRAM.

use super::messages::{ServerFirst, encode, escape, server_signature};
use super::{ITERATIONS_MIN, ScramMechanism, hash, hmac, salt_password, xor};
use crate::sasl::login::{Account, ClientError};
use crate::secret::Secret;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// The most iterations that a server can make a client compute.
const CLIENT_ITERATIONS_MAX: u32 = 1_000_000;
/// No authorization id, no channel binding.
const HEADER: &str = "n,,";

/// What a client has derived from its password. That is nearly all the work of a login, and it holds for further logins of the
/// account until the server names another salt (RFC 5802, section 5.1).
#[derive(Clone, Debug)]
pub struct SaltedPassword {
    salt: Vec<u8>,
    iterations: u32,
    key: Secret,
}

#[derive(Debug)]
pub(crate) struct ScramClient {
    pub(crate) salted: Option<SaltedPassword>,
    mechanism: ScramMechanism,
    account: Account,
    nonce: String,
    /// The signature that proves that the server has the user's keys.
    expected: Option<Vec<u8>>,
}

impl ScramClient {
    pub(crate) const fn new(mechanism: ScramMechanism, account: Account, nonce: String) -> Self {
        Self { salted: None, mechanism, account, nonce, expected: None }
    }

    pub(crate) fn first(&self) -> Vec<u8> {
        format!("{HEADER}{}", self.bare()).into_bytes()
    }

    fn bare(&self) -> String {
        let extension = if self.account.is_token { ",tokenauth=true" } else { "" };
        format!("n={},r={}{extension}", escape(&self.account.user), self.nonce)
    }

    /// The reply to a message of the server; none to the last.
    pub(crate) fn step(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, ClientError> {
        let Some(expected) = self.expected.take() else { return self.prove(message).map(Some) };
        let signature = server_signature(message).ok_or(ClientError::Malformed)?;
        if bool::from(signature.ct_eq(&expected)) { Ok(None) } else { Err(ClientError::FalseServer) }
    }

    fn salt(&mut self, salt: &[u8], iterations: u32) -> Secret {
        self.salted.take_if(|known| known.salt != salt || known.iterations != iterations);
        let derive = || {
            let key = salt_password(self.mechanism, &self.account.password, salt, iterations);
            SaltedPassword { salt: salt.to_vec(), iterations, key }
        };
        self.salted.get_or_insert_with(derive).key.clone()
    }

    fn prove(&mut self, message: &[u8]) -> Result<Vec<u8>, ClientError> {
        let first = ServerFirst::parse(message).ok_or(ClientError::Malformed)?;
        if first.nonce.strip_prefix(&*self.nonce).is_none_or(str::is_empty) {
            return Err(ClientError::FalseServer);
        }
        if !(ITERATIONS_MIN..=CLIENT_ITERATIONS_MAX).contains(&first.iterations) {
            return Err(ClientError::Iterations(first.iterations));
        }
        let mechanism = self.mechanism;
        let salted = self.salt(&first.salt, first.iterations);
        let without_proof = format!("c={},r={}", encode(HEADER.as_bytes()), first.nonce);
        let bare = self.bare();
        let signed = [bare.as_bytes(), b",", message, b",", without_proof.as_bytes()];
        let client_key = Zeroizing::new(hmac(mechanism, salted.expose(), &[b"Client Key"]));
        let signature = hmac(mechanism, &hash(mechanism, &client_key), &signed);
        let server_key = Zeroizing::new(hmac(mechanism, salted.expose(), &[b"Server Key"]));
        self.expected = Some(hmac(mechanism, &server_key, &signed));
        Ok(format!("{without_proof},p={}", encode(&xor(signature, &client_key))).into_bytes())
    }
}
