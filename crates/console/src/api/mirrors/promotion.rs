//! Makes copies ordinary topics: after their producers have stopped, or because the other cluster has failed.

use crate::api::plan::{self, Body};
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use admin::promotion::{Mode, Plan, SourceProducers, TargetCluster, left_out};
use client::Admin;
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use cluster::config::Mirroring;
use mirror::admin::{CopyState, Outcome, Status};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::oneshot;
use wire::ErrorCode;

/// How many partitions a plan lists: those that lack most.
const ROWS_MAX: usize = 200;
/// How long each step of a promotion may take. It is the default of the command line.
const PATIENCE: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Request {
    link: Option<String>,
    topics: Option<Vec<String>>,
    failover: Option<bool>,
    /// Whether the source cluster stops its topics. Otherwise the user has stopped their producers.
    stop_source: Option<bool>,
}

/// What the user has confirmed.
#[derive(Deserialize, Serialize)]
struct Planned {
    of: Request,
    seen: BTreeSet<String>,
}

#[derive(Serialize)]
struct Shown {
    plan: String,
    topics: usize,
    partitions: usize,
    /// The lag in records.
    missing: i64,
    /// The partitions whose lag is unknown.
    unknown: usize,
    rows: Vec<Row>,
    warnings: Vec<String>,
}

#[derive(Serialize)]
struct Row {
    topic: String,
    partition: i32,
    end: Option<i64>,
    source_end: Option<i64>,
    missing: Option<i64>,
    why: Option<String>,
}

#[derive(Serialize)]
struct Promoted {
    topics: usize,
    /// The topics that are not writable yet.
    left: usize,
    warnings: Vec<String>,
}

/// The cluster with the permissions of a session's user.
struct AsUser<C: Cluster> {
    session: Session<C>,
    admin: Admin<C::Gateway>,
}

impl<C: Cluster> TargetCluster for AsUser<C> {
    type Transport = C::Gateway;

    fn admin(&self) -> &Admin<C::Gateway> {
        &self.admin
    }

    async fn status(&self) -> Outcome<Status> {
        Ok(self.session.ask_for_mirrors().await.status)
    }
}

/// `POST mirrors/promote`: of a link or of some topics. With `failover`, whatever is missing.
pub(crate) async fn promote<C: Cluster>(session: &Session<C>, body: &Value) -> Result<Value, Problem> {
    session.require(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)?;
    let body = Body::<Request>::parse(body)?;
    let planned: Option<Planned> = body.planned()?;
    let request = planned.as_ref().map_or(&body.request, |planned| &planned.of);
    let cluster = AsUser { session: session.clone(), admin: session.admin() };
    let status = session.ask_for_mirrors().await.status;
    let topics = status.select(request.topics.as_deref().unwrap_or_default(), request.link());
    let topics = topics.map_err(|error| Problem::invalid(error.to_string()))?;
    // A lag contradicts producers that are said to be stopped.
    let lags = request.mode() == Mode::Planned(SourceProducers::Stopped)
        && status.totals(&topics).missing != Some(0);
    let plan = Plan::new(&cluster, &status, topics.clone(), request.mode()).await;
    if lags || planned.as_ref().is_none_or(|planned| planned.seen != topics) {
        return body.show(&describe(&status, plan, request));
    }
    for topic in &topics {
        session.require(Operation::AlterConfigs, ResourceType::Topic, topic)?;
    }
    let (outcome, mut warnings) = apply(cluster, plan).await?;
    let status = session.ask_for_mirrors().await.status;
    let left: Vec<_> = topics.iter().filter_map(|topic| status.topics.get(topic)).collect();
    if let Err(error) = outcome {
        if left.iter().any(|topic| topic.mirroring != Mirroring::Ends) {
            return Err(Problem::kafka(ErrorCode::RequestTimedOut, Some(&error.to_string())));
        }
        warnings.extend(error.to_string().lines().map(str::to_owned));
    }
    warnings.extend(request.link().into_iter().flat_map(|link| left_out(&status, link, &topics)));
    Ok(plan::json(&Promoted { topics: topics.len(), left: left.len(), warnings }))
}

impl Request {
    fn link(&self) -> Option<&str> {
        self.link.as_deref().filter(|_| self.topics.as_ref().is_none_or(Vec::is_empty))
    }

    fn mode(&self) -> Mode {
        match (self.failover, self.stop_source) {
            (Some(true), _) => Mode::Failover,
            (_, Some(true)) => Mode::Planned(SourceProducers::ToBeStopped),
            _ => Mode::Planned(SourceProducers::Stopped),
        }
    }
}

/// Returns the outcome with the warnings. It is a task of its own: a closed page must not leave the source's topics stopped.
async fn apply<C: Cluster>(cluster: AsUser<C>, plan: Plan) -> Result<(Outcome, Vec<String>), Problem> {
    let (sender, receiver) = oneshot::channel();
    cluster.session.cluster.clone().spawn(async move {
        let mut warnings = plan.risks.clone();
        let done = |topic: &str, differences: Vec<String>| warnings.extend(about(topic, differences));
        let outcome = plan.apply(&cluster, PATIENCE, done).await;
        cluster.session.shared.mirrors.outdate(&cluster.session.user());
        drop(sender.send((outcome, warnings)));
    });
    receiver.await.map_err(|_| Problem::kafka(ErrorCode::BrokerNotAvailable, Some("The broker is stopping")))
}

fn about(topic: &str, differences: Vec<String>) -> Vec<String> {
    differences.into_iter().map(|difference| format!("{topic}: {difference}")).collect()
}

/// The plan: what is missing in the topics.
fn describe(status: &Status, Plan { topics, risks: mut warnings, .. }: Plan, request: &Request) -> Shown {
    warnings.extend(request.link().into_iter().flat_map(|link| left_out(status, link, &topics)));
    warnings.extend(topics.iter().flat_map(|topic| about(topic, status.differences(topic))));
    let parts = topics.iter().flat_map(|topic| {
        status.partitions(topic).into_iter().map(move |(index, part)| (topic, index, part))
    });
    let mut parts: Vec<(&String, i32, CopyState)> = parts.collect();
    let exact = |part: &CopyState| part.missing().filter(|_| part.error.is_none());
    parts.sort_by_key(|(.., part)| exact(part).map(|missing| -missing));
    let offset = |offset: i64| Some(offset).filter(|offset| *offset >= 0);
    let row = |(topic, partition, part): &(&String, i32, CopyState)| Row {
        topic: (*topic).clone(),
        partition: *partition,
        end: offset(part.end),
        source_end: offset(part.source_end),
        missing: part.missing(),
        why: part.error.clone(),
    };
    Shown {
        plan: plan::write(&Planned { of: request.clone(), seen: topics.clone() }),
        topics: topics.len(),
        partitions: parts.len(),
        missing: parts.iter().filter_map(|(.., part)| part.missing()).sum(),
        unknown: parts.iter().filter(|(.., part)| exact(part).is_none()).count(),
        rows: parts.iter().take(ROWS_MAX).map(row).collect(),
        warnings,
    }
}
