//! Encrypts the secrets in the metadata of a cluster. The keys are outside of this crate, with the files of the node.

use crate::Secret;
use alloc::string::{String, ToString};
use core::fmt::Debug;

/// What to do on a node without keys.
const NO_KEYS: &str = "this node has no key for stored secrets: make a key file with `ottla secure key FILE`, copy it to every node, \
     and set ottla.secrets.key.file";

/// Encrypts and decrypts secrets. `place` says where a secret is stored: it cannot be decrypted in another place.
pub trait Encryption: Debug + Send + Sync {
    /// Encrypts a secret.
    ///
    /// # Errors
    /// Says what to do if there are no keys.
    fn encrypt(&self, place: &str, secret: &str) -> Result<String, String>;

    /// Decrypts a secret.
    ///
    /// # Errors
    /// Says what to do if the key is missing.
    fn decrypt(&self, place: &str, stored: &str) -> Result<Secret, String>;

    /// The same secret, encrypted with the key that is in use now. `None` if it is already, or cannot be decrypted.
    fn renew(&self, place: &str, stored: &str) -> Option<String>;

    /// A secret for this purpose that is the same on all nodes with the same keys, and does not reveal them.
    fn derive(&self, _purpose: &str) -> Option<Secret> {
        None
    }
}

/// A node without keys.
#[derive(Clone, Copy, Debug)]
pub struct NoEncryption;

impl Encryption for NoEncryption {
    fn encrypt(&self, _: &str, _: &str) -> Result<String, String> {
        Err(NO_KEYS.to_string())
    }

    fn decrypt(&self, _: &str, _: &str) -> Result<Secret, String> {
        Err(NO_KEYS.to_string())
    }

    fn renew(&self, _: &str, _: &str) -> Option<String> {
        None
    }
}
