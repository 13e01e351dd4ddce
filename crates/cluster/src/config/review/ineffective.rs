//! Finds settings that are accepted but have no effect, or not the one that they state, so that they can be reported.

use crate::config::key::counts;
use crate::config::node::sasl::FRAME_BYTES_MAX;
use crate::config::{
    CORDON_KEY, ConfigKey, DURABILITY_KEY, Effect, HTTP_LISTENER, NodeConfig, Overrides, ResourceKind,
    SEGMENT_BYTES_MIN, Update, check_new_value, key_of, topic_keys,
};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

/// What happens instead, for keys without effect on which an operator may rely.
pub(in crate::config) const INSTEAD: &[(&[&str], &str)] = &[
    (&["compression.lz4.level"], "lz4 always compresses at its fast level"),
    (
        &["flush.ms", "log.flush.interval.ms"],
        "flush.messages or ottla.durability decides when records are flushed",
    ),
    (
        &["remote.log.storage.system.enable", "remote.log.storage.manager.class.name"],
        "tiered storage needs no plug-in, and ottla.remote.storage.url enables it",
    ),
    (
        &["follower.fetch.last.tiered.offset.enable"],
        "a new replica of a tiered partition always begins at the tier end",
    ),
    (&["ottla.direct.writes.enable"], "segments are always written through the page cache"),
    (&["metadata.log.dir"], "the metadata log is kept in the first of log.dirs"),
    (&["log.cleaner.enable"], "topics with cleanup.policy=compact are always compacted"),
    (&["metric.reporters"], "no Java class is loaded; metrics are served at /metrics"),
    (&["ssl.keystore.type", "ssl.truststore.type"], "the format is detected from the content"),
];

/// Keys that only the active controller reads, from its own file.
pub(in crate::config) const CONTROLLER_KEYS: &[&str] = &[
    "auto.leader.rebalance.enable",
    "broker.session.timeout.ms",
    "controller.quorum.auto.join.enable",
    "delegation.token.expiry.check.interval.ms",
    "delegation.token.expiry.time.ms",
    "delegation.token.max.lifetime.ms",
    "leader.imbalance.check.interval.seconds",
    crate::config::demotion::AUTO_DEMOTION_KEY,
];

/// A warning for each of a node's static settings that does not take effect.
pub(in crate::config) fn file_warnings(fixed: &Overrides, node: &NodeConfig) -> Vec<String> {
    let warning = |(name, value): (&String, &String)| {
        let key = key_of(ResourceKind::Broker, name)?;
        let value = key.canonical(value);
        if name == crate::config::REMOVAL_KEY {
            return Some(format!(
                "{name} has no effect in a file: `ottla cluster remove` sets it at run time"
            ));
        }
        if [crate::config::DEMOTED_KEY, crate::config::DEGRADED_KEY].contains(&name.as_str()) {
            return Some(format!("{name} has no effect in a file: use `ottla cluster demote`"));
        }
        let misplaced = || wrong_listener(name, key, node).or_else(|| wrong_role(name, value, node));
        let misplaced = || Some(format!("{name} has no effect: {}", misplaced()?));
        // The format that such a key states is the one that is detected.
        if key.name.ends_with("store.type")
            && ["JKS", "PKCS12", "PEM"].contains(&&*value.to_ascii_uppercase())
        {
            return None;
        }
        unused(name, key).or_else(misplaced).or_else(|| partly_used(name, value))
    };
    fixed.iter().filter_map(warning).collect()
}

/// The warning for a dynamic setting that does not take effect.
#[must_use]
pub fn why_ineffective(kind: ResourceKind, name: &str, value: &str) -> Option<String> {
    let key = key_of(kind, name)?;
    if kind == ResourceKind::Broker && key.update == Update::ReadOnly {
        return Some(format!(
            "{name} has no effect at run time: set it in the node's file and restart the node"
        ));
    }
    unused(name, key).or_else(|| partly_used(name, key.canonical(value)))
}

fn unused(name: &str, key: &ConfigKey) -> Option<String> {
    let Effect::None = key.effect else { return None };
    Some(match INSTEAD.iter().find(|(keys, _)| keys.contains(&key.name)) {
        Some((_, instead)) => format!("{name} has no effect in Ottla: {instead}"),
        None => format!("{name} has no effect in Ottla"),
    })
}

fn wrong_listener(name: &str, key: &ConfigKey, node: &NodeConfig) -> Option<String> {
    let Some((listener, _)) = name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'))
    else {
        let remedy = "set it as listener.name.LISTENER.MECHANISM.sasl.jaas.config";
        return (name == "sasl.jaas.config").then(|| remedy.into());
    };
    let is_per_listener = ["ssl.", "sasl.", "confluent.oauth.", "connections.max.reauth."]
        .iter()
        .any(|prefix| key.name.starts_with(prefix) && key.name != "sasl.server.max.receive.size");
    let upper = listener.to_ascii_uppercase();
    if !is_per_listener {
        Some(format!("{} cannot be set per listener", key.name))
    } else if listener.contains(char::is_uppercase) {
        Some("write the name of the listener in lower case".into())
    } else if node.listeners.protocol(&upper).is_none()
        && upper != HTTP_LISTENER
        && upper != node.peers.controller.listener
        && upper != node.peers.broker.listener
    {
        Some(format!("this node has no listener {upper}"))
    } else {
        None
    }
}

fn wrong_role(name: &str, value: &str, node: &NodeConfig) -> Option<String> {
    if !node.roles.controller && CONTROLLER_KEYS.contains(&name) {
        return Some("it belongs in the controllers' files, and this node is only a broker".into());
    }
    let is_veto = name == "unclean.leader.election.enable" && value == "false";
    let is_route =
        name == "inter.broker.listener.name" && value.eq_ignore_ascii_case(&node.peers.broker.listener);
    (!node.roles.broker && is_of_brokers(name) && !is_veto && !is_route)
        .then(|| "it belongs in the brokers' files, and this node is only a controller".into())
}

/// True for the keys of logs, replication and coordinators, none of which a dedicated controller has.
fn is_of_brokers(name: &str) -> bool {
    let components = ["group.", "log.", "offset", "producer.", "replica", "transaction", "fetch."];
    let is_of_component = components.iter().any(|prefix| name.starts_with(prefix));
    (is_of_component && !name.starts_with("log.dir") && !name.ends_with(".replication.factor"))
        || [DURABILITY_KEY, CORDON_KEY, "auto.create.topics.enable", "inter.broker.listener.name"]
            .contains(&name)
        || topic_keys().any(|key| key.broker_key == Some(name))
}

fn partly_used(name: &str, value: &str) -> Option<String> {
    match name {
        "sasl.server.max.receive.size" => (value.parse::<usize>().ok()? > FRAME_BYTES_MAX)
            .then(|| format!("{name} is lowered to its maximum of {FRAME_BYTES_MAX}")),
        "offsets.topic.segment.bytes" | "transaction.state.log.segment.bytes" => {
            (value.parse::<i32>().ok()? < SEGMENT_BYTES_MIN)
                .then(|| format!("{name} is raised to its minimum of {SEGMENT_BYTES_MIN}"))
        }
        "max.connections.per.ip.overrides" => {
            let is_name = |host: &&str| host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
            let host = counts(value).flatten().map(|(host, _)| host).find(is_name)?;
            Some(format!(
                "{name} has no effect for {host}: host names are not resolved, so use its IP address"
            ))
        }
        _ => check_new_value(name, value).err().map(|error| error.0),
    }
}
