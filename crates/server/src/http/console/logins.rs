//! Logins of the console: the password is sent once, then a cookie stands for it. Without keys that the nodes share, each node has its
//! own logins, which are here.

use crate::process::clock::entropy;
use auth::sasl::PasswordDigest;
use base::{Instant, Span};
use hyper::{HeaderMap, header};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// The name of the cookie.
const COOKIE: &str = "ottla";
/// How long a login lasts without a request.
const IDLE_MAX: Span = Span::from_secs(12 * 60 * 60);
/// How many logins there are at most. The oldest ends then.
const LOGINS_MAX: usize = 10_000;

/// A user that has logged in.
#[derive(Clone, Debug)]
pub(super) struct Login {
    pub(super) user: String,
    /// The login ends when the password changes.
    pub(super) password: PasswordDigest,
}

/// The logins of this node, by what their cookies contain.
#[derive(Debug, Default)]
pub(super) struct Logins(Mutex<HashMap<String, (Instant, Login)>>);

impl Logins {
    /// Begins a login, and returns what the cookie contains.
    pub(super) fn begin(&self, login: Login, now: Instant) -> std::io::Result<String> {
        let secret: [u8; 32] = entropy()?;
        let token = hex::encode(secret);
        let mut logins = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logins.retain(|_, (used, _)| now.since(*used) < IDLE_MAX);
        if logins.len() >= LOGINS_MAX
            && let Some(oldest) =
                logins.iter().min_by_key(|(_, (used, _))| *used).map(|(token, _)| token.clone())
        {
            logins.remove(&oldest);
        }
        logins.insert(token.clone(), (now, login));
        Ok(token)
    }

    /// The login of a request.
    pub(super) fn find(&self, headers: &HeaderMap, now: Instant) -> Option<Login> {
        let mut logins = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (used, login) = logins.get_mut(token(headers)?)?;
        if now.since(*used) >= IDLE_MAX {
            return None;
        }
        *used = now;
        Some(login.clone())
    }

    pub(super) fn end(&self, headers: &HeaderMap) {
        if let Some(token) = token(headers) {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(token);
        }
    }
}

/// What the cookie of a request contains.
pub(super) fn token(headers: &HeaderMap) -> Option<&str> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs =
        cookies.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(name, _)| *name == COOKIE).map(|(_, value)| value)
}

/// The header that sets the cookie. An empty value removes it.
pub(super) fn cookie(token: &str, is_encrypted: bool) -> String {
    let secure = if is_encrypted { "; Secure" } else { "" };
    let end = if token.is_empty() { "; Max-Age=0" } else { "" };
    format!("{COOKIE}={token}; Path=/ui/; HttpOnly; SameSite=Strict{secure}{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_stands_for_a_login_until_it_is_not_used() {
        let logins = Logins::default();
        let at = |hour: u64| Instant::ZERO + Span::from_secs(hour * 3_600);
        let login = Login { user: "jana".into(), password: PasswordDigest::of(b"x") };
        let token = logins.begin(login, at(0)).unwrap();
        let headers = |cookie: String| {
            HeaderMap::from_iter([(header::COOKIE, header::HeaderValue::from_str(&cookie).unwrap())])
        };
        let own = headers(format!("a=b; {COOKIE}={token}"));
        assert_eq!(logins.find(&own, at(11)).unwrap().user, "jana");
        assert!(logins.find(&own, at(22)).is_some(), "it was used in between");
        assert!(logins.find(&headers(format!("{COOKIE}=")), at(22)).is_none());
        assert!(logins.find(&own, at(34)).is_none());
        logins.end(&own);
        assert!(logins.find(&own, at(22)).is_none());
    }
}
