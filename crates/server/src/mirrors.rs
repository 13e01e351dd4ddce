//! The thread that copies topics from other clusters, by the crate `mirror`.

use crate::clock::Clock;
use crate::gateway;
use crate::router::{End, Router};
use crate::{settings, thread};
use base::{BrokerId, Instant, Span};
use broker::{Caller, GatewayError, MirrorLinks, Target, View};
use cluster::config::{MIRROR_CLIENT_KEY, Overrides, link_secret_place};
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::mpsc::UnboundedSender;

/// The node as the thread sees it.
#[derive(Clone)]
struct Node {
    id: BrokerId,
    caller: Arc<Caller>,
    router: Router,
    shared: Arc<broker::Shared>,
    view: Arc<Mutex<Arc<View>>>,
    clock: Clock,
}

impl mirror::Node for Node {
    fn call<R: wire::Request + Send + 'static>(
        &self,
        target: Target,
        request: R,
        timeout: Span,
    ) -> impl Future<Output = Result<R::Response, GatewayError>> + Send {
        gateway::call(&self.router, self.id, &self.caller, (target, request, timeout))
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
    let node = Node { id, caller: Arc::new(Caller::of_copier(id)), router, shared, view, clock };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    thread::start("mirrors", end, move || {
        tokio::task::LocalSet::new().block_on(&runtime, mirror::run(node));
    })
    .map(drop)
}
