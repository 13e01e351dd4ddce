//! Converts between the bytes of record keys and values, and columns.
//!
//! Each format implements [`interface::Format`], and [`list::open`] lists them. A [`Decoder`] and an [`Encoder`] combine
//! the formats of a table's key and value. Change events are unwrapped by [`changelog`] before their rows are decoded.

mod avro;
pub(crate) mod changelog;
mod columns;
mod csv;
mod debezium;
mod decoder;
mod encoder;
pub(crate) mod infer;
mod interface;
mod json;
mod list;
pub(crate) mod position;
mod raw;
mod registered;
mod schemas;
mod toast;
pub(crate) mod untyped;

pub(crate) use debezium::{encoded_column, key_of};
pub(crate) use decoder::Decoder;
pub(crate) use encoder::Encoder;
pub(crate) use formats::schema_id::{KEY_HEADER, VALUE_HEADER};
pub(crate) use interface::Writer;
pub(crate) use json::read::minified;
pub(crate) use json::write::{Objects, Style, Values, enclose};
pub(crate) use schemas::{Payload, Schemas};
pub(crate) use toast::{UNCHANGED, with_unchanged};
