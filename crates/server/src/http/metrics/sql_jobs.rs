//! The metrics of the SQL jobs that run on this node. A figure that is unknown has no sample.

use super::page::Page;
use broker::JobStatuses;
use jobs::{State, Status, WarningKind};
use std::fmt;

type Figure = (&'static str, &'static str, fn(&Status) -> Option<u64>);

const GAUGES: [Figure; 9] = [
    ("up", "1 if the job is running or finished", |job| {
        Some(u64::from(matches!(job.state, State::Running | State::Finished)))
    }),
    ("failed", "1 if the job has stopped after an error", |job| Some(u64::from(job.state == State::Failed))),
    ("waiting", "1 if something keeps the job from making progress", |job| {
        Some(u64::from(job.state == State::Waiting))
    }),
    ("lag_records", "Offsets between the job and the ends of its inputs", |job| u64::try_from(job.lag?).ok()),
    ("lag_seconds", "How far the job's results are behind PostgreSQL", |job| Some(job.lag_millis()? / 1_000)),
    ("watermark_seconds", "The job's watermark, in seconds since 1970", |job| {
        u64::try_from(job.watermark_ms? / 1_000).ok()
    }),
    ("state_bytes", "Size of the job's local store", |job| job.state_bytes),
    ("memory_bytes", "Private memory of the job's worker", |job| job.memory_bytes),
    ("retained_wal_bytes", "The most WAL that PostgreSQL retains for a slot of the job", |job| {
        job.slots.iter().map(|slot| slot.retained_bytes).collect::<Option<Vec<_>>>()?.into_iter().max()
    }),
];

const COUNTERS: [Figure; 4] = [
    ("records_in", "Records that the job has read", |job| job.records_in),
    ("rows_out", "Rows and deletions that the job has written", |job| job.rows_out),
    ("dead_letters", "Records and rows that the job has rejected", |job| job.dead_letters),
    ("restarts", "Restarts of the job's worker on this node", |job| Some(job.restarts)),
];

pub(super) fn write(statuses: &JobStatuses, page: &mut Page<'_>) -> fmt::Result {
    let jobs: Vec<_> = statuses
        .snapshot()
        .into_iter()
        .filter_map(|(name, json)| Some((name, Status::from_json(&json)?)))
        .collect();
    // Prometheus uses the label `job` itself.
    for (name, help, figure) in GAUGES {
        let rows = jobs.iter().filter_map(|(job, status)| Some(([("name", job.clone())], figure(status)?)));
        page.gauges(&format!("ottla_job_{name}"), help, rows)?;
    }
    let warnings = jobs.iter().filter(|(_, status)| status.records_in.is_some()).flat_map(|(job, status)| {
        WarningKind::ALL.map(|kind| {
            let count = status.warnings.iter().filter(|warning| warning.kind == kind).count();
            ([("name", job.clone()), ("kind", kind.name())], count as u64)
        })
    });
    page.gauges("ottla_job_warnings", "Signs that the job's result is incomplete or wrong", warnings)?;
    for (name, help, figure) in COUNTERS {
        let rows = jobs.iter().filter_map(|(job, status)| Some(([("name", job.as_str())], figure(status)?)));
        page.counters(&format!("ottla_job_{name}"), help, rows)?;
    }
    Ok(())
}
