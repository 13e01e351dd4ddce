//! Random schemas, random changes and random damage, from fixed seeds.

use super::parse;
use crate::schema::Reader;
use serde_json::{Map, Value, json};

/// A small generator (SplitMix64).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) >> 33).unwrap_or_default() % bound
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }
}

const TYPES: &[&str] = &[
    "int32", "int64", "uint32", "uint64", "bool", "Color", "sint32", "sint64", "fixed32", "sfixed32",
    "fixed64", "sfixed64", "float", "double", "string", "bytes", "Part", "Other",
];

#[derive(Clone)]
struct Field {
    number: usize,
    of: &'static str,
    repeated: bool,
    in_oneof: bool,
}

fn field(random: &mut Random, number: usize) -> Field {
    let of = random.pick(TYPES);
    // Packed numbers cannot be read as single ones, although Confluent allows that change.
    let repeated = !is_number(of) && random.below(4) == 0;
    Field { number, of, repeated, in_oneof: !repeated && random.below(5) == 0 }
}

fn is_number(of: &str) -> bool {
    !matches!(of, "string" | "bytes" | "Part" | "Other")
}

fn schema(fields: &[Field]) -> String {
    let text = |field: &Field| {
        let label = if field.repeated { "repeated " } else { "" };
        format!("{label}{} f{} = {};", field.of, field.number, field.number)
    };
    let plain: String = fields.iter().filter(|field| !field.in_oneof).map(text).collect();
    let grouped: String = fields.iter().filter(|field| field.in_oneof).map(text).collect();
    let oneof = if grouped.is_empty() { grouped } else { format!("oneof o {{ {grouped} }}") };
    format!(
        "syntax = 'proto3'; message M {{ {plain} {oneof} }} message Part {{ int32 a = 1; M m = 2; }}
         message Other {{ string s = 1; }} enum Color {{ RED = 0; BLUE = 1; }}"
    )
}

fn record(random: &mut Random, fields: &[Field], depth: usize) -> Value {
    let mut object = Map::new();
    let mut oneof = false;
    for field in fields {
        if random.below(3) == 0 || field.in_oneof && oneof {
            continue;
        }
        oneof |= field.in_oneof;
        let mut value = || match field.of {
            "bool" => json!(true),
            "Color" => json!("BLUE"),
            "float" | "double" => json!(1.5),
            "int32" | "sint32" | "sfixed32" => json!(-7),
            "int64" | "sint64" | "sfixed64" => json!("-7"),
            "uint64" | "fixed64" => json!("7"),
            "string" => json!("text"),
            "bytes" => json!("YWJj"),
            "Part" if depth < 3 => json!({"a": 5, "m": record(random, fields, depth + 1)}),
            "Part" => json!({}),
            "Other" => json!({"s": "x"}),
            _ => json!(7),
        };
        let value = if field.repeated { json!([value(), value()]) } else { value() };
        object.insert(format!("f{}", field.number), value);
    }
    Value::Object(object)
}

/// Changes some fields at random, removes some and adds some.
fn change(random: &mut Random, fields: &[Field]) -> Vec<Field> {
    let mut changed = Vec::new();
    for old in fields {
        let new = match random.below(8) {
            0 => continue,
            1 => field(random, old.number),
            2 if !is_number(old.of) && !old.in_oneof => Field { repeated: !old.repeated, ..old.clone() },
            _ => old.clone(),
        };
        changed.push(new);
    }
    let number = 100 + random.below(7);
    changed.push(field(random, number));
    changed
}

#[test]
fn compatible_schemas_read_old_records() {
    let mut random = Random(1);
    let mut compatible = 0;
    for _ in 0..800 {
        let fields: Vec<Field> = (1..=1 + random.below(6)).map(|number| field(&mut random, number)).collect();
        let changed = change(&mut random, &fields);
        let (old, new) = (parse(&schema(&fields)), parse(&schema(&changed)));
        let value = record(&mut random, &fields, 0);
        let data = old.encode(&value, None).unwrap_or_else(|error| panic!("{error}: {value}"));
        assert_eq!(old.decode(&data), Ok(value));
        if new.differences(&old, Reader::New).is_empty() {
            compatible += 1;
            let read = new.decode(&data);
            assert!(read.is_ok(), "{read:?}\n{}\n{}", schema(&fields), schema(&changed));
        }
    }
    assert!(compatible > 150, "{compatible}");
}

#[test]
fn validation_and_reading_agree_on_damaged_records() {
    let mut random = Random(2);
    let (mut valid, mut invalid) = (0, 0);
    for _ in 0..300 {
        let fields: Vec<Field> = (1..=8).map(|number| field(&mut random, number)).collect();
        let schema = parse(&schema(&fields));
        let data = schema.encode(&record(&mut random, &fields, 0), None).expect("a record");
        for _ in 0..20 {
            let mut damaged = data.clone();
            let place = random.below(damaged.len());
            match random.below(3) {
                0 => damaged.truncate(place),
                1 => damaged[place] ^= 1 << random.below(8),
                _ => damaged.insert(place, random.pick(&[0, 1, 8, 11, 12, 127, 128, 255])),
            }
            let verdict = schema.validate(&damaged);
            assert_eq!(verdict.clone().err(), schema.decode(&damaged).err(), "{damaged:?}");
            *if verdict.is_ok() { &mut valid } else { &mut invalid } += 1;
        }
    }
    assert!(valid > 500 && invalid > 500, "{valid} {invalid}");
}

#[test]
fn damaged_texts_and_descriptors_do_not_panic() {
    let mut random = Random(3);
    let fields: Vec<Field> = (1..=8).map(|number| field(&mut random, number)).collect();
    let text = schema(&fields);
    for source in [parse(&text).canonical(), parse(&text).serialized()] {
        for _ in 0..600 {
            let mut damaged = source.clone().into_bytes();
            for _ in 0..=random.below(3) {
                let place = random.below(damaged.len());
                damaged[place] = random.pick(b"{}[]();=\"'/,. 0A9_-");
            }
            let Ok(damaged) = String::from_utf8(damaged) else { continue };
            if let Ok(schema) = crate::protobuf::Schema::parse(&damaged, &[], false) {
                drop((schema.normalized(), schema.serialized(), schema.validate(&[0, 8, 1])));
                let canonical = schema.canonical();
                assert!(schema.differences(&schema, Reader::New).is_empty(), "{canonical}");
            }
        }
    }
}
