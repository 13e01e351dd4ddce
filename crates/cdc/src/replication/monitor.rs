//! Derives the status of a replication.

use super::runtime::Runtime;
use super::state::Head;
use super::watch::Watch;
use crate::status::{is_current, without_stale_size};
use jobs::{Blocked, Frontier, Slot, State, Status, Warning, WarningKind};
use postgres::slot::SILENT_MILLIS;
use std::time::{Duration, Instant};
use worker_base::clock;
use worker_base::stop::Stop;

/// A job is waiting once a database, or an activity, has made no progress for this long.
const PATIENCE: Duration = Duration::from_millis(SILENT_MILLIS.unsigned_abs());
const WARNINGS_MAX: usize = 20;
pub(super) const GUARD_OPTION: &str = "'source.guard'";

pub(super) struct Monitor<'a> {
    runtime: &'a dyn Runtime,
    pub(super) status: Status,
    pub(super) watch: Watch,
    slot: String,
    activity: Option<Activity>,
    /// Why the last attempt has failed. It stays until the job has got past that.
    obstacle: Option<(String, Option<Blocked>)>,
    /// Whether it has its slot, and is connected to its destinations.
    pub(super) is_started: bool,
    /// All changes before this time are written.
    pub(super) complete_ms: Option<i64>,
    /// That of the last receipt. It is too large to be part of each commit.
    pub(super) script: String,
}

struct Activity {
    text: String,
    rows: usize,
    started_at: Instant,
    advanced_at: Instant,
}

impl<'a> Monitor<'a> {
    pub(super) fn new(runtime: &'a dyn Runtime, status: Status, slot: String, head: &Head) -> Self {
        let (watch, complete_ms) = (Watch::default(), head.complete_ms);
        let (activity, obstacle, script) = Default::default();
        let mut monitor =
            Self { runtime, status, watch, slot, activity, obstacle, is_started: false, complete_ms, script };
        monitor.note(head);
        monitor
    }

    pub(super) fn note(&mut self, head: &Head) {
        let status = &mut self.status;
        (status.records_in, status.rows_out, status.dead_letters) =
            (Some(head.records_in), Some(head.rows_out), Some(0));
        (status.rejected_rows, status.receipt, status.warnings) =
            (Some(0), head.receipt.clone(), head.warnings.clone());
        status.receipt.iter_mut().for_each(|receipt| receipt.script.clone_from(&self.script));
    }

    pub(super) fn begin(&mut self, activity: Option<String>) {
        let now = clock::now();
        self.activity = activity.map(|text| Activity { text, rows: 0, started_at: now, advanced_at: now });
    }

    pub(super) fn count_rows(&mut self, count: usize) {
        if let Some(activity) = &mut self.activity {
            (activity.rows, activity.advanced_at) = (activity.rows + count, clock::now());
            self.obstacle.take_if(|_| activity.advanced_at - activity.started_at > PATIENCE);
        }
    }

    /// Returns whether the job had got past its previous obstacle.
    pub(super) fn wait_for(&mut self, (mut cause, blocked): (String, Option<Blocked>)) -> bool {
        if std::mem::take(&mut self.watch.facts().has_yielded) {
            cause = format!(
                "its snapshot has given way to DDL or a lock in the source, and is taken again ({cause})"
            );
        }
        self.activity = None;
        self.obstacle.replace((cause, blocked)).is_none()
    }

    pub(super) fn clear_obstacle(&mut self) {
        self.obstacle = None;
    }

    pub(super) fn report_paused(&mut self) -> Result<(), Stop> {
        self.status.slots = vec![Slot { name: self.slot.clone(), ..Slot::default() }];
        self.runtime.report(&self.status, State::Paused, None)
    }

    /// Sends the status, if that is due. `delay` is a database, and the time for which the job has been waiting for it.
    pub(super) fn report(&mut self, delay: Option<(&str, Duration)>) -> Result<(), Stop> {
        if !self.runtime.is_report_due() {
            return Ok(());
        }
        let (facts, complete_ms) = (self.watch.facts(), self.complete_ms);
        let slot = without_stale_size(Slot {
            name: self.slot.clone(),
            retained_bytes: facts.retained_bytes,
            checked_ms: facts.checked_ms,
            complete_ms,
        });
        let has_begun = self.is_started || complete_ms.is_some() || self.status.records_in > Some(0);
        let slots = Vec::from_iter((facts.has_slot || has_begun).then_some(slot));
        let outage = facts.link.outage().map(|cause| format!("the source: {cause}"));
        let warnings = &mut self.status.warnings;
        warnings.retain(|warning| {
            ![WarningKind::SlowsSource, WarningKind::UnguardedSource].contains(&warning.kind)
        });
        warnings.extend(facts.risks.warnings(GUARD_OPTION));
        drop(facts);
        let activity = self.activity.as_ref().map(|Activity { text, rows, advanced_at, .. }| {
            (
                if *rows > 0 { format!("{text}: {rows} rows") } else { text.clone() },
                clock::now() - *advanced_at > PATIENCE,
            )
        });
        let delay = delay.filter(|(subject, time)| !subject.is_empty() && *time > PATIENCE);
        let delay =
            delay.map(|(subject, time)| format!("{subject} has not responded for {} s", time.as_secs()));
        let (state, detail) = match (activity, delay, self.obstacle.clone()) {
            (Some((text, true)), Some(delay), _) => (State::Waiting, Some(format!("{text}: {delay}"))),
            (_, Some(cause), _) | (Some((cause, true)), ..) | (_, _, Some((cause, _))) => {
                (State::Waiting, Some(cause))
            }
            (None, ..) if outage.is_some() => (State::Waiting, outage),
            (activity, ..) if self.is_started => (State::Running, activity.map(|(text, _)| text)),
            (activity, ..) => {
                (State::Starting, Some(activity.map_or_else(|| "connecting".to_owned(), |(text, _)| text)))
            }
        };
        let status = &mut self.status;
        status.is_current = is_current(complete_ms);
        (status.slots, status.lag) = (slots, status.is_current.then_some(0));
        status.blocked = self.obstacle.as_ref().and_then(|(_, blocked)| blocked.clone());
        status.frontier = Some(Frontier { complete_ms, aligned_ms: complete_ms, ..Frontier::default() });
        self.runtime.report(&self.status, state, detail)
    }
}

/// The first ones, so that they fit into a status.
pub(super) fn shortened(mut warnings: Vec<Warning>) -> Vec<Warning> {
    if warnings.len() > WARNINGS_MAX {
        let cause = format!("{} more tables have warnings", warnings.len() - WARNINGS_MAX);
        let remedy = "They appear when the others are resolved".to_owned();
        warnings.truncate(WARNINGS_MAX);
        warnings.push(Warning { kind: WarningKind::NotReplicated, cause, remedy });
    }
    warnings
}
