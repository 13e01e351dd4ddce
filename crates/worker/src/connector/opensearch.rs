//! The connector `opensearch`: `_bulk` requests with external versions, so that a repeated or a delayed one changes nothing.

use super::interface::{Connector, Message, Sent, Sink, excerpt};
use super::web::{Address, Client};
use crate::clock;
use crate::connector::targets::Targets;
use crate::stop::Stop;
use formats::json_text::JsonText;
use jobs::protocol::Task;
use serde_json::{Value, json};
use sql::{Error, Result, Table};

/// The longest id of a document. A longer one would fail the whole request.
const ID_BYTES_MAX: usize = 512;
/// Versions are microseconds. One that is further ahead than this is not from a job.
const SKEW_MICROS: i64 = 3_600_000_000;

pub(super) struct Index {
    address: Address,
    name: String,
}

pub(super) struct OpenSearchSink {
    client: Client,
    index: String,
    has_key: bool,
    /// The most messages in a request. It shrinks if the server finds one too large.
    batch: usize,
}

pub(super) struct OpenSearch;

impl Connector for OpenSearch {
    fn describe(&self, table: &Table) -> Result<String> {
        Ok(Index::new(table)?.describe())
    }

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop> {
        Ok(Box::new(Index::new(table)?.open(!table.key.is_empty(), &Targets::of(task)?)?))
    }
}

impl Index {
    pub(super) fn new(table: &Table) -> Result<Self> {
        let (hosts, name) = (table.option("hosts"), table.option("index"));
        if hosts.contains(';') {
            return Err(Error::new("several 'hosts' are not supported: name one, or a load balancer"));
        }
        if name.is_empty()
            || name.starts_with(['_', '-', '+'])
            || name.contains(|c: char| c.is_uppercase() || r#" ,:"*/\|?#<>{}"#.contains(c))
        {
            return Err(Error::new(format!(
                "'{name}' is not the name of an index, which is in lower case and cannot depend on a column"
            )));
        }
        Ok(Self {
            address: Address::new(
                &format!("{}/_bulk", hosts.trim_end_matches('/')),
                table,
                "application/x-ndjson",
            )?,
            name: name.to_owned(),
        })
    }

    pub(super) fn describe(&self) -> String {
        format!("{}/{}", self.address.origin(), self.name)
    }

    pub(super) fn open(self, has_key: bool, targets: &Targets) -> Result<OpenSearchSink, Stop> {
        Ok(OpenSearchSink {
            client: self.address.open(targets)?,
            index: self.name,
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
}

impl Sink for OpenSearchSink {
    fn send(&mut self, messages: &[Message], version: i64) -> Result<Sent, Stop> {
        let (mut body, mut count) = (Vec::new(), 0);
        let rejection = |cause: String| Sent::Done { count: 1, rejected: vec![(0, cause)] };
        for (message, id) in messages.iter().take(self.batch).map(|message| (message, self.id(message))) {
            if !(1..=ID_BYTES_MAX).contains(&id.len()) {
                break;
            }
            let action = if message.value.is_some() { "index" } else { "delete" };
            let head = json!({ action: { "_index": self.index, "_id": id, "version": version, "version_type": "external" } }).to_string();
            [head.as_bytes()]
                .into_iter()
                .chain(message.value.as_deref())
                .for_each(|line| body.extend(line.iter().chain(b"\n")));
            count += 1;
        }
        if count == 0 {
            return Ok(rejection(format!(
                "its key is NULL or empty, or longer than the {ID_BYTES_MAX} bytes of a document's id"
            )));
        }
        let response = match self.client.post(&body, None) {
            Ok(response) if response.status == 200 => response,
            Ok(response) if response.status == 413 && count == 1 => {
                return Ok(rejection(self.client.explain(&response)));
            }
            Ok(response) if response.status == 413 => {
                self.batch = count / 2;
                return Ok(Sent::Done { count: 0, rejected: Vec::new() });
            }
            Ok(response) => return Ok(Sent::Unavailable(self.client.explain(&response))),
            Err(cause) => return Ok(Sent::Unavailable(cause)),
        };
        Ok(outcome(&response.body, count, version.max(clock::now_millis() * 1_000))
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
    let mut rejected = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let own = item.get("index").unwrap_or(&item["delete"]);
        let (kind, cause) =
            (own["error"]["type"].as_str().unwrap_or_default(), || excerpt(&own["error"].to_string()));
        let reason = own["error"]["reason"].as_str().unwrap_or_default();
        match own["status"].as_u64() {
            Some(409) if current_version(reason).is_some_and(|current| current > latest + SKEW_MICROS) => {
                rejected.push((index, cause()))
            }
            // The index has this version or a later one, or lacks what is to be deleted.
            Some(200..300 | 409) => {}
            Some(404) if item.get("delete").is_some() => {}
            Some(400) if is_of_document(kind, reason) => rejected.push((index, cause())),
            Some(_) | None if index == 0 => return Err(cause()),
            Some(_) | None => return Ok(Sent::Done { count: index, rejected }),
        }
    }
    Ok(Sent::Done { count, rejected })
}

/// The other errors with the status 400 are about the index, such as an alias without a write index.
fn is_of_document(kind: &str, reason: &str) -> bool {
    let is_of_field = ["field", "mapper", "Document contains"].iter().any(|word| reason.contains(word));
    kind.contains("parsing")
        || kind.contains("mapping")
        || (kind == "illegal_argument_exception" && is_of_field)
}

/// From `… version conflict, current version [N] is higher or equal to the one provided [M]`.
fn current_version(reason: &str) -> Option<i64> {
    reason.rsplit_once("current version [")?.1.split_once(']')?.0.parse().ok()
}
