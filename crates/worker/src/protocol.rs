//! The JSON lines between the worker and its parent.
//!
//! The first line of standard input is a [`Request`]. Standard output has [`Event`]s, and the rows of results as
//! `{"insert":[…]}` and `{"delete":[…]}`. After [`Event::Schema`], the next line of standard input is a [`SchemaReply`].

use formats::schema::SchemaType;
use serde::{Deserialize, Serialize};
use sql::{Error, Result};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, StdoutLock, Write as _};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    /// That of `ottla`, which has to be this program's.
    version: String,
    pub(crate) sql: String,
    /// The earlier scripts of a shell.
    #[serde(default)]
    pub(crate) session: Vec<Earlier>,
    #[serde(default)]
    pub(crate) follow: bool,
    pub(crate) memory_bytes: u64,
    /// Files of JSON lines by table.
    #[serde(default)]
    pub(crate) inputs: BTreeMap<String, String>,
    pub(crate) cluster: Option<Cluster>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Earlier {
    pub(crate) sql: String,
    /// How many of its statements have succeeded.
    pub(crate) succeeded: usize,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Cluster {
    pub(crate) bootstrap: String,
    /// Those of a Kafka client.
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) timeout_ms: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Event<'a> {
    /// A result begins. If it is updating, it may have deletions.
    Result {
        columns: Vec<Column>,
        updating: bool,
    },
    /// The rows so far are the result for all input so far.
    Current {},
    /// A statement has succeeded, with this many rows if it has a result.
    Done {
        rows: Option<u64>,
    },
    Warning(&'a str),
    /// Asks for a schema, by `ids/ID` or `guids/GUID`.
    Schema(&'a str),
    /// The last event.
    Error {
        message: &'a str,
        line: Option<u64>,
        column: Option<u64>,
    },
}

#[derive(Debug, Serialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) r#type: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SchemaReply {
    /// The references are names and texts, dependencies first.
    Found { r#type: SchemaType, text: String, references: Vec<(String, String)> },
    /// The registry has no such schema.
    Missing(String),
    /// It is unknown whether the schema exists.
    Failed(String),
}

impl<'a> From<&'a Error> for Event<'a> {
    fn from(Error { message, position }: &'a Error) -> Self {
        Self::Error { message, line: position.map(|at| at.line), column: position.map(|at| at.column) }
    }
}

/// The process that has started this one.
pub(crate) struct Parent {
    out: RefCell<BufWriter<StdoutLock<'static>>>,
    warnings: RefCell<BTreeSet<String>>,
}

impl Parent {
    pub(crate) fn new() -> Self {
        Self {
            out: RefCell::new(BufWriter::with_capacity(64 << 10, io::stdout().lock())),
            warnings: RefCell::default(),
        }
    }

    pub(crate) fn request(&self) -> Result<Request> {
        let own = env!("CARGO_PKG_VERSION");
        let request = self.receive::<Request>().ok().filter(|request| request.version == own);
        request.ok_or_else(|| {
            Error::new(format!(
                "ottla-sql {own} is started by `ottla sql` of the same version: install both with `cargo xtask install`"
            ))
        })
    }

    pub(crate) fn schema(&self, path: &str) -> Result<SchemaReply> {
        self.send(&Event::Schema(path))?;
        self.flush()?;
        self.receive()
    }

    pub(crate) fn send(&self, event: &Event<'_>) -> Result<()> {
        writeln!(self.out.borrow_mut(), "{}", serde_json::to_string(event).map_err(broken)?).map_err(broken)
    }

    /// Sends a warning, unless this script has had it.
    pub(crate) fn warn_once(&self, text: String) -> Result<()> {
        if !self.warnings.borrow().contains(&text) {
            self.send(&Event::Warning(&text))?;
            self.warnings.borrow_mut().insert(text);
        }
        Ok(())
    }

    /// `values` is a JSON array.
    pub(crate) fn send_row(&self, is_insert: bool, values: &str) -> Result<()> {
        writeln!(self.out.borrow_mut(), r#"{{"{}":{values}}}"#, if is_insert { "insert" } else { "delete" })
            .map_err(broken)
    }

    pub(crate) fn flush(&self) -> Result<()> {
        self.out.borrow_mut().flush().map_err(broken)
    }

    fn receive<T: serde::de::DeserializeOwned>(&self) -> Result<T> {
        let mut line = String::new();
        io::stdin().read_line(&mut line).map_err(broken)?;
        serde_json::from_str(&line).map_err(broken)
    }
}

fn broken(error: impl std::fmt::Display) -> Error {
    Error::new(format!("the connection to ottla has failed: {error}"))
}
