//! `ottla.sql.allowed.targets`: the addresses that connectors may reach.

use crate::stop::Stop;
use jobs::protocol::Task;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};

/// Hosts and ports. `localhost:0`, the default of `ottla dev`, stands for every port of every loopback address.
#[derive(Clone, Debug)]
pub struct Targets(Vec<(String, u16)>);

fn resolve(host: &str, port: u16) -> std::io::Result<Vec<SocketAddr>> {
    let addresses = (host.trim_start_matches('[').trim_end_matches(']'), port).to_socket_addrs()?;
    Ok(addresses.map(|address| SocketAddr::new(address.ip().to_canonical(), port)).collect())
}

/// Other names are not resolved, because a lookup is a request too.
fn is_loopback(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

impl Targets {
    /// Those that a job may reach.
    pub fn of(task: &Task) -> Result<Self, Stop> {
        let lacks = || {
            Stop::Retry(
                "its owner lacks the permission Alter on the cluster, which connectors need".to_owned(),
            )
        };
        task.allowed_targets.clone().map(Self).ok_or_else(lacks)
    }

    /// Whether a host is allowed by this name, whatever addresses it has.
    pub fn names(&self, host: &str, port: u16) -> bool {
        let has = |host, port| {
            self.0.iter().any(|allowed| allowed.0.eq_ignore_ascii_case(host) && allowed.1 == port)
        };
        has(host, port) || (has("localhost", 0) && is_loopback(host))
    }

    /// The addresses of a host that an allowed target has too. A connector connects to these, and does not resolve the name again.
    pub fn addresses(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, Stop> {
        let unresolved = |host: &str, error| Stop::Retry(format!("{host} cannot be resolved: {error}"));
        let refused =
            || Stop::fail(format!("{host}:{port} is not among the ottla.sql.allowed.targets of its node"));
        let candidates: Vec<_> =
            self.0.iter().filter(|(_, allowed)| *allowed == port).map(|(allowed, _)| allowed).collect();
        // A lookup is a request too.
        if candidates.is_empty() && !self.names(host, port) {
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
    pub fn check(&self, host: &str, port: u16) -> Result<(), Stop> {
        match self.addresses(host, port) {
            Err(refused @ Stop::Fail(_)) => Err(refused),
            Ok(_) | Err(Stop::Retry(_)) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_localhost_with_port_0_stands_for_all_loopback_addresses() {
        let allows =
            |allowed: &str, port, host| Targets(vec![(allowed.into(), port)]).check(host, 5432).is_ok();
        for host in ["localhost", "127.0.0.1", "127.0.0.2", "[::1]"] {
            assert!(allows("localhost", 0, host), "{host}");
            assert!(!allows("localhost", 5433, host) && !allows("127.0.0.1", 0, host), "{host}");
        }
        for host in ["192.0.2.1", "0.0.0.0", "localhost.invalid"] {
            assert!(!allows("localhost", 0, host), "{host}");
        }
    }
}
