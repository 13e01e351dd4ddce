//! What clients have used of their quotas, and how long those over their quota have to wait.
//!
//! The metadata hold the limits. This is the node's memory of the use: it is never stored, and a node that restarts
//! begins anew. Nothing here is touched for clients without a limit.

mod rate;

use crate::security::caller::Caller;
use base::{Instant, Span};
use cluster::config::QuotaConfig;
use cluster::{QuotaEntity, QuotaKey, Quotas};
use rate::{Rate, Tokens, Windows};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How many clients have a rate of their own, for each key. The number of client ids is unbounded, so further clients share one
/// rate until others are idle.
const CLIENTS_MAX: usize = 10_000;
/// The key of the rate that further clients share. The rate of a client never has it, because it is a default entity.
const FURTHER: QuotaEntity = QuotaEntity::User(None);

/// A client as quotas see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QuotaClient<'a> {
    pub(crate) user: &'a str,
    pub(crate) client_id: &'a str,
}

impl<'a> QuotaClient<'a> {
    /// Nodes of the cluster have no quotas.
    pub(crate) fn of(caller: &'a Caller) -> Option<Self> {
        let client_id = caller.client_id.as_deref().unwrap_or_default();
        caller.node.is_none().then_some(Self { user: &caller.principal.name, client_id })
    }
}

/// The use of all clients of a node.
#[derive(Debug)]
pub struct QuotaUse {
    windows: Windows,
    controller_windows: Windows,
    rates: Mutex<BTreeMap<QuotaKey, Clients<Rate>>>,
    changes: Mutex<Clients<Tokens>>,
    throttled_millis: [AtomicU64; QuotaKey::ALL.len()],
}

/// The use of one quota by client.
#[derive(Debug)]
struct Clients<T> {
    by_client: BTreeMap<QuotaEntity, T>,
    /// When idle clients were removed last.
    swept_at: Instant,
}

impl<T> Default for Clients<T> {
    fn default() -> Self {
        Self { by_client: BTreeMap::new(), swept_at: Instant::ZERO }
    }
}

impl<T> Clients<T> {
    /// The use of a client; if there are too many clients, that of all further ones.
    fn of(
        &mut self,
        client: QuotaEntity,
        (every, now): (Span, Instant),
        is_idle: impl Fn(&mut T) -> bool,
        new: impl FnOnce() -> T,
    ) -> &mut T {
        if now.since(self.swept_at) >= every {
            self.swept_at = now;
            self.by_client.retain(|_, used| !is_idle(used));
        }
        let is_full = self.by_client.len() >= CLIENTS_MAX && !self.by_client.contains_key(&client);
        self.by_client.entry(if is_full { FURTHER } else { client }).or_insert_with(new)
    }
}

impl QuotaUse {
    pub(crate) fn new(config: &QuotaConfig) -> Self {
        Self {
            windows: Windows { length: config.window, count: config.window_count },
            controller_windows: Windows {
                length: config.controller_window,
                count: config.controller_window_count,
            },
            rates: Mutex::default(),
            changes: Mutex::default(),
            throttled_millis: Default::default(),
        }
    }

    fn rates(&self) -> MutexGuard<'_, BTreeMap<QuotaKey, Clients<Rate>>> {
        self.rates.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `act` with the rate and the limit of a client, if it has one.
    fn with_rate<R>(
        &self,
        (quotas, key): (&Quotas, QuotaKey),
        client: QuotaClient<'_>,
        now: Instant,
        act: impl FnOnce(&mut Rate, f64) -> R,
    ) -> Option<R> {
        let (sharing, limit) = quotas.limit_of(key, client.user, client.client_id)?;
        Some(self.with_rate_of(key, sharing, now, |rate| act(rate, limit.get())))
    }

    fn with_rate_of<R>(
        &self,
        key: QuotaKey,
        sharing: QuotaEntity,
        now: Instant,
        act: impl FnOnce(&mut Rate) -> R,
    ) -> R {
        let windows = self.windows;
        let is_idle = |rate: &mut Rate| rate.is_idle(windows, now);
        let mut rates = self.rates();
        let clients = rates.entry(key).or_default();
        act(clients.of(sharing, (windows.span(), now), is_idle, Rate::default))
    }

    /// Records what a client has used. Returns how long it has to wait.
    pub(crate) fn record(
        &self,
        of: (&Quotas, QuotaKey),
        client: QuotaClient<'_>,
        amount: f64,
        now: Instant,
    ) -> Span {
        let record = |rate: &mut Rate, limit| {
            rate.record(amount, self.windows, now);
            rate.excess(limit, self.windows, now)
        };
        self.with_rate(of, client, now, record).unwrap_or(Span::ZERO)
    }

    /// Records what a client is about to use if its quota allows it. Otherwise returns how long it has to wait. An idle
    /// client may use any amount at once: a request larger than the quota of all windows would never be served otherwise.
    pub(crate) fn admit(
        &self,
        of: (&Quotas, QuotaKey),
        client: QuotaClient<'_>,
        amount: f64,
        now: Instant,
    ) -> Span {
        let admit = |rate: &mut Rate, limit| rate.admit(amount, limit, self.windows, now);
        self.with_rate(of, client, now, admit).unwrap_or(Span::ZERO)
    }

    /// Records a new connection if the quota of its address allows it. Otherwise returns for how long it is throttled.
    pub fn connect(&self, quotas: &Quotas, ip: IpAddr, now: Instant) -> Span {
        let ip = ip.to_canonical();
        let Some(limit) = quotas.connection_rate(ip) else { return Span::ZERO };
        let (key, sharing) =
            (QuotaKey::ConnectionCreationRate, QuotaEntity::Ip(Some(ip.to_string().as_str().into())));
        let excess =
            self.with_rate_of(key, sharing, now, |rate| rate.admit(1.0, limit.get(), self.windows, now));
        self.throttled(key, excess);
        excess
    }

    /// Records the time that a thread has spent on a client's requests.
    pub(crate) fn record_time(&self, quotas: &Quotas, client: QuotaClient<'_>, spent: Span, now: Instant) {
        let percentage = rate::seconds(spent) * 100.0;
        self.record((quotas, QuotaKey::RequestPercentage), client, percentage, now);
    }

    /// How long a client has to wait for what it has used of the threads' time: a window at most.
    pub(crate) fn request_excess(&self, quotas: &Quotas, client: QuotaClient<'_>, now: Instant) -> Span {
        let excess = |rate: &mut Rate, limit| rate.excess(limit, self.windows, now);
        let excess = self.with_rate((quotas, QuotaKey::RequestPercentage), client, now, excess);
        excess.unwrap_or(Span::ZERO).min(self.windows.length)
    }

    /// The most that a client should try to use now: what is left of its quota, or that of one window.
    pub(crate) fn left(&self, of: (&Quotas, QuotaKey), client: QuotaClient<'_>, now: Instant) -> Option<f64> {
        let window = rate::seconds(self.windows.length);
        let left = |rate: &mut Rate, limit| rate.left(limit, self.windows, now).max(limit * window);
        self.with_rate(of, client, now, left)
    }

    /// Records changes of the metadata. Returns how long the client has to wait. If `is_strict`, nothing is recorded then:
    /// the changes are refused.
    pub(crate) fn change(
        &self,
        quotas: &Quotas,
        client: QuotaClient<'_>,
        (partitions, is_strict): (usize, bool),
        now: Instant,
    ) -> Span {
        let limit = quotas.limit_of(QuotaKey::ControllerMutationRate, client.user, client.client_id);
        let Some((sharing, limit)) = limit else { return Span::ZERO };
        let (limit, windows) = (limit.get(), self.controller_windows);
        let is_idle = |tokens: &mut Tokens| tokens.is_idle(windows, now);
        let mut changes = self.changes.lock().unwrap_or_else(PoisonError::into_inner);
        let tokens =
            changes.of(sharing, (windows.span(), now), is_idle, || Tokens::full(limit, windows, now));
        tokens.set_limit(limit);
        tokens.refill(windows, now);
        let excess = tokens.excess();
        if is_strict && excess > Span::ZERO {
            return excess;
        }
        tokens.take(f64::from(u32::try_from(partitions).unwrap_or(u32::MAX)));
        if is_strict { Span::ZERO } else { tokens.excess() }
    }

    /// Adds the throttle time of a client to the metric.
    pub(crate) fn throttled(&self, key: QuotaKey, span: Span) {
        self.throttled_millis[key as usize].fetch_add(span.as_millis(), Ordering::Relaxed);
    }

    /// The throttle time of clients in milliseconds, by quota.
    pub fn throttled_millis(&self) -> impl Iterator<Item = (QuotaKey, u64)> {
        let load = |key: QuotaKey| (key, self.throttled_millis[key as usize].load(Ordering::Relaxed));
        QuotaKey::ALL.into_iter().map(load)
    }
}

#[cfg(test)]
mod tests;
