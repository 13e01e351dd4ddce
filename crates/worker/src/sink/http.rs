//! The connector `http`: one POST per row.

use super::web::{Address, Client, is_rejection};
use super::{Message, Sent, Sink};
use crate::stop::Stop;
use crate::targets::Targets;
use sql::{Result, Table};

pub(super) struct Endpoint(Address);

pub(super) struct HttpSink(Client);

impl Endpoint {
    pub(super) fn new(table: &Table) -> Result<Self> {
        Address::new(table.option("url"), table, "application/json").map(Self)
    }

    pub(super) fn describe(&self) -> String {
        self.0.origin()
    }

    pub(super) fn open(self, targets: &Targets) -> Result<HttpSink, Stop> {
        self.0.open(targets).map(HttpSink)
    }
}

impl Sink for HttpSink {
    fn send(&mut self, messages: &[Message], _: i64) -> Result<Sent, Stop> {
        let Message { id, value, .. } = &messages[0];
        Ok(match self.0.post(value.as_deref().unwrap_or_default(), Some(("Idempotency-Key", id))) {
            Ok(response) if (200..300).contains(&response.status) => {
                Sent::Done { count: 1, rejected: Vec::new() }
            }
            Ok(response) if is_rejection(response.status) => {
                Sent::Done { count: 1, rejected: vec![(0, self.0.explain(&response))] }
            }
            Ok(response) => Sent::Unavailable(self.0.explain(&response)),
            Err(cause) => Sent::Unavailable(cause),
        })
    }
}
