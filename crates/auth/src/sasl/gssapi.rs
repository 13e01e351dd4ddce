//! GSSAPI (RFC 4752): the client shows a Kerberos ticket.
//!
//! This module has the order of the messages. A [`SecurityContext`] reads and writes their content, because that needs keys and a
//! clock. As in Kafka, Kerberos only authenticates: requests are encrypted by TLS or not at all.

use super::{Authenticated, ClientError, Failure, Refusal, Step, Users};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Debug;

/// The bit of "no security layer" in the first byte of the last two messages.
const NO_LAYER: u8 = 1;
/// What the server offers and the client chooses: no security layer, and therefore a buffer of no bytes.
const AUTHENTICATION_ONLY: [u8; 4] = [NO_LAYER, 0, 0, 0];

/// One side of a Kerberos exchange (RFC 2743). All methods fail with the reason for the log.
pub trait SecurityContext: Debug + Send {
    /// Handles a token of the other side and returns the reply, which may be empty. A client begins with an empty token.
    fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, Refusal>;
    /// True once the other side is authenticated.
    fn is_established(&self) -> bool;
    /// Signs a message.
    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, Refusal>;
    /// Checks a signed message and returns its content.
    fn verify(&mut self, signed: &[u8]) -> Result<Vec<u8>, Refusal>;
    /// The principal of the client, such as `alice@EXAMPLE.ORG`.
    fn client(&self) -> Result<String, Refusal>;
}

/// The Kerberos keys of a node's listeners.
pub trait Kerberos: Debug + Send + Sync {
    /// The server's side of a new exchange.
    ///
    /// # Errors
    /// When the listener has no keys.
    fn accept(&self, listener: &str) -> Result<Box<dyn SecurityContext>, Refusal>;
    /// The realm for which the rule `DEFAULT` holds.
    fn default_realm(&self) -> Option<&str>;
}

/// Accepts no ticket.
#[derive(Clone, Copy, Debug)]
pub struct NoKerberos;

impl Kerberos for NoKerberos {
    fn accept(&self, listener: &str) -> Result<Box<dyn SecurityContext>, Refusal> {
        Err(Refusal::Invalid(format!("the listener {listener} has no keytab")))
    }

    fn default_realm(&self) -> Option<&str> {
        None
    }
}

/// The server's side of a login, by the message that it expects.
#[derive(Debug, Default)]
pub(super) enum Server {
    /// The first token, with the ticket.
    #[default]
    Ticket,
    /// A further token; or an empty message, if the context is established.
    Token(Box<dyn SecurityContext>),
    /// The client's choice of a security layer.
    Choice(Box<dyn SecurityContext>),
}

impl Server {
    pub(super) fn step(&mut self, message: &[u8], users: &dyn Users) -> Step {
        let step = match core::mem::take(self) {
            Self::Ticket => users.kerberos().and_then(|context| self.establish(context, message)),
            Self::Token(context) => self.establish(context, message),
            Self::Choice(mut context) => finish(&mut *context, message, users),
        };
        step.unwrap_or_else(|refusal| {
            users.note(&refusal);
            match refusal {
                Refusal::Invalid(_) => Step::Failed(Failure::Generic),
                Refusal::NotYet(_) => Step::Failed(Failure::Silent),
            }
        })
    }

    fn establish(&mut self, mut context: Box<dyn SecurityContext>, token: &[u8]) -> Result<Step, Refusal> {
        let reply = match (context.is_established(), token.is_empty()) {
            (false, false) => context.step(token)?,
            (true, true) => Vec::new(),
            (false, true) | (true, false) => {
                return Err(Refusal::Invalid("the client's messages are out of order".into()));
            }
        };
        if context.is_established() && reply.is_empty() {
            let offer = context.sign(&AUTHENTICATION_ONLY)?;
            *self = Self::Choice(context);
            return Ok(Step::Continue(offer));
        }
        *self = Self::Token(context);
        Ok(Step::Continue(reply))
    }
}

/// The authorization id behind the choice is ignored, as in Kafka: the user always follows from the ticket.
fn finish(context: &mut dyn SecurityContext, choice: &[u8], users: &dyn Users) -> Result<Step, Refusal> {
    let [NO_LAYER, _, _, _, ..] = context.verify(choice)?[..] else {
        return Err(Refusal::Invalid(
            "the client demands encryption by Kerberos; use SASL_SSL for that".into(),
        ));
    };
    let principal = context.client()?;
    let user = users.kerberos_user(&principal).ok_or_else(|| {
        Refusal::Invalid(format!(
            "no rule of sasl.kerberos.principal.to.local.rules makes a user of {principal}"
        ))
    })?;
    Ok(Step::Done(Authenticated::new(user, Vec::new())))
}

/// The client's side of a login.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) ticket: Vec<u8>,
    /// `None` after the last message.
    context: Option<Box<dyn SecurityContext>>,
}

impl Client {
    pub(super) fn new(mut context: Box<dyn SecurityContext>) -> Result<Self, Refusal> {
        Ok(Self { ticket: context.step(&[])?, context: Some(context) })
    }

    pub(super) fn step(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, ClientError> {
        let Some(mut context) = self.context.take() else { return Ok(None) };
        if !context.is_established() {
            let reply = context.step(message).map_err(|_| ClientError::FalseServer)?;
            self.context = Some(context);
            return Ok(Some(reply));
        }
        match context.verify(message).map_err(|_| ClientError::FalseServer)?[..] {
            [layers, _, _, _] if layers & NO_LAYER != 0 => {
                context.sign(&AUTHENTICATION_ONLY).map(Some).map_err(|_| ClientError::Malformed)
            }
            _ => Err(ClientError::Malformed),
        }
    }
}
