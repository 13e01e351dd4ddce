//! Proposes a schema for records that have none yet.

use std::fmt::Write;

use serde_json::{Map, Value, json};

/// A schema (draft 7) that all `records` fit: it has the types of all properties that occur, and requires those that
/// every record has. The result is indented, because people will edit it.
pub fn infer(records: &[Value], title: &str) -> String {
    let mut seen = Seen::default();
    records.iter().for_each(|record| seen.add(record));
    let mut schema = Map::new();
    schema.insert("$schema".to_owned(), "http://json-schema.org/draft-07/schema#".into());
    schema.insert("title".to_owned(), title.into());
    seen.describe(&mut schema);
    let mut text = String::new();
    // Writing to a string does not fail.
    let _ = write!(text, "{:#}", Value::Object(schema));
    text
}

/// What values occurred at one place.
#[derive(Default)]
struct Seen {
    nulls: bool,
    booleans: bool,
    integers: bool,
    numbers: bool,
    strings: bool,
    /// The items of all arrays.
    items: Option<Box<Seen>>,
    objects: usize,
    /// The properties of the objects, in the order of their first occurrence, and how many objects have them.
    properties: Vec<(String, usize, Seen)>,
    places: std::collections::HashMap<String, usize>,
}

impl Seen {
    fn add(&mut self, value: &Value) {
        match value {
            Value::Null => self.nulls = true,
            Value::Bool(_) => self.booleans = true,
            Value::Number(number) if number.is_f64() => self.numbers = true,
            Value::Number(_) => self.integers = true,
            Value::String(_) => self.strings = true,
            Value::Array(items) => {
                let seen = self.items.get_or_insert_default();
                items.iter().for_each(|item| seen.add(item));
            }
            Value::Object(members) => {
                self.objects += 1;
                for (name, value) in members {
                    let next = self.properties.len();
                    let place = *self.places.entry(name.clone()).or_insert(next);
                    if place == next {
                        self.properties.push((name.clone(), 0, Self::default()));
                    }
                    let (_, count, seen) = &mut self.properties[place];
                    *count += 1;
                    seen.add(value);
                }
            }
        }
    }

    fn describe(&self, schema: &mut Map<String, Value>) {
        let types = [
            (self.objects > 0, "object"),
            (self.items.is_some(), "array"),
            (self.strings, "string"),
            (self.numbers, "number"),
            (self.integers && !self.numbers, "integer"),
            (self.booleans, "boolean"),
            (self.nulls, "null"),
        ];
        let types: Vec<_> = types.into_iter().filter(|(occurs, _)| *occurs).map(|(_, name)| name).collect();
        match types[..] {
            [] => {}
            [name] => drop(schema.insert("type".to_owned(), name.into())),
            _ => drop(schema.insert("type".to_owned(), json!(types))),
        }
        if self.objects > 0 {
            let properties = self.properties.iter().map(|(name, _, seen)| (name.clone(), seen.schema()));
            schema.insert("properties".to_owned(), Value::Object(properties.collect()));
            let always = self.properties.iter().filter(|(_, count, _)| *count == self.objects);
            let required: Vec<_> = always.map(|(name, ..)| name.as_str()).collect();
            if !required.is_empty() {
                schema.insert("required".to_owned(), json!(required));
            }
        }
        if let Some(items) = &self.items {
            schema.insert("items".to_owned(), items.schema());
        }
    }

    fn schema(&self) -> Value {
        let mut schema = Map::new();
        self.describe(&mut schema);
        Value::Object(schema)
    }
}
