//! `POST /topics/NAME`: each JSON value of the body becomes a record. Nothing is written if any is invalid.

use super::batches::{Batch, WrongLines, add, write};
use super::idempotency::{Claim, Digest, Outcome};
use super::produce::partition_of;
use crate::node::Cluster;
use crate::problem::Problem;
use crate::query::Query;
use crate::session::Session;
use crate::{IngestRequest, Response};
use cluster::Topic;
use formats::files::FileRecord;
use formats::json_text::JsonText;
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use tokio::sync::oneshot;
use wire::ErrorCode;

/// Each level of a key's path reads the record again.
const KEY_DEPTH_MAX: usize = 16;

pub(crate) async fn ingest<C: Cluster>(
    session: Session<C>,
    request: &IngestRequest<'_>,
) -> Result<Response, Problem> {
    let (name, query) = (request.topic, Query::parse(request.query));
    let topic = session.topic(&session.cluster.image(), name)?;
    if let Some(other) = request.query.split('&').find(|one| !one.is_empty() && !one.starts_with("key=")) {
        return Err(Problem::invalid(format!("The parameter {other} is unknown: expected key=FIELD")));
    }
    let field = query.text("key");
    let Some(key) = request.idempotency_key else {
        let plan = plan(&session, &topic, request.body, field, None)?;
        return Ok(send(&session, &topic, plan, None).await);
    };
    // A topic that is created again has another id, and lacks the records.
    let (principal, id) = (session.caller.principal.to_string(), topic.id.0.to_string());
    let key = Digest::of(&[principal.as_bytes(), id.as_bytes(), key]);
    let content = Digest::of(&[field.unwrap_or_default().as_bytes(), request.body]);
    let claim = session.shared.idempotency_keys.claim(key, content).await?;
    let earlier = claim.earlier(session.cluster.now().mono)?;
    let plan = plan(&session, &topic, request.body, field, earlier.as_ref())?;
    // A client that times out closes its connection, which drops this future. Its retry needs the outcome.
    let (respond, response) = oneshot::channel();
    session.cluster.clone().spawn(async move {
        let _gone = respond.send(send(&session, &topic, plan, Some(claim)).await);
    });
    response.await.map_err(|_| Problem::kafka(ErrorCode::UnknownServerError, None))
}

/// The writes of a request.
struct Plan {
    /// Includes the records that an earlier request with the same idempotency key has written.
    records: usize,
    batches: BTreeMap<i32, VecDeque<Batch>>,
}

fn plan<C: Cluster>(
    session: &Session<C>,
    topic: &Topic,
    body: &[u8],
    field: Option<&str>,
    earlier: Option<&Outcome>,
) -> Result<Plan, Problem> {
    let text = input::text::decode(body).map_err(|error| Problem::invalid(error.to_string()))?;
    let values = values(&text)?;
    let (now, name) = (session.cluster.now().wall.0, &*topic.name);
    let bytes_max = session.cluster.topic_config(&session.cluster.image(), name).max_message_bytes as usize;
    let mut batches = BTreeMap::new();
    for (number, value) in (1..).zip(&values) {
        if earlier.is_some_and(|earlier| earlier.failed.binary_search(&number).is_err()) {
            continue;
        }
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
        let partition = partition_of(topic, record.key.as_deref(), now).unwrap_or_default();
        add(batches.entry(partition).or_default(), (number, &record), bytes_max);
    }
    Ok(Plan { records: values.len(), batches })
}

async fn send<C: Cluster>(session: &Session<C>, topic: &Topic, plan: Plan, claim: Option<Claim>) -> Response {
    let mut failed = WrongLines::default();
    write(session, topic, plan.batches, &mut failed).await;
    if let Some(claim) = claim {
        failed.unacknowledged.sort_unstable();
        let outcome = Outcome { records: plan.records, failed: failed.unacknowledged.into() };
        claim.finish(outcome, session.cluster.now().mono);
    }
    let mut body = json!({ "records": plan.records as u64 - failed.count });
    if failed.count > 0 {
        body["failed"] =
            failed.first.iter().map(|(number, why)| json!({ "record": number, "says": why })).collect();
    }
    Response::Json(failed.status.max(200), body.to_string())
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
