//! What anonymous connections get in a cluster whose clients must authenticate.
//!
//! They can still reach a controller listener and the HTTP listeners, and neither may give them what the clients' listeners deny.

use crate::monitoring::health::Finding;
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::security::authorizer::Action;
use crate::security::caller::Caller;
use base::planted;
use cluster::config::{RegisteredSettings, TRUSTED_NETWORK_KEY};
use std::sync::atomic::Ordering;

/// Whether Kafka clients have to authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuthentication {
    /// All listeners for clients require a login or a certificate, except perhaps additional ones on loopback.
    Required,
    /// At least one accepts anonymous clients.
    Optional,
    /// This is a dedicated controller whose metadata has no broker: none has registered, or it is not replayed yet.
    Unknown,
}

impl View {
    /// A broker goes by its own listeners, and a dedicated controller by those of all brokers.
    #[must_use]
    pub fn client_authentication(&self) -> ClientAuthentication {
        let config = &self.node.config;
        let is_required = if config.roles.broker {
            config.listeners.authenticates_clients()
        } else if self.image.brokers().next().is_some() {
            let mut settings = self.image.brokers().map(|broker| broker.settings.as_ref());
            settings.all(|settings| settings.is_some_and(RegisteredSettings::authenticates_clients))
        } else {
            return ClientAuthentication::Unknown;
        };
        if is_required { ClientAuthentication::Required } else { ClientAuthentication::Optional }
    }

    /// Whether an ACL that names this client allows an action. Permissions that all clients have do not count, and neither does
    /// `super.users`, which has `User:ANONYMOUS` for the sake of anonymous nodes.
    #[must_use]
    pub fn is_allowed_by_name(&self, caller: &Caller, action: &Action<'_>) -> bool {
        self.node.config.authorizer.is_some() && self.image.acls.allows_by_name(&caller.subject(), action)
    }

    /// Why no other node may join this one, if none may.
    pub(crate) fn refuses_anonymous_nodes(&self, shared: &Shared) -> Option<String> {
        let config = &self.node.config;
        let is_refused = self.is_single_node(shared)
            && config.listeners.authenticates_clients()
            && !config.listeners.is_network_trusted
            && !planted!(E31);
        is_refused.then(|| {
            format!(
                "node {} is a single node whose clients must authenticate, so it accepts no anonymous node. Require SASL or client \
                 certificates on its listener {}, or set {TRUSTED_NETWORK_KEY}=true on all nodes if only they can reach that port",
                config.node_id, config.peers.own.listener
            )
        })
    }

    /// The fault of a node on which other hosts can pose as nodes. Only a data directory that exists starts with it.
    pub(crate) fn exposure(&self, shared: &Shared) -> Option<Finding> {
        let listener = self.node.config.exposed_listener()?;
        (self.client_authentication() == ClientAuthentication::Required && !self.is_single_node(shared)).then(|| {
            Finding::fault(
                format!(
                    "Clients must authenticate, but the listener {} between nodes does not, so every host that reaches it can pose as a node",
                    listener.name
                ),
                format!(
                    "Require SASL or client certificates on it, as \"Between nodes\" in the security manual shows. If only the nodes can \
                     reach that port, set {TRUSTED_NETWORK_KEY}=true on each and restart them one by one"
                ),
            )
        })
    }

    /// The quorum decides, because the metadata of a node that is starting may be from before the others joined.
    fn is_single_node(&self, shared: &Shared) -> bool {
        let config = &self.node.config;
        config.roles.broker && !config.quorum.has_peers() && !shared.has_other_members.load(Ordering::Relaxed)
    }
}
