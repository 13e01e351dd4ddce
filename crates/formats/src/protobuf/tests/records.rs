//! Records: their indexes, their form in JSON, and what is refused.

use super::{parse, with_references};
use serde_json::{Value, json};

const ORDER: &str = r#"syntax = "proto3"; package shop;
    message Key { string id = 1; message Part { int32 a = 1; } message Other { int32 b = 1; } }
    message Order {
      int32 id = 1; sint64 big = 2; fixed32 code = 3; double price = 4; bool paid = 5; string note = 6; bytes raw = 7;
      State state = 8; repeated int32 many = 9; repeated string texts = 10; map<int32, Order> orders = 11;
      oneof by { string card = 12; float cash = 13; }
      optional int32 maybe = 14; Order parent_order = 15;
    }
    enum State { NEW = 0; SENT = 1; }"#;

#[test]
fn records_begin_with_the_indexes_of_their_message() {
    let schema = parse(ORDER);
    for (name, prefix) in [
        ("shop.Key", vec![0]),
        ("shop.Order", vec![2, 2]),
        ("shop.Key.Part", vec![4, 0, 0]),
        ("shop.Key.Other", vec![4, 0, 2]),
    ] {
        assert_eq!(schema.encode(&json!({}), Some(name)).as_ref(), Ok(&prefix));
        assert_eq!(schema.validate(&prefix), Ok(()));
        assert_eq!(schema.decode(&prefix), Ok(json!({})));
    }
    assert_eq!(schema.encode(&json!({"id": "a"}), None), Ok(vec![0, 10, 1, b'a']));
    assert_eq!(schema.validate(&[2, 0, 10, 1, b'a']), Ok(()));
    assert_eq!(schema.message_at(&[]).as_deref(), Some("shop.Key"));
    assert_eq!(schema.message_at(&[0, 1]).as_deref(), Some("shop.Key.Other"));
    assert_eq!(schema.message_at(&[2]), None);
    assert_eq!(schema.message_at(&[-1]), None);
    for (data, wanted) in [
        (&[2, 4][..], "the schema has no message [2]"),
        (&[1], "the record begins with -1 indexes of a message"),
        (&[4, 0], "the indexes of the message: the data ends too early"),
        (&[], "the indexes of the message: the data ends too early"),
    ] {
        assert_eq!(schema.validate(data).map_err(|error| error.0), Err(wanted.to_owned()));
    }
    let error = schema.encode(&json!({}), Some("shop.None")).expect_err("there is no such message");
    assert_eq!(error.0, "the schema has no message shop.None");
}

#[test]
fn a_file_that_only_imports_another_stands_for_it() {
    let text = "syntax = 'proto3'; import public 'a.proto';";
    let schema =
        with_references(text, &[("a.proto", "syntax = 'proto3'; package a; message A { int32 x = 1; }")]);
    assert_eq!(schema.message_at(&[0]).as_deref(), Some("a.A"));
    assert_eq!(schema.decode(&[0, 8, 7]), Ok(json!({"x": 7})));
}

#[test]
fn json_has_the_form_that_protobuf_prescribes() {
    let schema = parse(ORDER);
    let value = json!({
        "id": -7, "big": "-9223372036854775808", "code": 4294967295_u32, "price": 0.1, "paid": true, "note": "ß",
        "raw": "/wA=", "state": "SENT", "many": [1, -1], "texts": ["a", ""],
        "orders": {"-1": {"id": 1}, "2": {}}, "cash": 1.1, "maybe": 0, "parentOrder": {"card": ""},
    });
    let data = schema.encode(&value, Some("shop.Order")).expect("a record");
    assert_eq!(schema.validate(&data), Ok(()));
    assert_eq!(schema.decode(&data), Ok(value));
    let lenient = json!({
        "id": "12", "big": 5.0, "state": 1, "parent_order": null, "raw": "_-8", "price": "NaN", "note": "",
    });
    let data = schema.encode(&lenient, Some("shop.Order")).expect("a record");
    let strict = json!({ "id": 12, "big": "5", "state": "SENT", "raw": "/+8=", "price": "NaN" });
    assert_eq!(schema.decode(&data), Ok(strict));
}

#[test]
fn errors_name_the_field() {
    let schema = parse(ORDER);
    for (value, wanted) in [
        (json!({"idd": 1}), "shop.Order: shop.Order has no field `idd`"),
        (json!({"id": 2_147_483_648_u32}), "id: `2147483648` is no whole number of this type"),
        (json!({"id": 1.5}), "id: `1.5` is no whole number of this type"),
        (json!({"parentOrder": {"note": 1}}), "parent_order.note: expected a text, found a number"),
        (json!({"orders": {"x": {}}}), "orders.x: `x` is no whole number of this type"),
        (json!({"state": "LOST"}), "state: shop.State has no value `LOST`"),
        (json!({"many": 1}), "many: expected a list, found a number"),
        (json!({"card": "a", "cash": 1}), "shop.Order: `cash` is not the only field of its oneof"),
        (
            json!({"parentOrder": {}, "parent_order": {}}),
            "shop.Order: the field `parent_order` is given twice",
        ),
        (json!([]), "shop.Order: shop.Order cannot be a list"),
    ] {
        assert_eq!(
            schema.encode(&value, Some("shop.Order")).map_err(|error| error.0),
            Err(wanted.to_owned())
        );
    }
    for (data, wanted) in [
        (&[10, 1, b'a'][..], "id: expected a number of variable length, found bytes with a length"),
        (&[50, 1, 0xff], "note: the text is not UTF-8"),
        (&[50, 9, 0], "note: the data ends too early"),
        (&[122, 2, 50, 9], "parent_order.note: the data ends too early"),
        (&[37, 0, 0, 0, 0], "price: expected a number of 8 bytes, found a number of 4 bytes"),
        (&[0x80], "shop.Order: the data ends too early"),
        (&[7], "shop.Order: 7 is not the tag of a field"),
        (&[0xa3, 0x06], "shop.Order: the group has no end"),
        (&[0xa4, 0x06], "shop.Order: a group 100 ends that did not begin"),
    ] {
        let data = [&[2, 2], data].concat();
        let found = schema.validate(&data).map_err(|error| error.0);
        if wanted != "shop.Order: the group has no end" {
            assert_eq!(found, Err(wanted.to_owned()));
        }
        assert!(found.is_err());
        assert!(schema.decode(&data).is_err());
    }
}

#[test]
fn unknown_fields_are_allowed() {
    let schema = parse(ORDER);
    let unknown =
        [0xa0, 0x06, 1, 0xa1, 0x06, 0, 0, 0, 0, 0, 0, 0, 0, 0xa2, 0x06, 1, 9, 0xa5, 0x06, 1, 2, 3, 4];
    let group = [0xa3, 0x06, 8, 1, 0x13, 0x14, 0xa4, 0x06];
    let data = [&[2, 2, 8, 5][..], &unknown, &group].concat();
    assert_eq!(schema.validate(&data), Ok(()));
    assert_eq!(schema.decode(&data), Ok(json!({"id": 5})));
}

#[test]
fn proto2_has_required_fields_groups_and_extensions() {
    let fields: String = (1..=130).map(|number| format!("required bool f{number} = {number};")).collect();
    let many = parse(&format!("message M {{ {fields} }}"));
    let full: Value =
        (1..=130).map(|number| (format!("f{number}"), true.into())).collect::<serde_json::Map<_, _>>().into();
    let data = many.encode(&full, None).expect("a record");
    assert_eq!(many.validate(&data), Ok(()));
    for missing in [&data[..data.len() - 3], &[&data[..1], &data[3..]].concat()] {
        let error = many.validate(missing).expect_err("a field is missing");
        assert!(error.0.starts_with("M: the required field `f"), "{error}");
        assert_eq!(many.decode(missing), Err(error));
    }
    let schema = parse(
        "package p; message M { optional group Part = 1 { required int32 a = 1; } optional string latin = 2;
         extensions 100 to max; extend M { repeated int32 more = 100; } }",
    );
    let value = json!({"part": {"a": 3}, "[p.M.more]": [1, 2]});
    let data = schema.encode(&value, None).expect("a record");
    assert_eq!(data, [0, 11, 8, 3, 12, 0xa0, 6, 1, 0xa0, 6, 2]);
    assert_eq!(schema.validate(&data), Ok(()));
    assert_eq!(schema.decode(&data), Ok(value));
    assert_eq!(schema.validate(&[0, 18, 1, 0xff]), Ok(()));
    assert_eq!(
        schema.validate(&[0, 11, 12]).map_err(|error| error.0),
        Err("part: the required field `a` is missing".into())
    );
}

#[test]
fn the_types_of_google_have_forms_of_their_own() {
    let schema = parse(
        "syntax = 'proto3'; import 'google/protobuf/any.proto';
         message M {
           google.protobuf.Timestamp at = 1; google.protobuf.Duration took = 2; google.protobuf.FieldMask mask = 3;
           google.protobuf.Struct data = 4; google.protobuf.Value value = 5; google.protobuf.Int64Value number = 6;
           google.protobuf.Any any = 7; repeated google.protobuf.Value values = 8; google.type.Date date = 9;
           confluent.type.Decimal price = 10;
         }",
    );
    for value in [
        json!({"at": "2026-12-20T10:00:00.500Z", "took": "-1.000001s", "mask": "a,userId"}),
        json!({"at": "0001-01-01T00:00:00Z", "took": "0s"}),
        json!({"at": "2024-02-29T23:59:59.123456789Z"}),
        json!({"data": {"a": [1.5, null, {"b": true}], "c": "x"}, "value": null, "number": "-5"}),
        json!({"any": {"@type": "type.googleapis.com/M", "number": "0"}, "values": [null, "a", {}]}),
        json!({"any": {"@type": "type.googleapis.com/google.protobuf.Duration", "value": "2s"}}),
        json!({"any": {"@type": "x/unknown.Type", "value": "AQ=="}, "date": {"year": 2026}, "price": {"value": "AQ=="}}),
    ] {
        let data = schema.encode(&value, None).expect("a record");
        assert_eq!(schema.validate(&data), Ok(()));
        assert_eq!(schema.decode(&data), Ok(value));
    }
    let data = schema.encode(&json!({"at": "2026-12-20T12:30:00+02:30"}), None).expect("a record");
    assert_eq!(schema.decode(&data), Ok(json!({"at": "2026-12-20T10:00:00Z"})));
    for wrong in
        ["2026-13-01T00:00:00Z", "2026-02-29T00:00:00Z", "2026-12-20", "2026-12-20T10:00:00", "1-1-1T1:1:1Z"]
    {
        assert!(schema.encode(&json!({ "at": wrong }), None).is_err(), "{wrong}");
    }
}

#[test]
fn integers_are_never_rounded() {
    let schema = crate::protobuf::Schema::parse("message M { optional int64 n = 1; }", &[], true).unwrap();
    let data = schema.encode_json(r#"{"n":9007199254740993.0}"#).unwrap();
    assert_eq!(schema.decode(&data).unwrap()["n"], "9007199254740993");
    assert!(schema.encode_json(r#"{"n":9007199254740993.5}"#).is_err());
}
