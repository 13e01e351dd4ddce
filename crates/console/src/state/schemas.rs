//! Schemas that records name: clients write the id of one before the data, or its hash into a header. The schema registry
//! is asked as the user, and its responses are kept for a moment.

use super::User;
use base::{Instant, Span};
use formats::schema_id::{self, ID_FOLLOWS, SchemaRef, split};
use schema_registry::parsed::Parsed;
use schema_registry::schema::{Referenced, SchemaType};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

/// The largest value whose fields are parsed. A tree of fields can take 16 times the memory of its text, or more.
pub(crate) const PARSED_BYTES_MAX: usize = 2 << 20;
/// How long a schema is used before the registry is asked again, because rights may change.
const KEPT_FOR: Span = Span::from_secs(60);
/// The same for schemas that were not found.
const FAILURE_KEPT_FOR: Span = Span::from_secs(5);
/// How many schemas are kept, and the most text of them.
const KEPT_MAX: usize = 1_000;
const KEPT_BYTES_MAX: usize = 8 << 20;
/// How many schemas one search looks up. Records may name any number.
const LOOK_UPS_MAX: usize = 200;

/// A registered schema.
#[derive(Debug)]
pub(crate) struct Schema {
    id: i32,
    parsed: Parsed,
    /// How much text it was parsed from.
    bytes: usize,
    /// The subjects and versions that have it.
    places: Vec<(String, i32)>,
}

/// A schema, or why there is none.
pub(crate) type Found = Result<Arc<Schema>, String>;

/// The schemas that users needed lately.
#[derive(Debug, Default)]
pub(crate) struct SchemaCache(Mutex<HashMap<(User, SchemaRef), (Instant, Found)>>);

/// The schemas of the records of one response.
#[derive(Debug, Default)]
pub(crate) struct Schemas {
    found: HashMap<SchemaRef, Found>,
    /// Schemas that have to be looked up before the records can be read.
    missing: BTreeSet<SchemaRef>,
    looked_up: usize,
}

/// What a key or a value contains.
#[derive(Debug)]
pub(crate) enum Content {
    /// It names no schema.
    Plain,
    /// The data as JSON text, and the schema as pages show it.
    Json(String, Value),
    /// It cannot be decoded, for this reason.
    Unknown(String),
}

/// The part of a record that has a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Key,
    Value,
}

impl Part {
    const fn suffix(self) -> &'static str {
        match self {
            Self::Key => "-key",
            Self::Value => "-value",
        }
    }

    /// The header that may have the hash of the schema.
    pub(crate) const fn header(self) -> &'static [u8] {
        match self {
            Self::Key => schema_id::KEY_HEADER,
            Self::Value => schema_id::VALUE_HEADER,
        }
    }
}

impl Schemas {
    /// Decodes a key or a value. If its schema has to be looked up first, [`Schemas::is_complete`] is false afterwards.
    pub(crate) fn decode(
        &mut self,
        (topic, part): (&str, Part),
        payload: &[u8],
        headers: wire::record::Headers<'_>,
    ) -> Content {
        let header = schema_id::header(part.header(), headers.map(|header| (header.key, header.value)));
        let Some((schema, data)) = split(payload, header) else { return Content::Plain };
        if data.len() > PARSED_BYTES_MAX {
            return Content::Unknown(format!("It has the schema {schema}, but is too large to be decoded"));
        }
        match self.found.get(&schema) {
            Some(Ok(found)) => match found.parsed.decode_json(&data) {
                Ok(value) => Content::Json(value, found.json(topic, part)),
                Err(error) => Content::Unknown(format!("It does not fit its schema {schema}: {error}")),
            },
            Some(Err(why)) => Content::Unknown(why.clone()),
            None if self.looked_up + self.missing.len() >= LOOK_UPS_MAX => Content::Unknown(format!(
                "It has the schema {schema}, and others had too many different ones"
            )),
            None => {
                self.missing.insert(schema);
                Content::Unknown(format!("It has the schema {schema}"))
            }
        }
    }

    /// The schemas to look up next.
    pub(crate) fn take_missing(&mut self) -> Vec<SchemaRef> {
        std::mem::take(&mut self.missing).into_iter().collect()
    }

    /// Adds the result of a lookup.
    pub(crate) fn add(&mut self, schema: SchemaRef, found: Found) {
        self.looked_up += 1;
        self.found.insert(schema, found);
    }

    /// Whether all schemas that were needed so far are there.
    pub(crate) fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }
}

impl Schema {
    pub(crate) fn new(id: i32, resolved: &Value, places: &Value) -> Found {
        let text = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
        let schema_type = serde_json::from_value::<SchemaType>(resolved["schemaType"].clone());
        let schema_type = schema_type.map_err(|error| error.to_string())?;
        let references = resolved["references"].as_array().into_iter().flatten();
        let references: Vec<Referenced> = references
            .map(|other| Referenced { name: text(other, "name"), text: text(other, "schema") })
            .collect();
        let own = text(resolved, "schema");
        let bytes = own.len() + references.iter().map(|other| other.text.len()).sum::<usize>();
        let parsed = Parsed::parse(schema_type, &own, &references, false);
        let parsed = parsed.map_err(|error| format!("The schema {id} cannot be read: {error}"))?;
        let place =
            |place: &Value| Some((text(place, "subject"), i32::try_from(place["version"].as_i64()?).ok()?));
        let places = places.as_array().into_iter().flatten().filter_map(place).collect();
        Ok(Arc::new(Self { id, parsed, bytes, places }))
    }

    /// A payload that names the schema.
    pub(crate) fn encode(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let data = self.parsed.encode_json(json).map_err(|error| error.to_string())?;
        Ok([&[ID_FOLLOWS][..], &self.id.to_be_bytes(), &data].concat())
    }

    /// The schema with the subject that belongs to the topic, or any.
    fn json(&self, topic: &str, part: Part) -> Value {
        let is_of_topic = |(subject, _): &&(String, i32)| {
            subject.strip_prefix(topic).is_some_and(|rest| rest == part.suffix())
        };
        match self.places.iter().rfind(is_of_topic).or(self.places.last()) {
            Some((subject, version)) => json!({ "id": self.id, "subject": subject, "version": version }),
            None => Value::Null,
        }
    }
}

impl SchemaCache {
    pub(crate) fn get(&self, key: &(User, SchemaRef), now: Instant) -> Option<Found> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.get(key).filter(|(until, _)| now < *until).map(|(_, found)| found.clone())
    }

    pub(crate) fn add(&self, key: (User, SchemaRef), found: Found, now: Instant) {
        let until = now + if found.is_ok() { KEPT_FOR } else { FAILURE_KEPT_FOR };
        let size = |(_, found): &(Instant, Found)| found.as_ref().map_or(0, |schema| schema.bytes);
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|_, (until, _)| now < *until);
        if kept.len() >= KEPT_MAX || kept.values().map(size).sum::<usize>() > KEPT_BYTES_MAX {
            kept.clear();
        }
        kept.insert(key, (until, found));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_shows_the_subject_of_its_topic() {
        let resolved = json!({ "schemaType": "AVRO", "schema": "\"long\"", "references": [] });
        let places = json!([
            { "subject": "orders-value", "version": 3 },
            { "subject": "orders-old-value", "version": 1 },
            { "subject": "returns-value", "version": 2 },
        ]);
        let schema = Schema::new(7, &resolved, &places).unwrap();
        let subject = |topic, part| schema.json(topic, part)["subject"].clone();
        assert_eq!(subject("orders", Part::Value), "orders-value");
        assert_eq!(subject("orders", Part::Key), "returns-value");
        assert_eq!(schema.parsed.decode_json(&[14]).unwrap(), "7");
    }
}
