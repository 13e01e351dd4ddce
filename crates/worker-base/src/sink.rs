//! The interface between a job and a connector that writes its rows.

use crate::finding::Finding;
use crate::stop::Stop;
use bytes::Bytes;

/// A committed row, or the deletion of a key.
#[derive(Clone, Default)]
pub struct Message {
    /// The same each time that it is sent.
    pub id: String,
    /// A JSON object, if the table has a key.
    pub key: Bytes,
    /// A JSON object. `None` deletes the key.
    pub value: Option<Bytes>,
    /// A later row with its key has a higher one, unless the connector needs each version.
    pub version: i64,
    /// Whether the target has deferred or rejected it before.
    pub is_retry: bool,
}

/// What has become of a message.
#[derive(Clone)]
pub enum Outcome {
    /// The target has it.
    Written,
    /// It is invalid for the target.
    Rejected(String),
    /// It may pass once other rows, or a migration, have reached the target. Later rows go first.
    Deferred(String),
    /// It has to be sent again, and so have the later ones with its key.
    Unsent,
}

/// The outcome of one attempt.
pub enum Sent {
    /// Nothing was sent, and the sink has a new connection.
    Connected,
    /// The outcomes of the first messages.
    Done(Vec<Outcome>),
    /// The same messages have to be sent again later.
    Unavailable(String),
}

/// A table of another system that a job writes.
pub trait Sink {
    /// Sends some of the first messages.
    fn send(&mut self, messages: &[Message]) -> Result<Sent, Stop>;

    /// The values that the target has changed since the last call.
    fn take_findings(&mut self) -> Vec<Finding> {
        Vec::new()
    }

    /// Whether the target records which messages it has, so that a repeated one is skipped.
    fn records_deliveries(&self) -> bool {
        false
    }

    /// No message with a lower version can come again. A [retry](Message::is_retry) counts as version `i64::MAX - 1`.
    fn forget_deliveries(&mut self, _below: i64) {}

    /// Takes the outputs of all jobs that capture tables, if its own job does.
    fn set_peers(&mut self, _: Vec<String>) {}
}
