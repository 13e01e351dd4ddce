//! Probes whether the other brokers accept the connections of this one, and reports rejections as findings.

use crate::runtime::gateway;
use crate::runtime::router::Router;
use admin::health::some_of;
use admin::{Gateway, tasks};
use base::{BrokerId, Span};
use broker::health::{Check, Finding};
use broker::{Caller, Shared, View};
use client::Transport as _;
use client::core::Target;
use cluster::config::SecurityProtocol;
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
