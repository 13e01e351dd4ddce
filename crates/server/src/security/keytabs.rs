//! The keytabs of the listeners whose clients log in with Kerberos tickets (GSSAPI). A node never connects to the KDC.

use auth::sasl::{Kerberos, NoKerberos, Refusal, SecurityContext};
use cluster::config::{KerberosConfig, SaslConfig};
use std::collections::BTreeMap;

/// The keytabs, by listener.
#[derive(Debug, Default)]
pub(crate) struct Keytabs {
    listeners: BTreeMap<String, KerberosConfig>,
    default_realm: Option<String>,
}

impl Keytabs {
    /// Checks that each keytab has the key of its listener.
    pub(crate) fn open(config: &SaslConfig) -> Result<Self, String> {
        let mut keytabs = Self::default();
        for listener in &config.listeners {
            let Some(config) = &listener.kerberos else { continue };
            accept(config).map_err(|error| format!("listener {}: {error}", listener.name))?;
            keytabs.listeners.insert(listener.name.clone(), config.clone());
            keytabs.default_realm = kerberos::library()?.default_realm();
        }
        Ok(keytabs)
    }
}

impl Kerberos for Keytabs {
    fn accept(&self, listener: &str) -> Result<Box<dyn SecurityContext>, Refusal> {
        let Some(config) = self.listeners.get(listener) else { return NoKerberos.accept(listener) };
        // The keytab is being replaced, or the process is short of files. Clients would take a refusal as final.
        accept(config).map_err(Refusal::NotYet)
    }

    fn default_realm(&self) -> Option<&str> {
        self.default_realm.as_deref()
    }
}

fn accept(config: &KerberosConfig) -> Result<Box<dyn SecurityContext>, String> {
    kerberos::library()?.accept(&config.keytab, config.principal.as_deref())
}
