//! The server's side of SCRAM.
//!
//! The exchange of a user that does not exist looks and takes as long as one with a wrong password: the user has a credential
//! that no password fits.

use super::messages::{ClientFinal, ClientFirst, encode};
use super::{Credential, ScramMechanism, decoy, hash, hmac, xor};
use crate::sasl::{Authenticated, Delegation, Failure, OTHER_AUTHORIZATION_ID, Step, Users};
use crate::secret::NodeSecret;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

#[derive(Debug)]
pub(crate) struct Server {
    mechanism: ScramMechanism,
    /// The server's part of the nonce.
    nonce: String,
    exchange: Option<Exchange>,
}

/// What the proof of the client is about.
#[derive(Debug)]
struct Exchange {
    first: ClientFirst,
    reply: String,
    credential: Arc<Credential>,
}

impl Server {
    pub(crate) const fn new(mechanism: ScramMechanism, nonce: String) -> Self {
        Self { mechanism, nonce, exchange: None }
    }

    /// The user whose proof is next. That of a token cannot be guessed.
    pub(crate) fn user(&self) -> Option<&str> {
        self.exchange
            .as_ref()
            .map(|exchange| &exchange.first)
            .filter(|first| !first.is_token)
            .map(|first| &*first.user)
    }

    pub(crate) fn step(&mut self, message: &[u8], users: &dyn Users, secret: &NodeSecret) -> Step {
        let step = match self.exchange.take() {
            None => self.begin(message, users, secret),
            Some(exchange) => self.finish(&exchange, message, users).map(Step::Done),
        };
        step.unwrap_or_else(Step::Failed)
    }

    fn begin(&mut self, message: &[u8], users: &dyn Users, secret: &NodeSecret) -> Result<Step, Failure> {
        let first = ClientFirst::parse(message).ok_or(Failure::Generic)?;
        if first.authorization_id.as_ref().is_some_and(|id| *id != first.user) {
            return Err(OTHER_AUTHORIZATION_ID);
        }
        // The decoy is always made, so that the time is the same.
        let decoy = match first.is_token {
            true => decoy::of_token(self.mechanism, &first.user, secret),
            false => decoy::of_user(self.mechanism, &first.user, users, secret),
        };
        let credential = self.look_up(&first, users).map_or(Arc::new(decoy), |(known, _)| known);
        let Credential { salt, iterations, .. } = &*credential;
        let reply = format!("r={}{},s={},i={iterations}", first.nonce, self.nonce, encode(salt));
        let message = reply.clone().into_bytes();
        self.exchange = Some(Exchange { first, reply, credential });
        Ok(Step::Continue(message))
    }

    /// The id of a token must not pass for the name of a user.
    fn look_up(
        &self,
        first: &ClientFirst,
        users: &dyn Users,
    ) -> Option<(Arc<Credential>, Option<Delegation>)> {
        match first.is_token {
            true => users
                .delegation(self.mechanism, &first.user)
                .map(|token| (token.credential.clone(), Some(token))),
            false => users.credential(self.mechanism, &first.user).map(|credential| (credential, None)),
        }
    }

    fn finish(
        &self,
        exchange: &Exchange,
        message: &[u8],
        users: &dyn Users,
    ) -> Result<Authenticated, Failure> {
        let Exchange { first, reply, credential } = exchange;
        let last = ClientFinal::parse(message).ok_or(Failure::Generic)?;
        // Older versions of librdkafka repeat their own part. What counts is that the whole nonce is there, at the end.
        let own = last.nonce.strip_suffix(&*self.nonce).and_then(|rest| rest.strip_suffix(&*first.nonce));
        let is_ours = own.is_some_and(|before| before.is_empty() || before == first.nonce);
        if !is_ours || last.header != first.header.as_bytes() {
            return Err(Failure::Generic);
        }
        let signed = [first.bare.as_bytes(), b",", reply.as_bytes(), b",", last.without_proof.as_bytes()];
        let signature = hmac(self.mechanism, credential.stored_key.expose(), &signed);
        let client_key = Zeroizing::new(xor(signature, &last.proof));
        let is_right = hash(self.mechanism, &client_key).ct_eq(credential.stored_key.expose());
        if last.proof.len() != client_key.len() || !bool::from(is_right) {
            return Err(Failure::Generic);
        }
        // The user may have been deleted, or its password changed, since the first message.
        let current = self.look_up(first, users).filter(|(current, _)| current == credential);
        let (_, delegation) = current.ok_or(Failure::Generic)?;
        let signature = hmac(self.mechanism, credential.server_key.expose(), &signed);
        let message = format!("v={}", encode(&signature)).into_bytes();
        Ok(match delegation {
            Some(Delegation { owner, lifetime, .. }) => Authenticated {
                lifetime: Some(lifetime),
                token_id: Some(first.user.clone()),
                ..Authenticated::new(owner, message)
            },
            None => Authenticated::new(first.user.clone(), message),
        })
    }
}
