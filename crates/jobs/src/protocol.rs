//! The JSON lines between a worker and its parent, which is `ottla sql`, `ottla job` or a node.
//!
//! The first line of standard input is a [`Request`]. Standard output has [`Event`]s, and the rows of results as
//! `{"insert":[…]}` and `{"delete":[…]}`. The parent responds to some events with another line.

use crate::command::Command;
use crate::status::Status;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The release of this program. A worker serves only its own.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What a worker is to do: run a script, run a job, or export one.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    /// The parent's [`VERSION`].
    pub version: String,
    /// The script.
    pub sql: String,
    /// The earlier scripts of a shell.
    pub session: Vec<Earlier>,
    /// Whether queries continue beyond the present end of their topics.
    pub follow: bool,
    /// Whether a statement that starts a job waits until that has committed all present input.
    pub wait: bool,
    /// Whether a job that is replaced starts over.
    pub rebuild: bool,
    /// Whether statements that change jobs are refused.
    pub read_only: bool,
    /// Whether the worker takes another request after a script that has succeeded. It keeps its limit and its cluster.
    pub stays: bool,
    /// The limit of the worker's memory.
    pub memory_bytes: u64,
    /// Files of JSON lines by table.
    pub inputs: BTreeMap<String, String>,
    /// `None` if the tables are files.
    pub cluster: Option<Cluster>,
    /// The job to run in place of a script.
    pub job: Option<Task>,
    /// The name of the job whose script for Flink is the result.
    pub export: Option<String>,
    /// The URL of the schema registry for that script, without a login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry: Option<String>,
    /// Whether that script may give other rows than the job.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allows_differences: bool,
}

/// An earlier script.
#[derive(Clone, Serialize, Deserialize)]
pub struct Earlier {
    /// Its text.
    pub sql: String,
    /// How many of its statements have succeeded.
    pub succeeded: usize,
}

/// How a worker reaches the cluster.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Cluster {
    /// The bootstrap servers.
    pub bootstrap: String,
    /// Those of a Kafka client.
    pub settings: BTreeMap<String, String>,
    /// How long a broker may take.
    pub timeout_ms: u64,
    /// The abstract Unix socket of the node that has started the worker. Each connection begins with a line that has the
    /// broker's `HOST PORT`, and then carries Kafka requests.
    pub socket: Option<String>,
}

/// A job for a node's worker.
#[derive(Clone, Serialize, Deserialize)]
pub struct Task {
    /// Its name.
    pub name: String,
    /// Its definition, as JSON.
    pub definition: String,
    /// The secrets of its connector, as JSON.
    pub secrets: Option<String>,
    /// Its group and its transactional id.
    pub client_name: String,
    /// The name of its state topic.
    pub state_topic: String,
    /// The id of that.
    pub state_topic_id: String,
    /// Where its local store is.
    pub directory: String,
    /// The largest size of that.
    pub state_bytes_max: u64,
    /// The hosts and ports that its connector may reach. `None` if its owner may use no connector.
    pub allowed_targets: Option<Vec<(String, u16)>>,
    /// Whether the worker only ends the last transaction, and reports the status.
    pub is_paused: bool,
    /// Inputs that the job no longer has. If there are any, the worker only drops their replication slots.
    pub released: Vec<String>,
    /// Whether the worker only indexes the topic that the job writes. Each further line of its input is an array of keys, to which
    /// it responds with [`Event::Found`].
    pub is_index: bool,
    /// Whether the worker only guards the publications of a paused or failed job, for as long as that is needed.
    #[serde(default)]
    pub is_guard: bool,
    /// The former and the present id of each input or state topic that `ottla topic restore` has brought back.
    #[serde(default)]
    pub undeleted: Vec<(String, String)>,
    /// Whether the metadata says that this generation has committed input.
    #[serde(default)]
    pub has_committed: bool,
    /// The finalized `ottla.version`.
    #[serde(default)]
    pub level: i16,
    /// The latest command, which an earlier worker may have carried out.
    #[serde(default)]
    pub command: Option<Command>,
}

/// What a worker tells its parent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// A result begins.
    Result {
        /// Its columns.
        columns: Vec<Column>,
        /// Whether it may have deletions.
        updating: bool,
    },
    /// The rows so far are the result for all input so far.
    Current {},
    /// A statement has succeeded.
    Done {
        /// The number of rows, if it has a result.
        rows: Option<u64>,
    },
    /// What a statement has done to a job.
    Notice(String),
    /// What the user should know.
    Warning(String),
    /// Asks for a schema, by `ids/ID` or `guids/GUID`. The response is a [`SchemaReply`].
    Schema(String),
    /// Registers the schema of the keys or values that a job writes. The response is a [`SchemaReply`] with its `id`.
    Register {
        /// The subject.
        subject: String,
        /// That of the request to the registry.
        body: String,
    },
    /// The status of a job. The response is an [`Upstream`](crate::Upstream).
    Status(Box<Status>),
    /// The partitions and offsets of the latest records with some keys.
    Found(Vec<(i32, i64)>),
    /// A worker that [stays](Request::stays) waits for its next request.
    Ready {},
    /// The last event of a job that may succeed when it is started again.
    Retry(String),
    /// The last event after an error.
    Error {
        /// The cause, and the remedy.
        message: String,
        /// The line of the script, from 1.
        line: Option<u64>,
        /// The character in it.
        column: Option<u64>,
    },
}

/// A column of a result.
#[derive(Debug, Serialize, Deserialize)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// Its type in SQL.
    pub r#type: String,
}

/// The response to [`Event::Schema`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaReply {
    /// The schema, as `/schemas/ids/ID/resolved` of the registry has it.
    Found(serde_json::Value),
    /// The registry has no such schema, or rejects it.
    Missing(String),
    /// It is unknown whether the schema exists.
    Failed(String),
}

impl Event {
    /// An error without a position.
    #[must_use]
    pub const fn error(message: String) -> Self {
        Self::Error { message, line: None, column: None }
    }

    /// `None` for a row.
    #[must_use]
    pub fn parse(line: &[u8]) -> Option<Self> {
        serde_json::from_slice(line).ok()
    }

    /// With its line end.
    #[must_use]
    pub fn to_line(&self) -> String {
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }
}

impl SchemaReply {
    /// What a response of the registry means.
    #[must_use]
    pub fn of_response(status: u16, body: &str) -> Self {
        let body: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
        let message =
            || body["message"].as_str().unwrap_or("the registry has rejected the request").to_owned();
        match status {
            200 => Self::Found(body),
            404 | 409 | 422 => Self::Missing(message()),
            _ => Self::Failed(message()),
        }
    }
}
