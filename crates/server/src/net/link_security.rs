//! The TLS of the connections that this node opens, by route.

use super::listen::BoundListener;
use crate::security::tls_files::{ListenerTls, Stamp, host_names, stamp, store};
use auth::Secret;
use broker::View;
use cluster::acl::Subject;
use cluster::config::{ClientTlsConfig, PeerConfig, Route};
use rustls::ClientConfig;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use tls::{TlsError, Versions};

/// The TLS of each route that has any.
pub(crate) type LinkSecurity = BTreeMap<Route, LinkTls>;

/// Where a connection has its TLS settings from.
#[derive(Clone, Debug)]
pub(crate) enum LinkTls {
    /// This node has the listener too.
    Listener(Arc<ListenerTls>),
    /// It has not.
    Controller(Arc<ControllerTls>),
}

/// The TLS with which a broker connects to controllers. Changed files are read again for the next connection.
#[derive(Debug)]
pub(crate) struct ControllerTls {
    settings: ClientTlsConfig,
    current: Mutex<(Vec<Stamp>, Arc<ClientConfig>)>,
}

pub(crate) fn of_routes(peers: &PeerConfig, listening: &[BoundListener]) -> Result<LinkSecurity, String> {
    let of_listener = |route| {
        let listener = listening.iter().find(|listener| *listener.name == peers.connector(route).listener)?;
        Some((route, LinkTls::Listener(listener.tls.clone()?)))
    };
    let mut all: LinkSecurity =
        [Route::Controller, Route::Own, Route::Broker].into_iter().filter_map(of_listener).collect();
    all.extend(
        ControllerTls::open(peers)?.map(|tls| (Route::Controller, LinkTls::Controller(Arc::new(tls)))),
    );
    Ok(all)
}

impl LinkTls {
    pub(crate) fn client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        match self {
            Self::Listener(tls) => tls.client(),
            Self::Controller(tls) => Ok(tls.client()),
        }
    }

    /// Checks that the certificate at the other end is that of a node, or of a broker that may replicate if the link is not one of
    /// the quorum. For a controller, its host name has to do.
    pub(crate) fn check_peer(
        &self,
        (subject, host): (Option<&str>, IpAddr),
        route: Route,
        view: Option<&View>,
    ) -> Result<(), String> {
        let Self::Listener(tls) = self else { return Ok(()) };
        tls.check_node(subject).or_else(|why| {
            let Some(View { node, image, .. }) = view.filter(|_| route != Route::Controller) else {
                return Err(why);
            };
            let name = &subject.and_then(|subject| node.config.user_of_subject(route, subject)).ok_or(why)?;
            node.config.check_replicator(
                route,
                &image.acls,
                &Subject { kind: "User", name, host, groups: &[] },
            )
        })
    }

    pub(crate) fn is_optional(&self) -> bool {
        matches!(self, Self::Listener(tls) if tls.is_optional)
    }
}

impl ControllerTls {
    /// `None` if the node needs none.
    pub(crate) fn open(peers: &PeerConfig) -> Result<Option<Self>, String> {
        let Some(settings) = peers.controller_tls.clone() else { return Ok(None) };
        let files = stamps(&settings);
        let client =
            load(&settings).map_err(|error| format!("listener {}: {error}", peers.controller.listener))?;
        Ok(Some(Self { settings, current: Mutex::new((files, client)) }))
    }

    fn client(&self) -> Arc<ClientConfig> {
        let (mut current, files) =
            (self.current.lock().unwrap_or_else(PoisonError::into_inner), stamps(&self.settings));
        if current.0 != files {
            match load(&self.settings) {
                Ok(client) => *current = (files, client),
                Err(error) => {
                    tracing::error!(target: broker::loggers::NETWORK, %error, "the changed certificate cannot be used: the old one stays")
                }
            }
        }
        current.1.clone()
    }
}

fn stamps(settings: &ClientTlsConfig) -> Vec<Stamp> {
    [&settings.key_store, &settings.trust_store].into_iter().flatten().map(stamp).collect()
}

fn load(settings: &ClientTlsConfig) -> Result<Arc<ClientConfig>, TlsError> {
    let key_password = settings.key_password.as_ref().map(Secret::expose_text);
    let identity =
        settings.key_store.as_ref().map(|config| store(config).identity(key_password)).transpose()?;
    let trusted = settings.trust_store.as_ref().map(|config| store(config).certificates()).transpose()?;
    let versions = Versions { protocols: settings.protocols.clone(), ciphers: settings.ciphers.clone() };
    tls::client(identity, trusted.as_ref(), host_names(settings.checks_host_names), &versions)
}
