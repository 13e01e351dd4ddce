//! The HTTP servers: health checks, Prometheus metrics, the console, SQL and ingest, and the schema registry.

mod connections;
mod console;
mod ingest;
mod login;
mod metrics;
mod rebinding;
mod schemas;

use self::console::ConsoleService;
use crate::net::listen::HttpSockets;
use crate::process::clock::Clock;
use crate::runtime::router::Router;
use crate::security::tls_files::ListenerTls;
use crate::services::group_surveys::GroupSurveys;
use crate::sql;
use broker::{CLUSTER_NAME, Operation, ResourceType, Shared, View};
use connections::{Answer, HttpClient, Refused, Service, plain, typed};
use hyper::body::Incoming;
use hyper::{Method, Request, StatusCode};
use login::KnownPasswords;
use metrics::Scrape;
use metrics::window::Window;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use tokio::task::JoinSet;

/// The state of the HTTP servers, which start before the node.
#[derive(Debug, Default)]
pub(crate) struct HttpState {
    phase: Mutex<Phase>,
    node: OnceLock<State>,
}

/// The phase of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Opening the data directory.
    #[default]
    Starting,
    /// Forming a cluster with others, or joining one.
    Founding,
    /// Serving.
    Ready,
    /// Answering the last requests.
    Draining,
}

impl HttpState {
    pub(crate) fn enter(&self, phase: Phase) {
        *self.phase.lock().unwrap_or_else(PoisonError::into_inner) = phase;
    }

    /// Sets the node.
    pub(crate) fn show(&self, node: State) {
        // A process has one node.
        let _second = self.node.set(node);
    }

    /// The URL of the console on the first listener, which has this address, unless the console is off there.
    pub(crate) fn console_url(&self, address: SocketAddr) -> Option<String> {
        let view = self.node.get()?.view();
        let listener = view.node.config.http.listeners.first()?;
        console::access(&view, address.ip().is_loopback())?;
        Some(format!("{}://{}", if listener.is_tls { "https" } else { "http" }, connectable(address)))
    }

    /// The node as SQL workers need it.
    pub(crate) fn sql_node(self: &Arc<Self>) -> Option<sql::Node> {
        let (node, schemas) = (self.node.get()?.clone(), schemas::SchemaService::new(self.clone()));
        let State { router, shared, view, .. } = node.clone();
        let registry: sql::Registry = Arc::new(move |caller, path, body| {
            let (node, schemas) = (node.clone(), schemas.clone());
            Box::pin(async move { schemas.for_worker(&node, &caller, path, body).await })
        });
        Some(sql::Node { router, shared, view, registry, leftovers: Arc::default() })
    }

    fn readiness(&self) -> Answer {
        if self.node.get().is_some_and(|node| node.shared.refusals.is_shut_out.load(Ordering::Relaxed)) {
            return plain(
                StatusCode::SERVICE_UNAVAILABLE,
                "rejected by the other brokers, or rejects their certificates: see `ottla doctor`\n",
            );
        }
        match *self.phase.lock().unwrap_or_else(PoisonError::into_inner) {
            Phase::Ready => {
                match self.node.get().and_then(|it| it.shared.health.board.status().standing.unreadiness()) {
                    Some(why) => plain(StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
                    None => plain(StatusCode::OK, "ready\n"),
                }
            }
            Phase::Founding => plain(StatusCode::SERVICE_UNAVAILABLE, "founding\n"),
            Phase::Starting | Phase::Draining => plain(StatusCode::SERVICE_UNAVAILABLE, "not ready\n"),
        }
    }
}

/// The node's state for the HTTP servers.
#[derive(Clone, Debug)]
pub(crate) struct State {
    pub(crate) shared: Arc<Shared>,
    pub(crate) router: Router,
    pub(crate) view: Arc<Mutex<Arc<View>>>,
    pub(crate) clock: Clock,
    pub(crate) groups: GroupSurveys,
    pub(crate) window: Arc<Mutex<Window>>,
    pub(crate) topic_bytes: Arc<Mutex<metrics::topics::TopicBytes>>,
    /// The listeners with TLS.
    pub(crate) encrypted: Vec<Arc<ListenerTls>>,
    pub(crate) passwords: Arc<KnownPasswords>,
}

impl State {
    fn view(&self) -> Arc<View> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// An address by which this machine reaches a socket. Browsers refuse wildcard addresses.
pub(crate) fn connectable(bound: SocketAddr) -> SocketAddr {
    if bound.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, bound.port()).into() } else { bound }
}

/// Serves until the process ends.
pub(crate) fn run(sockets: HttpSockets, state: &Arc<HttpState>) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    runtime.block_on(async move {
        let mut listeners = JoinSet::new();
        let console = ConsoleService::new(state.clone());
        let consoles = sockets.main.iter().map(|socket| console.for_listener(socket));
        // A console that is on at all is on for this machine.
        if let Some(watched) = consoles.max_by_key(ConsoleService::is_local) {
            tokio::spawn(watched.watch());
        }
        for socket in sockets.main {
            let console = console.for_listener(&socket);
            listeners.spawn(connections::serve(
                socket,
                MainService { http: state.clone(), console },
                state.clone(),
            ));
        }
        for socket in sockets.schema_registry {
            listeners.spawn(connections::serve(
                socket,
                schemas::SchemaService::new(state.clone()),
                state.clone(),
            ));
        }
        // A listener ends only by an error.
        listeners.join_next().await.map_or(Ok(()), |ended| ended.map_err(std::io::Error::other)?)
    })
}

/// Health, metrics and the console.
#[derive(Clone)]
struct MainService {
    http: Arc<HttpState>,
    console: ConsoleService,
}

impl Service for MainService {
    async fn answer(&self, client: &HttpClient, request: Request<Incoming>) -> Answer {
        if matches!(request.uri().path(), "/" | console::SQL) || request.uri().path().starts_with("/ui") {
            return self.console.answer(client, request).await;
        }
        if let Err(refused) = rebinding::check(&self.http, client, request.headers()) {
            return *refused;
        }
        if request.uri().path().starts_with(ingest::PREFIX) {
            return ingest::answer(&self.http, &self.console, client, request).await;
        }
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            return plain(StatusCode::METHOD_NOT_ALLOWED, "only GET is served here\n");
        }
        match request.uri().path() {
            "/health/live" => plain(StatusCode::OK, "live\n"),
            "/health/ready" => self.http.readiness(),
            "/metrics" => self.metrics(client, &request).await.unwrap_or_else(|refused| *refused),
            _ => plain(StatusCode::NOT_FOUND, "try /metrics, /health/live or /health/ready\n"),
        }
    }
}

impl MainService {
    async fn metrics(&self, client: &HttpClient, request: &Request<Incoming>) -> Result<Answer, Refused> {
        let Some(node) = self.http.node.get() else {
            return Err(Box::new(plain(StatusCode::SERVICE_UNAVAILABLE, "there is no node yet\n")));
        };
        if !node.view().node.config.http.has_public_metrics {
            let caller = node.caller(client, request.headers()).await?;
            node.authorize(&caller, Operation::Describe, ResourceType::Cluster, CLUSTER_NAME).map_err(
                |refused| match refused.status() {
                    StatusCode::UNAUTHORIZED => {
                        login::login_needed("A login is needed, unless ottla.http.metrics.public is true.\n")
                    }
                    _ => refused,
                },
            )?;
        }
        let census = metrics::census::take(node.view(), &node.shared).await;
        let scrape = Scrape { state: node.clone(), census, groups: node.groups.fresh().await };
        // Writing into a String fails only when an encoder is wrong.
        let page = metrics::page(scrape).map_err(|error| {
            let text = format!("the metrics cannot be written: {error}\n");
            Box::new(plain(StatusCode::INTERNAL_SERVER_ERROR, text))
        })?;
        Ok(typed(StatusCode::OK, metrics::CONTENT_TYPE, page))
    }
}
