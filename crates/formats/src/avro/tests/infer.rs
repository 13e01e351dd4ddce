//! Schemas that are proposed for records.

use serde_json::{Value, json};

use super::schema;
use crate::avro::infer;

/// The proposed schema, which has to fit the records.
#[track_caller]
fn proposed(records: &[Value]) -> Value {
    let text = infer(records, "com.acme.Order");
    let schema = schema(&text);
    for record in records {
        schema.encode(record).unwrap_or_else(|error| panic!("{error}: {record} in {text}"));
    }
    assert_eq!(schema.canonical(), text);
    serde_json::from_str(&text).unwrap()
}

fn fields(fields: &Value) -> Value {
    json!({"type": "record", "name": "Order", "namespace": "com.acme", "fields": fields})
}

#[test]
fn all_fields_are_found_and_those_that_can_be_missing_can_be_null() {
    let records = [
        json!({"id": 1, "price": 2, "big": 3_000_000_000_u32, "name": "a", "paid": true, "note": null}),
        json!({"id": 2, "price": 2.5, "big": 1, "name": "b", "paid": false, "tags": ["x"], "note": "n"}),
    ];
    let expected = json!([
        {"name": "id", "type": "int"},
        {"name": "price", "type": "double"},
        {"name": "big", "type": "long"},
        {"name": "name", "type": "string"},
        {"name": "paid", "type": "boolean"},
        {"name": "note", "type": ["null", "string"], "default": null},
        {"name": "tags", "type": ["null", {"type": "array", "items": "string"}], "default": null},
    ]);
    assert_eq!(proposed(&records), fields(&expected));
}

#[test]
fn records_are_named_after_their_fields() {
    let records = [json!({
        "address": {"zip": 1},
        "customer": {"address": {"zip": "x"}},
        "lines": [{"sku": "a"}, {"sku": "b", "count": 2}],
        "empty": [],
        "by_day": {"2024-01-01": 1, "2024-01-02": 2.5},
    })];
    let record = |name: &str, fields: Value| json!({"type": "record", "name": name, "fields": fields});
    let expected = json!([
        {"name": "address", "type": record("Address", json!([{"name": "zip", "type": "int"}]))},
        {"name": "customer", "type": record("Customer", json!([
            {"name": "address", "type": record("CustomerAddress", json!([{"name": "zip", "type": "string"}]))},
        ]))},
        {"name": "lines", "type": {"type": "array", "items": record("Lines", json!([
            {"name": "sku", "type": "string"},
            {"name": "count", "type": ["null", "int"], "default": null},
        ]))}},
        {"name": "empty", "type": {"type": "array", "items": "string"}},
        {"name": "by_day", "type": {"type": "map", "values": "double"}},
    ]);
    assert_eq!(proposed(&records), fields(&expected));
}

#[test]
fn many_rare_keys_make_a_map() {
    let records: Vec<Value> = (0..50).map(|n| json!({"users": {format!("user{n}"): n}})).collect();
    let expected = json!([{"name": "users", "type": {"type": "map", "values": "int"}}]);
    assert_eq!(proposed(&records), fields(&expected));
}

#[test]
fn names_are_made_valid() {
    let text = infer(&[json!({"first-name": 1, "first_name": 2, "2nd": 3, "": 4, "é": 5})], "my-topic.int");
    let expected = r#"{"type":"record","name":"int","namespace":"my_topic","fields":[{"name":"first_name","type":"int"},{"name":"first_name_2","type":"int"},{"name":"_2nd","type":"int"},{"name":"_","type":"int"},{"name":"__2","type":"int"}]}"#;
    assert_eq!(text, expected);
    assert_eq!(
        infer(&[json!({"a": 1})], "int"),
        r#"{"type":"record","name":"Int","fields":[{"name":"a","type":"int"}]}"#
    );
}

#[test]
fn records_need_not_be_objects() {
    assert_eq!(infer(&[json!(1), json!("x"), json!(null)], "x"), r#"["null","int","string"]"#);
    assert_eq!(infer(&[], "x"), r#""string""#);
    let deep = (0..100).fold(json!(1), |inner, _| json!({"a": [inner, null]}));
    schema(&infer(&[deep], "x"));
}
