//! The settings of key stores and trust stores, which can be changed for one listener of a running broker (KIP-226).

use super::getter::Getter;
use super::{
    ConfigError, ConfigKey, HTTP_LISTENER, Layers, NodeConfig, Overrides, SecurityProtocol, TlsConfig,
    broker_key,
};
use alloc::format;
use alloc::string::String;

/// The listener and the key of a setting such as `listener.name.clients.ssl.keystore.location`. `None` for all settings that are not
/// about a store.
#[must_use]
pub fn store_key(name: &str) -> Option<(String, &'static ConfigKey)> {
    let (listener, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    let is_of_store =
        ["ssl.keystore.", "ssl.truststore.", "ssl.key."].iter().any(|prefix| key.starts_with(prefix));
    let is_lower_case = !listener.contains(char::is_uppercase);
    Some((listener.to_ascii_uppercase(), broker_key(key).filter(|_| is_of_store && is_lower_case)?))
}

impl NodeConfig {
    /// The TLS settings of a listener, with the `changed` settings of stores before those of the node's file.
    ///
    /// # Errors
    /// When the node has no such listener with TLS, or a changed setting would have no effect.
    pub fn tls_with(
        &self,
        listener: &str,
        changed: &Overrides,
        fixed: &Overrides,
    ) -> Result<TlsConfig, ConfigError> {
        let is_https = listener == HTTP_LISTENER && self.http.tls.is_some();
        if !is_https && !self.listeners.tls.contains_key(listener) {
            return Err(ConfigError(format!("The broker has no listener {listener} with TLS")));
        }
        let layers = Layers { broker: changed, cluster: &Overrides::new(), fixed };
        let get = Getter { layers: &layers };
        let own = |key: &str| format!("listener.name.{}.ssl.{key}", listener.to_ascii_lowercase());
        for (file, text) in [
            ("keystore.location", "keystore.certificate.chain"),
            ("truststore.location", "truststore.certificates"),
        ] {
            let (file, text) = (own(file), own(text));
            if changed.contains_key(&file) && get.set_text(&text).is_some_and(|text| !text.is_empty()) {
                return Err(ConfigError(format!("{file} has no effect while {text} is set")));
            }
        }
        let is_sasl = self.listeners.protocol(listener).is_some_and(SecurityProtocol::is_sasl);
        TlsConfig::resolve(&get, listener, is_sasl)
    }
}
