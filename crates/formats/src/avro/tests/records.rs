//! Records in both encodings. The first examples are those of Avro's specification.

use serde_json::{Value, json};

use super::{record, schema};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[track_caller]
fn assert_encoded(kind: &str, value: &Value, expected: &str) {
    let schema = schema(kind);
    let data = schema.encode(value).unwrap_or_else(|error| panic!("{error}: {kind}"));
    assert_eq!(hex(&data), expected, "{kind}");
    assert_eq!(schema.decode(&data).as_ref(), Ok(value));
    assert_eq!(schema.validate(&data), Ok(()));
    for length in 0..data.len() {
        assert!(schema.validate(&data[..length]).is_err(), "{kind}: {length} bytes of {expected}");
    }
    assert!(schema.validate(&[&data[..], &[0]].concat()).is_err());
}

#[test]
fn values_are_encoded_as_specified() {
    for (number, expected) in
        [(0, "00"), (-1, "01"), (1, "02"), (-2, "03"), (2, "04"), (-64, "7f"), (64, "8001")]
    {
        assert_encoded(r#""int""#, &json!(number), expected);
        assert_encoded(r#""long""#, &json!(number), expected);
    }
    assert_encoded(r#""long""#, &json!(i64::MIN), "ffffffffffffffffff01");
    assert_encoded(r#""long""#, &json!(i64::MAX), "feffffffffffffffff01");
    assert_encoded(r#""string""#, &json!("foo"), "06666f6f");
    let fields = r#"{"name":"a","type":"long"},{"name":"b","type":"string"}"#;
    assert_encoded(&record(fields), &json!({"a": 27, "b": "foo"}), "3606666f6f");
    assert_encoded(r#"{"type":"array","items":"long"}"#, &json!([3, 27]), "04063600");
    assert_encoded(r#"["null","string"]"#, &json!(null), "00");
    assert_encoded(r#"["null","string"]"#, &json!({"string": "a"}), "020261");
    assert_encoded(r#"{"type":"map","values":"int"}"#, &json!({"k": 1}), "02026b0200");
    assert_encoded(r#"{"type":"enum","name":"Foo","symbols":["A","B","C","D"]}"#, &json!("D"), "06");
    assert_encoded(r#"{"type":"fixed","name":"F","size":2}"#, &json!("\u{ff}a"), "ff61");
    assert_encoded(r#""bytes""#, &json!("\u{ff}\u{0}"), "04ff00");
    assert_encoded(r#""boolean""#, &json!(true), "01");
    assert_encoded(r#""float""#, &json!(0.1), "cdcccc3d");
    assert_encoded(r#""double""#, &json!(0.1), "9a9999999999b93f");
    assert_encoded(r#""double""#, &json!("-Infinity"), "000000000000f0ff");
    let inner = r#"["null",{"type":"record","name":"n.A","fields":[{"name":"x","type":"int"}]}]"#;
    assert_encoded(inner, &json!({"n.A": {"x": 1}}), "0202");
    assert_encoded(r#"{"type":"int","logicalType":"date"}"#, &json!(1), "02");
}

#[test]
fn plain_values_are_accepted_where_one_type_fits() {
    let same = |kind: &str, plain: Value, full: Value| {
        let schema = schema(kind);
        assert_eq!(schema.encode(&plain), schema.encode(&full), "{kind}");
        assert!(schema.encode(&full).is_ok(), "{kind}");
    };
    same(r#"["null","string"]"#, json!("a"), json!({"string": "a"}));
    same(r#"["null","long"]"#, json!(5.0), json!({"long": 5}));
    same(r#"["string","double"]"#, json!("NaN"), json!({"string": "NaN"}));
    let records = r#"["null",{"type":"record","name":"n.A","fields":[{"name":"x","type":["null","int"],"default":null}]},{"type":"record","name":"B","fields":[{"name":"string","type":"int"}]}]"#;
    same(records, json!({"x": 1}), json!({"n.A": {"x": {"int": 1}}}));
    same(records, json!({}), json!({"n.A": {"x": null}}));
    same(records, json!({"string": 1}), json!({"B": {"string": 1}}));
    // A name of a type wins, unless the value does not fit.
    let map = r#"["string",{"type":"map","values":"string"}]"#;
    same(map, json!({"string": "x"}), json!({"string": "x"}));
    same(map, json!({"map": "x"}), json!({"map": {"map": "x"}}));
    let fields = r#"{"name":"a","type":{"type":"array","items":"int"},"default":[1]},{"name":"b","type":["string","bytes"],"default":"x"}"#;
    same(&record(fields), json!({}), json!({"a": [1], "b": {"string": "x"}}));
}

#[test]
fn values_that_do_not_fit_are_refused_with_their_place() {
    let address = r#"{"type":"record","name":"A","fields":[{"name":"zip","type":"int"}]}"#;
    let address = record(&format!(r#"{{"name":"list","type":{{"type":"array","items":{address}}}}}"#));
    let cases = [
        (
            address.as_str(),
            json!({"list": [{"zip": 1}, {"zip": "x"}]}),
            r#"list.1.zip: "x" does not fit the type int"#,
        ),
        (&address, json!({"list": [{}]}), "list.0.zip: the field is missing and has no default"),
        (&address, json!({"lst": []}), "lst: the record `n.R` has no such field"),
        (r#""int""#, json!(3_000_000_000_u32), "3000000000 does not fit the type int"),
        (r#""int""#, json!(1.5), "1.5 does not fit the type int"),
        (r#""long""#, json!(u64::MAX), "does not fit the type long"),
        (r#""float""#, json!(1e300), "too large for a float"),
        (r#""bytes""#, json!("€"), "characters with codes up to 255"),
        (r#"["null","int"]"#, json!("x"), r#""x" fits none of [null, int]"#),
        (r#"["null","int"]"#, json!({"int": "x"}), r#""x" does not fit the type int"#),
        (r#"["int","long"]"#, json!(5), r#"5 fits int and long: name the type, as in {"int": …}"#),
        (r#"{"type":"enum","name":"E","symbols":["A"]}"#, json!("B"), r#""B" does not fit the type E"#),
        (r#"{"type":"fixed","name":"F","size":2}"#, json!("abc"), "does not fit the type F"),
    ];
    for (kind, value, message) in cases {
        let error = schema(kind).encode(&value).expect_err(kind).to_string();
        assert!(error.contains(message), "{error}, not {message}");
    }
}

#[test]
fn data_that_does_not_fit_is_refused_with_its_place() {
    let array = record(r#"{"name":"a","type":{"type":"array","items":"string"}}"#);
    let cases: [(&str, &[u8], &str); 13] = [
        (&array, &[4, 2, b'x', 4, b'y'], "a.1: the record ends early: 2 bytes are needed, 1 are left"),
        (&array, &[2, 2, 0xff, 0], "a.0: the text is not UTF-8"),
        (&array, &[0, 0], "1 bytes are left after the end of the record"),
        (r#""string""#, &[3], "the length -2 is negative"),
        (r#""int""#, &[0x80, 0x80, 0x80, 0x80, 0x10], "too large for an int"),
        (r#""long""#, &[0xff; 10], "a number is too long"),
        (r#""long""#, &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2], "a number is too long"),
        (r#""boolean""#, &[2], "[2] is not a boolean"),
        (r#"["null","int"]"#, &[4], "number 2 of 2 types"),
        (r#"["null","int"]"#, &[1], "number -1 of 2 types"),
        (r#"{"type":"enum","name":"E","symbols":["A"]}"#, &[2], "number 1 of 1 symbols"),
        (r#"{"type":"array","items":"int"}"#, &[1, 4, 2, 0], "the size of a block is wrong"),
        (r#""null""#, &[0], "1 bytes are left"),
    ];
    for (kind, data, message) in cases {
        let schema = schema(kind);
        let error = schema.validate(data).expect_err(kind).to_string();
        assert!(error.contains(message), "{error}, not {message}");
        assert_eq!(schema.decode(data).map_err(|error| error.to_string()), Err(error));
    }
}

#[test]
fn blocks_can_give_their_size() {
    let schema = schema(r#"{"type":"array","items":"int"}"#);
    assert_eq!(schema.decode(&[3, 4, 2, 4, 2, 6, 0]), Ok(json!([1, 2, 3])));
}

#[test]
fn decimals_are_numbers() {
    let money = schema(r#"{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}"#);
    for json in ["12.34", r#""12.34""#, "1234e-2", "12.3400", r#""\u0004Ò""#] {
        assert_eq!(hex(&money.encode_json(json).unwrap()), "0404d2", "{json}");
    }
    for json in
        ["12.345", "123456789", "12.340000000000000001", "1e-400", r#""1,5""#, r#""5""#, r#""""#, "null"]
    {
        assert!(money.encode_json(json).is_err(), "{json}");
    }
    let invalid = schema(r#"{"type":"bytes","logicalType":"decimal","precision":"10"}"#);
    assert!(invalid.encode_json(r#""12.34""#).unwrap_err().0.contains("no valid precision"));
    let fixed = schema(
        r#"["null",{"type":"fixed","name":"F","size":3,"logicalType":"decimal","precision":6,"scale":2}]"#,
    );
    assert_eq!(hex(&fixed.encode_json("-0.01").unwrap()), "02ffffff");
    assert_eq!(fixed.decode_json(&[2, 0, 0, 0x80]).unwrap(), r#"{"F":1.28}"#);
}

#[test]
fn numbers_keep_their_digits() {
    let list = schema(
        r#"{"type":"array","items":{"type":"bytes","logicalType":"decimal","precision":60,"scale":2}}"#,
    );
    let json = "[100000000000000000001.10,100000000000000000002.10,-0.05,0.00]";
    assert_eq!(list.decode_json(&list.encode_json(json).unwrap()).unwrap(), json);
    let long = schema(r#""long""#);
    assert_eq!(
        long.decode_json(&long.encode_json("9007199254740993.0").unwrap()).unwrap(),
        "9007199254740993"
    );
    assert!(long.encode_json("1.00000000000000000001").is_err());
}
