//! The connections that other nodes open to one that belongs to no cluster yet: their login, their hello, and messages of forming.

use crate::api;
use crate::boot::Boot;
use crate::node::request::{ConnId, EncodedFrame};
use crate::owner::effects::{Effects, Input};
use crate::peer::forming_from_wire;
use crate::security::logins::NodeLogins;
use auth::sasl::scram::{Credential, ScramMechanism};
use auth::sasl::{
    Bearer, Delegation, Kerberos as _, Login, Mechanism, NoKerberos, PasswordDigest, Refusal,
    SecurityContext, Step, Users,
};
use auth::{NodeSecret, Secret};
use base::{BrokerId, Instant, Span};
use bytes::Bytes;
use cluster::config::{NodeIdentities, Route, SaslListener};
use quorum::forming::{Founder, Message};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use wire::peer_form::PeerFormRequest;
use wire::peer_hello::{PeerHelloRequest, PeerHelloResponse};
use wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use wire::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use wire::{ApiKey, ErrorCode, Reader, RequestHead};

/// After a failed login, no password from the same address is checked for this long.
const FAILURE_PAUSE: Span = Span::from_millis(200);

/// The open connections.
#[derive(Debug)]
pub(super) struct Callers {
    own: Founder,
    cluster_name: Option<String>,
    identities: NodeIdentities,
    /// The users of the listener, if it demands a login.
    users: Option<FileUsers>,
    secret: NodeSecret,
    open: BTreeMap<ConnId, (IpAddr, Phase)>,
    /// Until when logins from an address are turned away. Entries last for one pause.
    paused: BTreeMap<IpAddr, Instant>,
    logins_begun: u64,
}

#[derive(Debug)]
enum Phase {
    Handshake,
    Login(Box<Login>),
    Hello,
    Node(BrokerId),
}

/// The users that a node has without metadata.
#[derive(Debug)]
struct FileUsers {
    listener: SaslListener,
    logins: Arc<NodeLogins>,
}

/// A connection is to be closed, with a reason if that is worth a line in the log.
struct Closed(Option<String>);

impl Callers {
    pub(super) fn new(boot: &Boot, own: Founder, logins: Arc<NodeLogins>) -> Self {
        let listener = boot.config.sasl.listener(&boot.config.peers.own.listener).cloned();
        Self {
            own,
            cluster_name: boot.config.cluster_id.clone(),
            identities: boot.config.node_identities(Route::Own),
            users: listener.map(|listener| FileUsers { listener, logins }),
            secret: boot.secret.clone(),
            open: BTreeMap::new(),
            paused: BTreeMap::new(),
            logins_begun: 0,
        }
    }

    /// Returns a message of forming with its sender. The error says why a connection was refused.
    pub(super) fn handle(
        &mut self,
        now: Instant,
        input: Input,
        fx: &mut Effects,
    ) -> Result<Option<(BrokerId, Message)>, String> {
        let (conn, outcome) = match input {
            Input::Connected { conn, peer, subject, .. } => {
                self.open.insert(
                    conn,
                    (peer.ip(), if self.users.is_some() { Phase::Handshake } else { Phase::Hello }),
                );
                (
                    conn,
                    self.identities
                        .check_subject(subject.as_deref())
                        .map(|()| None)
                        .map_err(|why| Closed(Some(why))),
                )
            }
            Input::Frame { conn, frame } => (conn, self.frame(now, conn, frame, fx)),
            Input::Closed { conn } => {
                self.open.remove(&conn);
                return Ok(None);
            }
            Input::LinkUp { .. }
            | Input::LinkFrame { .. }
            | Input::LinkDown { .. }
            | Input::Tick
            | Input::Mail(_)
            | Input::JobDone(_) => return Ok(None),
        };
        outcome.or_else(|Closed(reason)| {
            self.open.remove(&conn);
            fx.close.push(conn);
            reason.map_or(Ok(None), Err)
        })
    }

    /// Requests that only members handle close the connection.
    fn frame(
        &mut self,
        now: Instant,
        conn: ConnId,
        frame: Bytes,
        fx: &mut Effects,
    ) -> Result<Option<(BrokerId, Message)>, Closed> {
        let Some((ip, phase)) = self.open.remove(&conn) else { return Ok(None) };
        let mut body = Reader::new(frame);
        let head = RequestHead::decode(&mut body).map_err(|_| Closed(None))?;
        let key = ApiKey::try_from(head.api_key).map_err(|_| Closed(None))?;
        let mut reply = Reply { conn, key, head: &head, fx };
        let (phase, message) = match (key, phase) {
            (ApiKey::SaslHandshake, Phase::Handshake) if head.version == 1 => {
                (self.handshake(&reply.request(&mut body)?, &mut reply)?, None)
            }
            (ApiKey::SaslAuthenticate, Phase::Login(login)) if head.version <= 1 => {
                (self.authenticate((now, ip), login, &reply.request(&mut body)?, &mut reply)?, None)
            }
            (ApiKey::PeerHello, Phase::Hello | Phase::Node(_)) => {
                (self.hello(&reply.request(&mut body)?, &mut reply)?, None)
            }
            (ApiKey::PeerForm, Phase::Node(from)) => {
                let message =
                    forming_from_wire(reply.request::<PeerFormRequest>(&mut body)?).ok_or(Closed(None))?;
                (Phase::Node(from), Some((from, message)))
            }
            _ => return Err(Closed(None)),
        };
        self.open.insert(conn, (ip, phase));
        Ok(message)
    }

    fn handshake(&mut self, request: &SaslHandshakeRequest, reply: &mut Reply<'_>) -> Result<Phase, Closed> {
        let enabled = self.users.as_ref().map_or(&[][..], |users| &users.listener.mechanisms);
        let chosen = Mechanism::from_name(&request.mechanism).filter(|chosen| enabled.contains(chosen));
        let code = if chosen.is_some() { ErrorCode::None } else { ErrorCode::UnsupportedSaslMechanism };
        let mechanisms = enabled.iter().map(|mechanism| mechanism.name().into()).collect();
        reply.send(&SaslHandshakeResponse { error_code: code.code(), mechanisms })?;
        self.logins_begun += 1;
        // Reactors and links use other numbers.
        let nonce = self.secret.nonce(self.logins_begun | 1 << 62);
        Ok(chosen.map_or(Phase::Handshake, |chosen| Phase::Login(Box::new(Login::new(chosen, nonce)))))
    }

    fn authenticate(
        &mut self,
        (now, ip): (Instant, IpAddr),
        mut login: Box<Login>,
        request: &SaslAuthenticateRequest,
        reply: &mut Reply<'_>,
    ) -> Result<Phase, Closed> {
        self.paused.retain(|_, until| *until > now);
        let users = self.users.as_ref().filter(|_| !self.paused.contains_key(&ip)).ok_or(Closed(None))?;
        let (phase, code, message) = match login.step(&request.auth_bytes, users, &self.secret) {
            Step::Continue(message) => (Phase::Login(login), ErrorCode::None, message),
            Step::Done(done) => {
                self.identities.check_user(&done.user).map_err(|why| Closed(Some(why)))?;
                (Phase::Hello, ErrorCode::None, done.message)
            }
            Step::Failed(_) => {
                self.paused.insert(ip, now + FAILURE_PAUSE);
                (Phase::Handshake, ErrorCode::SaslAuthenticationFailed, Vec::new())
            }
        };
        reply.send(&SaslAuthenticateResponse {
            error_code: code.code(),
            auth_bytes: message.into(),
            ..SaslAuthenticateResponse::default()
        })?;
        Ok(phase)
    }

    fn hello(&self, request: &PeerHelloRequest, reply: &mut Reply<'_>) -> Result<Phase, Closed> {
        reply.send(&PeerHelloResponse {
            node_id: self.own.node.0,
            directory_id: self.own.directory,
            level: cluster::LEVEL_17,
            apis: api::api_versions_for_nodes(),
            cluster_name: self.cluster_name.clone().map(Into::into),
            ..PeerHelloResponse::default()
        })?;
        Ok(Phase::Node(BrokerId(request.node_id)))
    }
}

/// Where the response to a request goes.
struct Reply<'a> {
    conn: ConnId,
    key: ApiKey,
    head: &'a RequestHead,
    fx: &'a mut Effects,
}

impl Reply<'_> {
    fn request<R: wire::Message>(&self, body: &mut Reader) -> Result<R, Closed> {
        R::decode(body, self.head.version).map_err(|_| Closed(None))
    }

    fn send(&mut self, response: &impl wire::Message) -> Result<(), Closed> {
        let encoded = wire::encode_response(self.key, self.head.version, self.head.correlation_id, response);
        self.fx.responses.push((self.conn, EncodedFrame::bytes(encoded.map_err(|_| Closed(None))?.bytes)));
        Ok(())
    }
}

impl Users for FileUsers {
    fn password(&self, name: &str) -> Option<PasswordDigest> {
        self.listener.passwords.get(name).copied()
    }

    fn credential(&self, mechanism: ScramMechanism, name: &str) -> Option<Arc<Credential>> {
        Some(self.logins.credential(&self.listener.name, mechanism, name)?.credential.clone())
    }

    fn some_credentials(&self, _: ScramMechanism) -> Vec<&Credential> {
        Vec::new()
    }

    fn cluster_secret(&self) -> Option<Secret> {
        None
    }

    fn delegation(&self, _: ScramMechanism, _: &str) -> Option<Delegation> {
        None
    }

    fn token(&self, _: &str) -> Result<Bearer, Refusal> {
        Err(Refusal::NotYet("the node belongs to no cluster yet".to_owned()))
    }

    fn kerberos(&self) -> Result<Box<dyn SecurityContext>, Refusal> {
        NoKerberos.accept(&self.listener.name)
    }

    fn kerberos_user(&self, _: &str) -> Option<String> {
        None
    }

    fn note(&self, _: &Refusal) {}
}
