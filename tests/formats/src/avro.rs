//! Avro against `apache-avro`.

use crate::{RECORDS, SEEDS, Verdicts, bytes, integer, pick, text};
use apache_avro::Schema as Theirs;
use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::schema_compatibility::{Compatibility, SchemaCompatibility};
use apache_avro::types::Value as Datum;
use apache_avro::writer::datum::GenericDatumWriter;
use base::Rng;
use schema_registry::avro::Schema as Ours;
use schema_registry::schema::Reader;
use serde_json::{Value, json};

const SYMBOLS: [&str; 3] = ["A", "B", "C"];
const PRIMITIVES: [&str; 7] = ["boolean", "int", "long", "float", "double", "bytes", "string"];

#[test]
fn records_of_the_library_are_valid_and_survive_our_json() {
    for seed in base::seeds(SEEDS) {
        let rng = &mut Rng::new(seed);
        let schema = schema(rng, "T", 3);
        let (ours, theirs) = parse(&schema);
        let writer = GenericDatumWriter::builder(&theirs).build().unwrap();
        let reader = GenericDatumReader::builder(&theirs).build().unwrap();
        for _ in 0..RECORDS {
            let datum = datum(rng, &schema);
            let written = writer.write_value_to_vec(datum.clone()).unwrap();
            assert_eq!(ours.validate(&written), Ok(()), "{schema}: {datum:?}");
            assert!(ours.validate(&written[..written.len() - 1]).is_err(), "{schema}: {datum:?}");
            let again = ours.encode_json(&ours.decode_json(&written).unwrap()).unwrap();
            assert_eq!(reader.read_value(&mut &again[..]).unwrap(), datum, "{schema}");
        }
    }
}

#[test]
fn our_canonical_text_is_the_same_schema_for_the_library() {
    for seed in base::seeds(SEEDS) {
        let (ours, theirs) = parse(&schema(&mut Rng::new(seed), "T", 3));
        for text in [ours.canonical(), ours.normalized()] {
            assert_eq!(Theirs::parse_str(&text).unwrap().canonical_form(), theirs.canonical_form(), "{text}");
        }
    }
}

#[test]
fn the_same_changes_are_compatible() {
    let mut verdicts = Verdicts::default();
    for seed in base::seeds(SEEDS) {
        let rng = &mut Rng::new(seed);
        let old = schema(rng, "T", 3);
        let new = changed(rng, &old);
        for (reader, writer) in [(&new, &old), (&old, &new)] {
            let ((our_reader, their_reader), (our_writer, their_writer)) = (parse(reader), parse(writer));
            let ours = our_reader.differences(&our_writer, Reader::New).is_empty();
            let theirs = matches!(
                SchemaCompatibility::can_read(&their_writer, &their_reader),
                Ok(Compatibility::Full)
            );
            verdicts.add(ours, theirs, || format!("{reader} reads {writer}"));
        }
    }
    verdicts.check();
}

fn parse(schema: &Value) -> (Ours, Theirs) {
    let text = schema.to_string();
    (Ours::parse(&text, &[], true).expect(&text), Theirs::parse_str(&text).expect(&text))
}

/// A named type gets `name`, and those in it longer ones.
fn schema(rng: &mut Rng, name: &str, depth: usize) -> Value {
    match rng.below(if depth == 0 { 4 } else { 10 }) {
        0 | 1 => json!(pick(rng, &PRIMITIVES)),
        2 => json!({"type": "enum", "name": name, "symbols": SYMBOLS[..=rng.index(3)]}),
        3 => json!({"type": "fixed", "name": name, "size": rng.between(1, 4)}),
        4 => json!({"type": "array", "items": schema(rng, name, depth - 1)}),
        5 => json!({"type": "map", "values": schema(rng, name, depth - 1)}),
        6 => match schema(rng, name, depth - 1) {
            union @ Value::Array(_) => union,
            other => json!(["null", other]),
        },
        _ => {
            let field =
                |n| json!({"name": format!("f{n}"), "type": schema(rng, &format!("{name}{n}"), depth - 1)});
            let fields: Vec<_> = (0..3).map(field).collect();
            json!({"type": "record", "name": name, "namespace": pick(rng, &["a", "a.b"]), "doc": text(rng), "fields": fields})
        }
    }
}

/// With one change at a random place.
fn changed(rng: &mut Rng, schema: &Value) -> Value {
    let mut new = schema.clone();
    match (schema["type"].as_str(), &mut new) {
        (_, Value::String(name)) => *name = pick(rng, &PRIMITIVES).to_owned(),
        (_, Value::Array(branches)) if rng.chance(1, 3) => return branches[1].clone(),
        (_, Value::Array(branches)) => branches[1] = changed(rng, &branches[1]),
        (Some("enum"), new) => new["symbols"].as_array_mut().unwrap().push(json!("D")),
        (Some("fixed"), new) => new["size"] = json!(rng.between(1, 4)),
        (Some("array"), new) => new["items"] = changed(rng, &schema["items"]),
        (Some("map"), new) => new["values"] = changed(rng, &schema["values"]),
        (_, new) => {
            let (fields, at) = (new["fields"].as_array_mut().unwrap(), rng.index(3));
            match rng.below(5) {
                0 => drop(fields.remove(at)),
                1 => fields.push(json!({"name": "new", "type": "int", "default": 1})),
                2 => fields.swap(0, at),
                _ => fields[at]["type"] = changed(rng, &fields[at]["type"]),
            }
        }
    }
    new
}

fn datum(rng: &mut Rng, schema: &Value) -> Datum {
    let count = rng.index(4);
    if let Value::Array(branches) = schema {
        return Datum::Union(count as u32 % 2, Box::new(datum(rng, &branches[count % 2])));
    }
    match schema.as_str().or(schema["type"].as_str()).unwrap() {
        "null" => Datum::Null,
        "boolean" => Datum::Boolean(rng.chance(1, 2)),
        "int" => Datum::Int(integer(rng) as i32),
        "long" => Datum::Long(integer(rng)),
        "float" => Datum::Float(integer(rng) as f32 / 7.0),
        "double" => Datum::Double(integer(rng) as f64 / 7.0),
        "bytes" => Datum::Bytes(bytes(rng, count)),
        "string" => Datum::String(text(rng)),
        "enum" => {
            let index = rng.index(schema["symbols"].as_array().unwrap().len());
            Datum::Enum(index as u32, schema["symbols"][index].as_str().unwrap().to_owned())
        }
        "fixed" => {
            let size = schema["size"].as_u64().unwrap() as usize;
            Datum::Fixed(size, bytes(rng, size))
        }
        "array" => Datum::Array((0..count).map(|_| datum(rng, &schema["items"])).collect()),
        "map" => Datum::Map((0..count).map(|_| (text(rng), datum(rng, &schema["values"]))).collect()),
        _ => {
            let field =
                |field: &Value| (field["name"].as_str().unwrap().to_owned(), datum(rng, &field["type"]));
            Datum::Record(schema["fields"].as_array().unwrap().iter().map(field).collect())
        }
    }
}
