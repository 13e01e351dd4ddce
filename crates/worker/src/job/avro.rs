//! Writes the rows of a job as Avro, in the wire format of the schema registry.

use crate::parent::Parent;
use crate::stop::Stop;
use bytes::Bytes;
use formats::avro::Schema;
use formats::schema_id::with_id;
use jobs::protocol::SchemaReply;
use sql::{Error, Result, Table};

pub(super) struct Avro {
    schema: Schema,
    id: i32,
}

impl Avro {
    /// Registers the schema of a table under the subject `TOPIC-value`.
    pub(super) fn register(table: &Table, parent: &Parent) -> Result<Self, Stop> {
        let text = table.avro_schema()?;
        let schema = Schema::parse(&text, &[], true).map_err(|error| Stop::fail(error.to_string()))?;
        let refused = |cause: &str| format!("the subject {}-value rejects its schema: {cause}", table.topic);
        match parent.register(&table.topic, &text)? {
            SchemaReply::Found(reply) => {
                let id = reply["id"].as_i64().and_then(|id| i32::try_from(id).ok());
                Ok(Self { schema, id: id.ok_or_else(|| Stop::Retry(refused("the response has no id")))? })
            }
            SchemaReply::Missing(cause) => Err(Stop::fail(refused(&cause))),
            SchemaReply::Failed(cause) => Err(Stop::Retry(refused(&cause))),
        }
    }

    /// The row is in Avro's JSON encoding.
    pub(super) fn encode(&self, row: &[u8]) -> Result<Bytes> {
        let data = self.schema.encode_json(&String::from_utf8_lossy(row));
        Ok(with_id(self.id, &data.map_err(|error| Error::new(error.to_string()))?).into())
    }
}
