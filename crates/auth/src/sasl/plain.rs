//! PLAIN (RFC 4616): the client sends its name and password.

use super::{Authenticated, Failure, OTHER_AUTHORIZATION_ID, Step, Users};
use crate::secret::Secret;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// A hash of a password, so that the time of a comparison does not depend on the password. It does not protect a weak one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PasswordDigest([u8; 32]);

impl PasswordDigest {
    /// The digest of a password.
    #[must_use]
    pub fn of(password: &[u8]) -> Self {
        Self(Sha256::digest(password).into())
    }

    /// The digest itself, which is as secret as the password.
    #[must_use]
    pub fn secret(self) -> Secret {
        Secret::from(&self.0[..])
    }
}

impl fmt::Debug for PasswordDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// `[authorization id] NUL name NUL password`.
pub(super) fn authenticate(message: &[u8], users: &dyn Users) -> Step {
    match check(message, users) {
        Ok(user) => Step::Done(Authenticated::new(user, Vec::new())),
        Err(failure) => Step::Failed(failure),
    }
}

/// The name in a message.
pub(super) fn user(message: &[u8]) -> Option<&str> {
    core::str::from_utf8(message.split(|byte| *byte == 0).nth(1)?).ok()
}

fn check(message: &[u8], users: &dyn Users) -> Result<String, Failure> {
    let failure = |text: &'static str| Failure::Specific(text.into());
    let parts: Vec<&[u8]> = message.splitn(4, |byte| *byte == 0).collect();
    let [authorization_id, name, password] = parts[..] else {
        let text = format!("Invalid SASL/PLAIN response: expected 3 tokens, got {}", parts.len());
        return Err(Failure::Specific(text.into()));
    };
    if name.is_empty() {
        return Err(failure("Authentication failed: username not specified"));
    }
    if password.is_empty() {
        return Err(failure("Authentication failed: password not specified"));
    }
    let known = core::str::from_utf8(name).ok().and_then(|name| Some((name, users.password(name)?)));
    // An unknown user takes the time of a wrong password.
    let expected = known.map_or(PasswordDigest([0; 32]), |(_, digest)| digest);
    let is_right = PasswordDigest::of(password).0.ct_eq(&expected.0);
    let Some((user, _)) = known.filter(|_| is_right.into()) else {
        return Err(failure("Authentication failed: Invalid username or password"));
    };
    if !authorization_id.is_empty() && authorization_id != name {
        return Err(OTHER_AUTHORIZATION_ID);
    }
    Ok(user.into())
}

/// The client's only message.
pub(super) fn message(user: &str, password: &Secret) -> Vec<u8> {
    [b"\0", user.as_bytes(), b"\0", password.expose()].concat()
}
