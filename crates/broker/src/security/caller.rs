//! The client that a request comes from: what is known about it, and how another node forwards it.

use base::BrokerId;
use bytes::Bytes;
use core::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use wire::envelope::EnvelopeRequest;
use wire::principal::DefaultPrincipalData;
use wire::stored::{versioned_from_bytes, versioned_to_bytes};
use wire::{EncodeError, ErrorCode, RequestHead, Str};

/// The client of a connection. All requests of the connection share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The authenticated user.
    pub principal: Principal,
    /// The client's address.
    pub host: IpAddr,
    /// The client's port, or zero if another node has forwarded the request.
    pub port: u16,
    /// The name of the listener that the client connected to.
    pub listener: Arc<str>,
    /// The client's `client.id`.
    pub client_id: Option<Str>,
    /// The client library, once ApiVersions has named it.
    pub software: Option<Software>,
    /// The id of the node, if the client is a node of this cluster.
    pub node: Option<BrokerId>,
    /// The peer that has sent or forwarded the request, if it may only replicate. Anything else needs its permissions too.
    pub replicator: Option<Arc<Self>>,
}

/// A user or another kind of principal, such as `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The type, usually `User`.
    pub kind: Str,
    /// The name.
    pub name: Str,
    /// True for a client that authenticated by a delegation token.
    pub has_token: bool,
    /// The groups that its token from an issuer names. Few clients have any.
    pub groups: Option<Arc<[Str]>>,
}

/// Name and version of a client library (KIP-511).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Software {
    /// For example `librdkafka`.
    pub name: Str,
    /// For example `2.16.0`.
    pub version: Str,
}

/// The client id of nodes that copy records from other clusters.
pub(crate) const COPIER: &str = "ottla-mirrors";
/// Begins the listener of SQL workers, which the name of their job follows. No configured listener has a colon.
const WORKER_LISTENER: &str = "SQL:";
/// The type of principals that are nodes. Clients have others.
const NODE_KIND: &str = "Node";
/// The type of principals that have only the permissions of everybody.
const UNVERIFIED_KIND: &str = "Unverified";

/// Whether the clients of a listener reach brokers through the gateway of their node.
pub(crate) fn is_of_workers(listener: &str) -> bool {
    listener.starts_with(WORKER_LISTENER)
}

impl Principal {
    /// The principal of a client that did not have to authenticate.
    pub const ANONYMOUS: Self = Self {
        kind: Str::from_static("User"),
        name: Str::from_static("ANONYMOUS"),
        has_token: false,
        groups: None,
    };

    /// A user without groups.
    #[must_use]
    pub fn user(name: impl Into<Str>) -> Self {
        Self { name: name.into(), ..Self::ANONYMOUS }
    }

    /// A user whose token names groups.
    #[must_use]
    pub fn with_groups(name: impl Into<Str>, groups: Vec<String>) -> Self {
        let groups: Vec<Str> = groups.into_iter().map(Str::from).collect();
        Self { groups: (!groups.is_empty()).then(|| groups.into()), ..Self::user(name) }
    }

    /// Its groups.
    #[must_use]
    pub fn groups(&self) -> &[Str] {
        self.groups.as_deref().unwrap_or_default()
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

/// As the log names a client.
impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.host)?;
        match &self.software {
            Some(Software { name, version }) => write!(f, " ({name} {version})"),
            None => Ok(()),
        }
    }
}

impl Caller {
    /// A client that has just connected.
    pub(crate) fn new(host: IpAddr, listener: Arc<str>) -> Self {
        Self {
            principal: Principal::ANONYMOUS,
            // A socket for both families shows IPv4 addresses as IPv6 ones.
            host: host.to_canonical(),
            port: 0,
            listener,
            client_id: None,
            software: None,
            node: None,
            replicator: None,
        }
    }

    /// A node that asks for itself. It may do everything, here and at other nodes.
    #[must_use]
    pub fn of_node(id: BrokerId) -> Self {
        let principal = Principal { kind: NODE_KIND.into(), ..Principal::user(id.to_string()) };
        Self { principal, node: Some(id), ..Self::new(IpAddr::V4(Ipv4Addr::LOCALHOST), "".into()) }
    }

    /// The same for what a node copies from other clusters. By the client id it is known that the records have offsets already.
    #[must_use]
    pub fn of_copier(id: BrokerId) -> Self {
        Self { client_id: Some(Str::from_static(COPIER)), ..Self::of_node(id) }
    }

    /// The SQL worker that runs a job, or a query, with the permissions of a client.
    #[must_use]
    pub fn of_worker(principal: Principal, host: IpAddr, job: Option<&str>) -> Self {
        Self { principal, ..Self::new(host, format!("{WORKER_LISTENER}{}", job.unwrap_or_default()).into()) }
    }

    /// What ACLs are compared with.
    pub(crate) fn subject(&self) -> cluster::acl::Subject<'_> {
        let Self { principal, host, .. } = self;
        cluster::acl::Subject {
            kind: &principal.kind,
            name: &principal.name,
            host: *host,
            groups: principal.groups(),
        }
    }

    /// The job whose worker this is.
    pub(crate) fn job(&self) -> Option<&str> {
        self.listener.strip_prefix(WORKER_LISTENER).filter(|job| !job.is_empty())
    }

    /// Whether a request with this client id comes from a mirror link of this cluster.
    pub(crate) fn is_copier(&self, client_id: Option<&str>) -> bool {
        self.node.is_some() && client_id == Some(COPIER)
    }

    /// Puts a request into an envelope that names its client (KIP-590).
    pub(crate) fn envelop(&self, head: &RequestHead, body: &[u8]) -> Result<EnvelopeRequest, EncodeError> {
        self.envelop_frame(wire::frame::join_request(head, body)?)
    }

    /// The same for a request with its header.
    pub(crate) fn envelop_frame(&self, request_data: Bytes) -> Result<EnvelopeRequest, EncodeError> {
        let Principal { kind, name, has_token, .. } = self.principal.clone();
        let principal = DefaultPrincipalData {
            // The next node cannot apply the limits of a replicator, so it must not rely on a principal that one has named.
            r#type: if self.replicator.is_some() { UNVERIFIED_KIND.into() } else { kind },
            name,
            token_authenticated: has_token,
            token_groups: if self.replicator.is_some() {
                Vec::new()
            } else {
                self.principal.groups().to_vec()
            },
            listener: Str::from(&*self.listener),
            ..DefaultPrincipalData::default()
        };
        Ok(EnvelopeRequest {
            request_data,
            request_principal: Some(versioned_to_bytes(&principal, 0)?),
            client_host_address: match self.host {
                IpAddr::V4(host) => host.octets().to_vec().into(),
                IpAddr::V6(host) => host.octets().to_vec().into(),
            },
            ..EnvelopeRequest::default()
        })
    }

    /// The client whose request `self`, a node, forwards in an envelope.
    pub(crate) fn behind(&self, envelope: &EnvelopeRequest) -> Result<Self, ErrorCode> {
        let address = &*envelope.client_host_address;
        if envelope.request_principal.as_ref().is_none_or(|principal| principal.is_empty()) {
            return self.behind_earlier_node(address);
        }
        let v4 = <[u8; 4]>::try_from(address).map(IpAddr::from);
        let host = v4.or_else(|_| <[u8; 16]>::try_from(address).map(IpAddr::from));
        let host = host.map_err(|_| ErrorCode::InvalidRequest)?;
        let principal = envelope.request_principal.clone().unwrap_or_default();
        let principal: DefaultPrincipalData =
            versioned_from_bytes(principal).map_err(|_| ErrorCode::PrincipalDeserializationFailure)?;
        let DefaultPrincipalData { r#type, name, token_authenticated, token_groups, listener, .. } =
            principal;
        let groups: Vec<Str> = token_groups.iter().map(Str::detached).collect();
        let principal = Principal {
            kind: r#type.detached(),
            name: name.detached(),
            has_token: token_authenticated,
            groups: (!groups.is_empty()).then(|| groups.into()),
        };
        let node = if &*principal.kind == NODE_KIND { self.node } else { None };
        let listener = if listener.is_empty() { self.listener.clone() } else { listener.as_str().into() };
        Ok(Self { principal, node, replicator: self.replicator.clone(), ..Self::new(host, listener) })
    }

    /// A node of version 0.1 names no principal, since all of its clients are anonymous, and writes the address as text.
    fn behind_earlier_node(&self, address: &[u8]) -> Result<Self, ErrorCode> {
        let host = core::str::from_utf8(address).ok().and_then(|text| text.parse().ok());
        let host = host.ok_or(ErrorCode::InvalidRequest)?;
        Ok(Self { replicator: self.replicator.clone(), ..Self::new(host, self.listener.clone()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv6Addr;

    const HEAD: RequestHead = RequestHead { api_key: 19, version: 7, correlation_id: 1, client_id: None };

    fn caller(host: IpAddr) -> Caller {
        let principal =
            Principal { has_token: true, ..Principal::with_groups("alice", vec!["analysts".into()]) };
        Caller { principal, ..Caller::new(host, "PLAINTEXT".into()) }
    }

    #[test]
    fn an_envelope_encodes_the_principal_as_kafka_does() {
        let mut caller = caller(Ipv4Addr::new(10, 0, 0, 7).into());
        (caller.principal.groups, caller.listener) = (None, "".into());
        let envelope = caller.envelop(&HEAD, b"").unwrap();
        assert_eq!(envelope.client_host_address[..], [10, 0, 0, 7]);
        // Version, compact strings with their lengths plus one, the flag, no tagged fields.
        assert_eq!(envelope.request_principal.unwrap()[..], *b"\0\0\x05User\x06alice\x01\0");
    }

    #[test]
    fn an_envelope_preserves_the_client() {
        let node =
            Caller { node: Some(BrokerId(2)), ..Caller::new(Ipv4Addr::LOCALHOST.into(), "PEERS".into()) };
        for host in [Ipv4Addr::new(10, 0, 0, 7).into(), Ipv6Addr::LOCALHOST.into()] {
            let client = caller(host);
            let behind = node.behind(&client.envelop(&HEAD, b"").unwrap()).unwrap();
            assert_eq!(behind, client);
        }
    }

    #[test]
    fn an_envelope_of_a_node_itself_has_its_rights() {
        let peer =
            Caller { node: Some(BrokerId(2)), ..Caller::new(Ipv4Addr::LOCALHOST.into(), "PEERS".into()) };
        let node = Caller::of_node(BrokerId(2));
        assert_eq!(peer.behind(&node.envelop(&HEAD, b"").unwrap()).unwrap().node, Some(BrokerId(2)));
        assert_eq!(peer.behind(&peer.envelop(&HEAD, b"").unwrap()).unwrap().node, None);
    }

    #[test]
    fn an_envelope_without_a_readable_client_is_refused() {
        let node = Caller::new(Ipv4Addr::LOCALHOST.into(), "PEERS".into());
        let whole = node.envelop(&HEAD, b"").unwrap();
        let garbled = EnvelopeRequest { request_principal: Some(b"\0\0"[..].into()), ..whole.clone() };
        assert_eq!(node.behind(&garbled), Err(ErrorCode::PrincipalDeserializationFailure));
        let nowhere = EnvelopeRequest { client_host_address: b"10.0.0.7"[..].into(), ..whole.clone() };
        assert_eq!(node.behind(&nowhere), Err(ErrorCode::InvalidRequest));
        let neither = EnvelopeRequest { request_principal: None, ..whole };
        assert_eq!(node.behind(&neither), Err(ErrorCode::InvalidRequest));
    }

    #[test]
    fn an_envelope_of_an_earlier_version_comes_from_an_anonymous_client() {
        let node = Caller::new(Ipv4Addr::LOCALHOST.into(), "PEERS".into());
        let envelope =
            EnvelopeRequest { client_host_address: b"10.0.0.7"[..].into(), ..EnvelopeRequest::default() };
        let expected = Caller::new(Ipv4Addr::new(10, 0, 0, 7).into(), "PEERS".into());
        assert_eq!(node.behind(&envelope), Ok(expected));
    }
}
