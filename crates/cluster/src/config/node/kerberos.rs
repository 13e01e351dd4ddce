//! The Kerberos settings of a listener (GSSAPI). The keys are in `security.rs`.

use crate::config::getter::{Getter, wrong};
use crate::config::key::ConfigError;
use alloc::format;
use alloc::string::{String, ToString};
use auth::jaas::LoginModule;
use auth::principal::KerberosRules;

const RULES_KEY: &str = "sasl.kerberos.principal.to.local.rules";

/// How a listener accepts Kerberos tickets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosConfig {
    /// The file with the keys of the service.
    pub keytab: String,
    /// The principal of the service. `None`: all principals of the keytab.
    pub principal: Option<String>,
    /// The users of principals.
    pub rules: KerberosRules,
}

impl KerberosConfig {
    pub(super) fn resolve(get: &Getter<'_>, listener: &str) -> Result<Self, ConfigError> {
        let key = format!("listener.name.{}.gssapi.sasl.jaas.config", listener.to_ascii_lowercase());
        let module = get.set_text(&key).map(|text| LoginModule::parse(&text)).transpose();
        let module = module.map_err(|error| ConfigError(format!("{key}: {error}")))?;
        let option = |name| Some(module.as_ref()?.option(name)?.expose_text().to_string());
        let (Some(keytab), Some(principal)) = (option("keyTab"), option("principal")) else {
            return Err(ConfigError(format!(
                "The listener {listener} has the mechanism GSSAPI, which needs a keytab and a principal: set {key} to \
                 `com.sun.security.auth.module.Krb5LoginModule required keyTab=\"FILE\" principal=\"kafka/HOST@REALM\";`, \
                 or set sasl.enabled.mechanisms to others, such as SCRAM-SHA-256"
            )));
        };
        let text = get.of_listener(listener, None, RULES_KEY).unwrap_or_default();
        let rules =
            KerberosRules::parse(&text).map_err(|error| wrong(RULES_KEY, &text, &error.to_string()))?;
        Ok(Self { keytab, principal: Some(principal).filter(|principal| principal != "*"), rules })
    }
}
