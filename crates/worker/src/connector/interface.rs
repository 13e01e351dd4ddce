//! What a job needs of a connector.

use crate::stop::Stop;
use bytes::Bytes;
use jobs::Slot;
use jobs::protocol::Task;
use sql::{Result, Table};

/// A system outside the cluster. Each method gets a table that names the connector.
pub(crate) trait Connector {
    /// Checks the options, and says where the table is.
    fn describe(&self, table: &Table) -> Result<String>;

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop>;

    /// Whether its messages have timestamps with a `T`.
    fn has_iso_times(&self) -> bool {
        true
    }

    /// What the ids of a job's messages begin with. By default, those of a rebuilt job replace their predecessors.
    fn id_prefix(&self, task: &Task) -> String {
        task.name.clone()
    }

    /// What the other system retains for a job that reads the table.
    fn slot(&self, _: &Table, _: &Task) -> Option<Slot> {
        None
    }

    /// Drops that, once the job no longer reads the table.
    fn release(&self, _: &Table, _: &Task) -> Result<(), Stop> {
        Ok(())
    }
}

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

/// The start of a text of the other system, for a status or a dead letter.
pub(super) fn excerpt(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(300).collect()
}
