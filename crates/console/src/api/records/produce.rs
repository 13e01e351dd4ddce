//! Writes a record.

use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use base::PartitionIndex;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use broker::Target;
use cluster::Topic;
use cluster::acl::{Operation, ResourceType};
use serde_json::{Value, json};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields, RecordHeader, murmur2};
use wire::{ErrorCode, Records};

/// How long the in-sync replicas may take.
const TIMEOUT_MS: i32 = 10_000;

/// `POST topics/T/records`.
pub(crate) async fn produce<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Write, ResourceType::Topic, name)?;
    let key = content(&body["key"])?;
    let schema = &body["schema"];
    let value = if schema.is_null() {
        content(&body["value"])?
    } else {
        encoded(session, schema, &body["value"]).await?
    };
    let pairs = body["headers"].as_array().into_iter().flatten();
    let pairs = pairs.map(|pair| (pair[0].as_str().unwrap_or_default(), pair[1].as_str()));
    let pairs: Vec<(&str, Option<&str>)> = pairs.collect();
    let headers: Vec<RecordHeader<'_>> = pairs
        .iter()
        .map(|(key, value)| RecordHeader { key: key.as_bytes(), value: value.map(str::as_bytes) })
        .collect();
    let timestamp = session.cluster.now().wall.0;
    let partition = if body["partition"].is_null() {
        partition_of(topic.partitions.len(), key.as_deref(), timestamp)
    } else {
        body["partition"].as_i64().and_then(|number| i32::try_from(number).ok())
    };
    let partition = partition.ok_or_else(|| Problem::invalid("partition: expected a number"))?;
    let state = topic.partition(PartitionIndex(partition));
    let state = state.ok_or_else(|| Problem::invalid(format!("{name} has no partition {partition}")))?;
    let leader = state.leader.ok_or_else(|| Problem::kafka(ErrorCode::LeaderNotAvailable, None))?;
    let mut batch = BatchBuilder::new(BatchMeta::default());
    let (key, value) = (key.as_deref(), value.as_deref());
    batch.push(&RecordFields { timestamp, key, value, headers: &headers });
    let response = session.change(Target::Broker(leader), request(&topic, vec![(partition, batch)])).await?;
    session.wait_for_quota(response.throttle_time_ms).await;
    let written = response.responses.first().and_then(|topic| topic.partition_responses.first());
    let written = written.ok_or_else(|| Problem::invalid("The response has no partition"))?;
    let message = written.record_errors.first().and_then(|error| error.batch_index_error_message.as_deref());
    Problem::check(written.error_code, message.or(written.error_message.as_deref()))?;
    Ok(json!({ "partition": partition, "offset": written.base_offset }))
}

/// Writes a batch to each of several partitions with the same leader.
pub(super) fn request(topic: &Topic, batches: Vec<(i32, BatchBuilder)>) -> ProduceRequest {
    let partition = |(index, batch): (i32, BatchBuilder)| {
        let records = Some(Records::Bytes(batch.finish().into()));
        PartitionProduceData { index, records, ..Default::default() }
    };
    let data = TopicProduceData {
        name: (&*topic.name).into(),
        topic_id: topic.id.0,
        partition_data: batches.into_iter().map(partition).collect(),
        ..Default::default()
    };
    ProduceRequest { acks: -1, timeout_ms: TIMEOUT_MS, topic_data: vec![data], ..Default::default() }
}

/// The partition that Kafka's clients choose for a key. Without one, any will do.
pub(super) fn partition_of(partitions: usize, key: Option<&[u8]>, now: i64) -> Option<i32> {
    let count = i32::try_from(partitions).ok().filter(|count| *count > 0)?;
    match key {
        Some(key) => Some((murmur2(key) & 0x7fff_ffff).cast_signed() % count),
        None => i32::try_from(now.rem_euclid(i64::from(count))).ok(),
    }
}

/// The bytes of `{"text"}`, `{"json"}`, `{"base64"}` or null.
fn content(value: &Value) -> Result<Option<Vec<u8>>, Problem> {
    if value.is_null() {
        return Ok(None);
    }
    if let Some(text) = value["text"].as_str() {
        return Ok(Some(text.as_bytes().to_vec()));
    }
    if let Some(text) = value["base64"].as_str() {
        let bytes = BASE64_STANDARD.decode(text.trim());
        return bytes.map(Some).map_err(|error| Problem::invalid(format!("base64: {error}")));
    }
    match value.get("json") {
        Some(Value::String(text)) if serde_json::from_str::<Value>(text).is_ok() => {
            Ok(Some(text.as_bytes().to_vec()))
        }
        Some(json) => Ok(Some(json.to_string().into_bytes())),
        None => Err(Problem::invalid("expected text, json, base64 or null")),
    }
}

/// The bytes of `{"json"}` with a schema. A tombstone has none.
async fn encoded<C: Cluster>(
    session: &Session<C>,
    schema: &Value,
    value: &Value,
) -> Result<Option<Vec<u8>>, Problem> {
    let Some(bytes) = content(value)? else { return Ok(None) };
    let encoded = session.encode(schema, &bytes).await;
    encoded
        .map(Some)
        .map_err(|why| Problem::invalid(format!("The value cannot be encoded with the schema: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_is_text_json_or_bytes() {
        let bytes = |value| content(&value).unwrap().map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(bytes(json!({ "text": "" })), Some(String::new()));
        assert_eq!(bytes(json!({ "json": { "a": [1] } })), Some("{\"a\":[1]}".into()));
        assert_eq!(bytes(json!({ "json": "{\"a\" :1}" })), Some("{\"a\" :1}".into()));
        assert_eq!(bytes(json!({ "base64": "YWI=" })), Some("ab".into()));
        assert_eq!(bytes(Value::Null), None);
        assert!(content(&json!({ "base64": "%" })).is_err() && content(&json!("a")).is_err());
    }
}
