//! The metrics of the limits that protect a node from its clients.

use super::page::Page;
use base::Instant;
use broker::{Limit, Shared};
use std::fmt;
use std::sync::atomic::Ordering;

pub(super) fn write(shared: &Shared, now: Instant, page: &mut Page<'_>) -> fmt::Result {
    let refusals = Limit::ALL.map(|(limit, name)| ([("limit", name)], shared.limits.refusals(limit)));
    page.counters(
        "ottla_limit_refusals",
        "Connections and requests refused at a limit",
        refusals.into_iter(),
    )?;
    let (limit, count) = (&shared.producer_limit, shared.producer_count() as u64);
    page.gauge("ottla_producer_ids", "Tracked producer ids, counted once per partition", count)?;
    page.gauge("ottla_producer_ids_max", "Their limit", limit.max.load(Ordering::Relaxed) as u64)?;
    let evicted = limit.evicted.load(Ordering::Relaxed);
    page.counter("ottla_producer_ids_evicted", "Idle producer ids evicted at the limit", evicted)?;
    let rows = limit.churning(now).into_iter().map(|(client, count)| {
        let host = client.host.map_or_else(String::new, |host| host.to_string());
        ([("user", client.user), ("client_id", client.client_id), ("host", host)], count)
    });
    page.gauges("ottla_producer_id_churn", "New producer ids of the clients that create most", rows)
}
