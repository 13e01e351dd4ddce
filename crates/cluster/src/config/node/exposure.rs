//! A listener between nodes that does not authenticate, in a cluster whose clients must.
//!
//! Such a listener cannot tell a node from a program that poses as one, and a node may read and change everything. So it has to be
//! on the loopback interface, or on a network that the operator has declared trusted.

use super::NodeConfig;
use super::listeners::{Listener, SecurityProtocol, TRUSTED_NETWORK_KEY, is_loopback};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

impl NodeConfig {
    /// Whether other nodes connect to this one without a login or a certificate.
    #[must_use]
    pub fn accepts_anonymous_nodes(&self) -> bool {
        let own = &self.peers.own;
        !self.listeners.authenticates(&own.listener)
            || (self.listeners.is_tls_optional && !own.protocol.is_sasl())
    }

    /// The listener on which other hosts can pose as nodes, unless its network is trusted.
    #[must_use]
    pub fn exposed_listener(&self) -> Option<&Listener> {
        let is_exposed = self.accepts_anonymous_nodes() && !self.listeners.is_network_trusted;
        self.listeners.for_peers().filter(|listener| is_exposed && !is_loopback(&listener.host))
    }

    /// Why a node with an empty data directory must not start. A single node may, because it accepts no anonymous node.
    #[must_use]
    pub fn exposure_error(&self) -> Option<String> {
        let is_exposed = self.exposed_listener().is_some() || self.has_exposed_controllers();
        if !is_exposed || !self.quorum.has_peers() || !self.listeners.authenticates_clients() {
            return None;
        }
        let name = &self.peers.controller.listener;
        let super_user = if self.authorizer.is_some() { ", and add User:node to super.users" } else { "" };
        Some(format!(
            "Clients must authenticate, but the listener {name} between nodes does not, so every host that reaches it can pose as a \
             node, and read and change everything. Put these lines into the files of all nodes, with one password of your own in place \
             of SECRET{super_user}:\n\n{}\n\nOr, if only the nodes can reach that port, add this line:\n\n{TRUSTED_NETWORK_KEY}=true\n",
            self.login_settings().join("\n")
        ))
    }

    /// Dedicated controllers have no listeners for clients, so only their brokers can see the mismatch before the cluster forms.
    fn has_exposed_controllers(&self) -> bool {
        let (peers, quorum) = (&self.peers, &self.quorum);
        let lacks_certificate = peers.controller_tls.as_ref().is_some_and(|tls| tls.key_store.is_none());
        let is_anonymous = match peers.controller.protocol {
            SecurityProtocol::Plaintext => true,
            SecurityProtocol::Ssl => lacks_certificate,
            SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => false,
        };
        let voters = quorum.voters.iter().map(|voter| &voter.host);
        let mut hosts = voters.chain(quorum.bootstrap_servers.iter().map(|(host, _)| host));
        peers.polls
            && is_anonymous
            && !self.listeners.is_network_trusted
            && !hosts.all(|host| is_loopback(host))
    }

    /// The settings with which nodes log in to the controller listener. SCRAM needs no files and sends no password.
    fn login_settings(&self) -> [String; 4] {
        let controller = &self.peers.controller;
        let secured = match controller.protocol.is_tls() {
            true => SecurityProtocol::SaslSsl,
            false => SecurityProtocol::SaslPlaintext,
        };
        let own = self.listeners.all.iter().map(|listener| &listener.name).zip(&self.listeners.protocols);
        let others = own.filter(|(name, _)| **name != controller.listener);
        let map: Vec<String> = others
            .chain([(&controller.listener, &secured)])
            .map(|(name, protocol)| format!("{name}:{}", protocol.name()))
            .collect();
        let prefix = format!("listener.name.{}", controller.listener.to_ascii_lowercase());
        [
            format!("listener.security.protocol.map={}", map.join(",")),
            "sasl.mechanism.controller.protocol=SCRAM-SHA-512".into(),
            format!("{prefix}.sasl.enabled.mechanisms=SCRAM-SHA-512"),
            format!(
                "{prefix}.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
                 username=\"node\" password=\"SECRET\";"
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Layers, Overrides};

    const NODE: &str = "listeners=CLIENTS://:9092,CONTROLLER://:9093
        listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
        sasl.enabled.mechanisms=SCRAM-SHA-256
        controller.listener.names=CONTROLLER
        controller.quorum.voters=1@n1:9093,2@n2:9093";
    const BROKER: &str = "node.id=3
        process.roles=broker
        listeners=CLIENTS://:9092
        sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256
        listener.name.clients.scram-sha-256.sasl.jaas.config=Module required username=node password=secret;";

    fn error(more: &str) -> Option<String> {
        let pairs = NODE.lines().chain(more.lines()).filter_map(|line| line.trim().split_once('='));
        let (none, fixed) =
            (Overrides::new(), pairs.map(|(key, value)| (key.into(), value.into())).collect());
        NodeConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &fixed })
            .unwrap()
            .exposure_error()
    }

    #[test]
    fn each_remedy_of_the_error_works_as_it_is_printed() {
        for role in ["", BROKER] {
            let text = error(role).unwrap();
            let remedies: Vec<&str> = text.split("\n\n").skip(1).step_by(2).collect();
            assert_eq!(remedies.len(), 2, "{text}");
            for lines in remedies {
                assert_eq!(error(&format!("{role}\n{lines}")), None);
            }
        }
    }

    #[test]
    fn single_nodes_loopback_and_anonymous_clients_are_accepted() {
        for more in [
            "controller.quorum.voters=1@n1:9093",
            "listeners=CLIENTS://:9092,CONTROLLER://localhost:9093",
            "listeners=CLIENTS://:9092,PLAINTEXT://:9094,CONTROLLER://:9093",
            &format!("{BROKER}\ncontroller.quorum.voters=1@127.0.0.1:9093"),
        ] {
            assert_eq!(error(more), None, "{more}");
        }
    }

    #[test]
    fn an_additional_anonymous_listener_on_loopback_is_no_excuse() {
        assert!(error("listeners=CLIENTS://:9092,PLAINTEXT://127.0.0.1:9094,CONTROLLER://:9093").is_some());
    }

    #[test]
    fn tls_counts_only_if_it_requires_a_certificate() {
        let tls = "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:SSL\nssl.keystore.location=node.pem
            ssl.truststore.location=ca.pem";
        let refused =
            ["", "ssl.client.auth=required", "ssl.client.auth=required\nottla.nodes.tls.optional=true"]
                .map(|more| error(&format!("{tls}\n{more}")).is_some());
        assert_eq!(refused, [true, false, true]);
    }
}
