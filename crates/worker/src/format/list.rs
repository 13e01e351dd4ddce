//! The implementation of each format.

use super::avro::PlainAvro;
use super::csv::Csv;
use super::interface::Format;
use super::raw::Raw;
use super::registered::Registered;
use arrow::datatypes::FieldRef;
use sql::{Encoding, Result};

/// `fields` are all columns of the key or the value.
pub(super) fn open(encoding: &Encoding, fields: Vec<FieldRef>) -> Result<Box<dyn Format>> {
    use sql::Format::{Avro, Changelog, Json, JsonSchema, Protobuf};
    Ok(match encoding.format {
        Json | Avro | Protobuf | JsonSchema | Changelog(_) => Box::new(Registered::new(encoding, fields)?),
        sql::Format::PlainAvro => Box::new(PlainAvro::new(fields)?),
        sql::Format::Csv => Box::new(Csv::new(encoding, fields)),
        sql::Format::Raw => Box::new(Raw {
            is_reversed: (encoding.option("endianness") == Some("little-endian"))
                != cfg!(target_endian = "little"),
        }),
    })
}
