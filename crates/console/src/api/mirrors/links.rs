//! The links: their list, and how they are created, suspended and deleted.

use super::{copies, seconds};
use crate::api::plan;
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use cluster::Image;
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use cluster::config::{Overrides, ResourceKind};
use mirror::admin::LinkState;
use serde_json::{Map, Value, json};
use wire::ErrorCode;

/// How many reasons a page shows of what is not copied.
const PROBLEMS_MAX: usize = 100;
/// The fields of a new link, and their keys.
const FIELDS: [(&str, &str); 5] = [
    ("from", "bootstrap.servers"),
    ("client_config", "client.config.file"),
    ("topics", "topics"),
    ("exclude", "topics.exclude"),
    ("prefix", "topics.prefix"),
];

/// `GET links`.
pub(crate) async fn links<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let mirrors = session.mirrors().await?;
    let image = session.cluster.image();
    let sees_settings = session.may(Operation::DescribeConfigs, ResourceType::Cluster, CLUSTER_NAME);
    let status = &mirrors.status;
    let row = |(name, link): (&String, &LinkState)| {
        let totals = status.totals_of(name);
        let settings = settings(&image, name).filter(|_| sees_settings);
        let problems = status.problems(name);
        json!({
            "name": name,
            "state": link.word(),
            "why": link.errors.values().next(),
            "cluster": link.source_cluster,
            "topics": status.topics_of(name).len(),
            "missing": totals.missing,
            "behind_s": totals.lag_ms.map(seconds),
            "settings": settings,
            "problems": problems.iter().take(PROBLEMS_MAX).collect::<Vec<_>>(),
            "problem_count": problems.len(),
        })
    };
    let rows: Vec<Value> = status.links.iter().map(row).collect();
    let may = session.may(Operation::AlterConfigs, ResourceType::Cluster, CLUSTER_NAME);
    Ok(json!({
        "rows": rows, "may": { "alter": may }, "missing": mirrors.missing, "at": mirrors.taken_at,
    }))
}

/// What is set for a link. Passwords are in files, and not here.
fn settings<'a>(image: &'a Image, name: &str) -> Option<&'a Overrides> {
    image.overrides(ResourceKind::MirrorLink, name).map(|set| &**set)
}

fn known<'a>(image: &'a Image, name: &str) -> Result<&'a Overrides, Problem> {
    let unknown = || {
        let says = format!("There is no link {name}");
        Problem::kafka(ErrorCode::ResourceNotFound, Some(&says)).advice("ottla mirror link list")
    };
    settings(image, name).ok_or_else(unknown)
}

/// `POST links`: the plan has what the other cluster has responded.
pub(crate) async fn create<C: Cluster>(session: &Session<C>, body: &Value) -> Result<Value, Problem> {
    session.require(Operation::AlterConfigs, ResourceType::Cluster, CLUSTER_NAME)?;
    let planned = body["plan"].as_str().map(plan::read).transpose()?;
    let wanted = planned.as_ref().unwrap_or(body);
    let text = |key: &str| wanted[key].as_str().map(str::trim).filter(|text| !text.is_empty());
    let (Some(name), Some(from)) = (text("name"), text("from")) else {
        return Err(Problem::invalid("Expected name, and from: the bootstrap servers of the source cluster"));
    };
    if settings(&session.cluster.image(), name).is_some() {
        return Err(Problem::invalid(format!("There is a link {name} already"))
            .advice(format!("ottla mirror link set {name} KEY=VALUE")));
    }
    let changes: Vec<(&str, Option<&str>)> =
        FIELDS.iter().filter_map(|(field, key)| Some((*key, Some(text(field)?)))).collect();
    let link = (ResourceKind::MirrorLink, name);
    if body["dry_run"] != true {
        session.set(link, &changes).await?;
        session.wait_until(|image| settings(image, name).is_some()).await;
        return Ok(json!({}));
    }
    session.try_to_set(link, &changes).await?;
    let file = text("client_config").unwrap_or_default().to_owned();
    let found = session.cluster.look_at_other(from.to_owned(), file).await;
    let (cluster, topics) = found.map_err(|why| {
        Problem::invalid(format!("The source cluster is unreachable: {why}"))
            .advice(format!("ottla mirror link test --from {from}"))
    })?;
    if cluster == session.cluster.cluster_id() {
        let problem = Problem::invalid(format!("{from} is this cluster itself, or has the same CLUSTER_ID"));
        return Err(problem.advice(format!("ottla mirror link create NAME --from {from}")));
    }
    let fields = FIELDS.iter().map(|(field, _)| *field).chain(["name"]);
    let change: Map<String, Value> = fields.map(|field| (field.to_owned(), wanted[field].clone())).collect();
    Ok(json!({ "plan": plan::write(&Value::Object(change)), "cluster": cluster, "topics": topics }))
}

/// `POST links/L`: suspends copying, or continues it.
pub(crate) async fn pause<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    known(&session.cluster.image(), name)?;
    let Some(is_paused) = body["paused"].as_bool() else {
        return Err(Problem::invalid("paused: expected true or false"));
    };
    session.set((ResourceKind::MirrorLink, name), &[("paused", is_paused.then_some("true"))]).await?;
    let is_set = |image: &Image| settings(image, name).is_some_and(|set| set.contains_key("paused"));
    session.wait_until(|image| is_set(image) == is_paused).await;
    Ok(json!({}))
}

/// `DELETE links/L`. The topics stay copies.
pub(crate) async fn delete<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let set = known(&image, name)?;
    session.require(Operation::AlterConfigs, ResourceType::Cluster, CLUSTER_NAME)?;
    let topics = copies(session, &image).values().filter(|topic| topic.link == name).count();
    let seen = json!({ "delete": name, "topics": topics });
    if query.text("plan").map(plan::read).transpose()? != Some(seen.clone()) {
        let plan = json!({ "plan": plan::write(&seen), "topics": topics });
        return if query.has("dry_run") { Ok(plan) } else { Err(Problem::plan_changed(plan)) };
    }
    let changes: Vec<(&str, Option<&str>)> = set.keys().map(|key| (key.as_str(), None)).collect();
    session.set((ResourceKind::MirrorLink, name), &changes).await?;
    session.wait_until(|image| settings(image, name).is_none()).await;
    Ok(json!({}))
}
