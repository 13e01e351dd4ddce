//! Opening sockets, with errors that name the flag to change.

use crate::security::tls_files::ListenerTls;
use cluster::config::{HTTP_LISTENER, HttpConfig, HttpListener, Listener, NodeConfig, Route};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::sync::Arc;

/// A listener that is bound.
#[derive(Debug)]
pub(crate) struct BoundListener {
    pub(crate) name: Arc<str>,
    /// For nodes alone.
    pub(crate) for_nodes: bool,
    /// Whether a connection is served only after a TLS handshake, a login, or the identification of a node.
    pub(crate) has_handshake: bool,
    pub(crate) tls: Option<Arc<ListenerTls>>,
    pub(crate) socket: TcpListener,
    pub(crate) address: SocketAddr,
}

/// What connections of a listener have in common.
#[derive(Clone, Debug)]
pub(crate) struct Accepting {
    pub(crate) name: Arc<str>,
    pub(crate) for_nodes: bool,
    pub(crate) has_handshake: bool,
    pub(crate) tls: Option<Arc<ListenerTls>>,
}

impl BoundListener {
    pub(crate) fn accepting(&self) -> Accepting {
        let Self { name, for_nodes, has_handshake, tls, .. } = self;
        Accepting {
            name: name.clone(),
            for_nodes: *for_nodes,
            has_handshake: *has_handshake,
            tls: tls.clone(),
        }
    }
}

/// An HTTP listener that is bound.
#[derive(Debug)]
pub(crate) struct HttpSocket {
    pub(crate) socket: std::net::TcpListener,
    /// Its host as the settings have it.
    pub(crate) host: String,
    pub(crate) tls: Option<Arc<ListenerTls>>,
    /// How many connections it has at most. Further ones replace old ones.
    pub(crate) connections_max: usize,
}

/// The sockets of a node for HTTP.
#[derive(Debug)]
pub(crate) struct HttpSockets {
    /// For health and metrics.
    pub(crate) main: Vec<HttpSocket>,
    /// For the schema registry.
    pub(crate) schema_registry: Vec<HttpSocket>,
    /// The certificate of those with TLS.
    pub(crate) tls: Option<Arc<ListenerTls>>,
}

impl HttpSockets {
    /// The first address for metrics, and the first one of the schema registry.
    pub(crate) fn addresses(&self) -> (Option<SocketAddr>, Option<SocketAddr>) {
        let first = |sockets: &[HttpSocket]| sockets.first()?.socket.local_addr().ok();
        (first(&self.main), first(&self.schema_registry))
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.main.is_empty() && self.schema_registry.is_empty()
    }
}

/// Binds all listeners of a node.
pub(crate) fn open(node: &NodeConfig) -> Result<Vec<BoundListener>, String> {
    let config = &node.listeners;
    let open = |listener: &Listener| {
        let key = match config.all.as_slice() {
            [_] => "--listen (listeners)".to_owned(),
            _ => format!("listeners ({})", listener.name),
        };
        let is_port_shared = config.all.iter().filter(|other| other.port == listener.port).count() > 1;
        let (socket, address) = bind((&listener.host, listener.port), is_port_shared, &key)?;
        let (name, for_nodes) =
            (listener.name.as_str().into(), config.is_controller_listener(&listener.name));
        let is_for_peers = listener.name == node.peers.own.listener;
        let route = [Route::Own, Route::Broker]
            .into_iter()
            .find(|route| node.peers.connector(*route).listener == listener.name);
        let tls = config.tls.get(&listener.name);
        let tls = tls.map(|tls| {
            ListenerTls::open(&listener.name, tls, route.map(|route| node.node_identities(route)))
        });
        let is_optional = is_for_peers && config.is_tls_optional;
        let tls = tls.transpose()?.map(|tls| Arc::new(tls.with_optional(is_optional)));
        let has_handshake = for_nodes || tls.is_some() || node.sasl.listener(&listener.name).is_some();
        Ok(BoundListener { name, for_nodes, has_handshake, tls, socket, address })
    };
    config.all.iter().map(open).collect()
}

/// Binds the HTTP listeners of a node.
pub(crate) fn open_http(config: &HttpConfig, connections_max: usize) -> Result<HttpSockets, String> {
    let tls = config.tls.as_ref().map(|tls| ListenerTls::open(HTTP_LISTENER, tls, None));
    let tls = tls.transpose()?.map(Arc::new);
    let open = |listeners: &[HttpListener], key: &str| {
        let open = |listener: &HttpListener| {
            let (socket, _) = bind((&listener.host, listener.port), false, key)?;
            let tls = tls.clone().filter(|_| listener.is_tls);
            Ok(HttpSocket { socket, host: listener.host.clone(), tls, connections_max })
        };
        listeners.iter().map(open).collect::<Result<_, String>>()
    };
    let main = open(&config.listeners, "--http (ottla.http.listeners)")?;
    let schema_registry =
        open(&config.schema_registry, "--schema-registry (ottla.schema.registry.listeners)")?;
    Ok(HttpSockets { main, schema_registry, tls })
}

/// Connections that the kernel holds until they are accepted. A client beyond them waits a second, and Rust's default is 128.
const BACKLOG: i32 = 4_096;

/// Binds `host:port`; `flag` is what the operator changes if that fails. A port may be shared by an IPv4 and an IPv6 listener.
#[expect(clippy::wildcard_enum_match_arm, reason = "the system has many errors, these have advice")]
fn bind(
    (host, port): (&str, u16),
    is_port_shared: bool,
    flag: &str,
) -> Result<(TcpListener, SocketAddr), String> {
    let bound = match host.parse::<Ipv6Addr>() {
        _ if host.is_empty() => bind_everywhere(port),
        Ok(Ipv6Addr::UNSPECIFIED) if is_port_shared => bind_ipv6(port, true),
        Ok(_) | Err(_) => {
            let addresses = (host, port)
                .to_socket_addrs()
                .map_err(|error| format!("The host name {host} in {flag} cannot be resolved: {error}"))?;
            TcpListener::bind(addresses.collect::<Vec<_>>().as_slice())
        }
    };
    let host = if host.is_empty() { "0.0.0.0" } else { host };
    let listener = bound.map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => {
            format!("Port {port} on {host} is in use by another program: choose another with {flag}")
        }
        ErrorKind::AddrNotAvailable => format!("{host} is not an address of this machine: change {flag}"),
        ErrorKind::PermissionDenied => {
            format!("Port {port} needs privileges: choose one above 1023 with {flag}")
        }
        _ => format!("Cannot listen on {host}:{port} ({flag}): {error}"),
    })?;
    let address = listener.local_addr().map_err(|error| error.to_string())?;
    rustix::net::listen(&listener, BACKLOG).map_err(|error| error.to_string())?;
    listener.set_nonblocking(true).map_err(|error| error.to_string())?;
    Ok((listener, address))
}

/// As in Java, an empty host stands for both families, where the machine has IPv6.
fn bind_everywhere(port: u16) -> std::io::Result<TcpListener> {
    match bind_ipv6(port, false) {
        Err(error) if !matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied) => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))
        }
        bound => bound,
    }
}

fn bind_ipv6(port: u16, is_only_ipv6: bool) -> std::io::Result<TcpListener> {
    let socket =
        rustix::net::socket_with(AddressFamily::INET6, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_ipv6_v6only(&socket, is_only_ipv6)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    rustix::net::bind(&socket, &SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::advertised;
    use cluster::Endpoint;
    use cluster::config::Overrides;

    fn reported(settings: &[(&str, &str)]) -> Result<Vec<(String, String, bool)>, String> {
        let given: Overrides = settings.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let config = crate::settings::resolve(&given).unwrap();
        advertised::errors(&config).next().map_or(Ok(()), Err)?;
        let listening = open(&config)?;
        let port = |name: &str| listening.iter().find(|open| *open.name == *name).unwrap().address.port();
        let row = |e: Endpoint| (e.listener.clone(), e.host, e.port == port(&e.listener));
        Ok(advertised::endpoints(&config, &listening).into_iter().map(row).collect())
    }

    fn row(name: &str, host: &str, own_port: bool) -> (String, String, bool) {
        (name.to_owned(), host.to_owned(), own_port)
    }

    #[test]
    fn every_listener_is_bound_and_reported_by_name() {
        let listeners = ("listeners", "PLAINTEXT://127.0.0.1:0,OUT://0.0.0.0:0,CONTROLLER://127.0.0.1:0");
        let advertised = ("advertised.listeners", "PLAINTEXT://inside:0,OUT://kafka.example.org:9094");
        assert_eq!(
            reported(&[listeners, advertised]).unwrap(),
            [
                row("PLAINTEXT", "inside", true),
                row("OUT", "kafka.example.org", false),
                row("CONTROLLER", "127.0.0.1", true)
            ]
        );
        let only_one = ("advertised.listeners", "OUT://kafka.example.org:9094");
        assert_eq!(reported(&[listeners, only_one]).unwrap().len(), 2, "PLAINTEXT is told to nobody");
    }

    #[test]
    fn an_empty_host_is_advertised_as_in_the_voters_or_by_the_name_of_the_machine() {
        let (listeners, machine) =
            (("listeners", "PLAINTEXT://:0,CONTROLLER://0.0.0.0:0"), advertised::host_name());
        assert_eq!(
            reported(&[listeners]).unwrap(),
            [row("PLAINTEXT", &machine, true), row("CONTROLLER", &machine, true)]
        );
        let more =
            [listeners, ("controller.quorum.voters", "1@one:7"), ("advertised.listeners", "PLAINTEXT://:7")];
        assert_eq!(
            reported(&more).unwrap(),
            [row("PLAINTEXT", &machine, false), row("CONTROLLER", "one", false)]
        );
    }

    #[test]
    fn an_empty_host_accepts_both_families() {
        let (_socket, address) = bind(("", 0), false, "").unwrap();
        let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
        assert!(std::net::TcpStream::connect(("127.0.0.1", address.port())).is_ok());
        assert_eq!(std::net::TcpStream::connect(("::1", address.port())).is_ok(), has_ipv6);
    }

    #[test]
    fn an_unreachable_advertised_address_is_refused_with_its_key() {
        let error = reported(&[("listeners", "PLAINTEXT://0.0.0.0:0")]).unwrap_err();
        assert!(error.contains("--advertise") && error.contains("advertised.listeners"), "{error}");
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let listeners = format!("PLAINTEXT://127.0.0.1:0,OUT://127.0.0.1:{port}");
        let error = reported(&[("listeners", &listeners)]).unwrap_err();
        assert!(error.contains("listeners (OUT)") && error.contains("in use"), "{error}");
    }
}
