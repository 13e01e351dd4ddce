//! Creating and deleting topics.

use crate::api::plan;
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::figures::Figures;
use crate::state::load::EARLIEST;
use broker::Target;
use cluster::Topic;
use cluster::acl::{Operation, ResourceType};
use serde_json::{Value, json};
use std::sync::Arc;
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::delete_topics::{DeleteTopicState, DeleteTopicsRequest};

/// How long the controller may take.
const TIMEOUT_MS: i32 = 10_000;

/// `POST topics`.
pub(crate) async fn create<C: Cluster>(session: &Session<C>, body: &Value) -> Result<Value, Problem> {
    let planned = body["plan"].as_str().map(plan::read).transpose()?;
    let wanted = planned.as_ref().unwrap_or(body);
    let is_trial = body["dry_run"] == true;
    let Some(name) = wanted["name"].as_str().filter(|name| !name.is_empty()) else {
        return Err(Problem::invalid("name: expected the name of the new topic"));
    };
    let number = |key: &str| {
        let value = &wanted[key];
        if value.is_null() {
            return Ok(-1);
        }
        value.as_i64().ok_or_else(|| Problem::invalid(format!("{key}: expected a number")))
    };
    let set = wanted["configs"].as_object().into_iter().flatten();
    let configs = set.map(|(key, value)| CreatableTopicConfig {
        name: key.as_str().into(),
        value: Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned).into()),
        ..Default::default()
    });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: i32::try_from(number("partitions")?).unwrap_or(i32::MAX),
        replication_factor: i16::try_from(number("replication")?).unwrap_or(i16::MAX),
        configs: configs.collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: TIMEOUT_MS,
        validate_only: is_trial,
        ..Default::default()
    };
    let response = session.change(Target::Own, request).await?;
    let Some(topic) = response.topics.first() else {
        return Err(Problem::invalid("The response has no topic"));
    };
    Problem::check(topic.error_code, topic.error_message.as_deref())?;
    let mut body = json!({
        "name": name,
        "partitions": topic.num_partitions,
        "replication": topic.replication_factor,
        "configs": wanted["configs"],
    });
    if is_trial {
        // A topic without a factor must not get the default as an explicit one, or it would not grow with the cluster.
        let mut planned = body.clone();
        planned["replication"] = wanted["replication"].clone();
        body["plan"] = plan::write(&planned).into();
    } else {
        session.wait_until(|image| image.topic(name).is_some()).await;
    }
    Ok(body)
}

/// `DELETE topics/T`.
pub(crate) async fn delete<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    // Another topic may have the name by now.
    let seen = json!({ "delete": name, "id": topic.id.to_string() });
    let is_planned = query.text("plan").map(plan::read).transpose()?.is_some_and(|plan| plan == seen);
    if !is_planned {
        let mut plan = what_goes(session, &topic).await;
        plan["plan"] = plan::write(&seen).into();
        return if query.has("dry_run") { Ok(plan) } else { Err(Problem::plan_changed(plan)) };
    }
    // Versions from 6 on use the id, and so delete no other topic of the name.
    let by_id = DeleteTopicState { name: None, topic_id: topic.id.0, ..Default::default() };
    let request = DeleteTopicsRequest { topics: vec![by_id], timeout_ms: TIMEOUT_MS, ..Default::default() };
    let response = session.change(Target::Own, request).await?;
    for result in &response.responses {
        Problem::check(result.error_code, result.error_message.as_deref())?;
    }
    session.wait_until(|image| image.topic_by_id(topic.id).is_none()).await;
    Ok(json!({}))
}

async fn what_goes<C: Cluster>(session: &Session<C>, topic: &Arc<Topic>) -> Value {
    // The user decides by these figures, so they must not be old.
    if !session.is_read_only && session.may(Operation::Delete, ResourceType::Topic, &topic.name) {
        session.shared.figures.outdate(session.user());
    }
    let Figures { load, groups } = session.figures().await;
    let indexes = 0..i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let all: Vec<(Arc<Topic>, i32)> = indexes.map(|index| (topic.clone(), index)).collect();
    let starts = session.offsets_at(&all, EARLIEST, &mut Missing::new()).await;
    let records = all.iter().enumerate().filter_map(|(index, (_, partition))| {
        Some(load.partition(topic.id, index).end? - starts.get(&(topic.id, *partition))?)
    });
    let readers = groups.all.iter().filter(|group| group.topics().any(|name| name == &*topic.name));
    json!({
        "bytes": load.bytes(topic),
        "records": records.sum::<i64>(),
        "groups": readers.map(|group| &*group.id).collect::<Vec<_>>(),
    })
}
