//! Logins that count for all nodes. The cookie itself has the login, encrypted with the keys that the nodes share
//! (`ottla.secrets.key.file`), so that no node has to keep it. It can be decrypted only as long as the user has the same password.

use crate::process::clock::entropy;
use auth::{Encryption, Secret};
use base::Timestamp;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// How long a cookie is valid, and how old it is when a request gets a new one.
const VALID_MS: i64 = 12 * 60 * 60 * 1000;
const RENEWED_AFTER_MS: i64 = 60 * 60 * 1000;
/// How many logins that were ended are remembered.
const ENDED_MAX: usize = 10_000;

/// A login that a cookie has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ticket {
    pub(super) user: String,
    /// What the nodes have of the password by which the user has logged in.
    proof: Secret,
    /// Stays the same when the cookie is renewed.
    id: String,
    until: Timestamp,
}

/// Logins that have ended on this node before their time.
#[derive(Debug, Default)]
pub(super) struct EndedTickets(Mutex<HashMap<String, Timestamp>>);

impl Ticket {
    /// A login that begins now.
    pub(super) fn new(user: String, proof: Secret, now: Timestamp) -> std::io::Result<Self> {
        let id: [u8; 16] = entropy()?;
        Ok(Self { user, proof, id: hex::encode(id), until: Timestamp(now.0 + VALID_MS) })
    }

    /// The same login with its full time, if it is due.
    pub(super) fn renewed(&self, now: Timestamp) -> Option<Self> {
        let is_due = self.until.0 - now.0 < VALID_MS - RENEWED_AFTER_MS;
        is_due.then(|| Self { until: Timestamp(now.0 + VALID_MS), ..self.clone() })
    }

    /// What the cookie contains. `None` without keys.
    pub(super) fn seal(&self, keys: &dyn Encryption) -> Option<String> {
        let content = format!("{} {}", self.until.0, self.id);
        let sealed = keys.encrypt(&place(&self.user, &self.proof), &content).ok()?;
        Some(format!("{}.{sealed}", hex::encode(&self.user)))
    }

    /// The login in a cookie. `proofs` returns what this node has of a user's passwords.
    pub(super) fn open(
        cookie: &str,
        keys: &dyn Encryption,
        now: Timestamp,
        proofs: impl FnOnce(&str) -> Vec<Secret>,
    ) -> Option<Self> {
        let (user, sealed) = cookie.split_once('.')?;
        let user = String::from_utf8(hex::decode(user).ok()?).ok()?;
        let decrypt = |proof: Secret| Some((keys.decrypt(&place(&user, &proof), sealed).ok()?, proof));
        let (content, proof) = proofs(&user).into_iter().find_map(decrypt)?;
        let (until, id) = std::str::from_utf8(content.expose()).ok()?.split_once(' ')?;
        let until = Timestamp(until.parse().ok()?);
        (now < until).then(|| Self { id: id.to_owned(), proof, until, user })
    }
}

impl EndedTickets {
    /// Ends a login on this node.
    pub(super) fn add(&self, ticket: Ticket, now: Timestamp) {
        let mut ended = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        ended.retain(|_, until| now < *until);
        if ended.len() < ENDED_MAX {
            // A copy of the cookie may have been renewed since.
            ended.insert(ticket.id, Timestamp(now.0 + VALID_MS));
        }
    }

    pub(super) fn has(&self, ticket: &Ticket) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&ticket.id)
    }
}

/// What is encrypted for one user and password cannot be decrypted for others.
fn place(user: &str, proof: &Secret) -> String {
    format!("login of the console {} {}", hex::encode(user), hex::encode(proof.expose()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tls::SecretKeys;

    /// The keys of a node.
    #[derive(Debug)]
    struct Keys(SecretKeys);

    impl Encryption for Keys {
        fn encrypt(&self, place: &str, secret: &str) -> Result<String, String> {
            self.0.encrypt(place, secret.as_bytes()).map_err(|error| error.0)
        }

        fn decrypt(&self, place: &str, stored: &str) -> Result<Secret, String> {
            self.0.decrypt(place, stored).map(Secret::from).ok_or_else(String::new)
        }

        fn renew(&self, _: &str, _: &str) -> Option<String> {
            None
        }
    }

    fn at(hour: i64) -> Timestamp {
        Timestamp(hour * 3_600_000)
    }

    fn proof(text: &str) -> Secret {
        Secret::from(text.as_bytes())
    }

    #[test]
    fn a_cookie_is_valid_on_all_nodes_with_the_same_keys_and_passwords() {
        let file = SecretKeys::generate().unwrap();
        let node = || Keys(SecretKeys::parse(&file).unwrap());
        let ticket = Ticket::new("jaña".into(), proof("password"), at(0)).unwrap();
        let cookie = ticket.seal(&node()).unwrap();
        assert!(cookie.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".:".contains(&byte)), "{cookie}");
        let open = |cookie: &str, hour, password: &str| {
            Ticket::open(cookie, &node(), at(hour), |user| {
                if user == "jaña" { vec![proof("other"), proof(password)] } else { vec![proof("password")] }
            })
        };
        assert_eq!(open(&cookie, 11, "password").as_ref(), Some(&ticket));
        assert_eq!(open(&cookie, 12, "password"), None, "it has expired");
        assert_eq!(open(&cookie, 1, "changed"), None, "the password has changed");
        let sealed = cookie.split_once('.').unwrap().1;
        assert_eq!(
            open(&format!("{}.{sealed}", hex::encode(b"bob")), 1, "password"),
            None,
            "it is another user's"
        );
        for wrong in ["", ".", "6a", "6a.x", "zz.x", "ñ.x"] {
            assert_eq!(open(wrong, 1, "password"), None, "{wrong}");
        }
        let other = Keys(SecretKeys::parse(&SecretKeys::generate().unwrap()).unwrap());
        assert_eq!(Ticket::open(&cookie, &other, at(1), |_| vec![proof("password")]), None);
        assert!(ticket.seal(&auth::NoEncryption).is_none());
    }

    #[test]
    fn a_login_in_use_is_renewed_and_ends_for_all_its_cookies() {
        let ticket = |hour| Ticket::new("jana".into(), proof("password"), at(hour)).unwrap();
        let (ticket, other) = (ticket(0), ticket(2));
        assert_eq!(ticket.renewed(at(1)), None);
        let renewed = ticket.renewed(at(2)).unwrap();
        assert_eq!(renewed.until, at(14));
        let ended = EndedTickets::default();
        ended.add(ticket, at(2));
        assert!(ended.has(&renewed) && !ended.has(&other));
    }
}
