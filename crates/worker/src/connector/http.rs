//! The connector `http`: one POST per row.

use super::interface::{Connector, Message, Sent, Sink};
use super::web::{Address, Client, is_rejection};
use crate::connector::targets::Targets;
use crate::stop::Stop;
use jobs::protocol::Task;
use sql::{Result, Table};

pub(super) struct Http;

pub(super) struct HttpSink(Client);

fn address(table: &Table) -> Result<Address> {
    Address::new(table.option("url"), table, "application/json")
}

impl Connector for Http {
    fn describe(&self, table: &Table) -> Result<String> {
        Ok(address(table)?.origin())
    }

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop> {
        Ok(Box::new(HttpSink(address(table)?.open(&Targets::of(task)?)?)))
    }

    /// The requests of a rebuilt job are new ones.
    fn id_prefix(&self, task: &Task) -> String {
        format!("{}-{}", task.state_topic_id, jobs::generation(&task.definition))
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
