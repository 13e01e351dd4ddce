//! The keys that encrypt secrets in the metadata of a cluster, by AES-256 in GCM.

use crate::TlsError;
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};
use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use std::fmt;

const KEY_BYTES: usize = 32;
/// So much of the hash of a key names it.
const ID_BYTES: usize = 4;

/// The keys of a file.
pub struct SecretKeys(Vec<Key>);

struct Key {
    id: String,
    key: LessSafeKey,
    derivation: Prk,
}

impl fmt::Debug for SecretKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|key| &key.id)).finish()
    }
}

impl SecretKeys {
    /// Reads the text of a file that has a key in each line. The first one encrypts, and all decrypt.
    ///
    /// # Errors
    /// Names the line that is no key.
    pub fn parse(text: &str) -> Result<Self, TlsError> {
        let lines = (1..).zip(text.lines().map(str::trim));
        let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let key = |(number, line)| {
            Key::parse(line)
                .ok_or_else(|| TlsError(format!("line {number} is no key: `ottla secure key` makes one")))
        };
        let keys = lines.map(key).collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() { Err(TlsError("the file has no keys".into())) } else { Ok(Self(keys)) }
    }

    /// A new line for the file.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub fn generate() -> Result<String, TlsError> {
        Ok(hex::encode(random::<KEY_BYTES>()?) + "\n")
    }

    /// Encrypts a secret that is stored in this place.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub fn encrypt(&self, place: &str, secret: &[u8]) -> Result<String, TlsError> {
        let Key { id, key, .. } = &self.0[0];
        let nonce = random::<NONCE_LEN>()?;
        let mut bytes = secret.to_vec();
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(place), &mut bytes)
            .map_err(|_| TlsError("the secret is too long".into()))?;
        Ok(format!("{id}:{}{}", hex::encode(nonce), hex::encode(&bytes)))
    }

    /// Decrypts a secret. `None` if none of the keys fits, or if it was stored in another place.
    #[must_use]
    pub fn decrypt(&self, place: &str, stored: &str) -> Option<Vec<u8>> {
        let (id, text) = stored.split_once(':')?;
        let Key { key, .. } = self.0.iter().find(|key| key.id == id)?;
        let bytes = hex::decode(text).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk::<NONCE_LEN>()?;
        let mut sealed = sealed.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        key.open_in_place(nonce, Aad::from(place), &mut sealed).ok().map(|secret| secret.to_vec())
    }

    /// Derives a secret for another purpose from the first key (HKDF).
    #[must_use]
    pub fn derive(&self, purpose: &str) -> Option<Vec<u8>> {
        let mut secret = vec![0; KEY_BYTES];
        self.0[0].derivation.expand(&[purpose.as_bytes()], HKDF_SHA256).ok()?.fill(&mut secret).ok()?;
        Some(secret)
    }

    /// True if the other file has the same keys in the same order.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.iter().map(|key| &key.id).eq(other.0.iter().map(|key| &key.id))
    }

    /// True if the first key has encrypted this.
    #[must_use]
    pub fn is_current(&self, stored: &str) -> bool {
        stored.split_once(':').is_some_and(|(id, _)| id == self.0[0].id)
    }
}

impl Key {
    fn parse(line: &str) -> Option<Self> {
        let bytes = hex::decode(line).ok().filter(|bytes| bytes.len() == KEY_BYTES)?;
        let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &bytes).ok()?);
        let derivation = Salt::new(HKDF_SHA256, b"ottla").extract(&bytes);
        Some(Self { id: hex::encode(&digest(&SHA256, &bytes).as_ref()[..ID_BYTES]), key, derivation })
    }
}

fn random<const N: usize>() -> Result<[u8; N], TlsError> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map(|()| bytes).map_err(|_| TlsError("the system has no random numbers".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_decrypted_by_its_key_in_its_place_only() {
        let (old, new) = (SecretKeys::generate().unwrap(), SecretKeys::generate().unwrap());
        let before = SecretKeys::parse(&old).unwrap();
        let stored = before.encrypt("a", b"secret").unwrap();
        assert_ne!(stored, before.encrypt("a", b"secret").unwrap());
        assert_eq!(before.decrypt("a", &stored).unwrap(), b"secret");
        assert_eq!(before.decrypt("b", &stored), None);
        let changed = if stored.ends_with('0') { "1" } else { "0" };
        assert_eq!(before.decrypt("a", &(stored[..stored.len() - 1].to_owned() + changed)), None);
        assert_eq!(SecretKeys::parse(&new).unwrap().decrypt("a", &stored), None);

        let both = SecretKeys::parse(&(new + &old)).unwrap();
        assert_eq!(both.decrypt("a", &stored).unwrap(), b"secret");
        assert!(before.is_current(&stored) && !both.is_current(&stored));
    }

    #[test]
    fn a_derived_secret_depends_on_the_key_and_the_purpose_only() {
        let (one, other) = (SecretKeys::generate().unwrap(), SecretKeys::generate().unwrap());
        let derive = |file, purpose| SecretKeys::parse(file).unwrap().derive(purpose).unwrap();
        assert_eq!(derive(&one, "a"), derive(&one, "a"));
        assert_ne!(derive(&one, "a"), derive(&one, "b"));
        assert_ne!(derive(&one, "a"), derive(&other, "a"));
    }

    #[test]
    fn a_file_with_something_else_is_refused() {
        let key = SecretKeys::generate().unwrap();
        for text in ["", "# a comment\n", &key[..10], &format!("{key}password\n")] {
            assert!(SecretKeys::parse(text).is_err(), "{text}");
        }
    }
}
