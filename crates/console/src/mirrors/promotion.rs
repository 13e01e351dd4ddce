//! Makes copies ordinary topics: after their producers have stopped, or because the other cluster has failed.

use crate::node::Cluster;
use crate::plan;
use crate::problem::Problem;
use crate::session::Session;
use base::{BrokerId, Instant, Span};
use broker::{CLUSTER_NAME, Operation, ResourceType, Target};
use cluster::config::Mirroring;
use mirror::admin::{self, CopyState, MirrorError, Outcome, SourceProducers, Status, TargetCluster};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use wire::describe_producers::{DescribeProducersRequest, DescribeProducersResponse};
use wire::incremental_alter_configs::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

/// How many partitions a plan lists: those that lack most.
const ROWS_MAX: usize = 200;
/// How long it is waited for the last records, and then for the topics to become ordinary ones, and how often that is looked up.
const PATIENCE: Duration = Duration::from_secs(10);
const LOOK_EVERY: Span = Span::from_millis(200);

/// The cluster with the permissions of a session's user.
struct AsUser<'a, C: Cluster>(&'a Session<C>);

impl<C: Cluster> TargetCluster for AsUser<'_, C> {
    type Time = Instant;

    async fn status(&self) -> Outcome<Status> {
        Ok(self.0.ask_for_mirrors().await.status)
    }

    async fn alter(
        &self,
        request: IncrementalAlterConfigsRequest,
    ) -> Outcome<IncrementalAlterConfigsResponse> {
        self.0
            .change(Target::Own, request)
            .await
            .map_err(|_| MirrorError::Unready("the controller does not respond".to_owned()))
    }

    async fn producers(
        &self,
        leader: i32,
        request: DescribeProducersRequest,
    ) -> Option<DescribeProducersResponse> {
        self.0.read(Target::Broker(BrokerId(leader)), request).await.ok()
    }

    async fn pause(&self) {
        self.0.cluster.sleep(LOOK_EVERY).await;
    }

    fn after(&self, span: Duration) -> Instant {
        self.0.cluster.now().mono + Span::from_secs(span.as_secs())
    }
}

/// `POST mirrors/promote`: of a link or of some topics. With `failover`, whatever is missing.
pub(crate) async fn promote<C: Cluster>(session: &Session<C>, body: &Value) -> Result<Value, Problem> {
    session.require(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)?;
    let planned = body["plan"].as_str().map(plan::read).transpose()?;
    let wanted = planned.as_ref().map_or(body, |planned| &planned["of"]);
    let is_failover = wanted["failover"] == true;
    let named: Vec<String> = wanted["topics"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect();
    let link = wanted["link"].as_str().filter(|_| named.is_empty());
    let (cluster, status) = (AsUser(session), session.ask_for_mirrors().await.status);
    let topics = status.select(&named, link).map_err(|error| Problem::invalid(error.to_string()))?;
    let mut warnings =
        if is_failover { admin::failover_risks(&cluster, &status, &topics).await } else { Vec::new() };
    let is_planned = planned.as_ref().is_some_and(|planned| planned["seen"] == json!(topics));
    if body["dry_run"] == true || !is_planned || (!is_failover && status.totals(&topics).missing != Some(0)) {
        warnings.extend(left_out(&status, link, &topics));
        warnings.extend(topics.iter().flat_map(|topic| about(topic, status.differences(topic))));
        let of = json!({ "link": wanted["link"], "topics": wanted["topics"], "failover": is_failover });
        let plan = describe(&status, &topics, &of, &warnings);
        return if body["dry_run"] == true { Ok(plan) } else { Err(Problem::plan_changed(plan)) };
    }
    for topic in &topics {
        session.require(Operation::AlterConfigs, ResourceType::Topic, topic)?;
    }
    let done = |topic: &str, differences: Vec<String>| warnings.extend(about(topic, differences));
    let outcome = if is_failover {
        admin::fail_over(&cluster, &topics, PATIENCE, done).await
    } else {
        admin::promote(&cluster, &topics, (SourceProducers::Stopped, PATIENCE), done).await
    };
    session.shared.mirrors.outdate(&session.user());
    let status = session.ask_for_mirrors().await.status;
    let left: Vec<_> = topics.iter().filter_map(|topic| status.topics.get(topic)).collect();
    if let Err(error) = outcome {
        if left.iter().any(|topic| topic.mirroring != Mirroring::Ends) {
            return Err(Problem::kafka(wire::ErrorCode::RequestTimedOut, Some(&error.to_string())));
        }
        warnings.extend(error.to_string().lines().map(str::to_owned));
    }
    warnings.extend(left_out(&status, link, &topics));
    Ok(json!({ "topics": topics.len(), "left": left.len(), "warnings": warnings }))
}

fn about(topic: &str, differences: Vec<String>) -> Vec<String> {
    differences.into_iter().map(|difference| format!("{topic}: {difference}")).collect()
}

fn left_out(status: &Status, link: Option<&str>, topics: &BTreeSet<String>) -> Vec<String> {
    let all = link
        .into_iter()
        .flat_map(|link| status.left_out(link, topics).into_iter().chain(status.omitted(link)));
    all.map(|(topic, why)| format!("{topic} is left out: {why}")).collect()
}

/// The plan: what is missing in the topics.
fn describe(status: &Status, topics: &BTreeSet<String>, of: &Value, warnings: &[String]) -> Value {
    let parts = topics.iter().flat_map(|topic| {
        status.partitions(topic).into_iter().map(move |(index, part)| (topic, index, part))
    });
    let mut parts: Vec<(&String, i32, CopyState)> = parts.collect();
    let exact = |part: &CopyState| part.missing().filter(|_| part.error.is_none());
    parts.sort_by_key(|(.., part)| exact(part).map(|missing| -missing));
    let offset = |offset: i64| Some(offset).filter(|offset| *offset >= 0);
    let row = |(topic, partition, part): &(&String, i32, CopyState)| {
        json!({
            "topic": topic,
            "partition": partition,
            "end": offset(part.end),
            "source_end": offset(part.source_end),
            "missing": part.missing(),
            "why": part.error,
        })
    };
    json!({
        "plan": plan::write(&json!({ "of": of, "seen": topics })),
        "topics": topics.len(),
        "partitions": parts.len(),
        "missing": parts.iter().filter_map(|(.., part)| part.missing()).sum::<i64>(),
        "unknown": parts.iter().filter(|(.., part)| exact(part).is_none()).count(),
        "rows": parts.iter().take(ROWS_MAX).map(row).collect::<Vec<_>>(),
        "warnings": warnings,
    })
}
