//! Everything that can be said about a node's static settings without its files and sockets, all at once.

pub(crate) mod ineffective;

use super::getter::Getter;
use super::key::{Effect, items};
use super::node::{is_loopback, log, security};
use super::{Layers, NodeConfig, Overrides, ResourceKind, SEGMENT_BYTES_MIN, broker_keys, distance, key_of};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ineffective::file_warnings;

/// How many typing errors a key may have to be taken for another.
const NEAR: usize = 2;
/// The beginnings of the keys whose misspelling would leave a node less secure than its file says.
const SECURITY_KEYS: [&str; 14] = [
    "allow.everyone.",
    "authorizer.",
    "connections.max.reauth.",
    "controller.listener.",
    "delegation.token.",
    "inter.broker.listener.",
    "listener.security.",
    "ottla.audit.",
    "ottla.nodes.",
    "ottla.secrets.",
    "sasl.",
    "security.inter.",
    "ssl.",
    "super.users",
];
/// These keys enable authentication and authorization, so any unknown key with the same prefix counts as a typo.
const GUARDS: [(&str, &str); 2] =
    [("authorizer.class", "authorizer.class.name"), ("ssl.client.auth", "ssl.client.auth")];
/// Keys by which Kafka loads code that restricts clients.
const POLICIES: [&str; 3] =
    ["alter.config.policy.class.name", "client.quota.callback.class", "create.topic.policy.class.name"];

/// The result of [`review`].
#[derive(Clone, Debug, Default)]
pub struct Review {
    /// The settings that are known and valid.
    pub settings: Overrides,
    /// What they mean. If there are errors, it is good for further checks only.
    pub config: Option<NodeConfig>,
    /// What has to change before the node starts.
    pub errors: Vec<String>,
    /// What does not take effect.
    pub warnings: Vec<String>,
}

/// Checks the static settings of a node.
#[must_use]
pub fn review(given: &Overrides) -> Review {
    let mut review = Review::default();
    review.errors.extend(zookeeper(given));
    for (name, value) in given {
        if POLICIES.contains(&name.as_str()) && !value.trim().is_empty() {
            review.errors.push(format!("{name} is not enforced, because no Java class can be loaded: remove it, and restrict clients by ACLs and quotas"));
        } else if name != "zookeeper.connect" || zookeeper(given).is_none() {
            review.add(name, value);
        }
    }
    let (none, mut errors) = (Overrides::new(), Vec::new());
    let get = &Getter { layers: &Layers { broker: &none, cluster: &none, fixed: &review.settings } };
    review.config = NodeConfig::resolve_all(get, &mut errors);
    if let Some(config) = &review.config {
        review.warnings.extend(file_warnings(&review.settings, config));
        review.warnings.extend(unreachable_default(&review.settings, config));
        review.warnings.extend(anonymous_nodes(config));
        review.warnings.extend(disabled_tokens(config));
        review.warnings.extend(default_id(&review.settings, config));
        match config.unused_inter_broker(get) {
            Some((text, true)) if config.quorum.has_peers() => review.errors.push(text),
            unused => review.warnings.extend(unused.map(|(text, _)| text)),
        }
    }
    for error in errors {
        if !review.errors.contains(&error.0) {
            review.errors.push(error.0);
        }
    }
    review
}

/// The data directories that settings name, whatever else is wrong with them.
#[must_use]
pub fn data_dirs(fixed: &Overrides) -> Vec<String> {
    let none = Overrides::new();
    let layers = Layers { broker: &none, cluster: &none, fixed };
    let dirs = log::dirs(&Getter { layers: &layers });
    items(&dirs).map(String::from).collect()
}

impl Review {
    fn add(&mut self, name: &str, value: &str) {
        let Some(key) = key_of(ResourceKind::Broker, name) else {
            return match misspelled_security_key(name) {
                Some(meant) => {
                    self.errors.push(format!("Unknown broker config name: {name}. Did you mean {meant}?"))
                }
                None => self.warnings.push(unknown(name)),
            };
        };
        let mut value = value.to_string();
        // Kafka 3 has no such minimum.
        if name == "log.segment.bytes"
            && value.trim().parse().is_ok_and(|bytes| (1..SEGMENT_BYTES_MIN).contains(&bytes))
        {
            self.warnings.push(format!("{name} is raised to its minimum of {SEGMENT_BYTES_MIN}"));
            value = SEGMENT_BYTES_MIN.to_string();
        }
        if name == "authorizer.class.name" && security::OLDER_AUTHORIZERS.contains(&value.trim()) {
            self.warnings.push(format!(
                "{name}: the standard authorizer is used. It does not read ACLs from ZooKeeper"
            ));
        }
        match key.check(&value) {
            Ok(()) => drop(self.settings.insert(name.into(), value)),
            Err(error) if value.trim().starts_with(['"', '\'']) || value.contains(" #") => {
                self.errors.push(format!("{error}. Quotes and comments after a value are part of it"));
            }
            Err(error) => self.errors.push(error.0),
        }
    }
}

/// Without this, each broker of such a cluster would form a cluster of its own.
fn zookeeper(given: &Overrides) -> Option<String> {
    let is_set = |key: &str| given.get(key).is_some_and(|value| !value.trim().is_empty());
    if given
        .get("zookeeper.metadata.migration.enable")
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    {
        return Some("zookeeper.metadata.migration.enable: Ottla cannot read ZooKeeper. Remove the zookeeper.… keys, and copy the topics with `ottla mirror`".into());
    }
    let has_quorum = is_set("controller.quorum.voters") || is_set("controller.quorum.bootstrap.servers");
    (is_set("zookeeper.connect") && !has_quorum).then(|| {
        "zookeeper.connect: Ottla does not use ZooKeeper, and controller.quorum.voters replaces it. Remove the zookeeper.… keys, give each \
         node a node.id or broker.id, add CONTROLLER://:9093 to listeners and CONTROLLER:PLAINTEXT to listener.security.protocol.map, and set \
         controller.quorum.voters=ID@HOST:9093,… to the same one or three nodes in all files. Other nodes also need process.roles=broker. \
         If clients authenticate, give CONTROLLER the protocol and the login of the inter-broker listener instead of PLAINTEXT"
            .into()
    })
}

/// A stray line, which may hold a secret, is not quoted.
fn unknown(name: &str) -> String {
    let is_of_keys = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let is_word = name.len() < 24 && name.bytes().all(|byte| byte.is_ascii_lowercase());
    if !is_word && (!name.contains('.') || name.len() > 200 || !name.bytes().all(is_of_keys)) {
        let start: String = name.chars().take(4).collect();
        return format!("A line that begins with {start}… is no setting and has no effect");
    }
    let nearest = broker_keys().map(|key| (distance(name, key.name), key.name)).min();
    match nearest.filter(|(distance, _)| *distance <= NEAR) {
        Some((_, meant)) => format!("{name} is unknown and has no effect. Did you mean {meant}?"),
        None => format!("{name} is unknown and has no effect"),
    }
}

/// The key of security that an unknown name comes close to, with or without the prefix of a listener.
fn misspelled_security_key(name: &str) -> Option<String> {
    let near = |name: &str| {
        if let Some((_, meant)) = GUARDS.iter().find(|(start, _)| name.starts_with(start)) {
            return Some(*meant);
        }
        let is_security = |name: &str| SECURITY_KEYS.iter().any(|start| name.starts_with(start));
        let keys = broker_keys().filter(|key| matches!(key.effect, Effect::Used(_)) && is_security(key.name));
        let nearest = keys.map(|key| (distance(&name.to_ascii_lowercase(), key.name), key.name)).min()?;
        (nearest.0 <= NEAR).then_some(nearest.1)
    };
    let parts: Vec<&str> = name.split('.').take(16).collect();
    if name.len() > 200 || parts.len() < 4 || distance(&parts[..2].join("."), "listener.name") > NEAR {
        return near(name.get(..200).unwrap_or(name)).map(String::from);
    }
    // A variable with one underscore too few has a dot in the name of the listener.
    let (at, key) = (3..parts.len()).find_map(|at| Some((at, near(&parts[at..].join("."))?)))?;
    let is_of_mechanism = key == "sasl.jaas.config";
    if is_of_mechanism && parts[at..].join(".") == key && parts[..2] == ["listener", "name"] {
        return None;
    }
    Some(format!("listener.name.{}.{key}", parts[2..at].join(if is_of_mechanism { "." } else { "_" })))
}

/// Only a warning, because a cluster that exists may have an ACL for them.
fn anonymous_nodes(config: &NodeConfig) -> Option<String> {
    let (policy, listener) = (config.authorizer.as_ref()?, &config.peers.own.listener);
    let is_allowed = policy.allows_unruled || policy.super_users.iter().any(|user| user == "User:ANONYMOUS");
    (config.quorum.has_peers() && !config.listeners.authenticates(listener) && !is_allowed).then(|| {
        format!(
            "Nodes are User:ANONYMOUS on the listener {listener}, and the authorizer denies them ClusterAction, so a new cluster does not \
             form. Secure that listener by SASL or client certificates, or add User:ANONYMOUS to super.users if no client is anonymous"
        )
    })
}

fn disabled_tokens(config: &NodeConfig) -> impl Iterator<Item = String> {
    config.sasl.listeners.iter().filter(|listener| listener.lacks_token_keys).map(|listener| {
        format!(
            "OAUTHBEARER is disabled on the listener {}, because unsigned tokens are never accepted: set sasl.oauthbearer.jwks.endpoint.url",
            listener.name
        )
    })
}

/// Kafka has no default. Start scripts often compute the id, so all nodes lack it without them.
fn default_id(fixed: &Overrides, config: &NodeConfig) -> Option<String> {
    let is_set = ["node.id", "broker.id"].iter().any(|key| fixed.contains_key(*key));
    (!is_set && config.quorum.has_peers()).then(|| {
        format!(
            "node.id is not set, so this is node {}. No cluster forms unless each node has its own id",
            config.node_id
        )
    })
}

/// Kafka listens on all interfaces by default.
fn unreachable_default(fixed: &Overrides, config: &NodeConfig) -> Option<String> {
    let remote = config.listeners.advertised.iter().find(|listener| !is_loopback(&listener.host))?;
    (!fixed.contains_key("listeners")).then(|| {
        format!("listeners is not set, so only this machine can connect: set listeners={}://:9092 to serve the advertised address", remote.name)
    })
}

#[cfg(test)]
mod tests;
