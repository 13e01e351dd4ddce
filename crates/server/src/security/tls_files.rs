//! The TLS configurations of a node, from the files that its settings name. They are read again when the files or the
//! settings change.

use crate::process::clock::Clock;
use auth::Secret;
use base::Timestamp;
use broker::View;
use broker::health::{Check, Finding};
use broker::loggers::NETWORK;
use cluster::config::{ClientCertificates, NodeIdentities, StoreConfig, TlsConfig};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ServerConfig};
use std::collections::BTreeSet;
use std::fs::Metadata;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};
use tls::{Certificates, ClientAuth, HostNames, Identity, Store, TlsError, Versions};

/// What to do about a certificate that expires.
const RENEW: &str = "Replace its file; `ottla secure certificate` renews one of `ottla secure init`";
const RENEW_CA: &str = "Renew it, and replace it in the key store and in all trust stores";
/// How often files are looked at.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// From when on a certificate's end is worth a warning.
const WARN_DAYS: i64 = 30;

/// The TLS configuration of a listener. Connections keep the one that they began with.
#[derive(Debug)]
pub(crate) struct ListenerTls {
    pub(crate) listener: String,
    /// If this node connects to the same listener of other nodes: whose certificates it accepts there.
    peers: Option<NodeIdentities>,
    /// Whether connections may do without TLS.
    pub(crate) is_optional: bool,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    settings: TlsConfig,
    files: Vec<Stamp>,
    /// Why newer settings or files cannot be used. The log has each reason once.
    error: Option<String>,
    stores: (Identity, Option<Certificates>),
    server: Arc<ServerConfig>,
    /// For connections to other nodes, once one is opened.
    client: Option<Arc<ClientConfig>>,
    /// When the certificate expires, in seconds since 1970.
    expires: Option<i64>,
}

/// What tells whether a file has changed.
pub(crate) type Stamp = Option<(SystemTime, u64)>;

impl ListenerTls {
    pub(crate) fn open(
        listener: &str,
        settings: &TlsConfig,
        peers: Option<NodeIdentities>,
    ) -> Result<Self, String> {
        let current = load(settings).map_err(|error| format!("listener {listener}: {error}"))?;
        let listener = listener.to_owned();
        Ok(Self { listener, peers, is_optional: false, current: Mutex::new(current) })
    }

    /// The same for a listener whose connections may do without TLS.
    pub(crate) fn with_optional(self, is_optional: bool) -> Self {
        Self { is_optional, ..self }
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// For connections that the listener accepts.
    pub(crate) fn server(&self) -> Arc<ServerConfig> {
        self.current().server.clone()
    }

    /// For connections to other nodes. They are shown the certificate of this listener.
    pub(crate) fn client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let mut current = self.current();
        let Current { settings, stores: (identity, trusted), client, .. } = &mut *current;
        if let Some(client) = client {
            return Ok(client.clone());
        }
        let versions = Versions { protocols: settings.protocols.clone(), ciphers: settings.ciphers.clone() };
        let built = tls::client(
            Some(identity.clone()),
            trusted.as_ref(),
            host_names(settings.checks_host_names),
            &versions,
        )?;
        Ok(client.insert(built).clone())
    }

    /// Checks that the certificate at the other end of such a connection is that of a node.
    pub(crate) fn check_node(&self, subject: Option<&str>) -> Result<(), String> {
        self.peers.as_ref().unwrap_or(&NodeIdentities::None).check_subject(subject)
    }

    /// When the certificate expires, in seconds since 1970.
    pub(crate) fn expires(&self) -> Option<i64> {
        self.current().expires
    }

    /// Reads the stores again if they have changed. While they cannot be used, the listener keeps what it has.
    pub(crate) fn refresh(&self, view: &View) {
        let listener = &self.listener;
        let error = view.tls_config(listener).and_then(|settings| self.reload(&settings)).err();
        let mut current = self.current();
        if error.is_some() && error != current.error {
            tracing::error!(target: broker::loggers::NETWORK, listener, error, "the changed certificate cannot be used: the old one stays");
        }
        current.error = error;
    }

    fn reload(&self, settings: &TlsConfig) -> Result<(), String> {
        let files = stamps(settings);
        let is_loaded = |current: &Current| current.files == files && current.settings == *settings;
        if !is_loaded(&self.current()) {
            let loaded = load(settings).map_err(|error| error.0)?;
            *self.current() = loaded;
            tracing::info!(target: broker::loggers::NETWORK, listener = self.listener, "new connections use the changed certificate");
        }
        Ok(())
    }

    /// A finding if the certificate has expired, or expires soon.
    fn expiry(&self, now: Timestamp) -> Option<Finding> {
        let days = (self.expires()? - now.0 / 1_000).div_euclid(24 * 3_600);
        let (listener, issuer) = (&self.listener, self.current().stores.0.expiring_issuer());
        let (subject, clients, remedy) = match issuer {
            Some(name) => {
                (format!("The CA certificate {name} of the listener {listener}"), "some clients", RENEW_CA)
            }
            None => (format!("The certificate of the listener {listener}"), "clients", RENEW),
        };
        match days {
            ..0 => Some(Finding::fault(format!("{subject} has expired: {clients} refuse it"), remedy)),
            0..WARN_DAYS => Some(Finding::warning(format!("{subject} expires soon, in {days} days"), remedy)),
            WARN_DAYS.. => None,
        }
    }
}

/// Keeps the configurations of listeners up to date.
pub(crate) async fn watch(
    listeners: Vec<Arc<ListenerTls>>,
    view: Arc<Mutex<Arc<View>>>,
    shared: Arc<broker::Shared>,
    clock: Clock,
) {
    const CHECKS_PER_DAY: u64 = 24 * 3_600 / CHECK_EVERY.as_secs();
    for check in 0_u64.. {
        for listener in &listeners {
            let view = view.lock().unwrap_or_else(PoisonError::into_inner).clone();
            listener.refresh(&view);
        }
        let findings: Vec<_> =
            listeners.iter().filter_map(|listener| listener.expiry(clock.now().wall)).collect();
        for finding in findings.iter().filter(|_| check.is_multiple_of(CHECKS_PER_DAY)) {
            match finding.is_fault {
                true => tracing::error!(target: broker::loggers::NETWORK, "{finding}"),
                false => tracing::warn!(target: broker::loggers::NETWORK, "{finding}"),
            }
        }
        shared.health.set(Check::Certificates, findings);
        if listeners.is_empty() {
            return;
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

/// Tries the stores of a listener.
pub(crate) fn check(settings: &TlsConfig) -> Result<(), String> {
    load(settings).map(drop).map_err(|error| error.0)
}

/// Why the stores of a listener cannot be used, each on its own.
pub(crate) fn errors(settings: &TlsConfig) -> Vec<String> {
    let Err(first) = check(settings) else { return Vec::new() };
    let of_trust_store = settings.trust_store.as_ref().and_then(|config| store(config).certificates().err());
    let second = of_trust_store.map(|error| error.0).filter(|second| *second != first);
    [first].into_iter().chain(second).collect()
}

/// The subject of a client's certificate. The first clients that can issue certificates are named in a warning.
pub(crate) fn client_subject(certificates: &[CertificateDer<'_>]) -> Option<String> {
    const WARNINGS_MAX: usize = 100;
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let (own, subject) = certificates.first().and_then(|own| Some((own, tls::subject(own)?)))?;
    if tls::can_issue(own) {
        let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.len() < WARNINGS_MAX && warned.insert(subject.clone()) {
            tracing::warn!(
                target: NETWORK, subject,
                "a client's certificate has CA:TRUE, so it can issue one for any user: replace it by one with basicConstraints=CA:FALSE"
            );
        }
    }
    Some(subject)
}

/// Why other nodes would refuse the certificate of a listener.
pub(crate) fn error_between_nodes(settings: &TlsConfig) -> Option<String> {
    load(settings).ok()?.stores.0.refusal().map(|why| format!("nodes refuse each other, because {why}"))
}

pub(crate) const fn host_names(are_checked: bool) -> HostNames {
    if are_checked { HostNames::Checked } else { HostNames::Unchecked }
}

fn load(settings: &TlsConfig) -> Result<Current, TlsError> {
    // Before the files are read: a change in between is noticed next time.
    let files = stamps(settings);
    let key_password = settings.key_password.as_ref().map(Secret::expose_text);
    let identity = store(&settings.key_store).identity(key_password)?;
    let expires = identity.expires();
    let trusted = settings.trust_store.as_ref().map(|config| store(config).certificates()).transpose()?;
    let auth = match settings.client_certificates {
        ClientCertificates::None => ClientAuth::None,
        ClientCertificates::Requested => ClientAuth::Requested,
        ClientCertificates::Required => ClientAuth::Required,
    };
    let versions = Versions { protocols: settings.protocols.clone(), ciphers: settings.ciphers.clone() };
    let server = tls::server(identity.clone(), trusted.as_ref(), auth, &versions)?;
    Ok(Current {
        settings: settings.clone(),
        files,
        error: None,
        stores: (identity, trusted),
        server,
        client: None,
        expires,
    })
}

pub(crate) fn store(config: &StoreConfig) -> Store<'_> {
    match config {
        StoreConfig::File { location, password } => {
            Store::File { location, password: password.as_ref().map(Secret::expose_text) }
        }
        StoreConfig::Inline { key, certificates } => Store::Text { key: key.expose_text(), certificates },
    }
}

fn stamps(settings: &TlsConfig) -> Vec<Stamp> {
    [Some(&settings.key_store), settings.trust_store.as_ref()].into_iter().flatten().map(stamp).collect()
}

pub(crate) fn stamp(store: &StoreConfig) -> Stamp {
    match store {
        StoreConfig::File { location, .. } => {
            let of = |metadata: Metadata| Some((metadata.modified().ok()?, metadata.len()));
            std::fs::metadata(location).ok().and_then(of)
        }
        StoreConfig::Inline { .. } => None,
    }
}
