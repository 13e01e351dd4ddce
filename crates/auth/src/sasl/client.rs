//! The client's side of a login.

use super::login::{Account, ClientError};
use super::scram::client::{SaltedPassword, ScramClient};
use super::{Mechanism, Refusal, SecurityContext, gssapi, oauth, plain};
use crate::secret::Secret;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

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
