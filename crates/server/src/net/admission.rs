//! Limits for connections: the number in all, the number by address, and the rate of new ones.
//!
//! Beyond a limit, a small reserve admits other nodes and the command line, so that a full node still replicates and
//! can be administered. Any other client is closed at its first request.

use super::client_sockets::ClientSockets;
use super::unauthenticated::Unauthenticated;
use broker::loggers::NETWORK;
use broker::{Limit, LimitUse};
use bytes::Bytes;
use cluster::config::ConnectionLimits;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Instant;
use wire::{ApiKey, Reader, RequestHead};

/// How many handshakes the listener for nodes has at a time: at least, and at most. Any host that reaches it can begin one.
const NODE_HANDSHAKES: (u32, u32) = (32, 1_000);
/// The same for the connections in the reserve.
const RESERVE: (u32, u32) = (16, 256);

/// Counts connections.
#[derive(Debug)]
pub(crate) struct Admission {
    open: Mutex<Open>,
    /// Connections that the process has descriptors for.
    room: u32,
    pub(crate) clients: Arc<ClientSockets>,
    usage: Arc<LimitUse>,
}

#[derive(Debug, Default)]
struct Open {
    /// Neither counts the reserve.
    all: u32,
    per_ip: HashMap<IpAddr, u32>,
    unauthenticated_clients: Unauthenticated,
    /// Connections to the listener for nodes, until a node has identified itself.
    unauthenticated_nodes: Unauthenticated,
    /// The same for the reserve.
    reserved: Unauthenticated,
}

/// Which bounds a connection is subject to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pool {
    Clients,
    Nodes,
    /// It is beyond this limit, and serves only a node or an administrator.
    Reserve(Limit),
}

impl Open {
    const fn unauthenticated(&mut self, pool: Pool) -> &mut Unauthenticated {
        match pool {
            Pool::Clients => &mut self.unauthenticated_clients,
            Pool::Nodes => &mut self.unauthenticated_nodes,
            Pool::Reserve(_) => &mut self.reserved,
        }
    }

    /// Strangers on the listener for nodes have a bound of their own.
    fn counted(&self) -> u32 {
        self.all - u32::try_from(self.unauthenticated_nodes.len()).unwrap_or(0)
    }
}

/// The right to be connected; given back when it is dropped.
#[derive(Debug)]
pub(crate) struct Admitted {
    admission: Arc<Admission>,
    ip: IpAddr,
    pool: Pool,
    /// It is in the reserve, and has no claim to it so far.
    is_refused: bool,
    /// Until the client has authenticated: its number, and what notifies it when it is replaced.
    unauthenticated: Option<(u64, Arc<Notify>)>,
}

impl Admitted {
    /// Lets the watchdog close the connection, if it is on a listener for clients.
    pub(crate) fn watch(&self, socket: Weak<TcpStream>) {
        if self.pool != Pool::Nodes {
            self.admission.clients.add(socket);
        }
    }

    /// Whether a request may be served. Otherwise the connection has to be closed.
    pub(crate) fn allows(&mut self, frame: &Bytes, is_node: impl FnOnce() -> bool) -> bool {
        self.is_refused = matches!(self.pool, Pool::Reserve(_)) && !is_node() && !may_use_reserve(frame);
        !self.is_refused
    }

    /// Whether it is in the reserve and has sent no request yet.
    pub(crate) const fn is_on_probation(&self) -> bool {
        self.is_refused
    }

    /// The client has logged in, or does not have to. Outside of the pool of clients, that is enough only for a node.
    pub(crate) fn note_logged_in(&mut self, is_node: impl FnOnce() -> bool) {
        if self.unauthenticated.is_some() && (self.pool == Pool::Clients || is_node()) {
            self.note_authenticated();
        }
    }

    fn note_authenticated(&mut self) {
        if let Some((number, _)) = self.unauthenticated.take() {
            self.admission.change(|open| open.unauthenticated(self.pool).remove(number));
        }
    }

    /// Returns when a new connection replaces this one, because its client has not authenticated.
    pub(crate) async fn replaced(&self) {
        match &self.unauthenticated {
            Some((_, replaced)) => replaced.notified().await,
            None => std::future::pending().await,
        }
        if !self.is_refused {
            self.admission.usage.note_connection(Limit::Unauthenticated, self.ip);
        }
    }
}

/// A client id proves nothing, so such a connection carries no records, and newer ones can replace it.
fn may_use_reserve(frame: &Bytes) -> bool {
    let Ok(head) = RequestHead::decode(&mut Reader::new(frame.clone())) else { return false };
    let is_one_of = |keys: [ApiKey; 3]| keys.iter().any(|key| key.code() == head.api_key);
    match head.client_id.as_deref() {
        Some("ottla") => is_one_of([ApiKey::SaslHandshake, ApiKey::SaslAuthenticate, ApiKey::PeerHello]),
        Some("ottla-cli") => !is_one_of([ApiKey::Produce, ApiKey::Fetch, ApiKey::ShareFetch]),
        // The command line sends its SASL requests without a client id.
        None => is_one_of([ApiKey::ApiVersions, ApiKey::SaslHandshake, ApiKey::SaslAuthenticate]),
        Some(_) => false,
    }
}

impl Admission {
    pub(crate) fn new(room: u32, usage: Arc<LimitUse>) -> Arc<Self> {
        Arc::new(Self { open: Mutex::default(), room, clients: Arc::default(), usage })
    }

    /// Admits a connection, or counts and logs its refusal.
    pub(crate) fn admit(
        self: &Arc<Self>,
        ip: IpAddr,
        limits: &ConnectionLimits,
        has_handshake: bool,
    ) -> Result<Admitted, Limit> {
        let admitted = self.change(|open| {
            let pool = self.pool_for(open, ip, limits)?;
            let (max, limit) = match pool {
                // A part of all, so that hosts without credentials cannot take all connections.
                Pool::Clients => ((self.room.min(limits.max) / 2).max(1), Limit::Unauthenticated),
                Pool::Nodes => {
                    ((self.room / 4).clamp(NODE_HANDSHAKES.0, NODE_HANDSHAKES.1), Limit::Unauthenticated)
                }
                Pool::Reserve(limit) => ((self.room / 32).clamp(RESERVE.0, RESERVE.1), limit),
            };
            let is_refused = matches!(pool, Pool::Reserve(_));
            let add = || open.unauthenticated(pool).add(ip, max as usize, Instant::now()).ok_or(limit);
            let unauthenticated = (has_handshake || is_refused).then(add).transpose()?;
            if !is_refused {
                *open.per_ip.entry(ip).or_default() += 1;
                open.all += 1;
            }
            Ok(Admitted { admission: self.clone(), ip, pool, is_refused, unauthenticated })
        });
        admitted.inspect_err(|limit| self.note_refusal(*limit, ip))
    }

    pub(crate) fn note_refusal(&self, limit: Limit, peer: IpAddr) {
        self.usage.note_connection(limit, peer);
        let (name, remedy) = limit.of_connections().unwrap_or_default();
        tracing::warn!(target: NETWORK, %peer, "a connection is refused: {name} is reached. {remedy}");
    }

    fn pool_for(&self, open: &Open, ip: IpAddr, limits: &ConnectionLimits) -> Result<Pool, Limit> {
        // Connections of nodes have no bound, nor a number to spare.
        if limits.max == u32::MAX {
            return Ok(Pool::Nodes);
        }
        // Operators block an address this way.
        if limits.of(ip) == 0 {
            return Err(Limit::ConnectionsPerIp);
        }
        let reached = [
            (open.counted() >= limits.max, Limit::Connections),
            (open.all >= self.room, Limit::OpenFiles),
            (open.per_ip.get(&ip).is_some_and(|count| *count >= limits.of(ip)), Limit::ConnectionsPerIp),
        ];
        Ok(reached
            .into_iter()
            .find(|(is_so, _)| *is_so)
            .map_or(Pool::Clients, |(_, limit)| Pool::Reserve(limit)))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Open) -> T) -> T {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let outcome = change(&mut open);
        self.usage.set_connections(open.counted(), self.room);
        outcome
    }
}

/// The rate of new connections, counted by second.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    second: u64,
    /// Connections of that second.
    count: u32,
}

impl Pace {
    /// How long a new connection has to wait, at a time since the start.
    pub(crate) fn wait(&mut self, now: Duration, per_second_max: u32) -> Duration {
        if now.as_secs() > self.second {
            *self = Self { second: now.as_secs(), count: 0 };
        }
        if self.count >= per_second_max {
            *self = Self { second: self.second + 1, count: 0 };
        }
        self.count += 1;
        Duration::from_secs(self.second).saturating_sub(now)
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.note_authenticated();
        match self.pool {
            Pool::Reserve(limit) if self.is_refused => self.admission.note_refusal(limit, self.ip),
            Pool::Reserve(_) => {}
            Pool::Clients | Pool::Nodes => self.admission.change(|open| {
                open.all -= 1;
                if let Some(count @ 2..) = open.per_ip.remove(&self.ip) {
                    open.per_ip.insert(self.ip, count - 1);
                }
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn bounds_hold_and_are_given_back() {
        let admission = Admission::new(10, Arc::default());
        let limits =
            ConnectionLimits { max: 3, per_ip_max: 1, per_ip: BTreeMap::new(), per_second_max: u32::MAX };
        let admit = |ip| {
            admission.admit(ip, &limits, true).map(|mut admitted| {
                admitted.note_authenticated();
                admitted
            })
        };
        let (far, near) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([127, 0, 0, 1]));
        let first = admit(far).unwrap();
        assert_eq!(admit(far).unwrap().pool, Pool::Reserve(Limit::ConnectionsPerIp));
        let _near = [admit(near).unwrap(), admit(near).unwrap()];
        assert_eq!(admit(near).unwrap().pool, Pool::Reserve(Limit::Connections));
        drop(first);
        assert_eq!(admit(far).unwrap().pool, Pool::Clients);
        assert_eq!(
            [Limit::Connections, Limit::ConnectionsPerIp].map(|it| admission.usage.refusals(it)),
            [1, 1]
        );
    }

    #[test]
    fn the_reserve_carries_no_records_of_clients_and_admits_no_blocked_address() {
        fn frame<R: wire::Request + Default>(client_id: &str) -> Bytes {
            let encoded = wire::encode_request(1, Some(&client_id.into()), *R::VERSIONS.end(), &R::default());
            encoded.unwrap().bytes.slice(wire::frame::SIZE_BYTES..)
        }
        let (admission, blocked) = (Admission::new(10, Arc::default()), IpAddr::from([192, 0, 2, 1]));
        let limits = ConnectionLimits { max: 0, per_ip_max: 0, per_ip: BTreeMap::new(), per_second_max: 9 };
        let admit = || admission.admit(IpAddr::from([127, 0, 0, 1]), &limits, false);
        let (metadata, fetch) =
            (frame::<wire::metadata::MetadataRequest>, frame::<wire::fetch::FetchRequest>);
        let frames = [metadata("ottla-cli"), fetch("ottla-cli"), metadata("ottla"), metadata("app")];
        assert_eq!(frames.map(|it| admit().unwrap().allows(&it, || false)), [true, false, false, false]);
        assert!(admit().unwrap().allows(&fetch("ottla"), || true));
        let login = wire::encode_request(1, None, 1, &wire::sasl_handshake::SaslHandshakeRequest::default());
        assert!(admit().unwrap().allows(&login.unwrap().bytes.slice(wire::frame::SIZE_BYTES..), || false));
        assert_eq!(admission.usage.refusals(Limit::Connections), 3);
        assert_eq!(admission.admit(blocked, &limits, false).unwrap_err(), Limit::ConnectionsPerIp);
        assert_eq!([(); 30].map(|()| admit()).iter().flatten().count(), RESERVE.0 as usize);
    }

    #[test]
    fn a_burst_of_clients_without_a_handshake_gets_all_connections() {
        let limits =
            ConnectionLimits { max: 6, per_ip_max: 6, per_ip: BTreeMap::new(), per_second_max: u32::MAX };
        let burst = |has_handshake| {
            let admission = Admission::new(10, Arc::default());
            let all = [(); 9].map(|()| admission.admit(IpAddr::from([127, 0, 0, 1]), &limits, has_handshake));
            all.iter().flatten().filter(|it| it.pool == Pool::Clients).count()
        };
        assert_eq!((burst(false), burst(true)), (6, 3));
    }

    #[test]
    fn clients_leave_descriptors_to_files_and_nodes() {
        let admission = Admission::new(1, Arc::default());
        let clients = ConnectionLimits {
            max: 10,
            per_ip_max: u32::MAX,
            per_ip: BTreeMap::new(),
            per_second_max: u32::MAX,
        };
        let nodes = ConnectionLimits { max: u32::MAX, ..clients.clone() };
        let ip = IpAddr::from([127, 0, 0, 1]);
        let _first = admission.admit(ip, &clients, true).unwrap();
        assert_eq!(admission.admit(ip, &clients, true).unwrap().pool, Pool::Reserve(Limit::OpenFiles));
        let mut silent: Vec<_> = (0..100).filter_map(|_| admission.admit(ip, &nodes, true).ok()).collect();
        assert_eq!(silent.len(), NODE_HANDSHAKES.0 as usize);
        silent[0].note_logged_in(|| false);
        assert!(admission.admit(ip, &nodes, true).is_err(), "a client is no node");
        silent[0].note_logged_in(|| true);
        assert!(admission.admit(ip, &nodes, true).is_ok());

        let admission = Admission::new(100, Arc::default());
        let _silent: Vec<_> = (0..100).filter_map(|_| admission.admit(ip, &nodes, true).ok()).collect();
        assert_eq!(
            admission.admit(ip, &clients, true).unwrap().pool,
            Pool::Clients,
            "they do not count for max.connections"
        );
    }

    #[test]
    fn connections_per_second_are_limited() {
        let mut pace = Pace::default();
        let late = Duration::from_millis(900);
        assert_eq!([(); 2].map(|()| pace.wait(late, 2)), [Duration::ZERO; 2]);
        assert_eq!(pace.wait(late, 2), Duration::from_millis(100), "the third waits for the next second");
        assert_eq!(pace.wait(Duration::from_millis(950), 2), Duration::from_millis(50), "as its second one");
        assert_eq!(pace.wait(Duration::from_secs(1), 2), Duration::from_secs(1), "which is full by then");
        assert_eq!(pace.wait(Duration::from_secs(9), 2), Duration::ZERO);
    }
}
