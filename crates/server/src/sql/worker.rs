//! Starts a worker with the permissions of a client, and serves what all workers need: Kafka requests and schemas.

use super::socket::{Relay, Socket};
use crate::runtime::gateway;
use crate::runtime::router::Router;
use base::Span;
use broker::{Caller, Shared, View};
use client::Admin;
use jobs::process::{self, Crash};
use jobs::protocol::{Cluster, Event, Request, SchemaReply, VERSION};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::task::JoinSet;

/// How long a broker may take to respond to a worker.
const TIMEOUT: Span = Span::from_secs(30);

/// Gets a path of the schema registry as a client, or posts a body to it.
pub(crate) type Registry = Arc<
    dyn Fn(Arc<Caller>, String, Option<String>) -> Pin<Box<dyn Future<Output = SchemaReply> + Send>>
        + Send
        + Sync,
>;

/// The node as its workers need it.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) router: Router,
    pub(crate) shared: Arc<Shared>,
    pub(crate) view: Arc<Mutex<Arc<View>>>,
    pub(crate) registry: Registry,
    pub(crate) leftovers: super::release::Leftovers,
}

/// A running worker. It is killed when this is dropped.
pub(super) struct Worker {
    pub(super) process: process::Worker,
    node: Node,
    pub(super) caller: Arc<Caller>,
    _socket: JoinSet<()>,
}

impl Node {
    pub(super) fn view(&self) -> Arc<View> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Sends requests with the permissions of the node.
    pub(super) fn admin(&self) -> Admin<admin::Gateway> {
        let caller = Arc::new(Caller::of_node(self.view().node.config.node_id));
        Admin::over(gateway::transport(self.router.clone(), self.view.clone(), caller), TIMEOUT)
    }

    pub(super) async fn start(&self, caller: Arc<Caller>, request: Request) -> Result<Worker, String> {
        let socket =
            Socket::open().map_err(|error| format!("the socket for a worker cannot be opened: {error}"))?;
        let cluster = Cluster {
            bootstrap: "node:0".to_owned(),
            timeout_ms: TIMEOUT.as_millis(),
            socket: Some(socket.name.clone()),
            ..Cluster::default()
        };
        let memory_bytes = self.view().node.config.sql.memory_bytes;
        let request =
            Request { version: VERSION.to_owned(), memory_bytes, cluster: Some(cluster), ..request };
        let (process, mut serving) = (process::Worker::start(&request).await?, JoinSet::new());
        let relay = Relay { router: self.router.clone(), view: self.view.clone(), caller: caller.clone() };
        serving.spawn(socket.serve(process.id(), relay));
        Ok(Worker { process, node: self.clone(), caller, _socket: serving })
    }
}

impl Worker {
    /// The next line that is not a request for a schema.
    pub(super) async fn next(&mut self) -> Option<Vec<u8>> {
        loop {
            let line = self.process.next().await?;
            let is_request = line.starts_with(b"{\"schema\"") || line.starts_with(b"{\"register\"");
            let (path, body) = match is_request.then(|| Event::parse(&line)).flatten() {
                Some(Event::Schema(path)) => (format!("/schemas/{path}/resolved"), None),
                Some(Event::Register { subject, body }) => {
                    (format!("/subjects/{subject}/versions"), Some(body))
                }
                Some(_) | None => return Some(line),
            };
            let reply = (self.node.registry)(self.caller.clone(), path, body).await;
            self.process.send(&reply).await;
        }
    }

    /// Waits for the end of a worker whose lines have ended, and says why it has not succeeded.
    pub(super) async fn finish(self) -> Result<(), String> {
        let mebibytes = self.node.view().node.config.sql.memory_bytes >> 20;
        self.process.finish().await.map_err(|crash| match crash {
            Crash::Memory => format!("it needs more than {mebibytes} MiB of memory: raise ottla.sql.memory.bytes, or reduce its rows per key or its values"),
            Crash::Other(cause) => cause,
        })
    }
}
