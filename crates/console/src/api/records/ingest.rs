//! `POST /topics/NAME`: each JSON value of the body becomes a record. Nothing is written if any is invalid.

use super::batches::{Attempt, Batch, WrongLines, add, write};
use super::idempotency::{Claim, Digest, IdempotencyKeys, Layout, Producer};
use super::produce::partition_of;
use crate::http::message::{IngestRequest, Response};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use cluster::Topic;
use formats::files::FileRecord;
use formats::json_text::JsonText;
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};

/// Each level of a key's path reads the record again.
const KEY_DEPTH_MAX: usize = 16;

pub(crate) async fn ingest<C: Cluster>(
    session: Session<C>,
    keys: &IdempotencyKeys,
    request: &IngestRequest<'_>,
) -> Result<Response, Problem> {
    let (name, query) = (request.topic, Query::parse(request.query));
    let topic = session.topic(&session.cluster.image(), name)?;
    if let Some(other) = request.query.split('&').find(|one| !one.is_empty() && !one.starts_with("key=")) {
        return Err(Problem::invalid(format!("The parameter {other} is unknown: expected key=FIELD")));
    }
    let field = query.text("key");
    let layout = Layout {
        partitions: topic.partitions.len(),
        spread: session.cluster.now().wall.0,
        batch_bytes_max: session.cluster.topic_config(&session.cluster.image(), name).max_message_bytes,
    };
    let plan = |layout, producer| plan(&session, name, (request.body, field), layout, producer);
    let Some(key) = request.idempotency_key else {
        return Ok(send(&session, &topic, plan(layout, None)?, Attempt::Plain).await.0);
    };
    // A topic that is created again has another id, and lacks the records.
    let (principal, id) = (session.caller.principal.to_string(), topic.id.0.to_string());
    let key = Digest::of(&[principal.as_bytes(), id.as_bytes(), key]);
    let content = Digest::of(&[field.unwrap_or_default().as_bytes(), request.body]);
    let mut first = keys.find(&session, key).await?;
    if first.is_none() {
        let producer = keys.take_producer(&session).await?;
        let plan = plan(layout, Some(producer)).inspect_err(|_| keys.release_producer(producer))?;
        let own = Claim { request: content, producer, layout, is_complete: false };
        first = Some(keys.claim(&session, key, own).await?);
        if first == Some(own) {
            let (response, is_complete) = send(&session, &topic, plan, Attempt::First).await;
            if is_complete {
                keys.complete(&session, key, own).await;
                keys.release_producer(producer);
            }
            return Ok(response);
        }
    }
    let Some(first) = first.filter(|first| first.request == content) else {
        let says = "This Idempotency-Key was used with another body or key field. Nothing was written. Use a new Idempotency-Key for each new request";
        return Err(Problem::new(422, "IDEMPOTENCY_KEY_REUSED", says));
    };
    let mut plan = plan(first.layout, Some(first.producer))?;
    if first.is_complete {
        plan.batches.clear();
    }
    let (response, is_complete) = send(&session, &topic, plan, Attempt::Repetition).await;
    if is_complete && !first.is_complete {
        keys.complete(&session, key, first).await;
    }
    Ok(response)
}

/// The writes of a request.
struct Plan {
    records: usize,
    batches: BTreeMap<i32, VecDeque<Batch>>,
}

fn plan<C: Cluster>(
    session: &Session<C>,
    name: &str,
    (body, field): (&[u8], Option<&str>),
    layout: Layout,
    producer: Option<Producer>,
) -> Result<Plan, Problem> {
    let text = input::text::decode(body).map_err(|error| Problem::invalid(error.to_string()))?;
    let values = values(&text)?;
    let (now, bytes_max) = (session.cluster.now().wall.0, layout.batch_bytes_max as usize);
    let mut batches = BTreeMap::new();
    for (number, value) in (1..).zip(&values) {
        let invalid = |why: String| Problem::invalid(format!("Record {number} {why}. Nothing was written"));
        if value.raw().len() > bytes_max {
            return Err(invalid(format!("is larger than the max.message.bytes of {name}, {bytes_max}")));
        }
        let key =
            field.map(|field| key_of(*value, field).ok_or_else(|| invalid(format!("has no field {field}"))));
        let record = FileRecord {
            key: key.transpose()?,
            value: Some(value.raw().into()),
            timestamp: Some(now),
            ..FileRecord::default()
        };
        let partition =
            partition_of(layout.partitions, record.key.as_deref(), layout.spread).unwrap_or_default();
        add(batches.entry(partition).or_default(), (number, &record), bytes_max, producer);
    }
    Ok(Plan { records: values.len(), batches })
}

/// Returns the response, and whether all records are acknowledged.
async fn send<C: Cluster>(
    session: &Session<C>,
    topic: &Topic,
    plan: Plan,
    attempt: Attempt,
) -> (Response, bool) {
    let mut failed = WrongLines::default();
    write(session, topic, plan.batches, attempt, &mut failed).await;
    let mut body = json!({ "records": plan.records as u64 - failed.count });
    if failed.count > 0 {
        body["failed"] =
            failed.first.iter().map(|(number, why)| json!({ "record": number, "says": why })).collect();
    }
    (Response::Json(failed.status.max(200), body.to_string()), failed.count == 0)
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

/// Text is a key as it is, and another value as its JSON. At each level, a field that has the rest of the path
/// as its name wins over a nested field.
fn key_of(mut object: JsonText<'_>, mut path: &str) -> Option<Vec<u8>> {
    for _ in 0..KEY_DEPTH_MAX {
        if let Some(value) = member(object, path) {
            return (!value.is_null()).then(|| value.string().as_deref().unwrap_or(value.raw()).into());
        }
        let (first, rest) = path.split_once('.')?;
        (object, path) = (member(object, first)?, rest);
    }
    None
}

fn member<'a>(object: JsonText<'a>, field: &str) -> Option<JsonText<'a>> {
    let named = object.members()?.filter(|(name, _)| name.string().is_some_and(|name| name == field));
    named.last().map(|(_, value)| value)
}
