//! Metrics that clients push to this node (KIP-714): what each client is asked for, and the latest values that it has sent.
//!
//! Only memory, which is bounded. Clients that are silent for a few intervals are forgotten.

mod message;
mod samples;
mod subscriptions;
#[cfg(test)]
mod tests;

pub use samples::{Samples, Series};

use super::connected::label;
use crate::security::caller::Caller;
use base::{Instant, Rng, Span, Uuid};
use cluster::Image;
use codec::Codec;
use samples::Unusable;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use subscriptions::{Subscription, Subscriptions, attributes};
use wire::ErrorCode;
use wire::push_telemetry::PushTelemetryRequest;

/// The most client instances that are remembered, as in Kafka. A further one takes the place of the one that was silent
/// longest.
const CLIENTS_MAX: usize = 16_384;
/// The most memory for the values of all clients. The values of further clients are not kept.
const BYTES_MAX: usize = 64 << 20;
/// A client is forgotten after this many intervals without a request,
const SILENT_INTERVALS: u64 = 3;
/// but not before this time.
const SILENT_MIN: Span = Span::from_secs(60);
/// How often silent clients are looked for.
const SWEEP_EVERY: Span = Span::from_secs(5);

/// The clients that push metrics to this node.
#[derive(Debug)]
pub struct Telemetry(Mutex<Clients>);

#[derive(Debug)]
struct Clients {
    by_instance: BTreeMap<Uuid, Client>,
    subscriptions: Subscriptions,
    /// The memory for the values of all clients.
    bytes: usize,
    swept_at: Instant,
    rng: Rng,
}

/// An instance of a client.
#[derive(Debug)]
struct Client {
    subscription: Subscription,
    asked_at: Option<Instant>,
    pushed_at: Option<Instant>,
    /// The last push was refused because of the subscription, so that the client may ask for it at once.
    may_ask: bool,
    /// The client has announced its last push.
    has_ended: bool,
    seen_at: Instant,
    client_id: String,
    user: String,
    samples: Arc<Samples>,
    is_left_out: bool,
}

/// The latest metrics of a client instance.
#[derive(Clone, Debug)]
pub struct PushedMetrics {
    /// The id of the instance.
    pub instance: Uuid,
    /// The `client.id`.
    pub client_id: String,
    /// The user, such as `User:alice`.
    pub user: String,
    /// The values.
    pub samples: Arc<Samples>,
    /// True if the values are not kept, because those of other clients take all the memory.
    pub is_left_out: bool,
}

impl Telemetry {
    pub(crate) fn new(rng: Rng) -> Self {
        let clients = Clients {
            by_instance: BTreeMap::new(),
            subscriptions: Subscriptions::default(),
            bytes: 0,
            swept_at: Instant::ZERO,
            rng,
        };
        Self(Mutex::new(clients))
    }

    fn clients(&self) -> MutexGuard<'_, Clients> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What a client instance is to push. One without an id gets one.
    pub(crate) fn subscribe(
        &self,
        image: &Image,
        caller: &Caller,
        instance: Uuid,
        now: Instant,
    ) -> Result<(Uuid, Subscription), ErrorCode> {
        let mut clients = self.clients();
        let instance = if instance.is_zero() { clients.rng.uuid() } else { instance };
        let client = clients.client(image, caller, instance, now);
        let last = client.asked_at.max(client.pushed_at);
        if !client.may_ask && last.is_some_and(|last| now.since(last) < client.subscription.interval) {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        client.asked_at = Some(now);
        client.may_ask = false;
        Ok((instance, client.subscription.clone()))
    }

    /// Takes the metrics of a client instance.
    pub(crate) fn push(
        &self,
        image: &Image,
        caller: &Caller,
        request: &PushTelemetryRequest,
        (bytes_max, now): (usize, Instant),
    ) -> Result<(), ErrorCode> {
        let instance = request.client_instance_id;
        if instance.is_zero() || instance == Uuid::LOST {
            return Err(ErrorCode::InvalidRequest);
        }
        let codec = self.clients().client(image, caller, instance, now).admit(request, bytes_max, now)?;
        // Without the lock: this takes a while.
        let samples =
            Samples::read(codec, &request.metrics, bytes_max).map_err(|unusable| match unusable {
                Unusable::Broken => ErrorCode::InvalidRecord,
                Unusable::TooLarge => ErrorCode::TelemetryTooLarge,
            })?;
        self.clients().keep(instance, samples);
        Ok(())
    }

    /// The metrics of all clients.
    #[must_use]
    pub fn pushed(&self, now: Instant) -> Vec<PushedMetrics> {
        let mut clients = self.clients();
        clients.sweep(now);
        let pushed = |(instance, client): (&Uuid, &Client)| PushedMetrics {
            instance: *instance,
            client_id: client.client_id.clone(),
            user: client.user.clone(),
            samples: client.samples.clone(),
            is_left_out: client.is_left_out,
        };
        clients.by_instance.iter().filter(|(_, client)| client.pushed_at.is_some()).map(pushed).collect()
    }
}

impl Clients {
    /// A client instance with its current subscription. If the subscription has changed, the intervals begin anew.
    fn client(&mut self, image: &Image, caller: &Caller, instance: Uuid, now: Instant) -> &mut Client {
        if now.since(self.swept_at) >= SWEEP_EVERY {
            self.sweep(now);
        }
        if self.by_instance.len() >= CLIENTS_MAX && !self.by_instance.contains_key(&instance) {
            let longest = self.by_instance.iter().min_by_key(|(_, client)| client.seen_at);
            if let Some(instance) = longest.map(|(instance, _)| *instance) {
                self.forget(instance);
            }
        }
        let subscription = self.subscriptions.of(image, instance, &attributes(caller, instance));
        let client =
            self.by_instance.entry(instance).or_insert_with(|| Client::new(subscription.clone(), now));
        if client.subscription.id != subscription.id {
            let samples = core::mem::take(&mut client.samples);
            *client = Client { samples, ..Client::new(subscription, now) };
        }
        client.seen_at = now;
        client.client_id = label(caller.client_id.as_deref().unwrap_or_default());
        client.user = label(&caller.principal.to_string());
        client
    }

    fn sweep(&mut self, now: Instant) {
        self.swept_at = now;
        let silent = self.by_instance.iter().filter(|(_, client)| client.is_silent(now));
        for instance in silent.map(|(instance, _)| *instance).collect::<Vec<_>>() {
            self.forget(instance);
        }
    }

    fn forget(&mut self, instance: Uuid) {
        if let Some(client) = self.by_instance.remove(&instance) {
            self.bytes -= client.samples.bytes();
        }
    }

    fn keep(&mut self, instance: Uuid, samples: Samples) {
        let Some(client) = self.by_instance.get_mut(&instance) else { return };
        self.bytes -= client.samples.bytes();
        client.is_left_out = self.bytes + samples.bytes() > BYTES_MAX;
        client.samples = Arc::new(if client.is_left_out { Samples::default() } else { samples });
        self.bytes += client.samples.bytes();
    }
}

impl Client {
    fn new(subscription: Subscription, now: Instant) -> Self {
        Self {
            subscription,
            asked_at: None,
            pushed_at: None,
            may_ask: false,
            has_ended: false,
            seen_at: now,
            client_id: String::new(),
            user: String::new(),
            samples: Arc::default(),
            is_left_out: false,
        }
    }

    fn is_silent(&self, now: Instant) -> bool {
        now.since(self.seen_at) >= SILENT_MIN.max(self.subscription.interval * SILENT_INTERVALS)
    }

    /// Checks a push in Kafka's order. A client waits for a random part of the interval after it has asked, so the first
    /// push after that is never too early.
    fn admit(
        &mut self,
        request: &PushTelemetryRequest,
        bytes_max: usize,
        now: Instant,
    ) -> Result<Codec, ErrorCode> {
        if self.has_ended {
            return Err(ErrorCode::InvalidRequest);
        }
        self.has_ended = request.terminating;
        let is_due = self.asked_at > self.pushed_at
            || self.pushed_at.is_none_or(|last| now.since(last) >= self.subscription.interval);
        if !is_due && !request.terminating {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        self.pushed_at = Some(now);
        self.may_ask = true;
        if request.subscription_id != self.subscription.id {
            return Err(ErrorCode::UnknownSubscriptionId);
        }
        let codec = u8::try_from(request.compression_type).ok().and_then(Codec::from_id);
        let codec = codec.ok_or(ErrorCode::UnsupportedCompressionType)?;
        self.may_ask = false;
        if request.metrics.len() > bytes_max { Err(ErrorCode::TelemetryTooLarge) } else { Ok(codec) }
    }
}
