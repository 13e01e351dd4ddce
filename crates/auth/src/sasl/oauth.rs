//! OAUTHBEARER (RFC 7628): the client sends a token that another server, the issuer, has signed.
//!
//! This module reads and writes the messages. [`Tokens`] checks signatures and claims, because that needs keys and a clock.

use super::scram::escape;
use super::{Authenticated, Failure, Refusal, Step, Users};
use crate::secret::Secret;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use base::{Span, Timestamp};
use core::fmt;

/// The answer to every token that is refused. As in Kafka, it does not contain the reason.
const INVALID_TOKEN: &str = "{\"status\":\"invalid_token\"}";
/// What ends each part of a message, and what a client replies to [`INVALID_TOKEN`].
const SEPARATOR: u8 = 1;

/// The content of a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// The name of the user.
    pub user: String,
    /// How long the token remains valid.
    pub lifetime: Span,
    /// The groups of the user.
    pub groups: Vec<String>,
}

/// Checks tokens.
pub trait Tokens: fmt::Debug + Send + Sync {
    /// Checks a token that a client has sent to a listener.
    ///
    /// # Errors
    /// When the token is not accepted.
    fn check(&self, listener: &str, token: &str, now: Timestamp) -> Result<Bearer, Refusal>;
}

/// Accepts no token.
#[derive(Clone, Copy, Debug)]
pub struct NoTokens;

impl Tokens for NoTokens {
    fn check(&self, listener: &str, _: &str, _: Timestamp) -> Result<Bearer, Refusal> {
        Err(Refusal::Invalid(format!("the listener {listener} has no issuer")))
    }
}

/// The server's side of a login.
#[derive(Debug, Default)]
pub(super) struct Server {
    /// The client has to reply to [`INVALID_TOKEN`] before the login fails.
    is_refused: bool,
}

impl Server {
    pub(super) fn step(&mut self, message: &[u8], users: &dyn Users) -> Step {
        if self.is_refused {
            return Step::Failed(Failure::Specific(INVALID_TOKEN.into()));
        }
        let Some(First { authorization_id, token }) = First::parse(message) else {
            return Step::Failed(Failure::Generic);
        };
        let Bearer { user, lifetime, groups } =
            match users.token(token).inspect_err(|refusal| users.note(refusal)) {
                Ok(bearer) => bearer,
                Err(Refusal::NotYet(_)) => return Step::Failed(Failure::Silent),
                Err(Refusal::Invalid(_)) => {
                    self.is_refused = true;
                    return Step::Continue(INVALID_TOKEN.into());
                }
            };
        if !authorization_id.is_empty() && authorization_id != escape(&user) {
            let text = format!(
                "Authentication failed: Client requested an authorization id ({authorization_id}) that is different from the token's principal name ({user})"
            );
            return Step::Failed(Failure::Specific(text.into()));
        }
        Step::Done(Authenticated { lifetime: Some(lifetime), groups, ..Authenticated::new(user, Vec::new()) })
    }
}

/// The client's first message: `n,a=ID,` and pairs such as `auth=Bearer TOKEN`, each with a separator at its end, and a last
/// separator. Other pairs are extensions, which have no effect.
struct First<'a> {
    authorization_id: &'a str,
    token: &'a str,
}

impl<'a> First<'a> {
    fn parse(message: &'a [u8]) -> Option<Self> {
        let separator = char::from(SEPARATOR);
        let text = core::str::from_utf8(message).ok()?;
        let (header, pairs) = text.strip_suffix(separator)?.strip_suffix(separator)?.split_once(separator)?;
        let id = header.strip_prefix("n,")?.strip_suffix(',')?;
        let authorization_id = if id.is_empty() { "" } else { id.strip_prefix("a=")? };
        let mut token = None;
        for pair in pairs.split(separator) {
            let (key, value) = pair.split_once('=')?;
            if !is_key(key) || !is_value(value) {
                return None;
            }
            if key == "auth" && token.replace(bearer(value)?).is_some() {
                return None;
            }
        }
        Some(Self { authorization_id, token: token? })
    }
}

fn is_key(key: &str) -> bool {
    !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn is_value(value: &str) -> bool {
    !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte))
}

/// The token in `Bearer TOKEN`.
fn bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"-_~+/.=".contains(&byte);
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty() && token.bytes().all(is_token))
        .then_some(token)
}

/// Pairs that a client sends with its token (KIP-342), such as `logicalCluster=lkc-1`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extensions(String);

impl Extensions {
    /// Adds a pair.
    ///
    /// # Errors
    /// When RFC 7628 does not allow the name or the value. The text does not contain the value.
    pub fn add(&mut self, name: &str, value: &str) -> Result<(), String> {
        if !is_key(name) || name == "auth" {
            return Err(format!(
                "the name of the extension `{name}` must consist of letters and not be `auth`"
            ));
        }
        if !is_value(value) {
            return Err(format!("the value of the extension `{name}` must be printable ASCII and not empty"));
        }
        self.0.extend([name, "=", value, "\x01"]);
        Ok(())
    }
}

/// The client's first message.
pub(super) fn message(token: &Secret, extensions: &Extensions) -> Vec<u8> {
    [b"n,,\x01auth=Bearer ", token.expose(), &[SEPARATOR], extensions.0.as_bytes(), &[SEPARATOR]].concat()
}

/// The client's reply. The server's last message is empty if the token is accepted.
pub(super) fn reply(message: &[u8]) -> Option<Vec<u8>> {
    (!message.is_empty()).then(|| [SEPARATOR].into())
}
