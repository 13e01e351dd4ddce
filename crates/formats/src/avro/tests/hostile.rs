//! Schemas and records that were made to cost time, memory or the stack. Without the limits, most of these tests would
//! not end.

use std::fmt::Write;

use serde_json::{Value, json};

use super::{record, schema};
use crate::avro::Schema;
use crate::schema::Reader;

/// Records `R0`, `R1`, …, each with two fields of the next one, and the last with a field of the type `last`.
fn doubling(count: usize, last: &str) -> String {
    let mut text = String::from("[");
    for number in 0..count {
        let next = number + 1;
        write!(text, r#"{{"type":"record","name":"R{number}","fields":[{{"name":"a","type":"R{next}","default":{{}}}},{{"name":"b","type":"R{next}","default":{{}}}}]}},"#).unwrap();
    }
    write!(text, r#"{{"type":"record","name":"R{count}","fields":[{{"name":"a","type":{last}}}]}}]"#)
        .unwrap();
    text
}

#[test]
fn deeply_nested_text_is_refused() {
    for open in ["[", r#"{"type":"array","items":"#, r#"{"type":"string","p":["#] {
        let error = Schema::parse(&open.repeat(100_000), &[], true).unwrap_err().to_string();
        assert!(error.contains("nested more than 256 levels deep"), "{error}");
    }
    let nested =
        |levels| format!(r#"{}"int"{}"#, r#"{"type":"array","items":"#.repeat(levels), "}".repeat(levels));
    assert_eq!(schema(&nested(256)).canonical(), nested(256));
}

/// Each type is written where it is used first, so that a flat list can become a deep text.
#[test]
fn types_that_are_defined_backwards_are_refused_if_the_text_gets_too_deep() {
    let list = |count: usize| {
        let mut types: Vec<String> = (0..count)
            .map(|number| {
                format!(
                    r#"{{"type":"record","name":"R{}","fields":[{{"name":"a","type":"R{number}"}}]}}"#,
                    number + 1
                )
            })
            .collect();
        types.insert(0, r#"{"type":"fixed","name":"R0","size":1}"#.to_owned());
        types.reverse();
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":["R{count}"]}},{}]}}"#, {
            let fields = types
                .iter()
                .enumerate()
                .map(|(number, kind)| format!(r#"{{"name":"f{number}","type":{kind}}}"#));
            fields.collect::<Vec<_>>().join(",")
        })
    };
    assert!(Schema::parse(&list(50), &[], true).is_ok());
    let error = Schema::parse(&list(3000), &[], true).unwrap_err().to_string();
    assert!(error.contains("nested too deeply"), "{error}");
}

#[test]
fn types_that_double_at_each_level_take_no_longer_to_compare() {
    let types = [r#""int""#, r#""string""#].map(|last| {
        let text = doubling(60, last).replace(r#","default":{}"#, "");
        let text = text.replacen('[', r#"{"type":"record","name":"R","fields":[{"name":"u","type":["#, 1);
        schema(&format!("{text}}}]}}"))
    });
    {
        assert!(types[0].differences(&types[0], Reader::New).is_empty());
        let found = types[0].differences(&types[1], Reader::New);
        assert_eq!(found.len(), 61, "each record of the union");
    };
}

/// Namespaces do not count, so that every type of one union meets every type of the other.
#[test]
fn unions_that_make_too_many_pairs_are_refused() {
    let union = |count: usize, size: usize| {
        let types =
            (0..count).map(|number| format!(r#"{{"type":"fixed","name":"n{number}.F","size":{size}}}"#));
        schema(&format!("[{}]", types.collect::<Vec<_>>().join(",")))
    };
    let found = union(1000, 1).differences(&union(1000, 2), Reader::New);
    assert_eq!(found[0].description, "The schemas are too complex to be compared");
    assert_eq!(union(100, 1).differences(&union(100, 2), Reader::New).len(), 100);
    assert!(union(100, 1).differences(&union(50, 1), Reader::New).is_empty());
}

#[test]
fn a_large_schema_is_compared_as_a_whole() {
    let fields = |kind: &str| {
        let field = |number| {
            format!(
                r#"{{"name":"f{number}","type":["null",{{"type":"record","name":"R{number}","fields":[{{"name":"x","type":"{kind}"}}]}}],"default":null}}"#
            )
        };
        record(&(0..5000).map(field).collect::<Vec<_>>().join(","))
    };
    let (old, new) = (fields("int"), fields("string"));
    assert!(old.len() > 500_000);
    {
        let (old, new) = (schema(&old), schema(&new));
        assert!(old.differences(&old, Reader::New).is_empty());
        // The rest would only make the message longer.
        assert!((1000..5000).contains(&new.differences(&old, Reader::New).len()));
    };
}

#[test]
fn defaults_of_nested_unions_are_not_tried_in_all_combinations() {
    let kind = |name: &str, last: &str| {
        format!(
            r#"{{"type":"record","name":"{name}","fields":[{{"name":"a","type":["null","A","B"]}},{{"name":"{last}","type":"null"}}]}}"#
        )
    };
    let value = format!(r#"{}{{"x":1}}{}"#, r#"{"y":null,"z":null,"a":"#.repeat(80), "}".repeat(80));
    let text = record(&format!(
        r#"{{"name":"a","type":{}}},{{"name":"b","type":{}}},{{"name":"c","type":["A","B"],"default":{value}}}"#,
        kind("A", "y"),
        kind("B", "z"),
    ));
    let error = Schema::parse(&text, &[], true).unwrap_err().to_string();
    assert!(error.contains("too complex"), "{error}");
}

#[test]
fn records_without_bytes_do_not_grow() {
    // A count of 2⁶² and nothing behind it.
    let count = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
    for items in [
        r#""null""#,
        r#"{"type":"fixed","name":"F","size":0}"#,
        r#"{"type":"record","name":"E","fields":[]}"#,
    ] {
        let schema = schema(&format!(r#"{{"type":"array","items":{items}}}"#));
        let error = schema.decode(&count).unwrap_err().to_string();
        assert!(error.contains("too many values that take no space"), "{error}");
        assert!(schema.validate(&count).is_err());
        assert!(schema.validate(&[100, 0]).is_ok());
    }
    let bomb = schema(&doubling(60, r#""null""#).replace(r#","default":{}"#, ""));
    assert!(bomb.decode(&[0]).is_err());
    assert!(bomb.validate(&[0]).is_err());
    let long = schema(r#""bytes""#).decode(&count).unwrap_err().to_string();
    assert!(long.contains("the record ends early"), "{long}");
}

#[test]
fn defaults_do_not_grow_either() {
    let schema = schema(&doubling(60, r#""int","default":1"#));
    assert!(schema.encode(&json!({"R0": {}})).is_err());
    assert!(schema.encode(&json!({"R55": {}})).is_ok());
}

#[test]
fn records_that_contain_themselves_are_read_to_a_limited_depth() {
    let list = schema(&record(r#"{"name":"next","type":["null","R"]}"#));
    let data = |length: usize| [vec![2; length - 1], vec![0]].concat();
    let value = list.decode(&data(128)).unwrap();
    assert_eq!(list.encode(&value), Ok(data(128)));
    assert!(list.validate(&data(129)).unwrap_err().to_string().contains("more than 128 levels deep"));
    let deep = (0..150).fold(json!(null), |inner, _| json!({"n.R": {"next": inner}}));
    assert!(list.encode(&deep["n.R"]).unwrap_err().to_string().contains("more than 128 levels deep"));
    let endless = schema(&record(r#"{"name":"self","type":"R"}"#));
    assert!(endless.validate(&[]).is_err());
    assert!(endless.differences(&endless, Reader::New).is_empty());
}

#[test]
fn values_in_large_unions_have_to_name_their_types() {
    let types: Vec<String> =
        (0..20_000).map(|n| format!(r#"{{"type":"fixed","name":"F{n}","size":1}}"#)).collect();
    let schema = schema(&format!(r#"{{"type":"array","items":[{}]}}"#, types.join(",")));
    let values: Vec<Value> = (0..20_000).map(|n| json!({format!("F{n}"): "x"})).collect();
    let data = schema.encode(&values.clone().into());
    assert_eq!(schema.decode(&data.unwrap()), Ok(values.into()));
    assert!(schema.encode(&json!(["x"])).unwrap_err().to_string().contains("has to name its type"));
    assert!(schema.differences(&schema, Reader::New).is_empty());
}
