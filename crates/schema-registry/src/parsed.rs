//! Parsed schemas of all formats, and a cache of them. Parsing takes much longer than everything else that the registry does.

use crate::registry::names;
use crate::registry::{Content, Guid, Reference, State};
use crate::schema::{Difference, Policy, Reader, RecordError, Referenced, SchemaError, SchemaType};
use crate::tags::{EntityTags, TagChanges};
use crate::{avro, json, protobuf};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A schema that can be compared with others, and that reads and writes records.
#[derive(Debug, Clone)]
pub enum Parsed {
    /// Avro.
    Avro(avro::Schema),
    /// JSON Schema.
    Json(json::Schema),
    /// Protobuf.
    Protobuf(Box<protobuf::Schema>),
}

/// The most schemas that one may need, directly and indirectly.
const REFERENCES_MAX: usize = 1_000;
/// The most text of them.
const REFERENCES_BYTES_MAX: usize = 16 << 20;

impl Parsed {
    /// Parses a schema. `references` are those that it needs, dependencies first.
    ///
    /// # Errors
    /// When the schema is not valid.
    pub fn parse(
        schema_type: SchemaType,
        text: &str,
        references: &[Referenced],
        strict: bool,
    ) -> Result<Self, SchemaError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        Ok(match schema_type {
            SchemaType::Avro => Self::Avro(avro::Schema::parse(text, references, strict)?),
            SchemaType::Json => Self::Json(json::Schema::parse(text, references, strict)?),
            SchemaType::Protobuf => {
                Self::Protobuf(Box::new(protobuf::Schema::parse(text, references, strict)?))
            }
        })
    }

    /// The text to store.
    #[must_use]
    pub fn canonical(&self) -> String {
        match self {
            Self::Avro(schema) => schema.canonical(),
            Self::Json(schema) => schema.canonical(),
            Self::Protobuf(schema) => schema.canonical(),
        }
    }

    /// The text to store with `normalize=true`.
    #[must_use]
    pub fn normalized(&self) -> String {
        match self {
            Self::Avro(schema) => schema.normalized(),
            Self::Json(schema) => schema.normalized(),
            Self::Protobuf(schema) => schema.normalized(),
        }
    }

    /// The text in another form. `None` if the format has no form of this name.
    #[must_use]
    pub fn formatted(&self, form: &str) -> Option<String> {
        match (self, form) {
            (Self::Avro(schema), "resolved") => Some(schema.resolved()),
            (Self::Protobuf(schema), "serialized") => Some(schema.serialized()),
            (Self::Avro(_) | Self::Json(_) | Self::Protobuf(_), _) => None,
        }
    }

    /// The text to store with other tags inside.
    ///
    /// # Errors
    /// When the schema does not have a record or field of the changes.
    pub fn tagged(&self, changes: TagChanges<'_>) -> Result<String, SchemaError> {
        match self {
            Self::Avro(schema) => schema.tagged(changes),
            Self::Json(schema) => schema.tagged(changes),
            Self::Protobuf(schema) => schema.tagged(changes),
        }
    }

    /// The records and fields that have tags inside the text, with the paths that [`Self::tagged`] takes.
    #[must_use]
    pub fn tags(&self) -> Vec<EntityTags> {
        match self {
            Self::Avro(schema) => schema.tags(),
            Self::Json(schema) => schema.tags(),
            Self::Protobuf(schema) => schema.tags(),
        }
    }

    /// The names of the fields that are in no other field.
    #[must_use]
    pub fn top_fields(&self) -> Vec<String> {
        match self {
            Self::Avro(schema) => schema.top_fields().map(str::to_owned).collect(),
            Self::Json(schema) => schema.top_fields(),
            Self::Protobuf(schema) => schema.top_fields().map(str::to_owned).collect(),
        }
    }

    /// Why data of `writer` cannot be read with this schema. Empty if it can.
    #[must_use]
    pub fn differences(&self, writer: &Self, reader: Reader, policy: Policy) -> Vec<Difference> {
        match (self, writer) {
            (Self::Avro(own), Self::Avro(writer)) => own.differences(writer, reader),
            (Self::Json(own), Self::Json(writer)) => own.differences(writer, reader, policy),
            (Self::Protobuf(own), Self::Protobuf(writer)) => own.differences(writer, reader),
            (Self::Avro(_) | Self::Json(_) | Self::Protobuf(_), _) => {
                let description = "schema types are not the same".to_owned();
                vec![Difference { kind: "SCHEMA_TYPE_MISMATCH", description, info: String::new() }]
            }
        }
    }

    /// A difference in the message of an error. Each format has Confluent's quotation marks.
    #[must_use]
    pub fn message(&self, difference: &Difference) -> String {
        let Difference { kind, description, .. } = difference;
        match self {
            Self::Avro(_) => difference.to_string(),
            Self::Json(_) => format!("{{errorType:\"{kind}\", description:\"{description}'}}"),
            Self::Protobuf(_) => format!("{{errorType:\"{kind}\", description:\"{description}\"}}"),
        }
    }

    /// Reads one record, which follows the id of the schema in the payload, as one line of JSON.
    ///
    /// # Errors
    /// When the record does not fit the schema.
    pub fn decode_json(&self, data: &[u8]) -> Result<String, RecordError> {
        match self {
            Self::Avro(schema) => schema.decode_json(data),
            Self::Json(schema) => schema.decode_json(data),
            Self::Protobuf(schema) => schema.decode(data).map(|value| value.to_string()),
        }
    }

    /// [`Self::decode_json`] as a value, in which numbers that fit neither 64 bits nor a double lose digits.
    ///
    /// # Errors
    /// When the record does not fit the schema.
    pub fn decode(&self, data: &[u8]) -> Result<serde_json::Value, RecordError> {
        crate::json_text::record_value(&self.decode_json(data)?)
    }

    /// Writes one record from a value. `message` names a message of a Protobuf schema; without it, the first one is meant.
    ///
    /// # Errors
    /// When the value does not fit the schema.
    pub fn encode(&self, value: &serde_json::Value, message: Option<&str>) -> Result<Vec<u8>, RecordError> {
        match self {
            Self::Avro(schema) => schema.encode(value),
            Self::Json(schema) => schema.encode(value),
            Self::Protobuf(schema) => schema.encode(value, message),
        }
    }

    /// Writes one record from JSON text. For Protobuf, it is the first message of the schema.
    ///
    /// # Errors
    /// When the text is not JSON, or not valid for the schema.
    pub fn encode_json(&self, json: &[u8]) -> Result<Vec<u8>, RecordError> {
        let json = std::str::from_utf8(json).map_err(|error| {
            RecordError(format!("the record is not UTF-8 from byte {}", error.valid_up_to()))
        })?;
        match self {
            Self::Avro(schema) => schema.encode_json(json),
            Self::Json(schema) => schema.encode_json(json),
            Self::Protobuf(schema) => schema.encode_json(json),
        }
    }

    /// The full name of the type of a record. `None` for a JSON Schema without a title.
    #[must_use]
    pub fn record_name(&self, data: &[u8]) -> Option<String> {
        match self {
            Self::Avro(schema) => schema.name().map(str::to_owned),
            Self::Json(schema) => schema.title(),
            Self::Protobuf(schema) => schema.message_name(data),
        }
    }

    /// Checks that the data is exactly one record of this schema.
    ///
    /// # Errors
    /// When it is not.
    pub fn validate(&self, data: &[u8]) -> Result<(), RecordError> {
        match self {
            Self::Avro(schema) => schema.validate(data),
            Self::Json(schema) => schema.validate(data),
            Self::Protobuf(schema) => schema.validate(data),
        }
    }
}

/// Finds the schemas that a schema of `subject` needs, dependencies first.
///
/// # Errors
/// When one does not exist, or they are too many.
pub fn resolve(
    state: &State,
    subject: &str,
    references: &[Reference],
) -> Result<Vec<Referenced>, SchemaError> {
    let mut resolving =
        Resolving { state, found: Vec::new(), names: BTreeSet::new(), under_way: Vec::new(), bytes: 0 };
    resolving.add_all(subject, references)?;
    Ok(resolving.found)
}

struct Resolving<'a> {
    state: &'a State,
    found: Vec<Referenced>,
    names: BTreeSet<String>,
    /// The versions whose references are being resolved.
    under_way: Vec<(String, i32)>,
    bytes: usize,
}

impl Resolving<'_> {
    fn add_all(&mut self, parent: &str, references: &[Reference]) -> Result<(), SchemaError> {
        references.iter().try_for_each(|reference| self.add(parent, reference))
    }

    fn add(&mut self, parent: &str, reference: &Reference) -> Result<(), SchemaError> {
        let Reference { name, subject, version } = reference;
        if name.is_empty() || subject.is_empty() {
            return Err(SchemaError::new("a reference needs a name, a subject and a version"));
        }
        if self.names.contains(name) {
            return Ok(());
        }
        let subject = names::relative(parent, subject);
        let found = self.state.version(&subject, *version);
        let found = found.ok_or_else(|| {
            SchemaError::new(format!(
                "No schema reference found for subject \"{subject}\" and version {version}"
            ))
        })?;
        let key = (subject, *version);
        self.bytes += found.content.size();
        let is_too_much = self.found.len() >= REFERENCES_MAX || self.bytes > REFERENCES_BYTES_MAX;
        if is_too_much || self.under_way.len() >= crate::schema::DEPTH_MAX {
            return Err(SchemaError::new("the schema refers to too many other schemas"));
        }
        if self.under_way.contains(&key) {
            return Err(SchemaError::new(format!("the reference {name} refers back to itself")));
        }
        self.under_way.push(key.clone());
        self.add_all(&key.0, &found.content.references)?;
        self.under_way.pop();
        if self.names.insert(name.clone()) {
            self.found.push(Referenced { name: name.clone(), text: found.content.text.clone() });
        }
        Ok(())
    }
}

/// A context and a content. References of the same content lead to other schemas in another context.
type CacheKey = (String, Guid);

/// Schemas that were parsed lately. It has two generations: when the younger one is full, the older one is dropped.
#[derive(Debug, Default)]
pub struct Cache {
    young: BTreeMap<CacheKey, Arc<Parsed>>,
    old: BTreeMap<CacheKey, Arc<Parsed>>,
    /// The text of the younger generation.
    bytes: usize,
}

/// The most schemas of a generation …
const GENERATION_MAX: usize = 1_000;
/// … and the most text of them. Parsed schemas take several times as much.
const GENERATION_BYTES_MAX: usize = 4 << 20;

impl Cache {
    /// A stored schema, parsed now if it was not parsed lately.
    ///
    /// # Errors
    /// When the schema is not valid, or one that it refers to is missing.
    pub fn get(
        &mut self,
        state: &State,
        subject: &str,
        content: &Content,
    ) -> Result<Arc<Parsed>, SchemaError> {
        let key = (names::split(subject).0.to_owned(), content.guid());
        if let Some(parsed) = self.young.get(&key) {
            return Ok(parsed.clone());
        }
        let parsed = match self.old.remove(&key) {
            Some(parsed) => parsed,
            None => {
                let references = resolve(state, subject, &content.references)?;
                Arc::new(Parsed::parse(content.schema_type, &content.text, &references, false)?)
            }
        };
        if self.young.len() >= GENERATION_MAX || self.bytes >= GENERATION_BYTES_MAX {
            self.old = std::mem::take(&mut self.young);
            self.bytes = 0;
        }
        self.bytes += content.size();
        self.young.insert(key, parsed.clone());
        Ok(parsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_also_read_and_written_as_values() {
        let value = serde_json::json!({"a": 7});
        for (kind, text) in [
            (SchemaType::Avro, r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}"#),
            (SchemaType::Json, r#"{"required":["a"]}"#),
            (SchemaType::Protobuf, r#"syntax = "proto3"; message R { int32 a = 1; }"#),
        ] {
            let schema = Parsed::parse(kind, text, &[], true).unwrap();
            assert_eq!(schema.decode(&schema.encode(&value, None).unwrap()).unwrap(), value);
        }
    }
}
