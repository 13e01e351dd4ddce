//! What fits a schema.

use serde_json::json;

use super::*;

/// A schema, a record that fits, and one that does not with the error.
const RECORDS: &[(&str, &str, &str, &str)] = &[
    (r#"{"type":"integer"}"#, "1.0", "1.5", "the record has to be of type integer"),
    (r#"{"type":["integer","null"]}"#, "null", "\"\"", "the record has to be of type null or integer"),
    (r#"{"items":{"type":"string"}}"#, r#"["a"]"#, r#"["a",1]"#, "/1 has to be of type string"),
    (
        r#"{"properties":{"a":{"properties":{"b":{"maximum":5}}}}}"#,
        r#"{"a":{"b":5}}"#,
        r#"{"x":[1,{"b":9}],"a":{"b":5.5}}"#,
        "/a/b does not fulfil \"maximum\"",
    ),
    (
        r#"{"properties":{"a":true},"additionalProperties":false}"#,
        r#"{"a":1}"#,
        r#"{"a":1,"b":2}"#,
        "/b is not in the schema, which allows nothing else",
    ),
    (r#"{"required":["a","b"]}"#, r#"{"b":1,"a":2}"#, r#"{"b":1}"#, "the record lacks the property \"a\""),
    (r#"{"minLength":2}"#, r#""ää""#, r#""ä""#, "the record does not fulfil \"minLength\""),
    (r#"{"maxLength":1}"#, r#""\ud83d\ude00""#, r#""ab""#, "the record does not fulfil \"maxLength\""),
    (r#"{"pattern":"^a+$"}"#, r#""aa""#, r#""ab""#, "the record does not fulfil \"pattern\""),
    (r#"{"multipleOf":0.01}"#, "4.35", "4.355", "the record does not fulfil \"multipleOf\""),
    (r#"{"enum":["a",1,[1,{"b":2,"c":3}]]}"#, r#"[1.0,{"c":3,"b":2}]"#, "\"1\"", "is not one of the values"),
    (r#"{"const":"a"}"#, r#""\u0061""#, r#""b""#, "is not one of the values that the schema allows"),
    (r#"{"uniqueItems":true}"#, r#"[1,"1"]"#, "[1,2,1.0]", "/2 does not fulfil \"uniqueItems\""),
    (r#"{"uniqueItems":true}"#, r#"["a","b"]"#, r#"["a","\u0061"]"#, "/1 does not fulfil \"uniqueItems\""),
    (r#"{"uniqueItems":true}"#, "[-0,null,false]", "[-0,0]", "/1 does not fulfil \"uniqueItems\""),
    (r#"{"format":"date-time"}"#, r#""2024-01-01T00:00:00Z""#, r#""now""#, "the format \"date-time\""),
    (
        r#"{"oneOf":[{"type":"null"},{"maxLength":1}]}"#,
        "\"a\"",
        "null",
        "fits more than one schema of \"oneOf\"",
    ),
    (
        r#"{"anyOf":[{"type":"null"},{"properties":{"a":{"type":"null"}}}]}"#,
        r#"{"a":null}"#,
        r#"{"a":1}"#,
        "/a has to be of type null",
    ),
    (r#"{"not":{"type":"null"}}"#, "1", "null", "the record does not fulfil \"not\""),
    (r#"{"dependencies":{"a":["b"]}}"#, r#"{"b":1}"#, r#"{"a":1}"#, "the record lacks the property \"b\""),
    (r#"{"propertyNames":{"maxLength":1}}"#, r#"{"a":1}"#, r#"{"ab":1}"#, "does not fulfil \"maxLength\""),
    (r#"{"contains":{"type":"null"}}"#, "[1,null]", "[1]", "the record does not fulfil \"contains\""),
];

#[test]
fn records_are_checked_and_errors_name_the_place() {
    for &(text, valid, invalid, message) in RECORDS {
        let schema = schema(text);
        assert_eq!(schema.validate(valid.as_bytes()), Ok(()), "{text} {valid}");
        let error = schema.validate(invalid.as_bytes()).unwrap_err();
        assert!(error.0.contains(message), "{text} {invalid}: {error}");
    }
}

#[test]
fn members_that_no_keyword_covers_are_unevaluated() {
    let draft = r#""$schema":"https://json-schema.org/draft/2020-12/schema""#;
    let schema = schema(&format!(
        r#"{{{draft},"properties":{{"a":true}},"anyOf":[{{"properties":{{"b":{{"type":"null"}}}}}},{{"required":["c"]}}],
            "unevaluatedProperties":false}}"#
    ));
    for (data, fits) in [
        (r#"{"a":1,"b":null}"#, true),
        (r#"{"b":1,"c":1}"#, false),
        (r#"{"a":{"d":1}}"#, true),
        (r#"{"d":1}"#, false),
    ] {
        assert_eq!(schema.validate(data.as_bytes()).is_ok(), fits, "{data}");
    }
}

#[test]
fn records_are_read_and_written() {
    let schema = schema(r#"{"type":"object","properties":{"a":{"type":"integer"}},"required":["a"]}"#);
    let value = json!({"b": [1.5, "ä\n", null], "a": 1});
    let data = schema.encode(&value).unwrap();
    assert_eq!(data, "{\"b\":[1.5,\"ä\\n\",null],\"a\":1}".as_bytes());
    assert_eq!(schema.decode(&data), Ok(value));
    assert!(schema.encode(&json!({"a": "1"})).is_err());
    assert!(schema.decode(b"{\"a\":\"1\"}").is_err());
}

#[test]
fn what_is_not_exactly_one_record_is_refused() {
    let schema = schema(r#"{"type":"object","properties":{"a":{"type":["object","null"]}}}"#);
    let data = b"{\"a\":{\"b\":[1,\"\xc3\xa4\"]}}";
    assert_eq!(schema.validate(data), Ok(()));
    for length in 0..data.len() {
        assert!(schema.validate(&data[..length]).is_err(), "{length}");
    }
    let cases: [(&[u8], &str); 4] = [
        (b"{} {}", "the record is not JSON: trailing characters at line 1 column 4"),
        (b"{\"a\":nul}", "the record is not JSON: expected ident at line 1 column 9"),
        (b"{\"\xff\":1}", "the record is not UTF-8 from byte 2"),
        (b"\x00\x00\x00\x00\x07{}", "the record is not JSON: expected value at line 1 column 1"),
    ];
    for (data, message) in cases {
        assert_eq!(schema.validate(data), Err(RecordError(message.to_owned())));
    }
}

#[test]
fn deep_records_end_in_an_error() {
    let recursive = schema(r##"{"items":{"allOf":[{"anyOf":[{"$ref":"#"}]}]}}"##);
    let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    assert_eq!(recursive.validate(nested(100).as_bytes()), Ok(()));
    for depth in [128, 1_000_000] {
        assert!(recursive.validate(nested(depth).as_bytes()).unwrap_err().0.contains("nested too deeply"));
    }
    // A schema that applies many others at each level uses more of the stack.
    let layers = format!("{}{{\"items\":{{\"$ref\":\"#\"}}}}{}", "{\"allOf\":[".repeat(50), "]}".repeat(50));
    let layered = schema(&layers);
    assert_eq!(layered.validate(nested(9).as_bytes()), Ok(()));
    assert!(layered.validate(nested(100).as_bytes()).unwrap_err().0.contains("nested too deeply"));
}

/// Without a limit, this would take 2 to the power of 100 steps.
#[test]
fn alternatives_inside_alternatives_end_in_an_error() {
    let branch = r##"{"items":{"$ref":"#"}}"##;
    let schema = schema(&format!(r#"{{"not":{{"type":"null"}},"oneOf":[{branch},{branch}]}}"#));
    let data = format!("{}null{}", "[".repeat(100), "]".repeat(100));
    let error = schema.validate(data.as_bytes()).unwrap_err();
    assert!(error.0.contains("takes too long to check"), "{error}");
}

#[test]
fn what_is_not_checked_never_rejects_a_record() {
    for unchecked in [r#"{"pattern":"^(?!test-)"}"#, r#"{"format":"hostname"}"#] {
        for (text, record, is_accepted) in [
            (r#"{"oneOf":[{"pattern":"^test-"},U]}"#, r#""test-1""#, true),
            (r#"{"oneOf":[true,U,true]}"#, r#""a""#, false),
            (r#"{"not":{"anyOf":[false,U]}}"#, r#""a""#, true),
            (r#"{"not":{"not":U}}"#, r#""a""#, true),
            (r#"{"not":U}"#, "1", false),
            (r#"{"if":U,"then":false}"#, r#""a""#, true),
            (r#"{"if":U,"then":false,"else":false}"#, r#""a""#, false),
            (r#"{"not":{"contains":U}}"#, r#"["a"]"#, true),
            (r#"{"not":{"patternProperties":{"(?=a)":false}}}"#, r#"{"a":1}"#, true),
        ] {
            let text = text.replace('U', unchecked);
            assert_eq!(schema(&text).validate(record.as_bytes()).is_ok(), is_accepted, "{text}");
        }
    }
}

#[test]
fn uris_and_addresses_are_told_apart() {
    let contact = schema(r#"{"oneOf":[{"format":"uri"},{"format":"email"}]}"#);
    let texts = ["a@example.org", "mailto:a@example.org", "https://example.org/%20", "no uri", "a:%x"];
    assert_eq!(texts.map(|text| contact.encode(&json!(text)).is_ok()), [true, true, true, false, false]);
}

#[test]
fn numbers_keep_their_digits() {
    let data = schema("{}").encode_json("{\"a b\": [100000000000000000001,\n 1.10, 1e300]}").unwrap();
    assert_eq!(schema("{}").decode_json(&data).unwrap(), r#"{"a b":[100000000000000000001,1.10,1e300]}"#);
}
