//! The addresses that clients and other nodes get for the listeners of this one.

use super::listen::BoundListener;
use cluster::Endpoint;
use cluster::config::{Listener, NodeConfig, is_wildcard};

/// The addresses of all listeners. A client listener that is not advertised is left out.
pub(crate) fn endpoints(config: &NodeConfig, listening: &[BoundListener]) -> Vec<Endpoint> {
    let endpoint = |(listener, (host, port)): (&Listener, (&str, u16))| {
        let bound = listening.iter().find(|open| *open.name == *listener.name)?.address;
        let host = if is_wildcard(host) { host_name() } else { host.to_owned() };
        Some(Endpoint {
            listener: listener.name.clone(),
            host,
            port: if port == 0 { bound.port() } else { port },
        })
    };
    named(config).filter_map(endpoint).collect()
}

/// As in Kafka, `0.0.0.0` is no address for clients: it is too often written without a thought of them.
pub(crate) fn errors(config: &NodeConfig) -> impl Iterator<Item = String> {
    let is_for_clients =
        |listener: &Listener| config.roles.broker && !config.listeners.is_controller_listener(&listener.name);
    let unusable = named(config).filter(move |(listener, (host, _))| {
        is_for_clients(listener) && !host.is_empty() && is_wildcard(host)
    });
    unusable.map(|(Listener { name, .. }, (host, _))| {
        format!(
            "The listener {name} would tell clients to connect to {host}, which is no address: set --advertise HOST:PORT \
             (advertised.listeners) to one that clients can reach"
        )
    })
}

/// Each advertised listener with the host and port that the settings give it. Port zero is the bound one.
fn named(config: &NodeConfig) -> impl Iterator<Item = (&Listener, (&str, u16))> {
    let listeners = &config.listeners;
    listeners.all.iter().filter_map(move |listener| {
        let advertised = listeners.advertised.iter().find(|other| other.name == listener.name);
        let is_reported = advertised.is_some()
            || listeners.advertised.is_empty()
            || listeners.is_controller_listener(&listener.name);
        let (host, port) =
            advertised.map_or((&*listener.host, 0), |advertised| (&*advertised.host, advertised.port));
        let is_for_voters =
            listener.name == config.peers.own.listener && listeners.is_controller_listener(&listener.name);
        let voter = config.quorum.own_voter().filter(|_| is_for_voters && is_wildcard(host));
        is_reported.then(|| (listener, voter.map_or((host, port), |voter| (&*voter.host, voter.port))))
    })
}

/// The name of this machine, in the full form that `/etc/hosts` has for it, as for a pod of a StatefulSet.
pub(crate) fn host_name() -> String {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    canonical(read("/proc/sys/kernel/hostname").trim(), &read("/etc/hosts")).to_owned()
}

fn canonical<'a>(name: &'a str, hosts: &'a str) -> &'a str {
    let names = |line: &'a str| line.split('#').next().unwrap_or_default().split_whitespace().skip(1);
    let own = hosts.lines().find(|line| names(line).any(|other| other.eq_ignore_ascii_case(name)));
    let full = own.and_then(|line| names(line).next()).filter(|first| !first.starts_with("localhost"));
    full.unwrap_or(if name.is_empty() { "localhost" } else { name })
}

#[cfg(test)]
mod tests {
    use super::canonical;

    #[test]
    fn the_first_name_of_a_host_is_its_full_one() {
        let hosts =
            "127.0.0.1 localhost laptop\n# 10.0.0.9 old ottla-0\n10.0.0.7\tottla-0.ottla.svc ottla-0\n";
        assert_eq!(
            ["ottla-0", "laptop", "other"].map(|name| canonical(name, hosts)),
            ["ottla-0.ottla.svc", "laptop", "other"]
        );
    }
}
