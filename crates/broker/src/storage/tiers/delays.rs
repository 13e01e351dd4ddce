//! The findings about requests, uploads and local deletions that take too long.

use super::findings::and_others;
use super::{Part, Storage};
use crate::monitoring::health::Finding;
use base::{Instant, Span};
use cluster::config::READ_BACK_KEY;
use std::sync::PoisonError;

const SLOW_AFTER: Span = Span::from_secs(10);
/// A slow request is reported until the next one can have proved slow too.
const SLOW_FOR: Span = Span::from_secs(15);
/// How long an upload may be due, beyond the interval between commits.
const OVERDUE_AFTER: Span = Span::from_secs(60);
/// How long a local copy may wait for its deletion, unless its disk is crowded.
const UNDELETED_AFTER: Span = Span::from_secs(600);
/// A burst may exceed the free space for this long, until its uploads are committed.
const BACKLOG_AFTER: Span = Span::from_secs(5);
const BANDWIDTH_REMEDY: &str =
    "Check the bandwidth to the store, and remote.log.manager.copy.max.bytes.per.second";

impl Storage {
    pub(super) fn note_slow_request(&mut self, now: Instant) {
        let recent = self.tiers.watch.slow.filter(|(at, _)| now.since(*at) < SLOW_FOR);
        self.tiers.watch.slow = self.slow_request(now).map(|(span, _)| (now, span)).or(recent);
    }

    /// How long it has waited, and whether for a consumer.
    fn slow_request(&self, now: Instant) -> Option<(Span, bool)> {
        let reading = self.shared.downloads.lock().unwrap_or_else(PoisonError::into_inner).waiting_since();
        let waited = |since: Option<Instant>| {
            since.map(|since| now.since(since)).filter(|waited| *waited >= SLOW_AFTER)
        };
        Some((waited(reading).or(waited(self.tiers.requests.waiting_since()))?, waited(reading).is_some()))
    }

    pub(super) fn of_delays(&self, now: Instant) -> Option<Finding> {
        let recent = self.tiers.watch.slow.map(|(_, span)| (span, false));
        if let Some((span, is_read)) = self.slow_request(now).or(recent) {
            let is_fault = is_read || self.tiers.disk.is_crowded;
            let what = format!(
                "A request to {} has waited for {} seconds. {}",
                self.folder(),
                span.as_millis() / 1_000,
                self.lag()
            );
            return Some(Finding { is_fault, what, remedy: "Check the store, and the network to it".into() });
        }
        self.of_backlog(now).or_else(|| self.of_overdue_uploads(now))
    }

    /// Names the partition with the largest backlog, however short its lag is in time.
    fn of_backlog(&self, now: Instant) -> Option<Finding> {
        let (_, key) = self.tiers.disk.backlog.filter(|(since, _)| now.since(*since) >= BACKLOG_AFTER)?;
        let part = self.tiers.parts.get(&key)?;
        let (cause, remedy) = match part.facts.as_ref()?.blocked_by {
            Some((producer, first)) => (
                format!(
                    "wait for the transaction of producer {}, which is open since offset {first}",
                    producer.0
                ),
                "Let its producer end it. Otherwise find it with `ottla txn list` or `ottla txn list --hanging`, and use `ottla txn abort`",
            ),
            None => ("do not keep up with its writes".to_owned(), BANDWIDTH_REMEDY),
        };
        let what = format!("The uploads of {} {cause}. {}", part.name(), self.lag());
        Some(Finding { is_fault: self.tiers.disk.is_crowded, what, remedy: remedy.into() })
    }

    fn of_overdue_uploads(&self, now: Instant) -> Option<Finding> {
        let limit = self.node.config.remote.commit_interval + OVERDUE_AFTER;
        let late: Vec<_> = self
            .tiers
            .parts
            .values()
            .filter(|part| part.overdue.is_some_and(|(_, since)| now.since(since) > limit))
            .collect();
        Some(Finding::warning(
            format!(
                "The uploads of {}{} lag by more than a minute. {}",
                late.first()?.name(),
                and_others(late.len()),
                self.lag()
            ),
            BANDWIDTH_REMEDY,
        ))
    }

    pub(super) fn of_deletions(&self, now: Instant) -> Option<Finding> {
        let limit = if self.tiers.disk.is_crowded { OVERDUE_AFTER } else { UNDELETED_AFTER };
        let is_late = |part: &&Part| part.undeleted.is_some_and(|(_, since)| now.since(since) > limit);
        let late: Vec<_> = self.tiers.parts.values().filter(is_late).collect();
        Some(Finding::warning(
            format!(
                "Segments of {}{} are kept beyond their local retention until their objects are read back{}",
                late.first()?.name(),
                and_others(late.len()),
                self.tiers.disk.outlook()
            ),
            format!("Check the bandwidth from the store. If you trust it, set {READ_BACK_KEY}=false"),
        ))
    }
}
