//! JSON Schema, drafts 4 to 2020-12: the text as Confluent's registry stores it, what can be read with what, and records.
//!
//! A schema is loaded once into a list of rules. [`compare`] and [`record`] work on these, and both are bounded in time
//! and stack for any schema and any record. A remote `$ref` is never fetched: it has to be among the references.
//!
//! What is not checked in records: patterns with look-around or back references, formats other than dates and addresses,
//! and all formats since draft 2019-09. None of these ever causes a record to be rejected.

mod compare;
mod decimal;
mod difference;
mod documents;
mod entity;
mod fault;
mod format;
mod infer;
mod limits;
mod load;
mod members;
mod pattern;
mod record;
mod rules;
mod scan;
mod shape;
#[cfg(test)]
mod tests;
mod text;

use std::sync::{Arc, OnceLock};

use serde_json::Value;

pub use self::infer::infer;
use self::rules::Rule;
use self::text::Keys;
use crate::json_text::tokens;
use crate::schema::{Difference, Policy, Reader, RecordError, Referenced, SchemaError};
use crate::tags::{EntityTags, TagChanges};

/// A JSON schema. Clones share their content.
#[derive(Debug, Clone)]
pub struct Schema(Arc<Content>);

#[derive(Debug)]
struct Content {
    canonical: String,
    references: Vec<Referenced>,
    /// Loaded when the schema is first used: a registry has many schemas that are only stored.
    rules: OnceLock<Result<Vec<Rule>, SchemaError>>,
}

impl Schema {
    /// Parses the text of a schema. `references` are those that the text needs, dependencies first; unused ones are
    /// allowed. Without `strict`, only the syntax is checked, and what is no valid schema fails when it is used.
    pub fn parse(text: &str, references: &[Referenced], strict: bool) -> Result<Self, SchemaError> {
        let value = parse_text(text)?;
        if !value.is_object() && !value.is_boolean() {
            return Err(SchemaError::new("a JSON schema has to be an object or a boolean"));
        }
        let canonical = text::compact(text, Keys::Kept);
        let references = references.to_vec();
        let content = Content { canonical, references, rules: OnceLock::new() };
        if strict {
            let rules = content.load(&value, true)?;
            let _ = content.rules.set(Ok(rules));
        }
        Ok(Self(Arc::new(content)))
    }

    /// The text that the registry stores and compares: compact, with the keys in the given order.
    pub fn canonical(&self) -> String {
        self.0.canonical.clone()
    }

    /// The text with sorted keys, which is stored with `normalize=true`.
    pub fn normalized(&self) -> String {
        text::compact(&self.0.canonical, Keys::Sorted)
    }

    /// The canonical text with other tags. Numbers that fit neither 64 bits nor a double lose digits.
    pub fn tagged(&self, changes: TagChanges<'_>) -> Result<String, SchemaError> {
        let mut schema = parse_text(&self.0.canonical)?;
        changes.apply_to_json(&mut schema, entity::find)?;
        Ok(schema.to_string())
    }

    /// The objects and properties that have tags.
    pub fn tags(&self) -> Vec<EntityTags> {
        entity::tags(&parse_text(&self.0.canonical).unwrap_or_default())
    }

    /// The names of the properties that the schema itself has.
    pub fn top_fields(&self) -> Vec<String> {
        let schema = parse_text(&self.0.canonical).unwrap_or_default();
        let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
        properties.map(|(name, _)| name.clone()).collect()
    }

    /// The title, by which Confluent's clients name the type of a record.
    pub fn title(&self) -> Option<String> {
        let value: Value = serde_json::from_str(&self.0.canonical).ok()?;
        value.get("title").and_then(Value::as_str).map(str::to_owned)
    }

    /// Why data of `writer` cannot be read with this schema. Empty: it can.
    pub fn differences(&self, writer: &Self, reader: Reader, policy: Policy) -> Vec<Difference> {
        match (self.0.rules(), writer.0.rules()) {
            (Ok(new), Ok(old)) => compare::compare(new, old, reader, policy),
            (Err(error), _) | (_, Err(error)) => {
                let description = format!("One of the schemas cannot be compared: {error}");
                vec![Difference { kind: "SCHEMA_INVALID", description, info: String::new() }]
            }
        }
    }

    /// Reads a record as compact JSON. Numbers keep their digits.
    pub fn decode_json(&self, data: &[u8]) -> Result<String, RecordError> {
        self.validate(data)?;
        Ok(tokens(&String::from_utf8_lossy(data)).collect())
    }

    /// Writes a record as compact JSON.
    pub fn encode_json(&self, json: &str) -> Result<Vec<u8>, RecordError> {
        self.decode_json(json.as_bytes()).map(String::into_bytes)
    }

    /// [`Self::decode_json`] as a value, in which numbers that fit neither 64 bits nor a double lose digits.
    pub fn decode(&self, data: &[u8]) -> Result<Value, RecordError> {
        crate::json_text::record_value(&self.decode_json(data)?)
    }

    /// [`Self::encode_json`] from a value.
    pub fn encode(&self, value: &Value) -> Result<Vec<u8>, RecordError> {
        self.encode_json(&value.to_string())
    }

    /// Whether `data` is exactly one record of this schema.
    pub fn validate(&self, data: &[u8]) -> Result<(), RecordError> {
        let rules =
            self.0.rules().map_err(|error| RecordError(format!("the schema is not valid: {error}")))?;
        record::check(rules, data)
    }
}

impl Content {
    fn rules(&self) -> Result<&[Rule], &SchemaError> {
        let load = || self.load(&parse_text(&self.canonical)?, false);
        self.rules.get_or_init(load).as_deref()
    }

    fn load(&self, schema: &Value, all: bool) -> Result<Vec<Rule>, SchemaError> {
        let parse = |reference: &Referenced| {
            let value = parse_text(&reference.text).map_err(|error| {
                SchemaError::new(format!("the referenced schema \"{}\" is not JSON: {error}", reference.name))
            })?;
            Ok((reference.name.clone(), value))
        };
        let references: Vec<_> = self.references.iter().map(parse).collect::<Result<_, SchemaError>>()?;
        load::load(schema, &references, all)
    }
}

/// `serde_json` also bounds the depth.
fn parse_text(text: &str) -> Result<Value, SchemaError> {
    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        let message = message.split(" at line ").next().unwrap_or_default().to_owned();
        SchemaError { message, position: Some((error.line(), error.column().max(1))) }
    })
}
