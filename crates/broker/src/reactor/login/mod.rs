//! Logins: the messages of SASL, and the responses to failed logins, which are delayed so that guessing takes time.

pub(crate) mod sasl;

use super::Reactor;
use super::connection::Connection;
use crate::node::refusals::Joiner;
use crate::node::request::{ConnId, EncodedFrame, RawRequest, Token};
use crate::owner::effects::{Effects, Level};
use crate::security::caller::Caller;
use crate::security::failed_logins::Turn;
use crate::session::{Directory, Handshake, Outcome, Session};
use auth::sasl::Mechanism;
use base::{Instant, Now};
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use wire::ApiKey;

/// The logins of a reactor.
#[derive(Debug, Default)]
pub(super) struct Logins {
    /// How many have begun: each needs a nonce of its own.
    begun: u64,
    /// Responses to failed logins and when they are due, in this order. At most one per connection.
    failed: VecDeque<(Instant, Token, EncodedFrame)>,
    /// Messages with passwords that cannot be checked yet, by the time and a number. At most one per connection.
    delayed: BTreeMap<(Instant, u64), DelayedLogin>,
}

/// A message with a password that is checked later, because earlier logins of the client have failed.
#[derive(Debug)]
pub(crate) enum DelayedLogin {
    /// A request.
    Request(RawRequest),
    /// A frame of its own.
    Bare(Token, Bytes),
}

impl Logins {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let failed = self.failed.front().map(|(at, ..)| *at);
        let delayed = self.delayed.first_key_value().map(|((at, _), _)| *at);
        failed.into_iter().chain(delayed).min()
    }
}

impl Reactor {
    /// A client has connected. The name in its certificate is its user, until it logs in as another.
    pub(super) fn connected(
        &mut self,
        conn: ConnId,
        mut caller: Caller,
        subject: Option<&str>,
        fx: &mut Effects,
    ) {
        let config = &self.view.node.config;
        let tls = config.listeners.tls.get(&*caller.listener);
        if let (Some(subject), Some(tls)) = (subject, tls) {
            let Some(user) = tls.principal_rules.user(subject) else {
                let text =
                    format!("{caller} is refused: no rule of ssl.principal.mapping.rules matches {subject}");
                self.note_rejected(caller.host, &caller.listener, &text, self.now);
                fx.log(Level::Warn, text);
                fx.close.push(conn);
                return;
            };
            caller.principal.name = user.into();
        }
        let has_to_log_in = config.sasl.listener(&caller.listener).is_some();
        let counted = self.shared.connected.count(&caller);
        let mut connection = Connection::new(caller);
        connection.counted = Some(counted);
        connection.session = has_to_log_in.then(Session::new);
        self.connections.insert(conn, connection);
    }

    /// The client of a connection chooses a mechanism. Also returns those that are enabled.
    pub(crate) fn choose_mechanism(
        &mut self,
        conn: ConnId,
        chosen: (i16, &str),
    ) -> (Handshake, Vec<Mechanism>) {
        let outcome = self.handshake(conn, chosen);
        let uses_sasl = self.connections.get(&conn).is_some_and(|connection| connection.session.is_some());
        match outcome.0 {
            Handshake::Accepted => {}
            Handshake::Refused => {
                self.note_failed_login(conn, "its SASL mechanism is not enabled on the controller listener")
            }
            Handshake::Unexpected if uses_sasl => {
                self.note_failed_login(conn, "its SASL handshake is out of sequence")
            }
            Handshake::Unexpected => {
                self.note_failed_login(conn, "it uses SASL, but the controller listener does not")
            }
        }
        outcome
    }

    fn handshake(&mut self, conn: ConnId, chosen: (i16, &str)) -> (Handshake, Vec<Mechanism>) {
        let view = self.view.clone();
        let Some(connection) = self.connections.get_mut(&conn) else {
            return (Handshake::Unexpected, vec![]);
        };
        let listener = view.node.config.sasl.listener(&connection.caller().listener);
        let (Some(listener), Some(session)) = (listener, &mut connection.session) else {
            return (Handshake::Unexpected, vec![]);
        };
        self.logins.begun += 1;
        let nonce = view.node.secret.nonce((u64::from(self.id) << 48) | self.logins.begun);
        match session.handshake(chosen, listener, nonce) {
            Handshake::Unexpected => (Handshake::Unexpected, vec![]),
            other @ (Handshake::Accepted | Handshake::Refused) => (other, listener.mechanisms.clone()),
        }
    }

    /// Finds out when the password in a message can be checked. If that is not now, the message is kept, or the client is
    /// disconnected because too many wait. The result says whether it is so.
    pub(crate) fn delay_login(
        &mut self,
        conn: ConnId,
        message: &[u8],
        now: Now,
        fx: &mut Effects,
        delayed: impl FnOnce() -> DelayedLogin,
    ) -> bool {
        let Some(connection) = self.connections.get(&conn) else { return false };
        let user = connection.session.as_ref().and_then(|session| session.user_to_check(message));
        let Some(user) = user else { return false };
        match self.shared.failed_logins.next_turn((connection.caller().host, user), now.mono) {
            Turn::Now => return false,
            Turn::Later(at) => {
                self.logins.begun += 1;
                self.logins.delayed.insert((at, self.logins.begun), delayed());
            }
            Turn::Never => {
                self.connections.remove(&conn);
                fx.close.push(conn);
            }
        }
        self.shared.counters.delayed_logins.fetch_add(1, Ordering::Relaxed);
        true
    }

    /// Handles a message of a login. After a successful one, the requests of the connection are those of the user.
    pub(crate) fn authenticate(
        &mut self,
        conn: ConnId,
        message: &[u8],
        now: Now,
        fx: &mut Effects,
    ) -> Outcome {
        let view = self.view.clone();
        let Some(connection) = self.connections.get_mut(&conn) else { return Outcome::Unexpected };
        let listener = view.node.config.sasl.listener(&connection.caller().listener);
        let (Some(listener), Some(session)) = (listener, &mut connection.session) else {
            return Outcome::Unexpected;
        };
        let directory = Directory {
            listener,
            view: &view,
            token_credentials: &self.shared.token_credentials,
            now,
            refusal: RefCell::default(),
        };
        let user = session.user_to_check(message).map(str::to_owned);
        let outcome = session.authenticate(message, &directory);
        let refusal = directory.refusal.take();
        if let Some(reason) = &refusal {
            fx.log(Level::Info, format!("Authentication of {} failed: {reason}", connection.caller()));
        }
        if let Some(user) = user {
            let client = (connection.caller().host, user.as_str());
            let pause = view.node.config.sasl.failure_delay;
            match &outcome {
                Outcome::Done { .. } => self.shared.failed_logins.succeeded(client),
                Outcome::Failed(_) => self.shared.failed_logins.failed(client, pause, now.mono),
                Outcome::Continue(_) | Outcome::Unexpected => {}
            }
        }
        match &outcome {
            Outcome::Done { principal, .. } => {
                connection.change_caller(|caller| caller.principal = principal.clone());
            }
            Outcome::Failed(_) if refusal.is_some() => {}
            Outcome::Failed(reason) => {
                let reason = reason
                    .as_deref()
                    .unwrap_or("the principal differs from that of the first authentication");
                fx.log(Level::Info, format!("Authentication of {} failed: {reason}", connection.caller()));
            }
            Outcome::Continue(_) | Outcome::Unexpected => {}
        }
        if matches!(outcome, Outcome::Failed(_)) {
            self.note_failed_login(conn, "its SASL login has failed");
            // Clients do not retry a failed login.
            self.disconnect_if_early(conn, fx);
        }
        outcome
    }

    /// As [`Reactor::note_rejected`], for an established connection.
    pub fn note_failed_login(&self, conn: ConnId, why: &str) {
        if let Some(caller) = self.connections.get(&conn).map(Connection::caller) {
            self.note_rejected(caller.host, &caller.listener, why, self.now);
        }
    }

    /// A peer has failed to authenticate. On a controller listener, that is a finding.
    pub fn note_rejected(&self, host: IpAddr, listener: &str, why: &str, now: Instant) {
        if self.view.node.config.listeners.is_controller_listener(listener) {
            self.shared.refusals.note_joiner(Joiner::At(host), why, now);
        }
    }

    /// Handles a message that is a frame of its own, without a header. So is the response; a failure has none.
    pub(super) fn bare_message(&mut self, now: Now, conn: ConnId, frame: &Bytes, fx: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        let slot = connection.open_slot(ApiKey::SaslAuthenticate.code(), now.mono);
        let token = Token { reactor: self.id, conn, slot };
        let again = || DelayedLogin::Bare(token, frame.clone());
        if !self.delay_login(conn, frame, now, fx, again) {
            self.answer_bare_message(now, token, frame, fx);
        }
    }

    fn answer_bare_message(&mut self, now: Now, token: Token, frame: &[u8], fx: &mut Effects) {
        let reply = match self.authenticate(token.conn, frame, now, fx) {
            Outcome::Continue(message) | Outcome::Done { message, .. } => framed(&message),
            Outcome::Failed(_) | Outcome::Unexpected => EncodedFrame::default(),
        };
        self.answer_login(token, reply, now, fx);
    }

    /// Sends a response of a login: after a delay if the login has failed, and then closes the connection.
    pub(crate) fn answer_login(&mut self, token: Token, reply: EncodedFrame, now: Now, fx: &mut Effects) {
        let session = self.connections.get(&token.conn).and_then(|connection| connection.session.as_ref());
        if !session.is_some_and(|session| session.has_failed()) {
            return self.complete(token, reply, fx);
        }
        let due = now.mono + self.view.node.config.sasl.failure_delay;
        self.logins.failed.push_back((due, token, reply));
    }

    /// Checks the passwords whose time has come, and answers failed logins.
    pub(super) fn expire_logins(&mut self, now: Now, fx: &mut Effects) {
        while let Some(entry) = self.logins.delayed.first_entry()
            && entry.key().0 <= now.mono
        {
            match entry.remove() {
                DelayedLogin::Request(raw) => {
                    if let Err(malformed) = sasl::authenticate(self, &raw, now, fx) {
                        self.refuse(
                            raw.token.conn,
                            &format!("the authentication cannot be answered: {malformed:?}"),
                            fx,
                        );
                    }
                }
                DelayedLogin::Bare(token, frame) => self.answer_bare_message(now, token, &frame, fx),
            }
        }
        while self.logins.failed.front().is_some_and(|(due, ..)| *due <= now.mono)
            && let Some((_, token, reply)) = self.logins.failed.pop_front()
        {
            self.complete(token, reply, fx);
            if self.connections.remove(&token.conn).is_some() {
                fx.close.push(token.conn);
            }
        }
    }
}

fn framed(message: &[u8]) -> EncodedFrame {
    let size = u32::try_from(message.len()).unwrap_or(u32::MAX);
    EncodedFrame::bytes(Bytes::from([&size.to_be_bytes()[..], message].concat()))
}

#[cfg(test)]
mod tests;
