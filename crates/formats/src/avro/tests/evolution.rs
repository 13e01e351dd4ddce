//! Random schemas that change at random: if the new schema is said to read the old one's data, it does.

use serde_json::{Map, Value, json};

use super::schema;
use crate::avro::Schema;
use crate::schema::Reader;

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 >> 33).unwrap() % limit
    }

    fn pick<'a, T>(&mut self, list: &'a [T]) -> &'a T {
        &list[self.below(list.len())]
    }
}

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// A type in which each name occurs once. `number` makes the names.
fn kind(random: &mut Random, depth: usize, number: &mut usize) -> Value {
    *number += 1;
    let name = format!("T{number}");
    match random.below(if depth == 0 { 6 } else { 12 }) {
        0..4 => json!(random.pick(&PRIMITIVES)),
        4 => json!({"type": "enum", "name": name, "symbols": &["A", "B", "C"][..=random.below(3)]}),
        5 => json!({"type": "fixed", "name": name, "size": random.below(3)}),
        6 => json!({"type": "array", "items": kind(random, depth - 1, number)}),
        7 => json!({"type": "map", "values": kind(random, depth - 1, number)}),
        8 | 9 => {
            let inner = kind(random, depth - 1, number);
            let others =
                ["null", "int", "string"].map(Value::from).into_iter().filter(|other| *other != inner);
            if inner.is_array() {
                inner
            } else {
                others.take(random.below(3)).chain([inner.clone()]).collect()
            }
        }
        _ => {
            let fields: Vec<Value> = (0..random.below(4))
                .map(|field| json!({"name": format!("f{field}"), "type": kind(random, depth - 1, number)}))
                .collect();
            json!({"type": "record", "name": name, "fields": fields})
        }
    }
}

/// A value in Avro's JSON encoding.
fn value(random: &mut Random, kind: &Value) -> Value {
    if let Some(branches) = kind.as_array() {
        let branch = random.pick(branches);
        let value = value(random, branch);
        return if branch == "null" { value } else { json!({label(branch): value}) };
    }
    match kind.as_str().or(kind["type"].as_str()).unwrap() {
        "null" => Value::Null,
        "boolean" => json!(random.below(2) == 1),
        "int" | "long" => json!(random.below(1000)),
        "float" | "double" => json!(1.5),
        "enum" => random.pick(kind["symbols"].as_array().unwrap()).clone(),
        "fixed" => "x".repeat(usize::try_from(kind["size"].as_u64().unwrap()).unwrap()).into(),
        "array" => (0..random.below(3)).map(|_| value(random, &kind["items"])).collect(),
        "map" => (0..random.below(3)).map(|key| (key.to_string(), value(random, &kind["values"]))).collect(),
        "record" => {
            let fields = kind["fields"].as_array().unwrap().iter();
            fields
                .map(|field| (field["name"].as_str().unwrap().to_owned(), value(random, &field["type"])))
                .collect()
        }
        _ => json!("text"),
    }
}

fn label(kind: &Value) -> &str {
    kind.as_str().or(kind["name"].as_str()).or(kind["type"].as_str()).unwrap()
}

/// Changes one place; most changes are compatible in one direction.
fn change(random: &mut Random, kind: &mut Value) {
    if let Some(branches) = kind.as_array_mut() {
        match random.below(4) {
            0 if branches.len() > 1 => drop(branches.remove(0)),
            1 if !branches.iter().any(|branch| branch == "boolean") => branches.push("boolean".into()),
            _ => {
                let position = random.below(branches.len());
                let mut changed = branches[position].clone();
                change(random, &mut changed);
                if !changed.is_array() && !branches.iter().any(|branch| label(branch) == label(&changed)) {
                    branches[position] = changed;
                }
            }
        }
        return;
    }
    match kind.as_str().or(kind["type"].as_str()).unwrap() {
        "array" => change(random, &mut kind["items"]),
        "map" => change(random, &mut kind["values"]),
        "enum" => kind["symbols"] = json!(&["A", "B", "C", "D"][..=random.below(4)]),
        "fixed" => kind["size"] = json!(random.below(3)),
        "record" => {
            let fields = kind["fields"].as_array_mut().unwrap();
            match random.below(5) {
                0 => fields.push(json!({"name": "new", "type": "int", "default": 7})),
                1 => fields.push(json!({"name": "new", "type": "int"})),
                2 => drop(fields.pop()),
                _ if fields.is_empty() => {}
                _ => {
                    let position = random.below(fields.len());
                    change(random, &mut fields[position]["type"]);
                }
            }
        }
        primitive => {
            let null = primitive == "null";
            *kind = if random.below(3) == 0 && !null {
                json!(["null", kind])
            } else {
                json!(random.pick(&PRIMITIVES))
            };
        }
    }
}

/// What a reader with its own schema makes of the writer's value: the resolution of the specification, written down
/// without regard to how schemas are compared.
fn resolve(reader: &Value, writer: &Value, value: &Value) -> Option<Value> {
    if let Some(branches) = writer.as_array() {
        let (name, inner) = value.as_object().map_or(("null", value), |tagged| {
            let (name, inner) = tagged.iter().next().unwrap();
            (name.as_str(), inner)
        });
        return resolve(reader, branches.iter().find(|branch| label(branch) == name)?, inner);
    }
    if let Some(branches) = reader.as_array() {
        let found = branches.iter().find_map(|branch| Some((branch, resolve(branch, writer, value)?)));
        return found
            .map(|(branch, value)| if branch == "null" { value } else { json!({label(branch): value}) });
    }
    let names = [reader, writer].map(|kind| kind.as_str().or(kind["type"].as_str()).unwrap());
    match names {
        ["array", "array"] => {
            value.as_array()?.iter().map(|value| resolve(&reader["items"], &writer["items"], value)).collect()
        }
        ["map", "map"] => {
            let entries = value.as_object()?.iter();
            let entries = entries.map(|(key, value)| {
                Some((key.clone(), resolve(&reader["values"], &writer["values"], value)?))
            });
            entries.collect::<Option<Map<_, _>>>().map(Value::Object)
        }
        ["record", "record"] => {
            let written = writer["fields"].as_array()?;
            let fields = reader["fields"].as_array()?.iter().map(|field| {
                let value = match written.iter().find(|written| written["name"] == field["name"]) {
                    Some(written) => {
                        resolve(&field["type"], &written["type"], &value[written["name"].as_str()?])
                    }
                    None => field.get("default").cloned(),
                };
                Some((field["name"].as_str()?.to_owned(), value?))
            });
            fields.collect::<Option<Map<_, _>>>().map(Value::Object)
        }
        ["enum", "enum"] => reader["symbols"].as_array()?.contains(value).then(|| value.clone()),
        ["fixed", "fixed"] => (reader["size"] == writer["size"]).then(|| value.clone()),
        ["long" | "float" | "double", "int" | "long"] | ["float" | "double", "float" | "double"] => {
            (names != ["float", "double"]).then(|| value.clone())
        }
        ["string", "bytes"] | ["bytes", "string"] => Some(value.clone()),
        [reader, writer] => (reader == writer).then(|| value.clone()),
    }
}

#[test]
fn data_of_a_compatible_schema_can_be_read() {
    let mut random = Random(0x5eed);
    let (mut compatible, mut incompatible, mut failed) = (0, 0, 0);
    for _ in 0..2000 {
        let old = kind(&mut random, 3, &mut 0);
        let mut new = old.clone();
        (0..=random.below(2)).for_each(|_| change(&mut random, &mut new));
        let Ok(reader) = Schema::parse(&new.to_string(), &[], true) else { continue };
        let writer = schema(&old.to_string());
        let reads = reader.differences(&writer, Reader::New).is_empty();
        if reads {
            compatible += 1
        } else {
            incompatible += 1
        }
        for _ in 0..5 {
            let written = value(&mut random, &old);
            let data = writer.encode(&written).unwrap_or_else(|error| panic!("{error}: {written} as {old}"));
            assert_eq!(writer.validate(&data), Ok(()));
            assert_eq!(writer.decode(&data).as_ref(), Ok(&written), "{old}");
            let read = resolve(&new, &old, &written);
            if let Some(read) = &read {
                assert!(reader.encode(read).is_ok(), "{read} as {new}");
            }
            assert!(!reads || read.is_some(), "{written}, written as {old}, is not read as {new}");
            failed += usize::from(read.is_none());
        }
    }
    // Otherwise the test would prove nothing.
    assert!(compatible > 200 && incompatible > 200 && failed > 200, "{compatible}, {incompatible}, {failed}");
}

/// Damaged records are read or refused, and both ways to look at them agree.
#[test]
fn damaged_data_is_handled() {
    let mut random = Random(7);
    for _ in 0..1000 {
        let kind = kind(&mut random, 3, &mut 0);
        let schema = schema(&kind.to_string());
        let mut data = schema.encode(&value(&mut random, &kind)).unwrap();
        if !data.is_empty() {
            let position = random.below(data.len());
            data[position] = u8::try_from(random.below(256)).unwrap();
        }
        assert_eq!(schema.decode(&data).map(|_| ()), schema.validate(&data));
    }
}
