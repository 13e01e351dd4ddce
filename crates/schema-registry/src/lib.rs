//! A schema registry that answers as Confluent's does, without sockets, clocks and threads.
//!
//! - [`schema`]: what the three formats have in common. [`avro`], [`json`] and [`protobuf`] parse schemas, print them
//!   in the form in which the registry stores them, compare them, and read and write records.
//! - [`registry`]: the state of the registry and its records in the topic `_schemas`.
//! - [`tags`]: tags inside the text of schemas.
//! - [`json_text`]: JSON that is reformatted or taken apart without rounding its numbers.
//! - [`api`]: requests and responses of Confluent's HTTP API.

pub mod api;
pub mod avro;
mod digits;
pub mod json;
pub mod json_text;
pub mod parsed;
pub mod protobuf;
pub mod registry;
pub mod schema;
pub mod tags;
