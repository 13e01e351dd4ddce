//! The gateway of a node as a transport: requests to any broker, with the identity of one caller.
//!
//! The caller has not connected to a Kafka listener, so Metadata and DescribeCluster return no brokers to it. The
//! transport reads brokers and coordinators from the node's metadata instead.

use base::{BrokerId, Instant, PartitionIndex, Span};
use broker::{Caller, GatewayCall, GatewayError, View};
use client::core::Target;
use client::{CallError, Transport};
use cluster::PartitionState;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use wire::{ApiKey, DecodeError, DecodeReason, Request};

/// Sends requests through the gateway owner of a node. The caller's ACLs and quotas apply to each.
#[derive(Clone)]
pub struct Gateway {
    caller: Arc<Caller>,
    view: Arc<Mutex<Arc<View>>>,
    submit: Arc<dyn Fn(GatewayCall) + Send + Sync>,
    started: tokio::time::Instant,
}

/// A request through the gateway that has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayFailure {
    /// The reason, with the broker.
    pub error: GatewayError,
    /// The API of the request.
    pub api: ApiKey,
    /// The versions in which it could be sent.
    pub versions: RangeInclusive<i16>,
}

impl Gateway {
    /// `view` is the node's latest view, and `submit` passes a request to its gateway owner.
    pub fn new(
        caller: Arc<Caller>,
        view: Arc<Mutex<Arc<View>>>,
        submit: impl Fn(GatewayCall) + Send + Sync + 'static,
    ) -> Self {
        Self { caller, view, submit: Arc::new(submit), started: tokio::time::Instant::now() }
    }

    fn view(&self) -> Arc<View> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The leader of a key's partition. Without one it is this broker, which responds with the error for that.
fn coordinator(view: &View, partition: Option<(PartitionIndex, &PartitionState)>) -> i32 {
    partition.and_then(|(_, state)| state.leader).unwrap_or(view.node.config.node_id).0
}

impl Transport for Gateway {
    type Error = GatewayFailure;

    async fn send<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        versions: RangeInclusive<i16>,
        request: R,
        timeout: Span,
    ) -> Result<R::Response, GatewayFailure> {
        let to = match target {
            // Another broker does not forward a request that was forwarded to it. The configs of all brokers are in the
            // metadata, so this broker forwards their changes to the controller.
            Target::Broker(id) | Target::Coordinator(id) if R::KEY != ApiKey::IncrementalAlterConfigs => {
                BrokerId(id)
            }
            Target::Any | Target::Controller | Target::Broker(_) | Target::Coordinator(_) => {
                self.view().node.config.node_id
            }
        };
        let (sender, receiver) = oneshot::channel();
        // Sending fails only if the future was dropped.
        let callback = move |response| drop(sender.send(response));
        let call =
            GatewayCall::new(broker::Target::Broker(to), self.caller.clone(), request, timeout, callback);
        (self.submit)(call.in_versions(versions.clone()));
        let response = receiver.await.unwrap_or(Err(GatewayError::Unavailable(to)));
        let decoded = response.and_then(|response| response.decode::<R>().ok_or(GatewayError::Malformed(to)));
        decoded.map_err(|error| GatewayFailure { error, api: R::KEY, versions })
    }

    fn now(&self) -> Instant {
        Instant::from_nanos(u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    async fn sleep(&self, span: Span) {
        tokio::time::sleep(Duration::from_nanos(span.as_nanos())).await;
    }

    fn brokers(&self) -> Option<Vec<i32>> {
        Some(self.view().image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id.0).collect())
    }

    fn group_coordinator(&self, group: &str) -> Option<i32> {
        let view = self.view();
        Some(coordinator(&view, view.group_partition(group)))
    }

    fn transaction_coordinator(&self, id: &str) -> Option<i32> {
        let view = self.view();
        Some(coordinator(&view, view.transaction_partition(id)))
    }
}

impl fmt::Display for GatewayFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl From<GatewayFailure> for CallError {
    fn from(GatewayFailure { error, api, versions }: GatewayFailure) -> Self {
        match error {
            GatewayError::Unavailable(_) => Self::TimedOut { api },
            GatewayError::Unsupported(_) => Self::UnsupportedVersion { api, ours: versions, broker: None },
            GatewayError::Malformed(_) => Self::Decode(DecodeError { reason: DecodeReason::Short, at: 0 }),
        }
    }
}
