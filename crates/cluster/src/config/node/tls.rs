//! The TLS settings of a listener: `listener.name.NAME.ssl.…`, or `ssl.…` for all listeners.

use crate::config::getter::{Getter, wrong};
use crate::config::key::{ConfigError, items};
use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use auth::Secret;
use auth::principal::PrincipalRules;

/// Where a key store or a trust store is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreConfig {
    /// `ssl.keystore.location`, `ssl.truststore.location`, and their passwords.
    File {
        /// The path.
        location: String,
        /// The password of the store.
        password: Option<Secret>,
    },
    /// PEM in the settings themselves (KIP-651).
    Inline {
        /// `ssl.keystore.key`; empty for a trust store.
        key: Secret,
        /// `ssl.keystore.certificate.chain`, `ssl.truststore.certificates`.
        certificates: String,
    },
}

/// Whether clients authenticate by certificate: `ssl.client.auth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// Clients are not asked for one.
    None,
    /// A client may have one.
    Requested,
    /// Every client must have one.
    Required,
}

/// The TLS settings of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// The private key of the node and its certificates.
    pub key_store: StoreConfig,
    /// `ssl.key.password`.
    pub key_password: Option<Secret>,
    /// Whose certificates are accepted.
    pub trust_store: Option<StoreConfig>,
    /// Whether clients authenticate by certificate.
    pub client_certificates: ClientCertificates,
    /// `ssl.principal.mapping.rules`: the users of certificates.
    pub principal_rules: PrincipalRules,
    /// `ssl.enabled.protocols`.
    pub protocols: Vec<String>,
    /// `ssl.cipher.suites`.
    pub ciphers: Vec<String>,
    /// Whether this node checks that a certificate belongs to the host that it connects to.
    pub checks_host_names: bool,
}

/// The TLS settings with which a broker connects to a controller listener that it does not have itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientTlsConfig {
    /// The private key of the node and its certificates, if it has any.
    pub key_store: Option<StoreConfig>,
    /// `ssl.key.password`.
    pub key_password: Option<Secret>,
    /// Whose certificates are accepted; without it, the system's authorities.
    pub trust_store: Option<StoreConfig>,
    /// `ssl.enabled.protocols`.
    pub protocols: Vec<String>,
    /// `ssl.cipher.suites`.
    pub ciphers: Vec<String>,
    /// Whether a certificate has to belong to the host.
    pub checks_host_names: bool,
}

impl ClientTlsConfig {
    pub(super) fn resolve(get: &Getter<'_>, listener: &str) -> Self {
        let own = OfListener { get, listener };
        Self {
            key_store: own.key_store(),
            key_password: own.secret("ssl.key.password"),
            trust_store: own.trust_store(),
            protocols: own.list("ssl.enabled.protocols"),
            ciphers: own.list("ssl.cipher.suites"),
            checks_host_names: !own.text("ssl.endpoint.identification.algorithm").is_empty(),
        }
    }
}

/// The prefix of the settings of one listener.
fn prefix(listener: &str) -> String {
    format!("listener.name.{}.", listener.to_ascii_lowercase())
}

/// Reads the settings of a listener.
struct OfListener<'g, 'a> {
    get: &'g Getter<'a>,
    listener: &'g str,
}

impl<'a> OfListener<'_, 'a> {
    /// The listener's own value of a key, or else the one for all listeners.
    fn text(&self, name: &str) -> Cow<'a, str> {
        self.get.of_listener(self.listener, None, name).unwrap_or_default()
    }

    fn secret(&self, name: &str) -> Option<Secret> {
        Some(self.text(name)).filter(|text| !text.is_empty()).map(|text| Secret::from(&*text))
    }

    fn list(&self, name: &str) -> Vec<String> {
        items(&self.text(name)).map(ToString::to_string).collect()
    }

    fn own(&self, name: &str) -> Option<Cow<'a, str>> {
        self.get.set_text(&format!("{}{name}", prefix(self.listener)))
    }

    /// The store that `find` finds for the listener, or else the one for all listeners, whatever form either has.
    fn store(
        &self,
        find: impl Fn(&dyn Fn(&str) -> Option<String>) -> Option<StoreConfig>,
    ) -> Option<StoreConfig> {
        let text = |value: Option<Cow<'a, str>>| value.filter(|text| !text.is_empty()).map(Cow::into_owned);
        find(&|name| text(self.own(name))).or_else(|| find(&|name| text(self.get.set_text(name))))
    }

    fn key_store(&self) -> Option<StoreConfig> {
        self.store(|get| {
            if let Some(certificates) = get("ssl.keystore.certificate.chain") {
                let key = Secret::from(&*get("ssl.keystore.key").unwrap_or_default());
                return Some(StoreConfig::Inline { key, certificates });
            }
            let location = get("ssl.keystore.location")?;
            Some(StoreConfig::File { location, password: self.secret("ssl.keystore.password") })
        })
    }

    fn trust_store(&self) -> Option<StoreConfig> {
        self.store(|get| {
            if let Some(certificates) = get("ssl.truststore.certificates") {
                return Some(StoreConfig::Inline { key: Secret::default(), certificates });
            }
            let location = get("ssl.truststore.location")?;
            Some(StoreConfig::File { location, password: self.secret("ssl.truststore.password") })
        })
    }

    fn client_certificates(&self, is_sasl: bool) -> Result<ClientCertificates, ConfigError> {
        // With SASL, only the listener's own setting counts (KIP-684).
        let text = match self.own("ssl.client.auth") {
            None if is_sasl => return Ok(ClientCertificates::None),
            own => own.unwrap_or_else(|| self.get.text("ssl.client.auth")),
        };
        match text.to_ascii_lowercase().as_str() {
            "none" => Ok(ClientCertificates::None),
            "requested" => Ok(ClientCertificates::Requested),
            "required" => Ok(ClientCertificates::Required),
            _ => Err(wrong("ssl.client.auth", &text, "expected none, requested or required")),
        }
    }
}

impl TlsConfig {
    pub(in crate::config) fn resolve(
        get: &Getter<'_>,
        listener: &str,
        is_sasl: bool,
    ) -> Result<Self, ConfigError> {
        let own = OfListener { get, listener };
        let key_store = own.key_store().ok_or_else(|| {
            wrong(
                "listeners",
                listener,
                &format!(
                    "TLS needs a certificate: set {}ssl.keystore.location, or ssl.keystore.location for all listeners",
                    prefix(listener)
                ),
            )
        })?;
        let rules = own.text("ssl.principal.mapping.rules");
        let principal_rules = PrincipalRules::parse(&rules)
            .map_err(|error| wrong("ssl.principal.mapping.rules", &rules, &error.to_string()))?;
        Ok(Self {
            key_store,
            key_password: own.secret("ssl.key.password"),
            trust_store: own.trust_store(),
            principal_rules,
            client_certificates: own.client_certificates(is_sasl)?,
            protocols: own.list("ssl.enabled.protocols"),
            ciphers: own.list("ssl.cipher.suites"),
            checks_host_names: !own.text("ssl.endpoint.identification.algorithm").is_empty(),
        })
    }
}
