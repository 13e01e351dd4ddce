//! DescribeSqlJobs (20013, Ottla's own): the jobs of the cluster, with the status of those that run on this broker.

use super::{Api, Denial, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use base::PartitionIndex;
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
        let wanted: Vec<_> = match names {
            Some(names) => names.into_iter().filter_map(|name| SqlJob::of(&cx.view.image, name)).collect(),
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
                ..DescribedSqlJob::default()
            };
            match sees_all || job.owner.principal == principal {
                true => Some(described(cx, job, output)),
                false => (job.declaration.is_some() && access.topic(&job.output).is_ok()).then_some(output),
            }
        });
        Handled::Response(DescribeSqlJobsResponse {
            jobs: jobs.collect(),
            ..DescribeSqlJobsResponse::default()
        })
    }
}

fn described(cx: &ViewContext<'_>, job: SqlJob, output: DescribedSqlJob) -> DescribedSqlJob {
    let state = job.state_topic(&cx.view.image).and_then(|topic| topic.partition(PartitionIndex(0)));
    DescribedSqlJob {
        definition: Some(job.definition.into()),
        owner: job.owner.principal.into(),
        inputs: job.inputs.into_iter().map(Into::into).collect(),
        revision: job.revision,
        is_paused: job.is_paused,
        node_id: state.and_then(|state| state.leader).map_or(-1, |leader| leader.0),
        has_state_topic: state.is_some(),
        status: cx.sql_jobs.get(&job.name).map(Into::into),
        ..output
    }
}
