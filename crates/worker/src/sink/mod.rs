//! The connectors that write to other systems. Values and names from records are only ever data in their requests.

mod http;
mod opensearch;
mod postgres;
mod web;

use crate::stop::Stop;
use crate::targets::Targets;
use arrow::datatypes::Schema;
use bytes::Bytes;
use jobs::protocol::Task;
use sql::{Connector, Result, Table};

/// A committed row, or the deletion of a key.
#[derive(Clone)]
pub(crate) struct Message {
    /// The same each time that it is sent.
    pub(crate) id: String,
    /// A JSON object, if the table has a key.
    pub(crate) key: Bytes,
    /// A JSON object. `None` deletes the key.
    pub(crate) value: Option<Bytes>,
}

/// The outcome of one attempt.
pub(crate) enum Sent {
    /// Nothing was sent, and the sink has a new connection.
    Connected,
    /// The first messages are dealt with.
    Done {
        count: usize,
        /// Those of them that the other system will never accept, and why.
        rejected: Vec<(usize, String)>,
    },
    /// The same messages have to be sent again later.
    Unavailable(String),
}

pub(crate) trait Sink {
    /// Sends some of the first messages. They have different keys, and a later call has no lower version.
    fn send(&mut self, messages: &[Message], version: i64) -> Result<Sent, Stop>;
}

/// Checks the options of a connector, and says where it writes.
pub(crate) fn describe(table: &Table) -> Result<String> {
    match table.connector {
        Connector::Http => http::Endpoint::new(table).map(|endpoint| endpoint.describe()),
        Connector::OpenSearch => opensearch::Index::new(table).map(|index| index.describe()),
        Connector::Jdbc => postgres::Destination::new(table).map(|destination| destination.describe()),
        Connector::Kafka | Connector::UpsertKafka | Connector::PostgresCdc => Ok(table.topic.clone()),
    }
}

pub(crate) fn open(
    table: &Table,
    columns: &Schema,
    has_key: bool,
    task: &Task,
) -> Result<Box<dyn Sink>, Stop> {
    let targets = Targets::of(task)?;
    Ok(match table.connector {
        Connector::Http => Box::new(http::Endpoint::new(table)?.open(&targets)?),
        Connector::OpenSearch => Box::new(opensearch::Index::new(table)?.open(has_key, &targets)?),
        Connector::Jdbc => Box::new(postgres::Destination::new(table)?.open(
            (table, columns),
            &task.state_topic_id,
            targets,
        )?),
        Connector::Kafka | Connector::UpsertKafka | Connector::PostgresCdc => {
            return Err(Stop::fail("this table is no sink"));
        }
    })
}

/// The start of a text of the other system, for a status or a dead letter.
fn excerpt(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(300).collect()
}
