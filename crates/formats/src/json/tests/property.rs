//! Random schemas and records: if the registry says that a schema reads the data of another one, it does.
//!
//! Only keywords for which Confluent's rules promise that: they ignore, for example, changes of `patternProperties`, and
//! they allow to require a property that has a default.

use serde_json::{Value, json};

use super::*;

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % limit
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn schema(&mut self, depth: usize) -> Value {
        let mut schema = match self.below(if depth == 0 { 5 } else { 9 }) {
            0 => json!({"type": "string"}),
            1 => json!({"type": "integer"}),
            2 => json!({"type": "number"}),
            3 => json!({"type": ["string", "null"]}),
            4 => json!({"enum": (["a", "b", "c"][..=self.below(3)])}),
            5 => json!({"type": "array", "items": self.schema(depth - 1)}),
            6 => json!({"anyOf": (0..=self.below(3)).map(|_| self.schema(depth - 1)).collect::<Vec<_>>()}),
            _ => {
                let names = ["a", "b", "c"].into_iter().filter(|_| self.below(3) > 0).collect::<Vec<_>>();
                let required: Vec<_> = names.iter().filter(|_| self.one_in(2)).collect();
                let mut schema = json!({"type": "object", "required": required, "properties": {}});
                for name in names {
                    schema["properties"][name] = self.schema(depth - 1);
                }
                match self.below(3) {
                    0 => schema["additionalProperties"] = json!(false),
                    1 => schema["additionalProperties"] = self.schema(0),
                    _ => {}
                }
                schema
            }
        };
        self.limit(&mut schema);
        schema
    }

    fn limit(&mut self, schema: &mut Value) {
        let keywords = match schema["type"].as_str() {
            Some("string") => ["minLength", "maxLength"],
            Some("integer" | "number") => ["minimum", "maximum"],
            Some("array") => ["minItems", "maxItems"],
            _ => return,
        };
        for (index, keyword) in keywords.into_iter().enumerate() {
            if self.one_in(3) {
                schema[keyword] = json!(self.below(2) + 2 * index);
            }
        }
    }

    /// Changes one place, most often in a way that could be compatible.
    fn change(&mut self, schema: &mut Value) {
        let children: Vec<String> = match schema["type"].as_str() {
            Some("object") => {
                let names = schema["properties"].as_object().into_iter().flat_map(|names| names.keys());
                names.map(|name| format!("/properties/{name}")).collect()
            }
            Some("array") => vec!["/items".to_owned()],
            _ if schema["anyOf"].is_array() => vec!["/anyOf/0".to_owned()],
            _ => Vec::new(),
        };
        if !children.is_empty() && !self.one_in(3) {
            let place = &children[self.below(children.len())];
            return self.change(schema.pointer_mut(place).unwrap());
        }
        match (schema["type"].as_str(), self.below(6)) {
            (_, 0) => *schema = json!({"anyOf": [schema.clone(), self.schema(0)]}),
            (_, 1) => *schema = json!({}),
            (Some("integer"), 2 | 3) => schema["type"] = json!("number"),
            (Some("object"), 2) => schema["required"] = json!([]),
            (Some("object"), 3) => drop(schema.as_object_mut().unwrap().remove("additionalProperties")),
            (Some("object"), 4) => schema["properties"]["c"] = self.schema(0),
            (Some("object"), _) => drop(schema["properties"].as_object_mut().unwrap().remove("a")),
            _ => self.limit(schema),
        }
    }

    /// A value that probably fits.
    fn record(&mut self, schema: &Value) -> Value {
        if let Some(branches) = schema["anyOf"].as_array().or(schema["enum"].as_array()) {
            let branch = &branches[self.below(branches.len())];
            return if schema["enum"].is_array() { branch.clone() } else { self.record(branch) };
        }
        match schema["type"].as_str() {
            Some("string") => json!("abcd"[..self.below(5)]),
            Some("integer") => json!(self.below(5)),
            Some("number") => json!(self.below(9) as f64 / 2.0),
            Some("array") => (0..self.below(4)).map(|_| self.record(&schema["items"])).collect(),
            Some("object") => {
                let mut value = json!({});
                for name in ["a", "b", "c", "d"] {
                    let known = schema["properties"].get(name);
                    let required =
                        schema["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
                    if required || self.one_in(if known.is_some() { 2 } else { 4 }) {
                        value[name] = self.record(known.unwrap_or(&schema["additionalProperties"]));
                    }
                }
                value
            }
            _ => [json!(null), json!("a"), json!(1), json!({"a": 0}), json!([])][self.below(5)].clone(),
        }
    }
}

#[test]
fn compatible_schemas_read_the_data_of_each_other() {
    let mut random = Random(20_240_229);
    let mut read = 0;
    for _ in 0..1_000 {
        let old = random.schema(2);
        let mut new = old.clone();
        for _ in 0..=random.below(3) {
            random.change(&mut new);
        }
        let (writer, reader) = (schema(&old.to_string()), schema(&new.to_string()));
        if old == new || !reader.differences(&writer, Reader::New, Policy::Strict).is_empty() {
            continue;
        }
        for _ in 0..10 {
            let record = random.record(&old);
            if let Ok(data) = writer.encode(&record) {
                assert_eq!(reader.validate(&data), Ok(()), "{old} -> {new}: {record}");
                assert_eq!(reader.decode(&data), Ok(record));
                read += 1;
            }
        }
    }
    assert!(read > 800, "only {read} records were compared");
}
