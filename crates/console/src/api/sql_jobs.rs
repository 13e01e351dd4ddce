//! SQL jobs: what they are doing, and pausing, resuming and deleting them.

use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use jobs::{Action, AlterSqlJobRequest};
use serde_json::{Value, json};

/// `GET jobs`.
pub(crate) async fn list<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let jobs = jobs::describe(&session.admin(), None).await?;
    Ok(
        json!({ "rows": jobs.iter().map(jobs::Job::to_json).collect::<Vec<_>>(), "now": session.cluster.now().wall.0 }),
    )
}

/// `POST jobs/J`.
pub(crate) async fn pause<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let is_paused =
        body["paused"].as_bool().ok_or_else(|| Problem::invalid("paused: expected true or false"))?;
    alter(session, name, if is_paused { Action::Pause } else { Action::Resume }, body["dry_run"] == true)
        .await
}

/// `DELETE jobs/J`.
pub(crate) async fn delete<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Value, Problem> {
    alter(session, name, Action::Delete, query.has("dry_run")).await
}

async fn alter<C: Cluster>(
    session: &Session<C>,
    name: &str,
    action: Action,
    is_plan: bool,
) -> Result<Value, Problem> {
    if is_plan {
        return Err(Problem::invalid("dry_run: changes of jobs have no plan"));
    }
    if action == Action::Delete {
        let left = jobs::delete(&session.admin(), name).await?;
        return left.map_or_else(
            || Ok(json!({})),
            |left| Err(Problem::kafka(wire::ErrorCode::RequestTimedOut, Some(&left))),
        );
    }
    jobs::alter(
        &session.admin(),
        action,
        AlterSqlJobRequest { name: name.into(), ..AlterSqlJobRequest::default() },
    )
    .await?;
    Ok(json!({}))
}
