//! Apache Avro: schemas as Avro's Java library 1.12 reads and prints them, and records in Avro's binary and JSON
//! encodings. Logical types other than [`decimal`] are left as their base types.
//!
//! - [`text`] and [`parse`] make a [`tree`] of a schema; [`same`] and [`default`] are parts of its checks.
//! - [`print`] and [`logical`] make text of it, [`compare`] finds what makes two schemas incompatible.
//! - [`decode`] and [`encode`] read and write records; [`infer`] proposes a schema for records that have none.

mod compare;
mod datum;
mod decimal;
mod decode;
mod default;
mod encode;
mod entity;
mod infer;
mod logical;
mod parse;
mod print;
mod row;
mod same;
#[cfg(test)]
mod tests;
mod text;
mod tree;

pub use self::datum::{Datum, Resolver};
pub use self::infer::infer;
use self::print::{Form, print};
use self::tree::{Shape, Tree};
use crate::digits::Digits;

use crate::row::{Budget, RowType};
use crate::schema::{Difference, Reader, RecordError, Referenced, SchemaError};
use crate::tags::{EntityTags, TagChanges};

/// A schema of Apache Avro.
#[derive(Debug, Clone)]
pub struct Schema {
    tree: Tree,
    canonical: String,
}

impl Schema {
    /// `references`: those that the text needs, dependencies first; unused ones are allowed. `strict`: names and
    /// defaults are checked as for new schemas.
    pub fn parse(text: &str, references: &[Referenced], strict: bool) -> Result<Self, SchemaError> {
        let tree = parse::parse(text, references, strict)?;
        // Without references, both texts are the same.
        let canonical = print(&tree, Form::Canonical)
            .filter(|_| references.is_empty() || print(&tree, Form::Resolved).is_some())
            .ok_or_else(|| SchemaError::new("the types of the schema are nested too deeply"))?;
        Ok(Self { tree, canonical })
    }

    /// The text that the registry stores and compares: that of Java's `Schema.toString`.
    pub fn canonical(&self) -> String {
        self.canonical.clone()
    }

    /// The canonical text with custom properties and aliases sorted (`normalize=true`).
    pub fn normalized(&self) -> String {
        self.print(Form::Normalized)
    }

    /// The canonical text with the types of references put in (`format=resolved`).
    pub fn resolved(&self) -> String {
        self.print(Form::Resolved)
    }

    /// The canonical text with other tags. Types of references cannot be changed.
    pub fn tagged(&self, changes: TagChanges<'_>) -> Result<String, SchemaError> {
        let mut schema = text::parse(&self.canonical)?;
        changes.apply_to_json(&mut schema, entity::find)?;
        Ok(schema.to_string())
    }

    /// The records and fields that have tags.
    pub fn tags(&self) -> Vec<EntityTags> {
        entity::tags(&self.tree)
    }

    /// The names of the fields, if this is a record.
    pub fn top_fields(&self) -> impl Iterator<Item = &str> {
        let fields = match self.tree.shape(self.tree.root) {
            Shape::Record(record) => record.fields.as_slice(),
            Shape::Primitive(_) | Shape::Array(_) | Shape::Map(_) | Shape::Union(_) => &[],
            Shape::Fixed(_) | Shape::Enum(_) => &[],
        };
        fields.iter().map(|field| field.name.as_str())
    }

    /// The full name of the record, enum or fixed type that this schema is.
    pub fn name(&self) -> Option<&str> {
        self.tree.shape(self.tree.root).named().map(|named| named.name.full())
    }

    /// Whether a reader can get a value other than null for a field that the writer lacks: by a default or an alias.
    pub fn fills_fields(&self) -> bool {
        let fills = |field: &tree::Field| {
            !field.aliases.is_empty() || field.default.as_ref().is_some_and(|value| !value.is_null())
        };
        self.tree
            .types
            .iter()
            .any(|one| matches!(&one.shape, Shape::Record(record) if record.fields.iter().any(fills)))
    }

    /// Why data of `writer` cannot be read with `self`. Empty: it can.
    pub fn differences(&self, writer: &Self, reader: Reader) -> Vec<Difference> {
        compare::differences(&self.tree, &writer.tree, reader)
    }

    /// One record, in Avro's JSON encoding: a value of a union is `null` or names its type, as in `{"string": "x"}`,
    /// and bytes are the characters with codes from 0 to 255. Decimals are numbers.
    pub fn decode_json(&self, data: &[u8]) -> Result<String, RecordError> {
        decode::decode(&self.tree, data)
    }

    /// The type of [`Self::decode_row`].
    pub fn row_type(&self) -> RowType {
        row::row_type(&self.tree, self.tree.root, &mut Budget::new())
    }

    /// One record as a [row](crate::row).
    pub fn decode_row(&self, data: &[u8]) -> Result<String, RecordError> {
        Ok(self.resolver(None).read(data)?.to_json())
    }

    /// Reads many records of this schema, and resolves them against a reader's schema if there is one.
    #[must_use]
    pub fn resolver(&self, reader: Option<&Self>) -> Resolver {
        Resolver::new(&self.tree, reader.map(|reader| &reader.tree))
    }

    /// The reverse of [`Self::decode_json`]. Besides, a value of a union need not name its type if it fits only one, and
    /// fields with a default can be left out.
    pub fn encode_json(&self, json: &str) -> Result<Vec<u8>, RecordError> {
        Digits::parse(json, |value, digits| encode::encode(&self.tree, value, digits))
    }

    /// [`Self::decode_json`] as a value, in which numbers that fit neither 64 bits nor a double lose digits.
    pub fn decode(&self, data: &[u8]) -> Result<serde_json::Value, RecordError> {
        crate::json_text::record_value(&self.decode_json(data)?)
    }

    /// [`Self::encode_json`] from a value.
    pub fn encode(&self, value: &serde_json::Value) -> Result<Vec<u8>, RecordError> {
        encode::encode(&self.tree, value, &Digits::default())
    }

    /// Whether `data` is exactly one record of this schema.
    pub fn validate(&self, data: &[u8]) -> Result<(), RecordError> {
        decode::decode(&self.tree, data)
    }

    fn print(&self, form: Form) -> String {
        // Parsing has made sure that the text can be printed.
        print(&self.tree, form).unwrap_or_else(|| self.canonical.clone())
    }
}

/// Why a value does not fit its type, with the way to it: innermost step first.
struct Misfit {
    message: String,
    place: Vec<String>,
}

impl Misfit {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), place: Vec::new() }
    }

    fn at(mut self, step: impl ToString) -> Self {
        self.place.push(step.to_string());
        self
    }
}

impl From<Misfit> for RecordError {
    fn from(mut misfit: Misfit) -> Self {
        misfit.place.reverse();
        let place = misfit.place.join(".");
        let separator = if place.is_empty() { "" } else { ": " };
        Self(format!("{place}{separator}{}", misfit.message))
    }
}

/// Whether values of this type can nest others.
fn nests(shape: &Shape) -> bool {
    match shape {
        Shape::Array(_) | Shape::Map(_) | Shape::Record(_) => true,
        Shape::Primitive(_) | Shape::Union(_) | Shape::Fixed(_) | Shape::Enum(_) => false,
    }
}
