//! A schema registry that answers as Confluent's does, without sockets, clocks and threads.
//!
//! - [`parsed`]: a schema in any of the formats of the crate `formats`, whose modules are re-exported here.
//! - [`registry`]: the state of the registry and its records in the topic `_schemas`.
//! - [`api`]: requests and responses of Confluent's HTTP API.

pub mod api;
pub mod parsed;
pub mod registry;

pub use formats::{avro, json, json_text, protobuf, schema, tags};
