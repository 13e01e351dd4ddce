//! Whether brokers accept each other: what their settings show, and what their links show while they run.

use crate::runtime::gateway;
use crate::runtime::router::Router;
use crate::security::tls_files;
use admin::health::some_of;
use admin::{Gateway, tasks};
use auth::Secret;
use base::{BrokerId, Span};
use broker::health::{Check, Finding};
use broker::{Caller, Shared, View};
use client::Transport as _;
use client::core::Target;
use cluster::config::{NodeConfig, NodeIdentities, Route, SecurityProtocol, TlsConfig};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use wire::api_versions::ApiVersionsRequest;

const PROBE_EVERY: Duration = Duration::from_secs(5);
const PROBE_TIMEOUT: Span = Span::from_secs(2);

/// Sends a request to each other broker, also while they have no partition in common.
pub(crate) struct Prober {
    gateway: Gateway,
    view: Arc<Mutex<Arc<View>>>,
    shared: Arc<Shared>,
    /// A broker that has been ready stays so: the fault is more likely that of a newcomer.
    was_ready: bool,
}

impl Prober {
    /// Probes once, and returns the task that continues.
    pub(crate) async fn start(
        router: Router,
        view: Arc<Mutex<Arc<View>>>,
        shared: Arc<Shared>,
    ) -> impl Future<Output = ()> {
        let node = view.lock().unwrap_or_else(PoisonError::into_inner).node.clone();
        let config = &node.config;
        let is_secured = [&config.peers.own, &config.peers.broker]
            .iter()
            .any(|it| it.protocol != SecurityProtocol::Plaintext);
        let is_needed = config.roles.broker && (is_secured || config.authorizer.is_some());
        let gateway = gateway::transport(router, view.clone(), Arc::new(Caller::of_node(config.node_id)));
        let mut prober = is_needed.then_some(Self { gateway, view, shared, was_ready: false });
        if let Some(prober) = &mut prober {
            prober.probe().await;
        }
        async move {
            while let Some(prober) = &mut prober {
                tokio::time::sleep(PROBE_EVERY).await;
                prober.probe().await;
            }
        }
    }

    async fn probe(&mut self) {
        let view = self.view.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut probes: Vec<tasks::Boxed<'_, (BrokerId, bool)>> = Vec::new();
        for id in
            view.image.brokers().filter(|it| !it.fenced && it.id != view.node.config.node_id).map(|it| it.id)
        {
            let sent =
                self.gateway.send(Target::Broker(id.0), 0..=0, ApiVersionsRequest::default(), PROBE_TIMEOUT);
            probes.push(Box::pin(async move { (id, sent.await.is_ok()) }));
        }
        let results = tasks::all(probes).await;
        let mut refused: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (id, has_responded) in &results {
            if let Some(why) = self.shared.refusals.take(&view, *id).filter(|_| !has_responded) {
                refused.entry(why).or_default().push(id.to_string());
            }
        }
        self.was_ready |= results.is_empty() || results.iter().any(|(_, has_responded)| *has_responded);
        self.shared.refusals.is_shut_out.store(!self.was_ready && !refused.is_empty(), Ordering::Relaxed);
        let finding = |(why, ids): (String, Vec<String>)| {
            Finding::fault(
                format!(
                    "It cannot replicate from broker {}, because the connection is rejected: {why}",
                    some_of(&ids)
                ),
                "Correct the certificates, accounts or permissions of the brokers; `ottla config check` examines their files",
            )
        };
        self.shared.health.set(Check::Trust, refused.into_iter().map(finding));
    }
}

/// The subject of the node's certificate on each listener.
pub(crate) fn own_subjects(config: &NodeConfig) -> BTreeMap<String, String> {
    let between_nodes = [&config.peers.own.listener, &config.peers.broker.listener].into_iter();
    between_nodes
        .filter_map(|name| Some((name.clone(), identity(config.listeners.tls.get(name)?)?.subject()?)))
        .collect()
}

/// Adds why nodes with these settings would reject each other. It is an error only if no settings of the others could help.
pub(crate) fn review(config: &NodeConfig, errors: &mut Vec<String>, warnings: &mut Vec<String>) {
    for (name, tls) in &config.listeners.tls {
        let Some((route, takes_quorum)) = config.peers.accepted_on(name) else { continue };
        if !config.quorum.has_peers() && route == Route::Own {
            continue;
        }
        let trusted = tls.trust_store.as_ref().and_then(|store| tls_files::store(store).certificates().ok());
        if identity(tls).is_some_and(|own| tls::lacks_issuer(&own, trusted.as_ref())) {
            warnings.push(format!(
                "listener {name}: nodes with this trust store reject this node: add its certificate or that of its issuer to ssl.truststore.location"
            ));
        }
        let identities = config.node_identities(route);
        let (NodeIdentities::SuperUsers { principals, .. }, Some(own)) =
            (&identities, config.own_user(route))
        else {
            continue;
        };
        if identities.check_user(&own).is_ok() {
            continue;
        }
        let remedy = format!("Add User:{own} and the users of the other nodes to super.users");
        if takes_quorum {
            let is_hopeless = principals.is_empty() && config.roles.controller;
            if is_hopeless { &mut *errors } else { &mut *warnings }.push(format!(
                "listener {name}: the quorum accepts only super users, whatever ACLs and allow.everyone.if.no.acl.found allow. {remedy}"
            ));
        } else {
            warnings.push(format!(
                "listener {name}: brokers that are not super users replicate only if they all are User:{own} or have an ACL for ClusterAction; \
                 allow.everyone.if.no.acl.found is not enough. ACLs also limit their dead letters, schemas, SQL and console. {remedy}"
            ));
        }
    }
}

fn identity(tls: &TlsConfig) -> Option<tls::Identity> {
    tls_files::store(&tls.key_store).identity(tls.key_password.as_ref().map(Secret::expose_text)).ok()
}
