//! How the requests of an admin client reach a cluster.

use crate::core::{Address, Answer, CallError, CallId, Cluster, ClusterSettings, Target};
use crate::shell::clock::seed;
use crate::shell::driver::{Driven, Driver};
use base::{Instant, Span};
use std::collections::HashMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::sync::oneshot;
use wire::{ApiKey, Request};

/// Carries requests to the brokers of a cluster, as one principal. [`Admin`](super::Admin) adds lookups and retries.
///
/// A transport that connects to brokers needs their addresses, and implements [`refresh`](Self::refresh),
/// [`ready`](Self::ready) and [`learn_broker`](Self::learn_broker). One that runs inside a broker has the metadata, and
/// implements [`brokers`](Self::brokers) and the lookups of coordinators instead.
pub trait Transport: Send + Sync {
    /// Why a request has no response.
    type Error: Into<CallError> + fmt::Display + Send;

    /// Sends a request once, in the newest of `versions` that the broker supports.
    fn send<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        versions: RangeInclusive<i16>,
        request: R,
        timeout: Span,
    ) -> impl Future<Output = Result<R::Response, Self::Error>> + Send;

    /// Sends a request once, in the newest version that the broker supports.
    fn call<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        request: R,
        timeout: Span,
    ) -> impl Future<Output = Result<R::Response, Self::Error>> + Send {
        self.send(target, R::VERSIONS, request, timeout)
    }

    /// The monotonic time.
    fn now(&self) -> Instant;

    /// Waits.
    fn sleep(&self, span: Span) -> impl Future<Output = ()> + Send;

    /// The unfenced brokers, if no request is needed to list them.
    fn brokers(&self) -> Option<Vec<i32>> {
        None
    }

    /// The coordinator of a group, if no request is needed to find it.
    fn group_coordinator(&self, _group: &str) -> Option<i32> {
        None
    }

    /// The coordinator of a transactional id, if no request is needed to find it.
    fn transaction_coordinator(&self, _id: &str) -> Option<i32> {
        None
    }

    /// Starts to look up the addresses of the brokers again.
    fn refresh(&self) {}

    /// Waits until requests can be sent to a broker by its id.
    fn ready(&self, _timeout: Span) -> impl Future<Output = Result<(), CallError>> + Send {
        std::future::ready(Ok(()))
    }

    /// Stores the address of a broker that a response has named.
    fn learn_broker(&self, _id: i32, _address: Address) {}
}

/// The transport of [`Admin::new`](super::Admin::new): a connection to each broker.
#[non_exhaustive]
pub struct Sockets {
    driver: Driver<Cluster>,
    started: tokio::time::Instant,
}

impl Driven for Cluster {
    type Waiters = HashMap<CallId, oneshot::Sender<Result<Answer, CallError>>>;

    fn settle(&mut self, waiters: &mut Self::Waiters) {
        while let Some(done) = self.poll_completion() {
            if let Some(waiter) = waiters.remove(&done.call) {
                let _unwanted = waiter.send(done.outcome);
            }
        }
    }
}

impl Sockets {
    pub(super) fn new(settings: &ClusterSettings) -> Self {
        // Looking at a topic must not create it.
        let core =
            Cluster::new(ClusterSettings { allow_auto_create: false, ..settings.clone() }, seed(settings));
        Self { driver: Driver::spawn(core, settings.security.clone()), started: tokio::time::Instant::now() }
    }
}

impl Transport for Sockets {
    type Error = CallError;

    async fn send<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        versions: RangeInclusive<i16>,
        request: R,
        timeout: Span,
    ) -> Result<R::Response, CallError> {
        let (sender, receiver) = oneshot::channel();
        self.driver.act(|core, waiters, now| {
            waiters.insert(core.call(now, target, versions, request, timeout), sender);
        });
        let answer = receiver.await.unwrap_or(Err(CallError::TimedOut { api: R::KEY }))?;
        answer.decode::<R>()
    }

    fn now(&self) -> Instant {
        Instant::from_nanos(u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    async fn sleep(&self, span: Span) {
        tokio::time::sleep(Duration::from_nanos(span.as_nanos())).await;
    }

    fn refresh(&self) {
        self.driver.act(|core, _, _| core.request_refresh());
    }

    async fn ready(&self, timeout: Span) -> Result<(), CallError> {
        self.driver.act(|core, _, _| {
            if core.metadata().brokers.is_empty() {
                core.request_refresh();
            }
        });
        let known = self.driver.wait(|core, _, _| {
            if !core.metadata().brokers.is_empty() {
                return Some(Ok(()));
            }
            core.metadata_error().cloned().map(Err)
        });
        let known = tokio::time::timeout(Duration::from_nanos(timeout.as_nanos()), known).await;
        known.unwrap_or(Err(CallError::TimedOut { api: ApiKey::Metadata }))
    }

    fn learn_broker(&self, id: i32, address: Address) {
        self.driver.act(|core, _, _| core.learn_broker(id, address));
    }
}
