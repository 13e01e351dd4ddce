//! DescribeSqlJobs (20013, Ottla's own): the jobs of the cluster, with the status of those that run on this broker.
//!
//! A deleted job that is asked for by name has only a status, for as long as this broker is dropping its replication slots.

use super::alter_sql_job::AlterSqlJob;
use super::{Api, Denial, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use cluster::config::SqlJob;
use std::collections::BTreeSet;
use wire::describe_sql_jobs::{DescribeSqlJobsRequest, DescribeSqlJobsResponse, DescribedSqlJob};

pub(super) struct DescribeSqlJobs;

impl Api for DescribeSqlJobs {
    type Request = DescribeSqlJobsRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Describe, ResourceType::Cluster)
            .only("for the jobs of others")
            .denial(Denial::Filtered),
        Need::new(Operation::Describe, ResourceType::Topic)
            .only("for the columns that they write")
            .denial(Denial::Filtered),
    ];
}

impl OnView for DescribeSqlJobs {
    fn handle(cx: &ViewContext<'_>, request: DescribeSqlJobsRequest) -> Handled<DescribeSqlJobsResponse> {
        let (access, principal) = (cx.access::<Self>().silent(), cx.caller.principal.to_string());
        let sees_all = access.cluster().is_ok();
        let names =
            request.names.as_ref().map(|names| names.iter().map(|name| &**name).collect::<BTreeSet<_>>());
        let wanted: Vec<_> = match &names {
            Some(names) => names.iter().filter_map(|name| SqlJob::of(&cx.view.image, name)).collect(),
            None => SqlJob::all(&cx.view.image).collect(),
        };
        let jobs = wanted.into_iter().filter_map(|job| {
            let output = DescribedSqlJob {
                name: job.name.as_str().into(),
                output: job.output.as_str().into(),
                is_connector: job.is_connector,
                declaration: job.declaration.as_deref().map(Into::into),
                definition: None,
                status: None,
                node_id: job.node(&cx.view.image).map_or(-1, |node| node.0),
                ..DescribedSqlJob::default()
            };
            match sees_all || job.owner.principal == principal {
                true => Some(described(cx, job, output)),
                false => (job.declaration.is_some() && access.topic(&job.output).is_ok()).then_some(output),
            }
        });
        let deleted =
            names.iter().flatten().filter(|name| sees_all && SqlJob::of(&cx.view.image, name).is_none());
        let deleted = deleted.filter_map(|name| {
            let status = Some(cx.sql_jobs.get(name)?.into());
            Some(DescribedSqlJob {
                name: (*name).into(),
                declaration: None,
                definition: None,
                status,
                ..DescribedSqlJob::default()
            })
        });
        Handled::Response(DescribeSqlJobsResponse {
            jobs: jobs.chain(deleted).collect(),
            ..DescribeSqlJobsResponse::default()
        })
    }
}

fn described(cx: &ViewContext<'_>, job: SqlJob, output: DescribedSqlJob) -> DescribedSqlJob {
    let may_change = job.owner.principal == cx.caller.principal.to_string()
        || cx.access::<AlterSqlJob>().silent().cluster().is_ok();
    let has_postgres = job.inputs.iter().chain([&job.output]).any(|place| place.contains("postgresql://"));
    let shown = |status| if may_change { status } else { without_row(status, has_postgres) };
    let mut status = cx.sql_jobs.get(&job.name).map(shown);
    let has_state_topic = job.state_topic(&cx.view.image).is_some();
    let long_status = status.take_if(|status| status.len() > wire::limits::STRING_BYTES_MAX);
    DescribedSqlJob {
        definition: Some(job.definition.into()),
        owner: job.owner.principal.into(),
        inputs: job.inputs.into_iter().map(Into::into).collect(),
        revision: job.revision,
        is_paused: job.is_paused,
        has_state_topic,
        status: status.map(Into::into),
        long_status: long_status.unwrap_or_default().into(),
        ..output
    }
}

const WHO: &str = "its owner and users with Alter on the cluster can see";

/// A user who may only see a job may not be allowed to read its rows. A target's error can quote the row
/// that blocks it, and any error of PostgreSQL can quote one.
fn without_row(status: String, has_postgres: bool) -> String {
    let mut json: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
    if json.is_null() {
        return status;
    }
    if let Some(serde_json::Value::Array(problems)) = json.pointer_mut("/receipt/problems") {
        problems.fill(format!("a problem, which {WHO}").into());
    }
    if let Some(script) = json.pointer_mut("/receipt/script") {
        *script = format!("-- statements, which {WHO}").into();
    }
    if let Some(row) = json.pointer_mut("/blocked/row") {
        *row = "(hidden)".into();
        json["detail"] = format!("a row blocks it, which {WHO}").into();
    } else if has_postgres
        && json["detail"].is_string()
        && json["state"] != "running"
        && json["state"] != "starting"
    {
        json["detail"] = format!("it has stopped for a cause which {WHO}").into();
    }
    json.to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn errors_and_receipts_that_quote_rows_are_hidden() {
        for status in [
            r#"{"detail":"t cannot be copied: ERROR: violates a check DETAIL: Failing row contains (4711)"}"#,
            r#"{"detail":"the row (4711) of t has more than 64 MiB"}"#,
            r#"{"receipt":{"problems":["t is unchecked: 4711"]}}"#,
            r#"{"receipt":{"script":"ALTER TABLE t ALTER n SET DEFAULT 4711"}}"#,
        ] {
            assert!(!super::without_row(status.to_owned(), true).contains("4711"), "{status}");
        }
        for (state, has_postgres) in [("starting", true), ("waiting", false)] {
            let status = format!(r#"{{"state":"{state}","detail":"connecting"}}"#);
            assert!(super::without_row(status, has_postgres).contains("connecting"));
        }
    }
}
