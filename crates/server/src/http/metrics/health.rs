//! The metrics of the health model. A value that is unknown has no series.

use super::page::Page;
use base::Span;
use broker::health::{Check, Health};
use cluster::config::Cause;
use cluster::tier::CheckAge;
use std::fmt;
use std::time::Duration;

pub(super) fn write(health: &Health, page: &mut Page<'_>) -> fmt::Result {
    let (findings, status) = (health.findings(), health.board.status());
    for (name, help, is_fault) in [
        ("ottla_health_faults", "Faults of this node that `ottla doctor` describes", true),
        ("ottla_health_warnings", "Warnings of this node that `ottla doctor` describes", false),
    ] {
        let count =
            |check| findings.iter().filter(|(own, it)| *own == check && it.is_fault == is_fault).count();
        let rows = Check::ALL.into_iter().map(|check| ([("check", check.name())], count(check) as u64));
        page.gauges(name, help, rows)?;
    }
    let flushes = || status.flushes.iter().map(|(path, times)| ([("directory", path.clone())], times));
    let rows = flushes().filter_map(|(labels, times)| Some((labels, seconds(times.latency?))));
    page.gauges("ottla_flush_latency_seconds", "The slowest recent flush of a log directory", rows)?;
    let rows = flushes().map(|(labels, times)| (labels, seconds(times.age)));
    page.gauges("ottla_flush_age_seconds", "How long the current flush of a log directory has run", rows)?;
    let rows = status.peers.iter().map(|(node, is_up)| ([("peer", node.to_string())], u64::from(*is_up)));
    page.gauges("ottla_peer_reachable", "Whether another node answers this node's probes", rows)?;
    if let Some(millis) = status.vitals().clock_offset {
        let size = seconds(Span::from_millis(millis.unsigned_abs()));
        let help = "How far this node's clock is ahead of the majority";
        page.gauge("ottla_clock_offset_seconds", help, if millis < 0 { -size } else { size })?;
    }
    if let Some(CheckAge::Known(age)) = health.tier_coverage().map(|coverage| coverage.sweep) {
        let help = "How long ago all objects of the tiered partitions that this node leads were found";
        page.gauge("ottla_tier_sweep_age_seconds", help, seconds(age))?;
    }
    if let Some(CheckAge::Known(age)) = health.tier_coverage().map(|coverage| coverage.scrub) {
        let help = "The time within which all objects of the tiered partitions that this node leads were uploaded or read";
        page.gauge("ottla_tier_scrub_age_seconds", help, seconds(age))?;
    }
    let rows = status.demotions.0.iter().map(|(id, demotion)| {
        let cause = demotion.cause.map_or("operator", Cause::name);
        ([("broker", id.to_string()), ("cause", cause.to_owned())], 1_u64)
    });
    page.gauges("ottla_broker_demoted", "The demoted brokers of the cluster", rows)
}

fn seconds(span: Span) -> f64 {
    Duration::from_nanos(span.as_nanos()).as_secs_f64()
}
