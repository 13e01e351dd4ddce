//! The settings of a topic: what they are, where they come from, and changes.

use crate::api::plan;
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use broker::Target;
use cluster::config::ResourceKind;
use serde::Serialize;
use serde_json::{Value, json};
use wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};

/// A setting of a topic or a group.
#[derive(Serialize)]
pub(crate) struct ConfigRow {
    pub(crate) name: String,
    value: Option<String>,
    /// The value that would apply without the resource's own value.
    default: Option<String>,
    source: &'static str,
    /// The documentation of the setting.
    says: Option<String>,
    #[serde(rename = "type")]
    kind: &'static str,
    read_only: bool,
    secret: bool,
}

/// `GET topics/T/configs`.
pub(crate) async fn configs<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    session.topic(&session.cluster.image(), name)?;
    Ok(json!({ "rows": config_rows(session, ResourceKind::Topic, name).await? }))
}

/// The settings of a topic or a group.
pub(crate) async fn config_rows<C: Cluster>(
    session: &Session<C>,
    kind: ResourceKind,
    name: &str,
) -> Result<Vec<ConfigRow>, Problem> {
    let resource = DescribeConfigsResource {
        resource_type: kind as i8,
        resource_name: name.into(),
        configuration_keys: None,
        ..Default::default()
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: true,
        ..Default::default()
    };
    let response = session.read(Target::Own, request).await?;
    let mut rows = Vec::new();
    for result in &response.results {
        Problem::check(result.error_code, result.error_message.as_deref())?;
        rows.extend(result.configs.iter().map(row));
    }
    Ok(rows)
}

fn row(config: &DescribeConfigsResourceResult) -> ConfigRow {
    let text = |text: &Option<wire::Str>| text.as_ref().map(|text| text.as_str().to_owned());
    // Without the topic's or the group's own value, the next one in this order would count.
    let default = config.synonyms.iter().find(|synonym| ![1, 8].contains(&synonym.source));
    ConfigRow {
        name: config.name.as_str().to_owned(),
        value: text(&config.value),
        default: default.and_then(|synonym| text(&synonym.value)),
        source: source(config.config_source),
        says: text(&config.documentation),
        kind: kind(config.config_type),
        read_only: config.read_only,
        secret: config.is_sensitive,
    }
}

/// Where a value comes from, by Kafka's numbers.
const fn source(number: i8) -> &'static str {
    match number {
        1 => "topic",
        2 | 4 => "broker",
        3 => "cluster",
        8 => "group",
        _ => "default",
    }
}

const fn kind(number: i8) -> &'static str {
    match number {
        1 => "boolean",
        3..=5 => "number",
        6 => "double",
        7 => "list",
        8 => "class",
        9 => "password",
        _ => "string",
    }
}

/// `POST topics/T/configs`.
pub(crate) async fn alter<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let planned = body["plan"].as_str().map(plan::read).transpose()?;
    let wanted = planned.as_ref().unwrap_or(body);
    session.topic(&session.cluster.image(), name)?;
    let before = config_rows(session, ResourceKind::Topic, name).await?;
    let current = |key: &str| before.iter().find(|row| row.name == key)?.value.clone();
    let mut changes = Vec::new();
    let mut now = serde_json::Map::new();
    for (key, value) in wanted["set"].as_object().into_iter().flatten() {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        now.insert(key.clone(), current(key).into());
        changes.push((key.as_str(), Some(value)));
    }
    for key in wanted["reset"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        now.insert(key.to_owned(), current(key).into());
        changes.push((key, None));
    }
    if changes.is_empty() {
        return Err(Problem::invalid("There is no key in set or reset"));
    }
    let is_trial = body["dry_run"] == true;
    let has_changed = planned.as_ref().is_some_and(|planned| planned["now"] != Value::Object(now.clone()));
    let changes: Vec<(&str, Option<&str>)> =
        changes.iter().map(|(key, value)| (*key, value.as_deref())).collect();
    let topic = (ResourceKind::Topic, name);
    if is_trial || has_changed {
        session.try_to_set(topic, &changes).await?;
    } else {
        session.set(topic, &changes).await?;
    }
    if !is_trial && !has_changed {
        return Ok(json!({}));
    }
    let change = json!({ "set": wanted["set"], "reset": wanted["reset"], "now": now });
    let plan = json!({
        "plan": plan::write(&change), "set": wanted["set"], "reset": wanted["reset"], "now": now,
    });
    if has_changed { Err(Problem::plan_changed(plan)) } else { Ok(plan) }
}
