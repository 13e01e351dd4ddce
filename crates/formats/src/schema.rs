//! What the formats of schemas have in common: their types, references between schemas, and the differences that make
//! two schemas incompatible.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Schemas and records with more nested levels than this are refused.
pub const DEPTH_MAX: usize = 128;

/// The format of a schema. Its names are those of Confluent's API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    /// Apache Avro, the default.
    Avro,
    /// JSON Schema, draft 4 to 2020-12.
    Json,
    /// Protocol Buffers, version 2 and 3.
    Protobuf,
}

impl SchemaType {
    /// The name in Confluent's API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }
}

/// A schema to which another one refers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Referenced {
    /// The name that the referring schema uses: a full name (Avro), a `$ref` (JSON Schema) or a path (Protobuf).
    pub name: String,
    /// The text of the schema.
    pub text: String,
}

/// Why a schema cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaError {
    /// What is wrong, in a sentence without a full stop.
    pub message: String,
    /// Where, if the text could not be parsed: line and column, both counted from 1.
    pub position: Option<(usize, usize)>,
}

/// Which of two schemas has to read data that was written with the other one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// The schema to be registered: backward compatibility.
    New,
    /// The schema that is registered already: forward compatibility.
    Old,
}

/// How strictly the properties of JSON objects are compared (`compatibilityPolicy`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Policy {
    /// The content model of an object decides whether properties can be added or removed.
    #[default]
    Strict,
    /// Optional properties can always be added and removed.
    Lenient,
}

/// A difference because of which the reader's schema cannot read all data of the writer's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Confluent's name for it, as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub kind: &'static str,
    /// A sentence that names the place in the schema.
    pub description: String,
    /// What Confluent's message gives as `additionalInfo`. Empty: the message has none.
    pub info: String,
}

/// Why a record does not fit its schema, or the other way round.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RecordError(pub String);

impl SchemaError {
    /// An error that concerns the whole schema.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), position: None }
    }
}

impl fmt::Display for SchemaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.position {
            Some((line, column)) => write!(f, "line {line}, column {column}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for SchemaError {}

impl Reader {
    /// The words for the reader's and the writer's schema in Confluent's messages.
    pub fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::New => ("new", "old"),
            Self::Old => ("old", "new"),
        }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{errorType:'{}', description:'{}'", self.kind, self.description)?;
        if !self.info.is_empty() {
            write!(f, ", additionalInfo:'{}'", self.info)?;
        }
        f.write_str("}")
    }
}
