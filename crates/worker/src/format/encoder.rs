//! Encodes rows as the keys or the values of records.

use super::interface::{Format, Writer};
use super::list;
use crate::parent::Parent;
use crate::stop::Stop;
use arrow::array::RecordBatch;
use arrow::datatypes::{Field, FieldRef};
use formats::schema_id::with_id;
use jobs::protocol::SchemaReply;
use sql::{Encoding, Result, Table};

pub(crate) struct Encoder {
    format: Box<dyn Format>,
    columns: Vec<usize>,
    subject: String,
    schema_id: Option<i32>,
}

impl Encoder {
    pub(crate) fn of_keys(table: &Table) -> Result<Self> {
        Self::new(
            &table.record_key.encoding,
            table.key_fields(),
            table.positions(table.key_names()),
            format!("{}-key", table.topic),
        )
    }

    /// In a schema of the registry every field may be null, so that columns can be added and removed.
    pub(crate) fn of_values(table: &Table) -> Result<Self> {
        let optional = |field: &FieldRef| {
            Field::clone(field)
                .with_nullable(field.is_nullable() || table.value.format == sql::Format::Avro)
                .into()
        };
        let (fields, names): (_, Vec<_>) = table
            .value_fields()
            .iter()
            .map(|field| (optional(field), field.name().clone()))
            .unzip::<FieldRef, _, _, _>();
        Self::new(&table.value, fields, table.positions(&names), format!("{}-value", table.topic))
    }

    fn new(encoding: &Encoding, fields: Vec<FieldRef>, columns: Vec<usize>, subject: String) -> Result<Self> {
        let format = list::open(encoding, fields)?;
        format.schema()?;
        Ok(Self {
            format,
            columns,
            subject: encoding.option("subject").map_or(subject, str::to_owned),
            schema_id: None,
        })
    }

    /// Registers its schema, if it has one.
    pub(crate) fn registered(self, parent: &Parent) -> Result<Self, Stop> {
        let Some((schema_type, text)) = self.format.schema()? else { return Ok(self) };
        let refused = |cause: &str| format!("the subject {} rejects its schema: {cause}", self.subject);
        let id = match parent.register(&self.subject, schema_type, &text)? {
            SchemaReply::Found(reply) => reply["id"].as_i64().and_then(|id| i32::try_from(id).ok()),
            SchemaReply::Missing(cause) => return Err(Stop::fail(refused(&cause))),
            SchemaReply::Failed(cause) => return Err(Stop::Retry(refused(&cause))),
        };
        Ok(Self {
            schema_id: Some(id.ok_or_else(|| Stop::Retry(refused("the response has no id")))?),
            ..self
        })
    }

    /// The rows have the columns of the table.
    pub(crate) fn writer(&self, rows: &RecordBatch) -> Result<Writer<'_>> {
        let mut write = self.format.writer(rows.project(&self.columns)?.columns())?;
        let Some(id) = self.schema_id else { return Ok(write) };
        Ok(Box::new(move |row| Ok(write(row)?.map(|data| with_id(id, &data)))))
    }
}
