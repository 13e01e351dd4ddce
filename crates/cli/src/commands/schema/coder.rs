//! Records with a schema: their payloads begin with the id of the schema, or a header has its hash.

use super::registry::{Registry, escaped};
use crate::failure::{Done, Failure};
use bytes::Bytes;
use formats::schema_id::{Guid, SchemaRef, split, with_id};
use schema_registry::parsed::Parsed;
use schema_registry::schema::{Referenced, SchemaType};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Schemas from the registry, as far as records needed them.
#[derive(Debug)]
pub(crate) struct Schemas {
    registry: Registry,
    by_id: BTreeMap<i32, Arc<Parsed>>,
    by_hash: BTreeMap<Guid, Arc<Parsed>>,
}

/// The format and the text of a schema, and those that it refers to, dependencies first.
type Source = (SchemaType, String, Vec<Referenced>);

/// The schema of new records.
#[derive(Clone, Debug)]
pub(crate) struct Encoder {
    id: i32,
    schema: Arc<Parsed>,
}

impl Encoder {
    /// A payload from a line of JSON.
    pub(crate) fn encode(&self, line: &[u8]) -> Result<Bytes, String> {
        let data = self.schema.encode_json(line).map_err(|error| error.to_string())?;
        Ok(with_id(self.id, &data).into())
    }
}

impl Schemas {
    pub(crate) const fn new(registry: Registry) -> Self {
        Self { registry, by_id: BTreeMap::new(), by_hash: BTreeMap::new() }
    }

    /// The schema for new records: that of an id, or the latest of a subject.
    pub(crate) fn encoder(&mut self, wanted: &str) -> Done<Encoder> {
        if let Ok(id) = wanted.parse() {
            return Ok(Encoder { id, schema: self.by_id(id)? });
        }
        let latest = self.registry.get(&format!("/subjects/{}/versions/latest", escaped(wanted)))?;
        let id = latest.get("id").and_then(Value::as_i64).and_then(|id| i32::try_from(id).ok());
        let id = id.ok_or_else(|| Failure::failed("the registry's response has no id"))?;
        Ok(Encoder { id, schema: self.parse(&latest)? })
    }

    /// The JSON of a payload. `hash` is the value of the header with the schema's hash, if there is one. A payload without a
    /// schema stays as it is.
    pub(crate) fn decode(&mut self, payload: &[u8], hash: Option<&[u8]>) -> Done<Option<String>> {
        let (schema, data) = match split(payload, hash) {
            Some((SchemaRef::Guid(guid), data)) => (self.by_hash(guid)?, data),
            Some((SchemaRef::Id(id), data)) => (self.by_id(id)?, data),
            None => return Ok(None),
        };
        let value = schema.decode_json(&data).map_err(|error| Failure::failed(error.to_string()))?;
        Ok(Some(value))
    }

    fn by_id(&mut self, id: i32) -> Done<Arc<Parsed>> {
        if let Some(known) = self.by_id.get(&id) {
            return Ok(known.clone());
        }
        let found = self.registry.get(&format!("/schemas/ids/{id}"))?;
        let schema = self.parse(&found)?;
        self.by_id.insert(id, schema.clone());
        Ok(schema)
    }

    fn by_hash(&mut self, guid: Guid) -> Done<Arc<Parsed>> {
        if let Some(known) = self.by_hash.get(&guid) {
            return Ok(known.clone());
        }
        let found = self.registry.get(&format!("/schemas/guids/{guid}"))?;
        let schema = self.parse(&found)?;
        self.by_hash.insert(guid, schema.clone());
        Ok(schema)
    }

    /// Posts a new version of a subject, and returns the response.
    pub(crate) fn post_version(&self, subject: &str, body: &Value) -> Done<Value> {
        self.registry.send(
            "POST",
            &format!("/subjects/{}/versions", super::registry::escaped(subject)),
            Some(body),
        )
    }

    /// The schema at a path below `/schemas/`, as text.
    pub(crate) fn source(&self, path: &str) -> Done<Source> {
        self.source_in(&self.registry.get(&format!("/schemas/{path}"))?)
    }

    /// The subjects and versions that have the schema at such a path, also deleted ones.
    pub(crate) fn versions(&self, path: &str) -> Done<Value> {
        self.registry.get(&format!("/schemas/{path}/versions?deleted=true"))
    }

    fn source_in(&self, found: &Value) -> Done<Source> {
        let mut references = Vec::new();
        self.add_references(found, &mut BTreeSet::new(), &mut references)?;
        let schema_type = found.get("schemaType").map_or(Ok(SchemaType::Avro), SchemaType::deserialize);
        let schema_type = schema_type.map_err(|error| Failure::failed(error.to_string()))?;
        Ok((schema_type, field(found, "schema").to_owned(), references))
    }

    /// Parses a schema of a response, with those that it refers to.
    fn parse(&self, found: &Value) -> Done<Arc<Parsed>> {
        let (schema_type, text, references) = self.source_in(found)?;
        let parsed = Parsed::parse(schema_type, &text, &references, false);
        parsed.map(Arc::new).map_err(|error| Failure::failed(format!("the registered schema: {error}")))
    }

    fn add_references(&self, of: &Value, names: &mut BTreeSet<String>, all: &mut Vec<Referenced>) -> Done {
        for reference in of.get("references").and_then(Value::as_array).into_iter().flatten() {
            let name = field(reference, "name").to_owned();
            if !names.insert(name.clone()) {
                continue;
            }
            let version = reference.get("version").and_then(Value::as_i64).unwrap_or_default();
            let subject = escaped(field(reference, "subject"));
            let found = self.registry.get(&format!("/subjects/{subject}/versions/{version}?deleted=true"))?;
            self.add_references(&found, names, all)?;
            all.push(Referenced { name, text: field(&found, "schema").to_owned() });
        }
        Ok(())
    }
}

fn field<'a>(value: &'a Value, name: &str) -> &'a str {
    value.get(name).and_then(Value::as_str).unwrap_or_default()
}
