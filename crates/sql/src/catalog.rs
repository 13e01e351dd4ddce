//! What planning needs from its caller.

use crate::Result;
use crate::encoding::Format;
use arrow::datatypes::Field;

/// The tables that exist without being declared.
pub trait Catalog {
    /// Their names.
    ///
    /// # Errors
    /// If they cannot be listed.
    fn names(&self) -> Result<Vec<String>>;

    /// `None` if there is no such table.
    ///
    /// # Errors
    /// If it cannot be read.
    fn topic(&self, name: &str) -> Result<Option<Topic>>;
}

/// What is known about a topic or a file.
pub enum Topic {
    /// What a sample has shown.
    Inferred {
        /// The fields of its values.
        columns: Vec<Field>,
        /// Whether it is an upsert table.
        is_compacted: bool,
        /// [`Format::Avro`] if its values have a schema.
        format: Format,
        /// The id of its newest Avro schema.
        reader_id: Option<i32>,
        /// See [`Table::untyped`](crate::Table::untyped).
        untyped: Vec<Vec<String>>,
    },
    /// A [declaration](crate::Table::declaration).
    Declared(String),
    /// The declaration, the Avro schema and the untyped fields that a job reads a topic with. Later records may contradict them.
    Pinned(String, Option<i32>, Vec<Vec<String>>),
}

/// How long a query runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It ends with the input that exists at its start.
    Snapshot {
        /// The value of `NOW()`, in milliseconds since 1970.
        now: i64,
    },
    /// It continues, and emits changes.
    Follow,
}
