//! Avro's binary encoding, and the format `avro`, whose schema follows from the columns.

pub(super) mod read;
pub(super) mod write;

use super::interface::{Context, Format, Writer};
use super::schemas::Payload;
use arrow::array::ArrayRef;
use arrow::datatypes::FieldRef;
use formats::avro::{Resolver, Schema};
use sql::{Error, Result};

pub(super) struct PlainAvro {
    fields: Vec<FieldRef>,
    resolver: Resolver,
}

pub(super) fn parse(schema: &str) -> Result<Schema> {
    Schema::parse(schema, &[], false)
        .map_err(|error| Error::new(format!("the Avro schema is invalid: {error}")))
}

impl PlainAvro {
    pub(super) fn new(fields: Vec<FieldRef>) -> Result<Self> {
        Ok(Self { resolver: parse(&sql::avro_schema(&fields)?)?.resolver(None), fields })
    }
}

impl Format for PlainAvro {
    fn read(&self, payloads: &[Payload<'_>], fields: &[FieldRef], cx: &Context<'_>) -> Result<Vec<ArrayRef>> {
        let records = payloads
            .iter()
            .map(|one| one.data.map_or(Ok(Default::default()), |data| self.resolver.read(data)));
        let records = records.collect::<Result<Vec<_>, _>>().map_err(|error| {
            Error::new(format!(
                "the Avro record does not have the declared columns, with their order and NOT NULL: {error}"
            ))
        })?;
        read::rows(&records, fields, cx)
    }

    fn writer(&self, columns: &[ArrayRef]) -> Result<Writer<'_>> {
        write::writer(&self.fields, columns)
    }
}
