//! The quorum of controllers: its voters, how a node finds and joins it, and the metadata log.

use super::Roles;
use super::listeners::{Listener, ListenerConfig, is_wildcard};
use crate::config::getter::{Getter, parse_address, wrong};
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use base::BrokerId;

/// A controller as `controller.quorum.voters` names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// Its node id.
    pub id: BrokerId,
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// The settings of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumConfig {
    /// The controllers that form the cluster; empty if this node forms one alone.
    pub voters: Vec<Voter>,
    /// Hosts and ports of nodes whose cluster this node joins.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// Whether a controller that is not a voter asks to become one.
    pub auto_join: bool,
    /// The number of entries in the metadata log after which a snapshot is taken.
    pub snapshot_entries: usize,
    /// The id of this node.
    own: BrokerId,
}

impl QuorumConfig {
    /// Whether the settings name other nodes.
    #[must_use]
    pub fn has_peers(&self) -> bool {
        self.voters.iter().any(|voter| voter.id != self.own) || !self.bootstrap_servers.is_empty()
    }

    /// This node's entry in `controller.quorum.voters`.
    #[must_use]
    pub fn own_voter(&self) -> Option<&Voter> {
        self.voters.iter().find(|voter| voter.id == self.own)
    }

    /// Forgets the bootstrap server of a controller that names only itself, so that it forms a cluster alone. `host_name` is that
    /// of the machine, or empty. Names are not resolved: one that many nodes share may lead to this one.
    pub fn forget_own_server(&mut self, listeners: &ListenerConfig, host_name: &str) {
        let ([(host, port)], Some(listener)) = (self.bootstrap_servers.as_slice(), listeners.for_peers())
        else {
            return;
        };
        let is_local = |host: &str| ["localhost", "127.0.0.1", "::1"].contains(&host);
        let is_host = |own: &str| !own.is_empty() && own.eq_ignore_ascii_case(host);
        let is_advertised =
            |own: &Listener| own.name == listener.name && own.port == *port && is_host(&own.host);
        let is_machine = || {
            let short = host_name.split('.').next().unwrap_or_default();
            let advertised = listeners.advertised.iter().map(|own| &*own.host);
            is_local(host) || is_wildcard(host) || advertised.chain([host_name, short]).any(is_host)
        };
        let is_bound = is_host(&listener.host)
            || (is_local(host) && is_local(&listener.host))
            || (listener.is_wildcard() && is_machine());
        if (listener.port == *port && is_bound) || listeners.advertised.iter().any(is_advertised) {
            self.bootstrap_servers.clear();
        }
    }

    pub(super) fn resolve(get: &Getter<'_>, node_id: BrokerId, roles: Roles) -> Result<Self, ConfigError> {
        let mut config = Self {
            voters: get.list("controller.quorum.voters", "expected ID@HOST:PORT", parse_voter)?,
            bootstrap_servers: get.list(
                "controller.quorum.bootstrap.servers",
                "expected HOST:PORT",
                parse_address,
            )?,
            auto_join: get.flag("controller.quorum.auto.join.enable"),
            snapshot_entries: get.int("ottla.metadata.snapshot.entries")?,
            own: node_id,
        };
        if config.own_voter().is_some() {
            // As in Kafka, the voters form the cluster if the file lists them under both keys.
            let is_voter = |(host, port): &(String, u16)| {
                config.voters.iter().any(|voter| voter.host == *host && voter.port == *port)
            };
            if config.bootstrap_servers.iter().all(is_voter) {
                config.bootstrap_servers.clear();
            }
        }
        if !roles.controller {
            config.check_broker(node_id)?;
        }
        Ok(config)
    }

    /// A node that is only a broker is no voter, and needs the address of a controller.
    fn check_broker(&self, id: BrokerId) -> Result<(), ConfigError> {
        if self.voters.iter().any(|voter| voter.id == id) {
            let why = format!("expected no voter {id}: by process.roles this node is a broker only");
            return Err(wrong("controller.quorum.voters", &format!("{id}@…"), &why));
        }
        if self.voters.is_empty() && self.bootstrap_servers.is_empty() {
            let why = "a broker only needs controllers: name them in controller.quorum.bootstrap.servers or \
                       controller.quorum.voters";
            return Err(wrong("process.roles", "broker", why));
        }
        Ok(())
    }
}

fn parse_voter(text: &str) -> Option<Voter> {
    let (id, address) = text.split_once('@')?;
    let (host, port) = parse_address(address)?;
    Some(Voter { id: BrokerId(id.parse().ok()?), host, port })
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("controller.quorum.append.linger.ms", Kind::Int, Some("25"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.auto.join.enable", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether an observer controller adds itself as a voter, for example after its disk was replaced (KIP-853).")),
    row("controller.quorum.bootstrap.servers", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("Addresses, as HOST:PORT, of nodes whose cluster this node joins when its directory is empty; one is enough. Controllers that are all in this list form a new cluster.")),
    row("controller.quorum.election.backoff.max.ms", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.election.timeout.ms", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.fetch.max.bytes", Kind::Int, Some("1048576"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.fetch.snapshot.max.bytes", Kind::Int, Some("1048576"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.fetch.timeout.ms", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.request.timeout.ms", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.retry.backoff.ms", Kind::Int, Some("20"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quorum.voters", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("The controllers that form the cluster, as ID@HOST:PORT.")),
    row("metadata.log.dir", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metadata.log.max.record.bytes.between.snapshots", Kind::Long, Some("20971520"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metadata.log.max.snapshot.interval.ms", Kind::Long, Some("3600000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metadata.log.segment.bytes", Kind::Int, Some("1073741824"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metadata.log.segment.ms", Kind::Long, Some("604800000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metadata.max.idle.interval.ms", Kind::Int, Some("500"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metadata.max.retention.bytes", Kind::Long, Some("104857600"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metadata.max.retention.ms", Kind::Long, Some("604800000"), Valid::Any, Update::ReadOnly, None, Effect::None),
];
