//! Key stores and trust stores that are set while the broker runs. The broker tries a store before the controller records it; the
//! shell reads the files.

use crate::node::view::View;
use cluster::config::{Overrides, ResourceKind, TlsConfig, secret_place, store_key};
use cluster::controller::{ConfigChange, ConfigOp};
use std::collections::BTreeSet;

impl View {
    /// The current TLS settings of a listener.
    ///
    /// # Errors
    /// When a stored password cannot be decrypted.
    pub fn tls_config(&self, listener: &str) -> Result<TlsConfig, String> {
        self.tls_config_after(listener, &[], false)
    }

    /// Checks that all listeners can use their stores after these changes of this broker's settings.
    pub(crate) fn check_stores(&self, changes: &[ConfigChange], replace: bool) -> Result<(), String> {
        let mut listeners = BTreeSet::new();
        for change in changes {
            let Some((listener, _)) = store_key(&change.key) else { continue };
            // The settings of a listener that is gone can still be deleted.
            if change.op != ConfigOp::Delete || self.tls_config_after(&listener, &[], true).is_ok() {
                listeners.insert(listener);
            }
        }
        listeners.iter().try_for_each(|listener| {
            let config = self.tls_config_after(listener, changes, replace)?;
            if self.connects_nodes(listener) && self.node.config.listeners.tls.get(listener) != Some(&config) {
                // A wrong store would cut the node off from the metadata, and so from the correction.
                return Err(format!("Nodes connect to each other by the listener {listener}: replace the content of its files instead, which the node reads again by itself"));
            }
            (self.node.check_stores)(&config).map_err(|error| format!("The listener {listener} keeps its certificate: {error}"))
        })
    }

    fn connects_nodes(&self, listener: &str) -> bool {
        let listeners = &self.node.config.listeners;
        let is_for_peers = listeners.for_peers().is_some_and(|peers| peers.name == listener);
        let has_peers = self.image.brokers().nth(1).is_some() || !self.node.config.roles.controller;
        listeners.is_controller_listener(listener) || (is_for_peers && has_peers)
    }

    fn tls_config_after(
        &self,
        listener: &str,
        changes: &[ConfigChange],
        replace: bool,
    ) -> Result<TlsConfig, String> {
        let broker = self.node.config.node_id.to_string();
        let is_own = |key: &str| store_key(key).is_some_and(|(own, _)| own == listener);
        let stays = |key: &str| !replace && is_own(key) && changes.iter().all(|change| change.key != key);
        let stored =
            self.image.overrides(ResourceKind::Broker, &broker).into_iter().flat_map(|set| set.iter());
        let mut set = Overrides::new();
        for (key, value) in stored.filter(|(key, _)| stays(key)) {
            let value = match secret_place(ResourceKind::Broker, &broker, key) {
                Some(place) => self.node.encryption.decrypt(&place, value)?.expose_text().to_owned(),
                None => value.clone(),
            };
            set.insert(key.clone(), value);
        }
        for change in changes.iter().filter(|change| is_own(&change.key)) {
            if let ConfigOp::Set(value) = &change.op {
                set.insert(change.key.clone(), value.clone());
            }
        }
        self.node.config.tls_with(listener, &set, &self.node.fixed).map_err(|error| error.0)
    }
}
