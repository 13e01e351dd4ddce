//! Input that is made to break things.

use super::{parse, with_references};
use crate::protobuf::Schema;
use crate::schema::Reader;
use serde_json::{Value, json};

fn error(text: &str) -> String {
    Schema::parse(text, &[], true).expect_err("too much of something").message
}

#[test]
fn depth_is_bounded() {
    let deep = 100_000;
    assert_eq!(error(&"message A{".repeat(deep)), "more than 128 nested levels");
    assert_eq!(error(&format!("option a = {}", "[".repeat(deep))), "more than 128 nested levels");
    assert_eq!(error(&format!("option a = {}", "{a:".repeat(deep))), "more than 128 nested levels");
    assert!(error(&format!("option (a){} = 1;", ".b".repeat(deep))).contains("more than 128 parts"));
    assert!(
        error(&format!("package {};", "a.".repeat(deep))).contains("more than 512 characters or 64 parts")
    );
    let nested = "message A{".repeat(100) + &"}".repeat(100);
    assert!(error(&nested).contains("more than 512 characters or 64 parts"));
    let allowed = "message A{".repeat(60) + &"}".repeat(60);
    assert_eq!(parse(&parse(&allowed).serialized()).canonical(), parse(&allowed).canonical());
}

#[test]
fn records_cannot_nest_without_end() {
    let schema = parse(
        "syntax = 'proto3'; message M { M m = 1; google.protobuf.Value v = 2; google.protobuf.Any a = 3; }",
    );
    for bytes in [vec![0x0b; 100_000], [0x9b, 0x01].repeat(100_000)] {
        let data = [&[0], bytes.as_slice()].concat();
        assert!(
            schema.validate(&data).expect_err("groups without end").0.contains("more than 128 nested levels")
        );
        assert!(schema.decode(&data).is_err());
    }
    let nested = |levels: usize| (0..levels).fold(json!({}), |inner, _| json!({ "m": inner }));
    let data = schema.encode(&nested(128), None).expect("a record");
    assert_eq!(schema.validate(&data), Ok(()));
    assert_eq!(schema.decode(&data), Ok(nested(128)));
    assert!(schema.encode(&nested(129), None).is_err());
    let list = (0..200).fold(Value::Null, |inner, _| json!([inner]));
    assert!(schema.encode(&json!({ "v": list }), None).is_err());
    let any = (0..200).fold(json!({"@type": "a/M"}), |inner, _| json!({"@type": "a/M", "a": inner}));
    assert!(schema.encode(&json!({ "a": any }), None).is_err());
}

/// Each message refers twice to the next one: without memory, the comparison would take 2¹⁰⁰⁰ steps.
#[test]
fn comparisons_end_although_messages_refer_to_each_other() {
    let reference = |last: &str| {
        let messages = (0..1000).map(|at| {
            let next = (at + 1) % 1000;
            let last = if at == 999 { last } else { "int32" };
            format!("message M{at} {{ M{next} a = 1; M{next} b = 2; {last} c = 3; }}")
        });
        format!("syntax = 'proto3'; {}", messages.collect::<String>())
    };
    let text = "syntax = 'proto3'; import 'r.proto'; message M { M0 m = 1; }";
    let [old, same, new] =
        ["int32", "int64", "string"].map(|last| with_references(text, &[("r.proto", &reference(last))]));
    assert_eq!(same.differences(&old, Reader::New), []);
    let found = new.differences(&old, Reader::New);
    assert!(found.iter().any(|found| found.description.contains("'#/M999/3'")));
}

/// None of these may take longer than a moment.
#[test]
fn large_schemas_take_time_in_proportion() {
    let count = 5_000;
    let fields: String = (0..count).map(|at| format!("A a{at}={};", at + 20_000)).collect();
    let values: String = (0..count).map(|at| format!("V{at}={at};")).collect();
    let keys: String = (0..count).map(|at| format!("k{at}:{at} k{at}:1 ")).collect();
    let options: String =
        (0..count).map(|at| format!("option (confluent.message_meta).tags='{at}';")).collect();
    for body in [
        format!("message A {{ {fields} }}"),
        format!("message A {{ oneof o {{ {fields} }} }}"),
        format!("enum A {{ {values} }}"),
        format!("option (x) = {{ {keys} }}; message A {{}}"),
        format!("message A {{ {options} }}"),
    ] {
        let schema = parse(&format!("syntax = 'proto3'; {body}"));
        let other = parse(&schema.serialized());
        assert!(!schema.normalized().is_empty());
        assert_eq!(other.differences(&schema, Reader::New), []);
        let empty = parse("syntax = 'proto3'; message A {} ");
        drop((empty.differences(&schema, Reader::New), schema.differences(&empty, Reader::Old)));
    }
}

#[test]
fn names_in_descriptors_cannot_smuggle_text() {
    for name in ["A {} message B", "A\n", "A\"", ""] {
        let descriptor = [
            &[0x22, u8::try_from(name.len() + 2).expect("short")],
            &[0x0a, u8::try_from(name.len()).expect("short")],
            name.as_bytes(),
        ]
        .concat();
        use base64::Engine as _;
        let text = base64::engine::general_purpose::STANDARD.encode(descriptor);
        assert!(Schema::parse(&text, &[], true).is_err(), "{name:?}");
    }
}
