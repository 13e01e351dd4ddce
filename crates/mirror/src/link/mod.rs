//! A link: connects to the other cluster, and keeps all of its work going.

pub(crate) mod access;
mod adoption;
mod compare;
mod context;
pub(crate) mod copier;
pub(crate) mod groups;
mod origins;
pub(crate) mod plan;
pub(crate) mod promotion;
mod restored;
mod stop;
mod throttle;
pub(crate) mod topics;

use crate::node::Node;
use crate::settings::Settings;
use crate::views::NewViews;
use base::Span;
use broker::loggers::MIRRORS;
use client::Admin;
use cluster::config::{MIRROR_PAUSED, Overrides};
use context::{Link, SILENT};
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;
use throttle::Throttle;
use tokio::sync::{Mutex, Notify, watch};

/// The pause before a link is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// The link is down after this time without a response. It sends a request at least every five seconds.
const SILENCE_MAX: Span = Span::from_secs(12);

/// Works until it is aborted.
pub(crate) async fn run<N: Node>(node: N, name: Arc<str>, set: Arc<Overrides>, views: NewViews) {
    let mut last = String::new();
    plan::show_idle(&node, &name, plan::CONNECTING);
    loop {
        let error = follow(&node, &name, &set, &views).await;
        node.links().update(&name, |state| {
            state.error = Some(error.clone());
            // A promotion or a failback must not rely on what is no longer checked.
            state.source_ends.clear();
            state.compared.clear();
        });
        plan::show_idle(&node, &name, &error);
        if error != last {
            tracing::warn!(target: MIRRORS, link = %name, "nothing is mirrored: {error}");
            last = error;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Copies until something fails that concerns the whole link, and returns what.
async fn follow<N: Node>(node: &N, name: &Arc<str>, set: &Overrides, views: &NewViews) -> String {
    let settings = match Settings::read(node, name, set) {
        Ok(settings) => settings,
        Err(error) => return error,
    };
    if settings.is_paused {
        return MIRROR_PAUSED.to_owned();
    }
    let source = Admin::new(settings.source.clone());
    let cluster = async {
        source.connect().await?;
        source.cluster_id().await
    };
    let cluster = match cluster.await {
        Ok(cluster) => cluster,
        Err(error) => return format!("the source cluster does not respond: {error}"),
    };
    // A migration may keep the CLUSTER_ID of its Kafka cluster.
    if cluster == node.view().node.cluster_id
        && !matches!(crate::link::origins::source_links(&source).await, Ok(None))
    {
        return "bootstrap.servers names this cluster itself, or an Ottla cluster with the same CLUSTER_ID"
            .to_owned();
    }
    tracing::info!(target: MIRRORS, link = %name, %cluster, "connected to the source cluster");
    node.links().update(name, |state| {
        (state.error, state.source_cluster) = (None, Some(cluster.clone()));
    });
    let link = Arc::new(Link {
        node: node.clone(),
        name: name.clone(),
        throttle: Throttle::new(settings.rate_max),
        settings,
        source,
        views: views.clone(),
        is_outdated: Notify::new(),
        source_cluster: cluster,
        responded_at: Cell::new(node.now()),
        topic_sync: Mutex::default(),
        group_sync: Mutex::default(),
    });
    let (sender, receiver) = watch::channel(Arc::default());
    tokio::select! {
        biased;
        error = topics::follow(&link, &sender) => error,
        error = groups::follow(&link) => error,
        error = plan::follow(&link, receiver.clone()) => error,
        error = compare::follow(&link, receiver) => error,
        error = stop::follow(&link) => error,
        error = access::follow(&link) => error,
        error = report_silence(&link) => error,
    }
}

/// Reports the link as down long before its requests time out. Never returns.
async fn report_silence<N: Node>(link: &Link<N>) -> String {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let is_silent = link.node.now().since(link.responded_at.get()) > SILENCE_MAX;
        link.node.links().update(&link.name, |state| state.error = is_silent.then(|| SILENT.to_owned()));
    }
}
