//! `ottla.sql.allowed.targets`: the addresses that connectors may reach.

use crate::stop::Stop;
use jobs::protocol::Task;
use std::net::{SocketAddr, ToSocketAddrs as _};

/// Hosts and ports.
#[derive(Clone, Debug)]
pub(crate) struct Targets(Vec<(String, u16)>);

fn resolve(host: &str, port: u16) -> std::io::Result<Vec<SocketAddr>> {
    let addresses = (host.trim_start_matches('[').trim_end_matches(']'), port).to_socket_addrs()?;
    Ok(addresses.map(|address| SocketAddr::new(address.ip().to_canonical(), port)).collect())
}

impl Targets {
    pub(crate) fn of(task: &Task) -> Result<Self, Stop> {
        let lacks = || {
            Stop::Retry(
                "its owner lacks the permission Alter on the cluster, which connectors need".to_owned(),
            )
        };
        task.allowed_targets.clone().map(Self).ok_or_else(lacks)
    }

    /// Whether a host is allowed by this name, whatever addresses it has.
    pub(crate) fn names(&self, host: &str, port: u16) -> bool {
        self.0.iter().any(|allowed| allowed.0.eq_ignore_ascii_case(host) && allowed.1 == port)
    }

    /// The addresses of a host that an allowed target has too. A connector connects to these, and does not resolve the name again.
    pub(crate) fn addresses(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, Stop> {
        let unresolved = |host: &str, error| Stop::Retry(format!("{host} cannot be resolved: {error}"));
        let refused =
            || Stop::fail(format!("{host}:{port} is not among the ottla.sql.allowed.targets of its node"));
        let candidates: Vec<_> =
            self.0.iter().filter(|(_, allowed)| *allowed == port).map(|(allowed, _)| allowed).collect();
        // A lookup is a request too.
        if candidates.is_empty() {
            return Err(refused());
        }
        let mut addresses = resolve(host, port).map_err(|error| unresolved(host, error))?;
        if self.names(host, port) {
            return Ok(addresses);
        }
        let allowed: Vec<_> =
            candidates.iter().flat_map(|allowed| resolve(allowed, port).unwrap_or_default()).collect();
        addresses.retain(|address| allowed.contains(address));
        if addresses.is_empty() { Err(refused()) } else { Ok(addresses) }
    }

    /// Fails only for a target that is not allowed. One that cannot be resolved may be later.
    pub(crate) fn check(&self, host: &str, port: u16) -> Result<(), Stop> {
        match self.addresses(host, port) {
            Err(refused @ Stop::Fail(_)) => Err(refused),
            Ok(_) | Err(Stop::Retry(_)) => Ok(()),
        }
    }
}
