//! Turns the value of a record into JSON, by the schema that it names.

use crate::clock;
use crate::parent::Parent;
use crate::source::Record;
use crate::stop::Stop;
use formats::row::RowType;
use formats::schema::Referenced;
use formats::schema_id::{SchemaRef, split};
use jobs::protocol::SchemaReply;
use schema_registry::parsed::Parsed;
use serde_json::Value;
use sql::{Error, Result};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The most schemas that one script looks up. Binary values without a schema can name any number.
const SCHEMAS_MAX: usize = 1_000;
const MISSING_FOR: Duration = Duration::from_secs(1);

/// The schemas that records have named so far.
pub(crate) struct Schemas<'a> {
    parent: &'a Parent,
    known: RefCell<BTreeMap<SchemaRef, Result<Rc<Parsed>>>>,
    /// When missing schemas were last forgotten.
    forgotten_at: Cell<Option<Instant>>,
}

impl<'a> Schemas<'a> {
    /// The header that can name the schema in place of the value's first bytes.
    pub(crate) const HEADER: &'static [u8] = b"__value_schema_id";

    pub(crate) const fn new(parent: &'a Parent) -> Self {
        Self { parent, known: RefCell::new(BTreeMap::new()), forgotten_at: Cell::new(None) }
    }

    /// Missing schemas may be registered later. From the first call on, they do not count for the limit.
    pub(crate) fn forget_missing(&self) {
        let mut known = self.known.borrow_mut();
        if known.len() >= SCHEMAS_MAX
            || self.forgotten_at.get().is_none_or(|at| clock::now() - at >= MISSING_FOR)
        {
            known.retain(|_, parsed| parsed.is_ok());
            self.forgotten_at.set(Some(clock::now()));
        }
    }

    /// Looks up the schemas of some records. It fails if the registry does, which says nothing about the records.
    pub(crate) fn fetch<'r>(&self, records: impl Iterator<Item = &'r Record>) -> Result<(), Stop> {
        let mut known = self.known.borrow_mut();
        for (schema, _) in records.filter_map(payload) {
            if known.contains_key(&schema) {
                continue;
            }
            let counts = |parsed: &&Result<_>| parsed.is_ok() || self.forgotten_at.get().is_none();
            if known.len() >= SCHEMAS_MAX && known.values().filter(counts).count() >= SCHEMAS_MAX {
                return Err(Stop::Retry(format!("the records name more than {SCHEMAS_MAX} schemas")));
            }
            let path = match schema {
                SchemaRef::Id(id) => format!("ids/{id}"),
                SchemaRef::Guid(guid) => format!("guids/{guid}"),
            };
            let parsed = match self.parent.schema(path)? {
                SchemaReply::Found(found) => parse(&found).map(Rc::new),
                SchemaReply::Missing(cause) => Err(cause),
                SchemaReply::Failed(cause) => {
                    return Err(Stop::Retry(format!("the schema {schema} cannot be read: {cause}")));
                }
            };
            known.insert(schema, parsed.map_err(|cause| Error::new(format!("the schema {schema}: {cause}"))));
        }
        Ok(())
    }

    /// The value as JSON text, which is not checked unless a schema has produced it. Its schema has been fetched.
    pub(crate) fn json<'r>(&self, record: &'r Record) -> Result<Cow<'r, str>> {
        let Some((schema, data)) = payload(record) else {
            let text = input::text::of_line(record.value.as_deref().unwrap_or_default());
            return text
                .map(Cow::Borrowed)
                .map_err(|cause| Error::new(cause.split(';').next().unwrap_or(cause)));
        };
        let json = match &*self.get(schema)? {
            Parsed::Avro(avro) => avro.decode_row(&data),
            Parsed::Protobuf(protobuf) => protobuf.decode_row(&data),
            Parsed::Json(_) => String::from_utf8(data.into_owned())
                .map_err(|error| formats::schema::RecordError(error.to_string())),
        };
        json.map(Cow::Owned)
            .map_err(|error| Error::new(format!("the value does not fit its schema {schema}: {error}")))
    }

    /// The type of a value whose schema determines it.
    pub(crate) fn row_type(&self, record: &Record) -> Option<RowType> {
        let (schema, data) = payload(record)?;
        match &*self.get(schema).ok()? {
            Parsed::Avro(avro) => Some(avro.row_type()),
            Parsed::Protobuf(protobuf) => protobuf.row_type(&data).ok(),
            Parsed::Json(_) => None,
        }
    }

    fn get(&self, schema: SchemaRef) -> Result<Rc<Parsed>> {
        self.known
            .borrow()
            .get(&schema)
            .cloned()
            .unwrap_or_else(|| Err(Error::new(format!("the schema {schema} was not fetched"))))
    }
}

fn parse(found: &Value) -> Result<Parsed, String> {
    let text = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
    let schema_type =
        serde_json::from_value(found["schemaType"].clone()).map_err(|error| error.to_string())?;
    let references = found["references"].as_array().into_iter().flatten();
    let references: Vec<_> = references
        .map(|other| Referenced { name: text(other, "name"), text: text(other, "schema") })
        .collect();
    Parsed::parse(schema_type, &text(found, "schema"), &references, false).map_err(|error| error.to_string())
}

fn payload(record: &Record) -> Option<(SchemaRef, Cow<'_, [u8]>)> {
    let header = record
        .headers
        .iter()
        .rfind(|header| header.key == Schemas::HEADER)
        .and_then(|header| header.value.as_deref());
    split(record.value.as_deref().filter(|_| record.line.is_none())?, header)
}
