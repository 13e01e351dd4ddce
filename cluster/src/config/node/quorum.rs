//! The quorum of controllers: its voters, how a node finds and joins it, and the metadata log.

use super::Roles;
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
}

impl QuorumConfig {
    /// Whether the settings name other nodes.
    #[must_use]
    pub const fn has_peers(&self) -> bool {
        self.voters.len() > 1 || !self.bootstrap_servers.is_empty()
    }

    pub(super) fn resolve(get: &Getter<'_>, node_id: BrokerId, roles: Roles) -> Result<Self, ConfigError> {
        let config = Self {
            voters: get.list("controller.quorum.voters", "expected ID@HOST:PORT", parse_voter)?,
            bootstrap_servers: get.list(
                "controller.quorum.bootstrap.servers",
                "expected HOST:PORT",
                parse_address,
            )?,
            auto_join: get.flag("controller.quorum.auto.join.enable"),
            snapshot_entries: get.int("ottla.metadata.snapshot.entries")?,
        };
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
    row("controller.quorum.auto.join.enable", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether a controller that has no vote asks for one by itself, for instance after its disk was replaced (KIP-853).")),
    row("controller.quorum.bootstrap.servers", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("Addresses, as HOST:PORT, of nodes whose cluster this node joins when its directory is empty; one is enough.")),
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
