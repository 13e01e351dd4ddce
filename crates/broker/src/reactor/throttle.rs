//! Clients that are over their quota: the response names the time to wait, and the connection's next requests are not
//! read before (KIP-219).

use super::Reactor;
use super::fetch::DelayedFetch;
use crate::limits::quotas::QuotaClient;
use crate::node::request::{ConnId, EncodedFrame, RawRequest, Token};
use crate::owner::effects::Effects;
use crate::protocol::StateOwner;
use crate::protocol::throttle_time::{set_throttle_time, throttle_time};
use crate::security::caller::Caller;
use base::{Instant, Now, Span};
use cluster::QuotaKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The longest time without reading. Until then, the node does not notice that a client has closed its connection.
const MUTED_MAX: Span = Span::from_secs(600);
/// The bound of `Charges`. The simulator has no thread time.
const CHARGES_MAX: usize = 4_096;

/// Connections whose requests are not read.
#[derive(Debug, Default)]
pub(super) struct Muted {
    until: BTreeMap<ConnId, Instant>,
    ends: BTreeSet<(Instant, ConnId)>,
}

impl Muted {
    pub(super) fn contains(&self, conn: ConnId) -> bool {
        self.until.contains_key(&conn)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.ends.first().map(|(at, _)| *at)
    }

    pub(super) fn remove(&mut self, conn: ConnId) {
        if let Some(until) = self.until.remove(&conn) {
            self.ends.remove(&(until, conn));
        }
    }

    fn add(&mut self, conn: ConnId, until: Instant) {
        let until = self.until.get(&conn).copied().map_or(until, |earlier| earlier.max(until));
        self.remove(conn);
        self.until.insert(conn, until);
        self.ends.insert((until, conn));
    }
}

/// The clients whose requests the thread has handled since a time, for `request_percentage`.
#[derive(Debug, Default)]
pub(super) struct Charges {
    since: Instant,
    callers: Vec<Arc<Caller>>,
}

impl Charges {
    pub(super) const fn is_empty(&self) -> bool {
        self.callers.is_empty()
    }
}

impl Reactor {
    /// Does not read requests of a connection for this time.
    fn mute(&mut self, conn: ConnId, key: QuotaKey, span: Span) {
        if span > Span::ZERO {
            self.shared.quotas.throttled(key, span);
            self.muted.add(conn, self.now + span.min(MUTED_MAX));
        }
    }

    pub(super) fn expire_muted(&mut self, now: Now, fx: &mut Effects) {
        while let Some((at, conn)) = self.muted.ends.first().copied()
            && at <= now.mono
        {
            self.muted.remove(conn);
            fx.resumed.push(conn);
        }
    }

    /// Records the bytes of a Produce request. Returns how long its client has to wait.
    pub(crate) fn throttle_produce(&mut self, raw: &RawRequest) -> Span {
        let (quotas, key) = (&self.view.image.quotas, QuotaKey::ProducerByteRate);
        if !quotas.has(key) {
            return Span::ZERO;
        }
        let Some(client) = QuotaClient::of(&raw.caller) else { return Span::ZERO };
        let bytes = f64::from(u32::try_from(raw.body.len()).unwrap_or(u32::MAX));
        let span = self.shared.quotas.record((quotas, key), client, bytes, self.now);
        self.mute(raw.token.conn, key, span);
        span
    }

    /// Records the bytes of a fetch. If the consumer is over its quota, it gets none of them, and has to wait for the time
    /// that is returned.
    pub(super) fn throttle_fetch(&mut self, waiting: &DelayedFetch, bytes: u64) -> Option<Span> {
        let (quotas, key) = (&self.view.image.quotas, QuotaKey::ConsumerByteRate);
        if bytes == 0 || !quotas.has(key) || waiting.follower.is_some() {
            return None;
        }
        let bytes = f64::from(u32::try_from(bytes).unwrap_or(u32::MAX));
        let client = QuotaClient::of(&waiting.raw.caller)?;
        let span = self.shared.quotas.admit((quotas, key), client, bytes, self.now);
        self.mute(waiting.raw.token.conn, key, span);
        Some(span).filter(|span| *span > Span::ZERO)
    }

    /// Notes whose request the thread begins to handle.
    pub(super) fn begin_charge(&mut self, caller: &Arc<Caller>) {
        if !self.view.image.quotas.has(QuotaKey::RequestPercentage)
            || self.charges.callers.len() >= CHARGES_MAX
        {
            return;
        }
        if self.charges.is_empty() {
            self.charges.since = self.now;
        }
        self.charges.callers.push(caller.clone());
    }

    /// The thread has handled the requests: each client is charged an equal part of the time.
    pub(super) fn charge(&mut self, now: Instant) {
        let callers = core::mem::take(&mut self.charges.callers);
        let part = now.since(self.charges.since).as_nanos() / (callers.len() as u64).max(1);
        for client in callers.iter().filter_map(|caller| QuotaClient::of(caller)) {
            let quotas = &self.view.image.quotas;
            self.shared.quotas.record_time(quotas, client, Span::from_nanos(part), now);
        }
    }

    /// Puts the time to wait into a response, if its client has used too much of the threads' time, or if the controller
    /// says so.
    pub(super) fn throttle_response(&mut self, token: Token, response: &mut EncodedFrame) {
        let quotas = &self.view.image.quotas;
        let Some(connection) = self.connections.get(&token.conn).filter(|_| !quotas.is_empty()) else {
            return;
        };
        let Some(client) = QuotaClient::of(connection.caller()) else { return };
        let Some(arrival) = connection.arrival(token.slot) else { return };
        let Some(row) = self.rows.any(arrival.api_key) else { return };
        let excess = self.shared.quotas.request_excess(quotas, client, self.now);
        // The records of a share fetch are locked already, so they are sent, and the next request waits.
        let is_counted = row.key == wire::ApiKey::ShareFetch && quotas.has(QuotaKey::ConsumerByteRate);
        let bytes = f64::from(u32::try_from(response.len()).unwrap_or(u32::MAX));
        let of = (quotas, QuotaKey::ConsumerByteRate);
        let fetched =
            if is_counted { self.shared.quotas.record(of, client, bytes, self.now) } else { Span::ZERO };
        let is_changed = row.owner == StateOwner::Controller;
        let told = if is_changed { throttle_time(row, arrival.version, response) } else { Span::ZERO };
        if excess.max(fetched) > told {
            set_throttle_time(row, arrival.version, response, excess.max(fetched));
        }
        self.mute(token.conn, QuotaKey::ConsumerByteRate, fetched);
        self.mute(token.conn, QuotaKey::RequestPercentage, excess);
        self.mute(token.conn, QuotaKey::ControllerMutationRate, told);
    }
}

#[cfg(test)]
mod tests;
