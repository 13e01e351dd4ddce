//! Opening sockets, with errors that name the flag to change.

use crate::http::{HttpSocket, HttpSockets};
use crate::tls_files::ListenerTls;
use cluster::Endpoint;
use cluster::config::{HTTP_LISTENER, HttpConfig, HttpListener, Listener, ListenerConfig, NodeIdentities};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs};
use std::sync::Arc;

/// A listener that is bound.
#[derive(Debug)]
pub(crate) struct BoundListener {
    pub(crate) name: Arc<str>,
    /// For nodes alone.
    pub(crate) for_nodes: bool,
    pub(crate) tls: Option<Arc<ListenerTls>>,
    pub(crate) socket: TcpListener,
    address: SocketAddr,
}

/// What connections of a listener have in common.
#[derive(Clone, Debug)]
pub(crate) struct Accepting {
    pub(crate) name: Arc<str>,
    pub(crate) for_nodes: bool,
    pub(crate) tls: Option<Arc<ListenerTls>>,
}

impl BoundListener {
    pub(crate) fn accepting(&self) -> Accepting {
        Accepting { name: self.name.clone(), for_nodes: self.for_nodes, tls: self.tls.clone() }
    }
}

const OPEN_TO_ALL: &str = "clients must authenticate, but every host that reaches this listener can act as a node: use SSL with \
    listener.name.NAME.ssl.client.auth=required, or a firewall";

/// Binds all listeners of a node.
pub(crate) fn open(config: &ListenerConfig, peers: &NodeIdentities) -> Result<Vec<BoundListener>, String> {
    let open = |listener: &Listener| {
        let key = match config.all.as_slice() {
            [_] => "--listen (listeners)".to_owned(),
            _ => format!("listeners ({})", listener.name),
        };
        let (socket, address) = bind(&listener.host, listener.port, &key)?;
        let (name, for_nodes) =
            (listener.name.as_str().into(), config.is_controller_listener(&listener.name));
        let is_for_peers = config.for_peers().is_some_and(|peers| peers.name == listener.name);
        let tls = config.tls.get(&listener.name);
        let tls = tls.map(|tls| ListenerTls::open(&listener.name, tls, is_for_peers.then(|| peers.clone())));
        if is_for_peers
            && config.authenticates_clients()
            && !config.authenticates(&listener.name)
            && !address.ip().is_loopback()
        {
            tracing::warn!(target: broker::loggers::NETWORK, listener = listener.name, "{OPEN_TO_ALL}");
        }
        let is_optional = is_for_peers && config.is_tls_optional;
        let tls = tls.transpose()?.map(|tls| Arc::new(tls.with_optional(is_optional)));
        Ok(BoundListener { name, for_nodes, tls, socket, address })
    };
    config.all.iter().map(open).collect()
}

/// Binds the HTTP listeners of a node.
pub(crate) fn open_http(config: &HttpConfig, connections_max: usize) -> Result<HttpSockets, String> {
    let tls = config.tls.as_ref().map(|tls| ListenerTls::open(HTTP_LISTENER, tls, None));
    let tls = tls.transpose()?.map(Arc::new);
    let open = |listeners: &[HttpListener], key: &str| {
        let open = |listener: &HttpListener| {
            let (socket, _) = bind(&listener.host, listener.port, key)?;
            Ok(HttpSocket { socket, tls: tls.clone().filter(|_| listener.is_tls), connections_max })
        };
        listeners.iter().map(open).collect::<Result<_, String>>()
    };
    let main = open(&config.listeners, "--http (ottla.http.listeners)")?;
    let schema_registry =
        open(&config.schema_registry, "--schema-registry (ottla.schema.registry.listeners)")?;
    Ok(HttpSockets { main, schema_registry, tls })
}

/// The addresses of all listeners for clients and nodes. A client listener that is not advertised is left out.
pub(crate) fn endpoints(
    config: &ListenerConfig,
    listening: &[BoundListener],
) -> Result<Vec<Endpoint>, String> {
    let of = |listener: &Listener| listening.iter().find(|open| *open.name == *listener.name);
    let reported = config.all.iter().filter(|listener| is_reported(config, listener));
    reported.filter_map(|listener| Some(endpoint(config, listener, of(listener)?.address))).collect()
}

fn is_reported(config: &ListenerConfig, listener: &Listener) -> bool {
    let named = config.advertised.iter().any(|other| other.name == listener.name);
    named || config.advertised.is_empty() || config.is_controller_listener(&listener.name)
}

/// Connections that the kernel holds until they are accepted. A client beyond them waits a second, and Rust's default is 128.
const BACKLOG: i32 = 4_096;

/// Binds `host:port`; `flag` is what the operator changes if that fails.
#[expect(clippy::wildcard_enum_match_arm, reason = "the system has many errors, these have advice")]
pub(crate) fn bind(host: &str, port: u16, flag: &str) -> Result<(TcpListener, SocketAddr), String> {
    let host = if host.is_empty() { "0.0.0.0" } else { host };
    let addresses = (host, port)
        .to_socket_addrs()
        .map_err(|error| format!("The host name {host} in {flag} cannot be resolved: {error}"))?;
    let addresses: Vec<SocketAddr> = addresses.collect();
    let bound = TcpListener::bind(addresses.as_slice());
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

/// The advertised address of a listener, or the bound one.
fn endpoint(config: &ListenerConfig, listener: &Listener, bound: SocketAddr) -> Result<Endpoint, String> {
    let advertised = config.advertised.iter().find(|other| other.name == listener.name);
    let (host, port) = match advertised {
        Some(advertised) => (advertised.host.clone(), advertised.port),
        None => (listener.host.clone(), 0),
    };
    let port = if port == 0 { bound.port() } else { port };
    if host.is_empty() || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
        return Err(unreachable(&listener.name, &host, config.is_controller_listener(&listener.name)));
    }
    Ok(Endpoint { listener: listener.name.clone(), host, port })
}

fn unreachable(name: &str, host: &str, for_nodes: bool) -> String {
    let to = if host.is_empty() { "nothing" } else { host };
    if for_nodes {
        return format!(
            "The listener {name} would tell other nodes to connect to {to}, which is no address: give it one in listeners, or \
             add {name}://HOST:PORT to advertised.listeners"
        );
    }
    format!(
        "The listener {name} would tell clients to connect to {to}, which is no address: set --advertise HOST:PORT \
         (advertised.listeners) to one that clients can reach"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::config::Overrides;

    fn config(settings: &[(&str, &str)]) -> ListenerConfig {
        let given: Overrides = settings.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        crate::settings::resolve(&given).unwrap().listeners
    }

    fn reported(settings: &[(&str, &str)]) -> Result<Vec<(String, String, bool)>, String> {
        let config = config(settings);
        let listening = open(&config, &NodeIdentities::Any)?;
        let endpoints = endpoints(&config, &listening)?;
        let port = |name: &str| listening.iter().find(|open| *open.name == *name).unwrap().address.port();
        let row = |e: Endpoint| (e.listener.clone(), e.host, e.port == port(&e.listener));
        Ok(endpoints.into_iter().map(row).collect())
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
    fn an_unreachable_advertised_address_is_refused_with_its_key() {
        let error = reported(&[("listeners", "PLAINTEXT://0.0.0.0:0")]).unwrap_err();
        assert!(error.contains("--advertise") && error.contains("advertised.listeners"), "{error}");
        let error = reported(&[("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://:0")]).unwrap_err();
        assert!(error.contains("other nodes") && error.contains("CONTROLLER://HOST:PORT"), "{error}");
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let listeners = format!("PLAINTEXT://127.0.0.1:0,OUT://127.0.0.1:{port}");
        let error = reported(&[("listeners", &listeners)]).unwrap_err();
        assert!(error.contains("listeners (OUT)") && error.contains("in use"), "{error}");
    }
}
