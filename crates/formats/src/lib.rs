//! Formats of records, without sockets, clocks and threads.
//!
//! - [`schema`]: what the three formats have in common. [`avro`], [`json`] and [`protobuf`] parse schemas, print them
//!   in the form in which the registry stores them, compare them, and read and write records.
//! - [`row`]: the types of records as rows of a table.
//! - [`schema_id`]: how a record names its schema.
//! - [`tags`]: tags inside the text of schemas.
//! - [`json_text`]: JSON that is reformatted or taken apart without rounding its numbers.
//! - [`files`]: records as JSON lines and CSV.

pub mod avro;
mod digits;
pub mod files;
pub mod json;
pub mod json_text;
pub mod protobuf;
pub mod row;
pub mod schema;
pub mod schema_id;
pub mod tags;
