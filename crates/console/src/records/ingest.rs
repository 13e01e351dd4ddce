//! `POST /topics/NAME`: each JSON value of the body becomes a record. Nothing is written if any is invalid.

use super::batches::{WrongLines, add, write};
use super::produce::partition_of;
use crate::node::Cluster;
use crate::problem::Problem;
use crate::query::Query;
use crate::session::Session;
use crate::{Request, Response};
use formats::files::FileRecord;
use formats::json_text::JsonText;
use serde_json::json;
use std::collections::BTreeMap;

pub(crate) async fn ingest<C: Cluster>(
    session: &Session<C>,
    request: &Request<'_>,
) -> Result<Response, Problem> {
    let (image, name, query) = (session.cluster.image(), request.path, Query::parse(request.query));
    let topic = session.topic(&image, name)?;
    if let Some(other) = request.query.split('&').find(|one| !one.is_empty() && !one.starts_with("key=")) {
        return Err(Problem::invalid(format!("The parameter {other} is unknown: expected key=FIELD")));
    }
    let text = input::text::decode(request.body).map_err(|error| Problem::invalid(error.to_string()))?;
    let values = values(&text)?;
    let (now, bytes_max) =
        (session.cluster.now().wall.0, session.cluster.topic_config(&image, name).max_message_bytes as usize);
    let mut batches = BTreeMap::new();
    for (number, value) in (1..).zip(&values) {
        let invalid = |why: String| Problem::invalid(format!("Record {number} {why}. Nothing was written"));
        if value.raw().len() > bytes_max {
            return Err(invalid(format!("is larger than the max.message.bytes of {name}, {bytes_max}")));
        }
        let key = query
            .text("key")
            .map(|field| key_of(*value, field).ok_or_else(|| invalid(format!("has no field {field}"))));
        let record = FileRecord {
            key: key.transpose()?,
            value: Some(value.raw().into()),
            timestamp: Some(now),
            ..FileRecord::default()
        };
        let partition = partition_of(&topic, record.key.as_deref(), now).unwrap_or_default();
        add(batches.entry(partition).or_default(), (number, &record), bytes_max);
    }
    let mut failed = WrongLines::default();
    write(session, &topic, batches, &mut failed).await;
    let mut body = json!({ "records": values.len() as u64 - failed.count });
    if failed.count > 0 {
        body["failed"] =
            failed.first.iter().map(|(number, why)| json!({ "record": number, "says": why })).collect();
    }
    Ok(Response::Json(failed.status.max(200), body.to_string()))
}

/// The elements of an array, one other value, or a value per line.
fn values(text: &str) -> Result<Vec<JsonText<'_>>, Problem> {
    if let Ok(whole) = JsonText::parse(text) {
        return Ok(whole.items().map_or_else(|| vec![whole], Iterator::collect));
    }
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let parsed = lines.map(|(number, line)| {
        let invalid = |error: serde_json::Error| {
            format!(
                "Line {number} is not JSON: {}. Nothing was written",
                error.to_string().replace(" line 1 ", " ")
            )
        };
        JsonText::parse(line).map_err(|error| Problem::invalid(invalid(error)))
    });
    parsed.collect()
}

/// Text is a key as it is, and another value as its JSON.
fn key_of(record: JsonText<'_>, field: &str) -> Option<Vec<u8>> {
    let (_, value) =
        record.members()?.filter(|(name, _)| name.string().is_some_and(|name| name == field)).last()?;
    (!value.is_null()).then(|| value.string().as_deref().unwrap_or(value.raw()).into())
}
