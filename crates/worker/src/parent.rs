//! The process that has started this one. [`jobs::protocol`] describes what they exchange.

use jobs::Status;
use jobs::protocol::{Event, Request, SchemaReply, VERSION};
use sql::{Error, Result};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{self, BufWriter, StdoutLock, Write as _};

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
        self.warnings.take();
        let request = self.receive::<Request>().ok().filter(|request| request.version == VERSION);
        request.ok_or_else(|| {
            Error::new(format!("ottla-sql {VERSION} is started by `ottla` of the same version: install both with `cargo xtask install`"))
        })
    }

    /// Waits for the keys of the next lookup.
    pub(crate) fn keys(&self) -> Result<Vec<String>> {
        self.receive()
    }

    pub(crate) fn schema(&self, path: String) -> Result<SchemaReply> {
        self.ask(&Event::Schema(path))
    }

    pub(crate) fn register(&self, subject: &str, schema_type: &str, schema: &str) -> Result<SchemaReply> {
        let body = serde_json::json!({ "schemaType": schema_type, "schema": schema }).to_string();
        self.ask(&Event::Register { subject: subject.to_owned(), body })
    }

    pub(crate) fn report(&self, status: Status) -> Result<jobs::Upstream> {
        self.ask(&Event::Status(Box::new(status)))
    }

    pub(crate) fn send(&self, event: &Event) -> Result<()> {
        self.send_lines(&event.to_line())
    }

    pub(crate) fn send_lines(&self, lines: &str) -> Result<()> {
        self.out.borrow_mut().write_all(lines.as_bytes()).map_err(broken)
    }

    /// Sends a warning, unless this script has had it.
    pub(crate) fn warn_once(&self, text: String) -> Result<()> {
        let is_new = self.warnings.borrow_mut().insert(text.clone());
        if is_new { self.send(&Event::Warning(text)) } else { Ok(()) }
    }

    pub(crate) fn flush(&self) -> Result<()> {
        self.out.borrow_mut().flush().map_err(broken)
    }

    fn ask<T: serde::de::DeserializeOwned>(&self, event: &Event) -> Result<T> {
        self.send(event)?;
        self.flush()?;
        self.receive()
    }

    fn receive<T: serde::de::DeserializeOwned>(&self) -> Result<T> {
        let mut line = String::new();
        io::stdin().read_line(&mut line).map_err(broken)?;
        serde_json::from_str(&line).map_err(broken)
    }
}

/// The line of a row, whose values are written as a JSON array.
pub(crate) fn row_line(is_insert: bool, write_values: impl FnOnce(&mut String)) -> String {
    let mut line = String::from(if is_insert { r#"{"insert":"# } else { r#"{"delete":"# });
    write_values(&mut line);
    line + "}\n"
}

fn broken(error: impl std::fmt::Display) -> Error {
    Error::new(format!("the connection to ottla has failed: {error}"))
}
