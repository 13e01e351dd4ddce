//! The connector `opensearch`: `_bulk` requests with external versions, so that a repeated or a delayed one changes nothing.

use super::index_name::IndexName;
use super::interface::Connector;
use super::web::{Address, Client};
use crate::clock;
use crate::stop::Stop;
use formats::json_text::JsonText;
use jobs::protocol::Task;
use serde_json::{Value, json};
use sql::{Error, Result, Table};
use worker_base::excerpt::excerpt;
use worker_base::sink::{Message, Outcome, Sent, Sink};
use worker_base::targets::Targets;

/// The longest id of a document. A longer one would fail the whole request.
const ID_BYTES_MAX: usize = 512;
/// Versions are microseconds. One that is further ahead than this is not from a job.
const SKEW_MICROS: i64 = 3_600_000_000;

pub(super) struct Index {
    address: Address,
    name: IndexName,
    is_data_stream: bool,
}

pub(super) struct OpenSearchSink {
    client: Client,
    index: IndexName,
    /// A data stream takes only new documents, without versions.
    is_data_stream: bool,
    has_key: bool,
    /// The most messages in a request. It shrinks if the server finds one too large.
    batch: usize,
}

pub(super) struct OpenSearch;

impl Connector for OpenSearch {
    fn describe(&self, table: &Table) -> Result<String> {
        Ok(format!("{}/{}", Index::new(table)?.address.origin(), table.option("index")))
    }

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop> {
        Ok(Box::new(Index::new(table)?.open(!table.key.is_empty(), &Targets::of(task)?)?))
    }

    /// A data stream replaces no document, so it would ignore those of a rebuilt job if they had the same ids.
    fn id_prefix(&self, table: &Table, task: &Task) -> String {
        match jobs::generation(&task.definition) {
            generation @ 1.. if table.option("data-stream") == "true" => {
                format!("{}-{generation}", task.name)
            }
            _ => task.name.clone(),
        }
    }
}

impl Index {
    pub(super) fn new(table: &Table) -> Result<Self> {
        let hosts = table.option("hosts");
        if hosts.contains(';') {
            return Err(Error::new("several 'hosts' are not supported: name one, or a load balancer"));
        }
        let is_data_stream = match table.option("data-stream") {
            "" | "false" => false,
            "true" if table.key.is_empty() => true,
            _ => {
                return Err(Error::new(
                    "'data-stream' is invalid: expected false, or true for a table without a PRIMARY KEY",
                ));
            }
        };
        Ok(Self {
            is_data_stream,
            address: Address::new(
                &format!("{}/_bulk", hosts.trim_end_matches('/')),
                table,
                "application/x-ndjson",
            )?,
            name: IndexName::new(table)?,
        })
    }

    pub(super) fn open(self, has_key: bool, targets: &Targets) -> Result<OpenSearchSink, Stop> {
        Ok(OpenSearchSink {
            client: self.address.open(targets)?,
            index: self.name,
            is_data_stream: self.is_data_stream,
            has_key,
            batch: usize::MAX,
        })
    }
}

impl OpenSearchSink {
    /// The value of a key of one column, a JSON array of the values of several, or the position of a row without a key.
    /// NULL is empty, because `null` is the id of that text.
    fn id(&self, message: &Message) -> String {
        let key = std::str::from_utf8(&message.key)
            .ok()
            .filter(|_| self.has_key)
            .and_then(|key| JsonText::parse(key).ok()?.members());
        match &key.into_iter().flatten().map(|(_, value)| value).collect::<Vec<_>>()[..] {
            [] => message.id.clone(),
            [only] if only.raw() == "null" => String::new(),
            [only] => only.string().as_deref().unwrap_or(only.raw()).to_owned(),
            all => format!("[{}]", all.iter().map(|value| value.raw()).collect::<Vec<_>>().join(",")),
        }
    }

    /// The line before a document, or why it has none.
    fn action(&self, message: &Message) -> Result<Value, String> {
        let id = self.id(message);
        if !(1..=ID_BYTES_MAX).contains(&id.len()) {
            return Err(format!(
                "its key is NULL or empty, or longer than the {ID_BYTES_MAX} bytes of a document's id"
            ));
        }
        let index = self
            .index
            .of(message.value.as_ref().unwrap_or(&message.key))
            .ok_or("the time for the name of its index is NULL or out of range")?;
        if self.is_data_stream {
            return Ok(json!({ "create": { "_index": index, "_id": id } }));
        }
        let action = if message.value.is_some() { "index" } else { "delete" };
        Ok(
            json!({ action: { "_index": index, "_id": id, "version": message.version, "version_type": "external" } }),
        )
    }
}

impl Sink for OpenSearchSink {
    fn send(&mut self, messages: &[Message]) -> Result<Sent, Stop> {
        let (mut body, mut count) = (Vec::new(), 0);
        let rejection = |cause: String| Sent::Done(vec![Outcome::Rejected(cause)]);
        for message in messages.iter().take(self.batch) {
            let head = match self.action(message) {
                Ok(action) => action.to_string(),
                Err(cause) if count == 0 => return Ok(rejection(cause)),
                Err(_) => break,
            };
            [head.as_bytes()]
                .into_iter()
                .chain(message.value.as_deref())
                .for_each(|line| body.extend(line.iter().chain(b"\n")));
            count += 1;
        }
        let response = match self.client.post(&body, None) {
            Ok(response) if response.status == 200 => response,
            Ok(response) if response.status == 413 && count == 1 => {
                return Ok(rejection(self.client.explain(&response)));
            }
            Ok(response) if response.status == 413 => {
                self.batch = count / 2;
                return Ok(Sent::Done(Vec::new()));
            }
            Ok(response) => return Ok(Sent::Unavailable(self.client.explain(&response))),
            Err(cause) => return Ok(Sent::Unavailable(cause)),
        };
        Ok(outcome(&response.body, count, messages[0].version.max(clock::now_millis() * 1_000))
            .unwrap_or_else(|cause| Sent::Unavailable(format!("{}: {cause}", self.client.address.origin()))))
    }
}

/// A response with the status 200 can have failed items. The error is that of the first one, if it may succeed later.
fn outcome(body: &str, count: usize, latest: i64) -> Result<Sent, String> {
    let response: Value = serde_json::from_str(body).unwrap_or_default();
    let items = response["items"]
        .as_array()
        .filter(|items| items.len() == count)
        .ok_or_else(|| format!("expected a response of _bulk, found {}", excerpt(body)))?;
    let mut outcomes = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let own = item.get("index").or(item.get("create")).unwrap_or(&item["delete"]);
        let (kind, cause) =
            (own["error"]["type"].as_str().unwrap_or_default(), || excerpt(&own["error"].to_string()));
        let reason = own["error"]["reason"].as_str().unwrap_or_default();
        outcomes.push(match own["status"].as_u64() {
            Some(409) if current_version(reason).is_some_and(|current| current > latest + SKEW_MICROS) => {
                Outcome::Rejected(cause())
            }
            // The index has this version or a later one, or lacks what is to be deleted.
            Some(200..300 | 409) => Outcome::Written,
            Some(404) if item.get("delete").is_some() => Outcome::Written,
            Some(400) if is_of_document(kind, reason) => Outcome::Rejected(cause()),
            Some(400) if index == 0 && reason.contains("op_type of create") => {
                return Err(format!("{}: set 'data-stream' = 'true'", cause()));
            }
            Some(_) | None if index == 0 => return Err(cause()),
            Some(_) | None => break,
        });
    }
    Ok(Sent::Done(outcomes))
}

/// The other errors with the status 400 are about the index, such as an alias without a write index.
fn is_of_document(kind: &str, reason: &str) -> bool {
    let is_of_field =
        ["field", "mapper", "mapping", "Document contains"].iter().any(|word| reason.contains(word));
    kind.contains("parsing")
        || kind.contains("mapping")
        || (kind == "illegal_argument_exception" && is_of_field)
}

/// From `… version conflict, current version [N] is higher or equal to the one provided [M]`.
fn current_version(reason: &str) -> Option<i64> {
    reason.rsplit_once("current version [")?.1.split_once(']')?.0.parse().ok()
}
