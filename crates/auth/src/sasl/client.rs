//! The client's side of a login.

use super::scram::client::{SaltedPassword, ScramClient};
use super::{Mechanism, Refusal, SecurityContext, gssapi, oauth, plain};
use crate::secret::Secret;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

/// A user and its password. For OAUTHBEARER, the password is a token, which also contains the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The name of the user.
    pub user: String,
    /// Its password.
    pub password: Secret,
    /// The name is the id of a delegation token, and the password its HMAC. Only SCRAM has this.
    pub is_token: bool,
}

/// A login of a client.
#[derive(Debug)]
pub struct Client(State);

#[derive(Debug)]
enum State {
    Plain(Account),
    Scram(ScramClient),
    OAuthBearer(Secret, oauth::Extensions),
    Gssapi(gssapi::Client),
}

/// Why a client gives up a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The server's message cannot be read.
    #[error("the server's SASL message cannot be read")]
    Malformed,
    /// The server does not have the user's keys.
    #[error("the server has not proved that it has the user's keys: it may be another server")]
    FalseServer,
    /// The server demands a key derivation that is too weak or takes too long.
    #[error("the server demands {0} SCRAM iterations")]
    Iterations(u32),
}

impl Client {
    /// A login that has not begun. `nonce` is random; only SCRAM uses it. `None` for GSSAPI, which has no password: see
    /// [`Client::kerberos`].
    #[must_use]
    pub fn new(mechanism: Mechanism, account: Account, nonce: String) -> Option<Self> {
        Some(Self(match mechanism {
            Mechanism::Plain => State::Plain(account),
            Mechanism::Scram(mechanism) => State::Scram(ScramClient::new(mechanism, account, nonce)),
            Mechanism::OAuthBearer => State::OAuthBearer(account.password, oauth::Extensions::default()),
            Mechanism::Gssapi => return None,
        }))
    }

    /// A login by OAUTHBEARER that has not begun, and that sends extensions with the token.
    #[must_use]
    pub const fn bearer(token: Secret, extensions: oauth::Extensions) -> Self {
        Self(State::OAuthBearer(token, extensions))
    }

    /// A login by GSSAPI that has not begun. The context may have to wait for a ticket.
    ///
    /// # Errors
    /// When the client gets no ticket.
    pub fn kerberos(context: Box<dyn SecurityContext>) -> Result<Self, Refusal> {
        gssapi::Client::new(context).map(|client| Self(State::Gssapi(client)))
    }

    /// What SCRAM derives from the password; `None` for other mechanisms. Read it after a login, and set it before the next one of
    /// the same account.
    pub const fn salted_password(&mut self) -> Option<&mut Option<SaltedPassword>> {
        match &mut self.0 {
            State::Scram(client) => Some(&mut client.salted),
            State::Plain(_) | State::OAuthBearer(..) | State::Gssapi(_) => None,
        }
    }

    /// The first message.
    #[must_use]
    pub fn first(&self) -> Vec<u8> {
        match &self.0 {
            State::Plain(Account { user, password, .. }) => plain::message(user, password),
            State::Scram(client) => client.first(),
            State::OAuthBearer(token, extensions) => oauth::message(token, extensions),
            State::Gssapi(client) => client.ticket.clone(),
        }
    }

    /// The reply to a message of the server. `None` ends the login.
    ///
    /// # Errors
    /// When the client must not continue. Its connection is to be closed.
    pub fn step(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, ClientError> {
        match &mut self.0 {
            State::Plain(_) => Ok(None),
            State::Scram(client) => client.step(message),
            State::OAuthBearer(..) => Ok(oauth::reply(message)),
            State::Gssapi(client) => client.step(message),
        }
    }
}
