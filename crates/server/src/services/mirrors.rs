//! The thread that copies topics from other clusters, by the crate `mirror`.

use crate::process::clock::Clock;
use crate::process::lifecycle::End;
use crate::process::thread;
use crate::runtime::gateway;
use crate::runtime::router::Router;
use crate::settings;
use base::Instant;
use broker::{Caller, MirrorLinks, View};
use cluster::config::{MIRROR_CLIENT_KEY, Overrides, link_secret_place};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::mpsc::UnboundedSender;

/// The node as the thread sees it.
#[derive(Clone)]
struct Node {
    gateway: admin::Gateway,
    shared: Arc<broker::Shared>,
    view: Arc<Mutex<Arc<View>>>,
    clock: Clock,
}

impl mirror::Node for Node {
    type Gateway = admin::Gateway;

    fn gateway(&self) -> &admin::Gateway {
        &self.gateway
    }

    fn read_settings(&self, file: &str) -> Result<Overrides, String> {
        settings::read_requested_file(file)
    }

    fn stored_settings(&self, link: &str, stored: &str) -> Result<Overrides, String> {
        let encryption = self.view().node.encryption.clone();
        let secret = encryption.decrypt(&link_secret_place(link, MIRROR_CLIENT_KEY), stored)?;
        settings::parse_properties(secret.expose_text())
            .map_err(|error| format!("{MIRROR_CLIENT_KEY}: {error}"))
    }

    fn view(&self) -> Arc<View> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn now(&self) -> Instant {
        self.clock.now().mono
    }

    fn links(&self) -> &MirrorLinks {
        &self.shared.mirrors
    }
}

/// Starts the thread.
pub(crate) fn start(
    router: Router,
    shared: Arc<broker::Shared>,
    (view, clock): (Arc<Mutex<Arc<View>>>, Clock),
    end: UnboundedSender<End>,
) -> std::io::Result<()> {
    let id = view.lock().unwrap_or_else(PoisonError::into_inner).node.config.node_id;
    let gateway = gateway::transport(router, view.clone(), Arc::new(Caller::of_copier(id)));
    let node = Node { gateway, shared, view, clock };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    thread::start("mirrors", end, move || {
        tokio::task::LocalSet::new().block_on(&runtime, mirror::run(node));
    })
    .map(drop)
}
