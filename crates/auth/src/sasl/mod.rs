//! SASL: the server's side of a login, and the client's.

pub mod client;
mod gssapi;
mod login;
mod oauth;
mod plain;
pub mod scram;

pub use client::Client;
pub use gssapi::{Kerberos, NoKerberos, SecurityContext};
pub use login::{Account, ClientError};
pub use oauth::{Bearer, Extensions, NoTokens, Tokens};
pub use plain::PasswordDigest;

use crate::secret::{NodeSecret, Secret};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Span;
use scram::{Credential, ScramMechanism};

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// Name and password (RFC 4616).
    Plain,
    /// A proof that the client has the password (RFC 5802).
    Scram(ScramMechanism),
    /// A token of an issuer that the server trusts (RFC 7628).
    OAuthBearer,
    /// A Kerberos ticket (RFC 4752).
    Gssapi,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Self; 5] = [
        Self::Plain,
        Self::Scram(ScramMechanism::Sha256),
        Self::Scram(ScramMechanism::Sha512),
        Self::OAuthBearer,
        Self::Gssapi,
    ];

    /// The registered name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(mechanism) => mechanism.name(),
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }

    /// The mechanism of this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}

/// The users of a server.
pub trait Users {
    /// The password of a user of PLAIN.
    fn password(&self, name: &str) -> Option<PasswordDigest>;
    /// The credential of a user of SCRAM.
    fn credential(&self, mechanism: ScramMechanism, name: &str) -> Option<Arc<Credential>>;
    /// A few credentials of SCRAM, the same on all nodes. Those of unknown users are made to look like them.
    fn some_credentials(&self, mechanism: ScramMechanism) -> Vec<&Credential>;
    /// A secret that all nodes have, if there is one. The salts of unknown users are derived from it.
    fn cluster_secret(&self) -> Option<Secret>;
    /// The delegation token of this id, if it has not expired.
    fn delegation(&self, mechanism: ScramMechanism, token_id: &str) -> Option<Delegation>;
    /// The user of a token.
    ///
    /// # Errors
    /// When the token is not accepted.
    fn token(&self, token: &str) -> Result<Bearer, Refusal>;
    /// The server's side of a new Kerberos exchange.
    ///
    /// # Errors
    /// When the server has no keys.
    fn kerberos(&self) -> Result<Box<dyn SecurityContext>, Refusal>;
    /// The user of a Kerberos principal, if it has one.
    fn kerberos_user(&self, principal: &str) -> Option<String>;
    /// Records for the log why a token or a ticket was refused.
    fn note(&self, refusal: &Refusal);
}

/// Why a token or a ticket is not accepted. The client does not receive the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It is invalid.
    Invalid(String),
    /// Another attempt may succeed, for instance once the issuer's keys are fetched. The client is disconnected, so that it tries
    /// again.
    NotYet(String),
}

impl Refusal {
    /// The reason.
    #[must_use]
    pub fn reason(&self) -> &str {
        let (Self::Invalid(reason) | Self::NotYet(reason)) = self;
        reason
    }
}

/// A delegation token, for a login by SCRAM.
#[derive(Clone, Debug)]
pub struct Delegation {
    /// The user that the client then is.
    pub owner: String,
    /// What the HMAC of the token is checked against.
    pub credential: Arc<Credential>,
    /// How long the token is valid.
    pub lifetime: Span,
}

/// The server's side of one login.
#[derive(Debug)]
pub struct Login {
    mechanism: Mechanism,
    state: State,
}

#[derive(Debug)]
enum State {
    Plain,
    Scram(Box<scram::Server>),
    OAuthBearer(oauth::Server),
    Gssapi(gssapi::Server),
    Over,
}

/// What follows from a message of the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The client has to reply to this.
    Continue(Vec<u8>),
    /// The client has authenticated.
    Done(Authenticated),
    /// The login has failed.
    Failed(Failure),
}

/// An authenticated client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    /// The name of the user.
    pub user: String,
    /// The last message for the client.
    pub message: Vec<u8>,
    /// How long the credential is valid, if it expires.
    pub lifetime: Option<Span>,
    /// The id of the delegation token by which the client has logged in.
    pub token_id: Option<String>,
    /// The groups that the token of its issuer names.
    pub groups: Vec<String>,
}

impl Authenticated {
    /// A user without anything else.
    pub(crate) const fn new(user: String, message: Vec<u8>) -> Self {
        Self { user, message, lifetime: None, token_id: None, groups: Vec::new() }
    }
}

/// The reason that a client receives for a failed login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// This message.
    Specific(Cow<'static, str>),
    /// The same message for all reasons, so that it does not help to guess.
    Generic,
    /// None: the client is disconnected. It can try again.
    Silent,
}

/// What both mechanisms answer if the client wants to act for another user.
const OTHER_AUTHORIZATION_ID: Failure = Failure::Specific(Cow::Borrowed(
    "Authentication failed: Client requested an authorization id that is different from username",
));

impl Login {
    /// A login that has just begun. `nonce` must not have been used before.
    #[must_use]
    pub fn new(mechanism: Mechanism, nonce: String) -> Self {
        let state = match mechanism {
            Mechanism::Plain => State::Plain,
            Mechanism::Scram(mechanism) => State::Scram(Box::new(scram::Server::new(mechanism, nonce))),
            Mechanism::OAuthBearer => State::OAuthBearer(oauth::Server::default()),
            Mechanism::Gssapi => State::Gssapi(gssapi::Server::default()),
        };
        Self { mechanism, state }
    }

    /// The mechanism that the client has chosen.
    #[must_use]
    pub const fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// The user whose password the next message is checked against; `None` if it has no password that could be guessed.
    #[must_use]
    pub fn user<'a>(&'a self, message: &'a [u8]) -> Option<&'a str> {
        match &self.state {
            State::Plain => plain::user(message),
            State::Scram(server) => server.user(),
            State::OAuthBearer(_) | State::Gssapi(_) | State::Over => None,
        }
    }

    /// Handles a message of the client. After [`Step::Done`] and [`Step::Failed`], all messages fail.
    pub fn step(&mut self, message: &[u8], users: &dyn Users, secret: &NodeSecret) -> Step {
        let step = match &mut self.state {
            State::Plain => plain::authenticate(message, users),
            State::Scram(server) => server.step(message, users, secret),
            State::OAuthBearer(server) => server.step(message, users),
            State::Gssapi(server) => server.step(message, users),
            State::Over => Step::Failed(Failure::Generic),
        };
        if !matches!(step, Step::Continue(_)) {
            self.state = State::Over;
        }
        step
    }
}

#[cfg(test)]
mod tests;
