//! The login of a connection: which requests it may send before and after it, and when it has to log in again.
//!
//! A machine without I/O. It decides about each frame before the frame is decoded, and handles the two messages of a login. The
//! reactor sends the responses and closes connections.
//!
//! A client first sends SaslHandshake with the name of a mechanism, then the messages of the mechanism: in SaslAuthenticate
//! requests, or as bare frames if the handshake had version 0. Only ApiVersions is answered before that.

use crate::node::view::View;
use crate::security::caller::Principal;
use crate::security::token_credentials::TokenCredentials;
use auth::Secret;
use auth::sasl::scram::{Credential, ScramMechanism};
use auth::sasl::{
    Authenticated, Bearer, Delegation, Failure, Login, Mechanism, PasswordDigest, Refusal, SecurityContext,
    Step, Users,
};
use base::{Instant, Now, Span};
use cluster::DelegationTokens;
use cluster::config::{INTER_BROKER_LEVEL, SaslListener};
use cluster::controller::OTTLA_VERSION;
use std::cell::RefCell;
use std::sync::Arc;
use wire::{ApiKey, ErrorCode};

/// So many credentials serve as examples for those of unknown users.
const EXAMPLES_MAX: usize = 64;
/// The characters of a reason that are logged. It can quote the token of a client.
const REASON_MAX: usize = 400;
const TOKEN_REMOVED: &str = "the delegation token of the client was removed";

/// The login of one connection.
#[derive(Debug)]
pub(crate) struct Session {
    phase: Phase,
    /// The latest successful login.
    identity: Option<Identity>,
}

#[derive(Debug)]
enum Phase {
    /// The client has to choose a mechanism.
    Handshake,
    /// The client logs in, or logs in again.
    Login {
        login: Box<Login>,
        /// Its messages are bare frames.
        is_bare: bool,
    },
    /// The client has logged in.
    Open,
    /// The login has failed. The connection is about to be closed.
    Failed,
}

#[derive(Debug)]
struct Identity {
    mechanism: Mechanism,
    principal: Principal,
    /// When the client has to have logged in again.
    expires: Option<Instant>,
    /// The delegation token by which the client has logged in.
    token_id: Option<String>,
}

/// What happens to a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// It is a request to serve.
    Request,
    /// It is a bare message of the login.
    Bare,
    /// It is dropped: the connection is about to be closed.
    Dropped,
    /// The connection is closed at once, for this reason.
    Closed(&'static str),
}

/// The response to SaslHandshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handshake {
    /// The login continues.
    Accepted,
    /// The mechanism is not enabled, and the connection is to be closed.
    Refused,
    /// The client logs in already, or has logged in and cannot do it again.
    Unexpected,
}

impl Handshake {
    pub(crate) const fn code(self) -> ErrorCode {
        match self {
            Self::Accepted => ErrorCode::None,
            Self::Refused => ErrorCode::UnsupportedSaslMechanism,
            Self::Unexpected => ErrorCode::IllegalSaslState,
        }
    }
}

/// What follows from a message of the login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The client has to reply to this message.
    Continue(Vec<u8>),
    /// The client has logged in.
    Done {
        principal: Principal,
        message: Vec<u8>,
        /// How long it stays logged in, if not for ever.
        lifetime: Option<Span>,
    },
    /// The login has failed, and the connection is to be closed. The client may know the reason, if there is one here.
    Failed(Option<String>),
    /// The request does not fit the state of the connection.
    Unexpected,
}

/// What logins are checked against.
pub(crate) struct Directory<'a> {
    pub(crate) listener: &'a SaslListener,
    pub(crate) view: &'a View,
    pub(crate) token_credentials: &'a TokenCredentials,
    pub(crate) now: Now,
    /// Why the token or the ticket of a client was refused. The client does not receive this.
    pub(crate) refusal: RefCell<Option<String>>,
}

impl Users for Directory<'_> {
    fn password(&self, name: &str) -> Option<PasswordDigest> {
        self.listener.passwords.get(name).copied()
    }

    fn credential(&self, mechanism: ScramMechanism, name: &str) -> Option<Arc<Credential>> {
        scram_credential(self.view, &self.listener.name, mechanism, name).cloned()
    }

    fn some_credentials(&self, mechanism: ScramMechanism) -> Vec<&Credential> {
        let first = self.view.image.scram_users.iter().take(EXAMPLES_MAX);
        first.filter(|(_, of, _)| *of == mechanism).map(|(_, _, credential)| credential).collect()
    }

    fn cluster_secret(&self) -> Option<Secret> {
        self.view.node.encryption.derive("salts of unknown users")
    }

    fn delegation(&self, mechanism: ScramMechanism, token_id: &str) -> Option<Delegation> {
        let View { node, image, .. } = self.view;
        let key = node.config.delegation.key.as_ref()?;
        let token = image.delegation_tokens.get(token_id)?;
        let lifetime = token.expires.since(self.now.wall);
        if lifetime == Span::ZERO {
            return None;
        }
        let derive = || key.credential(mechanism, token_id, &node.secret);
        let credential = self.token_credentials.of((&token.id, mechanism), &image.delegation_tokens, derive);
        let owner = token.owner.split_once(':').map_or(&*token.owner, |(_, name)| name).to_owned();
        Some(Delegation { owner, credential, lifetime })
    }

    fn token(&self, token: &str) -> Result<Bearer, Refusal> {
        self.view.node.tokens.check(&self.listener.name, token, self.now.wall)
    }

    fn kerberos(&self) -> Result<Box<dyn SecurityContext>, Refusal> {
        self.view.node.kerberos.accept(&self.listener.name)
    }

    fn kerberos_user(&self, principal: &str) -> Option<String> {
        self.listener.kerberos.as_ref()?.rules.user(principal, self.view.node.kerberos.default_realm())
    }

    fn note(&self, refusal: &Refusal) {
        self.refusal.replace(Some(refusal.reason().chars().take(REASON_MAX).collect()));
    }
}

/// The credential of a SCRAM user on a listener.
fn scram_credential<'a>(
    View { node, image, .. }: &'a View,
    listener: &str,
    mechanism: ScramMechanism,
    name: &str,
) -> Option<&'a Arc<Credential>> {
    let stored = image.scram_users.credential(name, mechanism);
    let own = node.logins.credential(listener, mechanism, name).filter(|own| {
        // Until the feature level is finalized, the JAAS account is a valid SCRAM user only on the quorum's listener.
        own.is_needed_for_metadata
            || (stored.is_none() && image.feature_level(OTTLA_VERSION) >= INTER_BROKER_LEVEL)
    });
    own.map(|own| &own.credential).or(stored)
}

/// Why a login no longer counts, if the metadata has lost what it was checked against. A changed password ends no login, so
/// that passwords can be rotated.
fn revocation(
    view: &View,
    listener: &str,
    mechanism: Mechanism,
    user: &str,
    token_id: Option<&str>,
) -> Option<&'static str> {
    let Mechanism::Scram(mechanism) = mechanism else { return None };
    match token_id {
        Some(id) => view.image.delegation_tokens.get(id).is_none().then_some(TOKEN_REMOVED),
        None => scram_credential(view, listener, mechanism, user).is_none().then_some("its user was deleted"),
    }
}

impl Session {
    /// The session of a new connection.
    pub(crate) const fn new() -> Self {
        Self { phase: Phase::Handshake, identity: None }
    }

    /// Decides about a frame.
    pub(crate) fn admit(&self, frame: &[u8], view: &View, now: Instant) -> Entry {
        let is = |key: ApiKey| frame.starts_with(&key.code().to_be_bytes());
        let is_too_large = frame.len() > view.node.config.sasl.frame_bytes_max;
        match &self.phase {
            Phase::Failed => Entry::Dropped,
            Phase::Handshake | Phase::Login { .. } if is_too_large => {
                Entry::Closed("a request before authentication is larger than sasl.server.max.receive.size")
            }
            Phase::Login { is_bare: true, .. } => Entry::Bare,
            Phase::Login { .. } if is(ApiKey::SaslAuthenticate) || is(ApiKey::SaslHandshake) => {
                Entry::Request
            }
            Phase::Login { .. } => Entry::Closed("the client does not finish its authentication"),
            Phase::Handshake if is(ApiKey::ApiVersions) || is(ApiKey::SaslHandshake) => Entry::Request,
            Phase::Handshake => {
                Entry::Closed("the listener requires SASL, and the client does not authenticate")
            }
            Phase::Open if is(ApiKey::SaslHandshake) => Entry::Request,
            Phase::Open => self.end(&view.image.delegation_tokens, now).map_or(Entry::Request, Entry::Closed),
        }
    }

    /// Why the client has to log in again before its next request, if it has to.
    fn end(&self, tokens: &DelegationTokens, now: Instant) -> Option<&'static str> {
        let identity = self.identity.as_ref()?;
        if identity.expires.is_some_and(|expires| expires < now) {
            return Some(
                "the client has not re-authenticated in time (connections.max.reauth.ms, or its token has expired)",
            );
        }
        let is_gone = identity.token_id.as_ref().is_some_and(|id| tokens.get(id).is_none());
        is_gone.then_some(TOKEN_REMOVED)
    }

    /// Why the connection has to be closed, if its SCRAM user or its delegation token was deleted.
    pub(crate) fn revocation(&self, view: &View, listener: &str) -> Option<&'static str> {
        let Identity { mechanism, principal, token_id, .. } = self.identity.as_ref()?;
        revocation(view, listener, *mechanism, &principal.name, token_id.as_deref())
    }

    /// The client chooses a mechanism. `nonce` must not have been used before.
    pub(crate) fn handshake(
        &mut self,
        (version, mechanism): (i16, &str),
        listener: &SaslListener,
        nonce: String,
    ) -> Handshake {
        let may_log_in = match &self.identity {
            None => matches!(self.phase, Phase::Handshake),
            Some(identity) => matches!(self.phase, Phase::Open) && identity.expires.is_some(),
        };
        if !may_log_in {
            if !matches!(self.phase, Phase::Open) {
                self.phase = Phase::Failed;
            }
            return Handshake::Unexpected;
        }
        let chosen = Mechanism::from_name(mechanism).filter(|chosen| listener.mechanisms.contains(chosen));
        let Some(chosen) = chosen else {
            self.phase = Phase::Failed;
            return Handshake::Refused;
        };
        self.phase = Phase::Login { login: Box::new(Login::new(chosen, nonce)), is_bare: version == 0 };
        Handshake::Accepted
    }

    /// The user whose password a message is checked against. `None` if the client has already proved that it has this password.
    pub(crate) fn user_to_check<'a>(&'a self, message: &'a [u8]) -> Option<&'a str> {
        let Phase::Login { login, .. } = &self.phase else { return None };
        let proved = self.identity.as_ref().filter(|before| before.token_id.is_none());
        login.user(message).filter(|user| proved.is_none_or(|before| *before.principal.name != **user))
    }

    /// Handles a message of the mechanism.
    pub(crate) fn authenticate(&mut self, message: &[u8], users: &Directory<'_>) -> Outcome {
        let Phase::Login { login, .. } = &mut self.phase else { return Outcome::Unexpected };
        let mechanism = login.mechanism();
        // SCRAM looks the credential up at the first message, and the client chooses when to send the last.
        let is_revoked = |done: &Authenticated| {
            revocation(users.view, &users.listener.name, mechanism, &done.user, done.token_id.as_deref())
                .is_some()
        };
        let step = match &self.identity {
            Some(before) if before.mechanism != mechanism => Err(None),
            _ => match login.step(message, users, &users.view.node.secret) {
                Step::Continue(message) => return Outcome::Continue(message),
                Step::Done(done) if is_revoked(&done) => Err(self.error_message(Failure::Generic, mechanism)),
                Step::Done(done) => self.checked(done).map_err(Some),
                Step::Failed(failure) => Err(self.error_message(failure, mechanism)),
            },
        };
        match step {
            Ok(done) => self.open(mechanism, done, users.listener, users.now.mono),
            Err(text) => {
                self.phase = Phase::Failed;
                Outcome::Failed(text)
            }
        }
    }

    /// True once the client has logged in.
    pub(crate) const fn is_open(&self) -> bool {
        self.identity.is_some()
    }

    /// True if the connection is about to be closed.
    pub(crate) const fn has_failed(&self) -> bool {
        matches!(self.phase, Phase::Failed)
    }

    /// A client that logs in again remains the same user.
    fn checked(&self, done: Authenticated) -> Result<Authenticated, String> {
        match &self.identity {
            Some(Identity { principal, .. }) if *principal.name != *done.user => Err(format!(
                "Cannot change principals during re-authentication from {}.{}: User.{}",
                principal.kind, principal.name, done.user
            )),
            _ => Ok(done),
        }
    }

    fn open(
        &mut self,
        mechanism: Mechanism,
        done: Authenticated,
        listener: &SaslListener,
        now: Instant,
    ) -> Outcome {
        let Authenticated { user, message, lifetime, token_id, groups } = done;
        let limits = [lifetime, listener.sessions_max.get(&mechanism).copied()];
        let lifetime = limits.into_iter().flatten().min();
        let has_token = token_id.is_some();
        let principal = Principal { has_token, ..Principal::with_groups(user, groups) };
        let expires = lifetime.map(|lifetime| now + lifetime);
        self.identity = Some(Identity { mechanism, principal: principal.clone(), expires, token_id });
        self.phase = Phase::Open;
        Outcome::Done { principal, message, lifetime }
    }

    /// The error message for the client. It is the same as Kafka's.
    fn error_message(&self, failure: Failure, mechanism: Mechanism) -> Option<String> {
        match failure {
            Failure::Silent => None,
            Failure::Specific(text) => Some(text.into_owned()),
            Failure::Generic => {
                let what = if self.identity.is_some() { "re-authentication" } else { "authentication" };
                let name = mechanism.name();
                Some(format!(
                    "Authentication failed during {what} due to invalid credentials with SASL mechanism {name}"
                ))
            }
        }
    }
}

#[cfg(test)]
mod tests;
