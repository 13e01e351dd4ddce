//! Secrets: bytes that no log line shows, and that are overwritten when they are dropped.

use crate::mac;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use hmac::Hmac;
use sha2::Sha512;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// A password or a key.
#[derive(Clone, Default)]
pub struct Secret(Zeroizing<Vec<u8>>);

impl Secret {
    /// The bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// The text; empty if the bytes are no text.
    #[must_use]
    pub fn expose_text(&self) -> &str {
        core::str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl From<Vec<u8>> for Secret {
    fn from(bytes: Vec<u8>) -> Self {
        Self(Zeroizing::new(bytes))
    }
}

impl From<&[u8]> for Secret {
    fn from(bytes: &[u8]) -> Self {
        Self::from(bytes.to_vec())
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self::from(text.as_bytes())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// The time that a comparison takes depends on the lengths only.
impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.expose().ct_eq(other.expose()).into()
    }
}

impl Eq for Secret {}

/// Random bytes of which a node derives what has to look random: nonces, and the salts of users that do not exist.
#[derive(Clone, Debug)]
pub struct NodeSecret(Secret);

/// The characters of the salts that Kafka's clients make.
const SALT_CHARACTERS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";
/// The length of these salts.
const SALT_LENGTH: usize = 26;

impl NodeSecret {
    /// A secret of these random bytes.
    #[must_use]
    pub fn new(random: [u8; 32]) -> Self {
        Self(Secret::from(&random[..]))
    }

    /// A nonce. Each number must be used once.
    #[must_use]
    pub fn nonce(&self, number: u64) -> String {
        let random = self.derive(b"nonce", &number.to_be_bytes());
        random.iter().take(SALT_LENGTH).map(character).collect()
    }

    /// A number that clients cannot guess, one for each purpose.
    #[must_use]
    pub fn number(&self, purpose: &[u8]) -> u64 {
        self.derive(b"number", purpose).iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// The salt of a delegation token: the same at each login, as though it was stored.
    pub(crate) fn salt(&self, token_id: &str) -> Vec<u8> {
        let random = self.derive(b"salt", token_id.as_bytes());
        random.iter().take(SALT_LENGTH).map(|byte| character(byte) as u8).collect()
    }

    pub(crate) fn derive(&self, purpose: &[u8], of: &[u8]) -> Vec<u8> {
        mac::code::<Hmac<Sha512>>(self.0.expose(), &[purpose, b"\0", of])
    }
}

fn character(random: &u8) -> char {
    char::from(SALT_CHARACTERS[usize::from(*random) % SALT_CHARACTERS.len()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    #[test]
    fn a_secret_is_not_shown() {
        let secret = Secret::from("alice-secret");
        assert_eq!(format!("{secret:?} {:?}", NodeSecret::new([65; 32])), "[hidden] NodeSecret([hidden])");
        assert_ne!(secret, Secret::from("alice-secreT"));
    }

    #[test]
    fn what_is_derived_depends_on_the_node_and_the_purpose() {
        let (one, other) = (NodeSecret::new([1; 32]), NodeSecret::new([2; 32]));
        assert_eq!(one.salt("alice"), one.salt("alice"));
        assert_ne!(one.salt("alice"), other.salt("alice"));
        assert_ne!(one.salt("alice"), one.salt("bob"));
        assert_ne!(one.nonce(1), one.nonce(2));
    }
}
