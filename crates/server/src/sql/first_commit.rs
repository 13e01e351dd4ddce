//! Records a job's first commit in the metadata, which tells a lost state from that of a new job
//! (`docs/internals/design/sql.md`).

use admin::Gateway;
use broker::View;
use client::Admin;
use cluster::config::SqlJob;
use jobs::{Action, AlterSqlJobRequest};
use std::sync::Arc;
use std::time::Duration;

/// When a request that has failed is sent again.
const RETRY_AFTER: Duration = Duration::from_secs(10);

pub(super) fn is_recorded(view: &View, job: &SqlJob) -> bool {
    latest(view, job).as_ref().unwrap_or(job).committed_generation == Some(jobs::generation(&job.definition))
}

/// Retries until the job changes. The job does not wait for this, so it needs no quorum.
pub(super) async fn record(admin: Admin<Gateway>, view: impl Fn() -> Arc<View>, job: SqlJob) {
    let request = AlterSqlJobRequest {
        name: job.name.as_str().into(),
        definition: jobs::generation(&job.definition).to_string().as_str().into(),
        revision: job.revision,
        ..AlterSqlJobRequest::default()
    };
    while latest(&view(), &job).is_some()
        && !is_recorded(&view(), &job)
        && jobs::alter(&admin, Action::RecordCommit, request.clone()).await.is_err()
    {
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

fn latest(view: &View, job: &SqlJob) -> Option<SqlJob> {
    SqlJob::of(&view.image, &job.name).filter(|latest| latest.revision == job.revision)
}
