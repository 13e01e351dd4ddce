//! Invents the credential of a user that does not exist. No password fits it.
//!
//! A client receives the salt and the iterations before it has proved anything. They must look like those of real users, and be
//! the same at each login and on each node.

use super::{Credential, ITERATIONS_MIN, ScramMechanism, hmac};
use crate::sasl::Users;
use crate::secret::NodeSecret;
use alloc::vec::Vec;

const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// The credential for the name of a user.
pub(super) fn of_user(
    mechanism: ScramMechanism,
    user: &str,
    users: &dyn Users,
    secret: &NodeSecret,
) -> Credential {
    let key = users.cluster_secret().unwrap_or_else(|| secret.derive(b"decoy", b"").into());
    let block = |number: u64| {
        hmac(
            ScramMechanism::Sha512,
            key.expose(),
            &[&number.to_be_bytes(), &[mechanism as u8], user.as_bytes()],
        )
    };
    let examples = users.some_credentials(mechanism);
    let example = usize::from(block(0)[0]).checked_rem(examples.len()).map(|index| &examples[index]);
    let random = (1..).flat_map(block);
    let (salt, iterations) = match example {
        Some(example) => (salt_like(&example.salt, random), example.iterations),
        None => (java_salt(random), ITERATIONS_MIN),
    };
    Credential::of_salted(mechanism, &secret.derive(b"password", user.as_bytes()), &salt, iterations)
}

/// The credential for the id of a delegation token. Real tokens get their salts in the same way.
pub(super) fn of_token(mechanism: ScramMechanism, id: &str, secret: &NodeSecret) -> Credential {
    Credential::of_salted(
        mechanism,
        &secret.derive(b"password", id.as_bytes()),
        &secret.salt(id),
        ITERATIONS_MIN,
    )
}

/// Ottla's client makes hexadecimal salts, Kafka's makes numbers in base 36, and others use any bytes.
fn salt_like(example: &[u8], random: impl Iterator<Item = u8>) -> Vec<u8> {
    let is_in_base = |base: usize| example.iter().all(|byte| DIGITS[..base].contains(byte));
    if is_in_base(16) {
        random.take(example.len()).map(|byte| DIGITS[usize::from(byte % 16)]).collect()
    } else if is_in_base(36) {
        java_salt(random)
    } else {
        random.take(example.len()).collect()
    }
}

/// A number of 130 bits in base 36, without leading zeros.
fn java_salt(random: impl Iterator<Item = u8>) -> Vec<u8> {
    let mut number: Vec<usize> = random.take(17).map(usize::from).collect();
    number[0] %= 4;
    let mut digits = Vec::new();
    while number.iter().any(|byte| *byte != 0) {
        let mut remainder = 0;
        for byte in &mut number {
            let value = remainder * 256 + *byte;
            (*byte, remainder) = (value / 36, value % 36);
        }
        digits.insert(0, DIGITS[remainder]);
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_salt_has_the_form_of_the_example() {
        let like = |example: &[u8]| salt_like(example, core::iter::repeat(255));
        assert_eq!(like(b"0a1b2c"), b"ffffff");
        assert_eq!(like(b"\x00\x80a"), [255; 3]);
        assert_eq!(
            like(b"8x2kq0vz3m1c7hd5r9bt4wn6e"),
            b"1omfro7zwmumr3umxudzyj6scf",
            "the largest number of 130 bits"
        );
    }
}
