//! SCRAM (RFC 5802, RFC 7677): the client proves that it has the password, and the server that it has the user's keys.
//!
//! The server never sees the password and derives no key. There is no channel binding: Kafka has none.

pub(super) mod client;
mod decoy;
mod messages;
mod server;

pub use client::SaltedPassword;
pub(super) use messages::escape;
pub(super) use server::Server;

use crate::mac::code;
use crate::secret::Secret;
use alloc::vec::Vec;
use hmac::Hmac;
use sha2::{Digest, Sha256, Sha512};
use zeroize::Zeroizing;

/// The variants of SCRAM, with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScramMechanism {
    /// SCRAM-SHA-256.
    Sha256 = 1,
    /// SCRAM-SHA-512.
    Sha512 = 2,
}

/// The fewest iterations that a credential may have.
pub const ITERATIONS_MIN: u32 = 4_096;
/// The most iterations that a credential may have.
pub const ITERATIONS_MAX: u32 = 16_384;

/// The longest salt that is copied from another cluster. Clients make shorter ones.
const SALT_BYTES_MAX: usize = 256;

impl ScramMechanism {
    /// Both.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The registered name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The mechanism of a number in messages and records.
    #[must_use]
    pub const fn from_wire(number: i8) -> Option<Self> {
        match number {
            1 => Some(Self::Sha256),
            2 => Some(Self::Sha512),
            _ => None,
        }
    }
}

/// What a server stores of a user's password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    /// The salt of the password.
    pub salt: Vec<u8>,
    /// The hash of the client's key, which checks the client's proof.
    pub stored_key: Secret,
    /// The key of the server's proof.
    pub server_key: Secret,
    /// The iterations of the key derivation.
    pub iterations: u32,
}

impl Credential {
    /// The credential of a password that a client has salted.
    #[must_use]
    pub fn of_salted(mechanism: ScramMechanism, salted: &[u8], salt: &[u8], iterations: u32) -> Self {
        let client_key = Zeroizing::new(hmac(mechanism, salted, &[b"Client Key"]));
        Self {
            salt: salt.to_vec(),
            stored_key: hash(mechanism, &client_key).into(),
            server_key: hmac(mechanism, salted, &[b"Server Key"]).into(),
            iterations,
        }
    }

    /// Whether clients can log in by it, as far as that can be told without the password.
    #[must_use]
    pub fn is_usable(&self, mechanism: ScramMechanism) -> bool {
        let length = match mechanism {
            ScramMechanism::Sha256 => 32,
            ScramMechanism::Sha512 => 64,
        };
        (ITERATIONS_MIN..=ITERATIONS_MAX).contains(&self.iterations)
            && (1..=SALT_BYTES_MAX).contains(&self.salt.len())
            && [&self.stored_key, &self.server_key].iter().all(|key| key.expose().len() == length)
    }

    /// Whether it is that of a password. This takes milliseconds, as for a client.
    #[must_use]
    pub fn is_of(&self, mechanism: ScramMechanism, password: &Secret) -> bool {
        let salted = salt_password(mechanism, password, &self.salt, self.iterations);
        let own = Self::of_salted(mechanism, salted.expose(), &self.salt, self.iterations);
        own.stored_key == self.stored_key
    }
}

/// The salted password (PBKDF2). This takes milliseconds by design. Servers do it only for passwords that come by HTTP.
#[must_use]
pub fn salt_password(mechanism: ScramMechanism, password: &Secret, salt: &[u8], iterations: u32) -> Secret {
    let password = password.expose();
    match mechanism {
        ScramMechanism::Sha256 => {
            pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, salt, iterations)[..].into()
        }
        ScramMechanism::Sha512 => {
            pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, salt, iterations)[..].into()
        }
    }
}

/// The HMAC of the parts, one after the other.
pub(crate) fn hmac(mechanism: ScramMechanism, key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    match mechanism {
        ScramMechanism::Sha256 => code::<Hmac<Sha256>>(key, parts),
        ScramMechanism::Sha512 => code::<Hmac<Sha512>>(key, parts),
    }
}

fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    match mechanism {
        ScramMechanism::Sha256 => Sha256::digest(bytes).to_vec(),
        ScramMechanism::Sha512 => Sha512::digest(bytes).to_vec(),
    }
}

/// Turns a key into its proof, or a proof into its key.
fn xor(mut bytes: Vec<u8>, signature: &[u8]) -> Vec<u8> {
    bytes.iter_mut().zip(signature).for_each(|(byte, other)| *byte ^= other);
    bytes
}
