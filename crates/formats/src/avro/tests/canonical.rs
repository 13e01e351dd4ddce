//! The text of schemas, and what is refused.

use super::{record, schema, with_references};
use crate::avro::Schema;

/// Given, canonical, normalized.
const TEXTS: [(&str, &str, &str); 14] = [
    (r#"{"type":"string"}"#, r#""string""#, r#""string""#),
    (r#" "string" "#, r#""string""#, r#""string""#),
    (
        r#"{"fields":[{"z":1,"type":{"type":"string"},"aliases":["b","a"],"order":"descending","default":"x","name":"f","doc":"d","b":{"z":1,"a":2}}],"x":1,"aliases":["Old","o.Older"],"doc":"D","namespace":"n","name":"R","type":"record","a":2}"#,
        r#"{"type":"record","name":"R","namespace":"n","doc":"D","fields":[{"name":"f","type":"string","doc":"d","default":"x","order":"descending","aliases":["b","a"],"z":1,"b":{"z":1,"a":2}}],"x":1,"a":2,"aliases":["Old","o.Older"]}"#,
        r#"{"type":"record","name":"R","namespace":"n","doc":"D","fields":[{"name":"f","type":"string","doc":"d","default":"x","order":"descending","aliases":["a","b"],"b":{"a":2,"z":1},"z":1}],"a":2,"x":1,"aliases":["Old","o.Older"]}"#,
    ),
    (
        r#"{"type":"enum","name":"n.E","symbols":["A","B"],"default":"A","doc":"","aliases":["X"],"q":1,"logicalType":"l"}"#,
        r#"{"type":"enum","name":"E","namespace":"n","doc":"","symbols":["A","B"],"default":"A","q":1,"logicalType":"l","aliases":["X"]}"#,
        r#"{"type":"enum","name":"E","namespace":"n","symbols":["A","B"],"default":"A","logicalType":"l","q":1,"aliases":["X"]}"#,
    ),
    (
        r#"{"type":"bytes","scale":2,"a":1,"precision":4,"logicalType":"decimal","z":0}"#,
        r#"{"type":"bytes","scale":2,"a":1,"precision":4,"logicalType":"decimal","z":0}"#,
        r#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2,"a":1,"z":0}"#,
    ),
    // A scale above the precision: not a decimal for Avro, so that its properties are nothing special.
    (
        r#"{"type":"bytes","scale":9,"a":1,"precision":4,"logicalType":"decimal"}"#,
        r#"{"type":"bytes","scale":9,"a":1,"precision":4,"logicalType":"decimal"}"#,
        r#"{"type":"bytes","a":1,"logicalType":"decimal","precision":4,"scale":9}"#,
    ),
    // Names are shortened in their namespace, but not if they would then mean one of Avro's types.
    (
        r#"{"type":"record","name":"a.R","fields":[{"name":"x","type":{"type":"enum","name":"b.E","symbols":["A"]}},{"name":"y","type":"b.E"},{"name":"z","type":{"type":"fixed","name":"a.F","size":1}},{"name":"w","type":"a.F"}]}"#,
        r#"{"type":"record","name":"R","namespace":"a","fields":[{"name":"x","type":{"type":"enum","name":"E","namespace":"b","symbols":["A"]}},{"name":"y","type":"b.E"},{"name":"z","type":{"type":"fixed","name":"F","size":1}},{"name":"w","type":"F"}]}"#,
        r#"{"type":"record","name":"R","namespace":"a","fields":[{"name":"x","type":{"type":"enum","name":"E","namespace":"b","symbols":["A"]}},{"name":"y","type":"b.E"},{"name":"z","type":{"type":"fixed","name":"F","size":1}},{"name":"w","type":"F"}]}"#,
    ),
    (
        r#"{"type":"record","name":"n.int","fields":[{"name":"x","type":["null","n.int"],"default":null}]}"#,
        r#"{"type":"record","name":"int","namespace":"n","fields":[{"name":"x","type":["null","n.int"],"default":null}]}"#,
        r#"{"type":"record","name":"int","namespace":"n","fields":[{"name":"x","type":["null","n.int"],"default":null}]}"#,
    ),
    // A type is defined where it is used first.
    (
        r#"{"type":"record","name":"A","fields":[{"name":"x","type":"B"},{"name":"y","type":{"type":"record","name":"B","fields":[]}}]}"#,
        r#"{"type":"record","name":"A","fields":[{"name":"x","type":{"type":"record","name":"B","fields":[]}},{"name":"y","type":"B"}]}"#,
        r#"{"type":"record","name":"A","fields":[{"name":"x","type":{"type":"record","name":"B","fields":[]}},{"name":"y","type":"B"}]}"#,
    ),
    // The same definition again is the same type.
    (
        r#"{"type":"record","name":"A","fields":[{"name":"x","type":{"type":"record","name":"B","fields":[],"doc":"1"}},{"name":"y","type":{"type":"record","name":"B","fields":[],"doc":"2"}}]}"#,
        r#"{"type":"record","name":"A","fields":[{"name":"x","type":{"type":"record","name":"B","doc":"1","fields":[]}},{"name":"y","type":"B"}]}"#,
        r#"{"type":"record","name":"A","fields":[{"name":"x","type":{"type":"record","name":"B","doc":"1","fields":[]}},{"name":"y","type":"B"}]}"#,
    ),
    // Numbers as Java writes them.
    (
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":1},{"name":"b","type":"double","default":"NaN"},{"name":"c","type":"float","default":1e3},{"name":"d","type":"double","default":1e30},{"name":"e","type":"double","default":0.00001},{"name":"f","type":"double","default":"1.5"},{"name":"g","type":"float","default":0.123456789}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":1},{"name":"b","type":"double","default":"NaN"},{"name":"c","type":"float","default":1000.0},{"name":"d","type":"double","default":1.0E30},{"name":"e","type":"double","default":1.0E-5},{"name":"f","type":"double","default":1.5},{"name":"g","type":"float","default":0.123456789}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":1.0},{"name":"b","type":"double","default":"NaN"},{"name":"c","type":"float","default":1000.0},{"name":"d","type":"double","default":1.0E30},{"name":"e","type":"double","default":1.0E-5},{"name":"f","type":"double","default":1.5},{"name":"g","type":"float","default":0.12345679}]}"#,
    ),
    // Characters as Java escapes them.
    (
        r#"{"type":"string","p":"a\u0001\u001f\u007f\u00e9\n\/\\"}"#,
        "{\"type\":\"string\",\"p\":\"a\\u0001\\u001F\u{7f}é\\n/\\\\\"}",
        "{\"type\":\"string\",\"p\":\"a\\u0001\\u001F\u{7f}é\\n/\\\\\"}",
    ),
    // Comments are accepted, and the last of equal keys counts.
    (
        "/* c */ {\"type\": \"string\", // {{{ é\n \"type\": \"int\",\"a\":\"//\",\"b\":1,\"a\":2}",
        r#"{"type":"int","a":2,"b":1}"#,
        r#"{"type":"int","a":2,"b":1}"#,
    ),
    (
        r#"{"type":"error","name":"R","fields":[]}"#,
        r#"{"type":"error","name":"R","fields":[]}"#,
        r#"{"type":"record","name":"R","fields":[]}"#,
    ),
];

#[test]
fn texts_are_those_of_java() {
    for (given, canonical, normalized) in TEXTS {
        let given = schema(given);
        assert_eq!(given.canonical(), canonical);
        assert_eq!(given.normalized(), normalized);
        assert_eq!(schema(canonical).canonical(), canonical);
        assert_eq!(schema(normalized).normalized(), normalized);
        assert_eq!(given.resolved(), canonical);
    }
}

#[test]
fn types_of_references_are_named_and_resolved_on_demand() {
    let a = r#"{"type":"record","name":"n.A","fields":[{"name":"b","type":{"type":"record","name":"B","fields":[]}}]}"#;
    let text = record(r#"{"name":"a","type":"A"},{"name":"b","type":"B"}"#);
    let given = with_references(&text, &[a]);
    // The reference is to `A`. What it contains is repeated, as in Java.
    let canonical =
        record(r#"{"name":"a","type":"A"},{"name":"b","type":{"type":"record","name":"B","fields":[]}}"#);
    assert_eq!(given.canonical(), canonical);
    assert_eq!(with_references(&canonical, &[a]).canonical(), canonical);
    assert_eq!(
        given.resolved(),
        record(
            r#"{"name":"a","type":{"type":"record","name":"A","fields":[{"name":"b","type":{"type":"record","name":"B","fields":[]}}]}},{"name":"b","type":"B"}"#
        )
    );
    assert_eq!(with_references(r#"["null","n.A"]"#, &[a]).canonical(), r#"["null","n.A"]"#);
    assert_eq!(
        with_references("\"n.A\"", &[a, r#"{"type":"fixed","name":"unused","size":1}"#]).name(),
        Some("n.A")
    );
}

#[test]
fn wrong_schemas_are_refused_with_place_and_reason() {
    let refused = [
        ("", "the schema is empty"),
        ("string", "line 1, column 1: not JSON: expected value"),
        ("{\"type\":\n \"string\"} x", "line 2, column 12: not JSON"),
        ("\"string\" \"int\"", "more text after the end"),
        ("5", "a schema is a name, an object or a list, not 5"),
        (r#""R""#, "the type `R` is not defined"),
        (r#"{"name":"x"}"#, "the `type` of a schema has to be a name"),
        (r#"["int",{"type":"int"}]"#, "the union has the type `int` twice"),
        (r#"[{"type":"array","items":"int"},{"type":"array","items":"long"}]"#, "the type `array` twice"),
        (r#"["int",["null"]]"#, "a union cannot contain another union"),
        (r#"{"type":"record","name":"a-b.R","fields":[]}"#, "the name `a-b` is not allowed"),
        (r#"{"type":"record","name":"a..R","fields":[]}"#, "the name `` is not allowed"),
        (r#"{"type":"record","name":"1R","fields":[]}"#, "the name `1R` is not allowed"),
        (r#"{"type":"record","name":"Ré","fields":[]}"#, "the name `Ré` is not allowed"),
        (r#"{"type":"record","name":"int","fields":[]}"#, "`int` is a type of Avro"),
        (r#"{"type":"record","name":"R"}"#, "the record `R` has no list of `fields`"),
        (r#"{"type":"record","fields":[]}"#, "a type has no `name`"),
        (r#"{"type":"enum","name":"E","symbols":["a","a"]}"#, "the enum `E` has the symbol `a` twice"),
        (r#"{"type":"enum","name":"E","symbols":["a-b"]}"#, "the name `a-b` is not allowed"),
        (r#"{"type":"enum","name":"E","symbols":["a"],"default":"b"}"#, "the default `b` is not a symbol"),
        (r#"{"type":"fixed","name":"F","size":-1}"#, "the `size` of the fixed type `F`"),
        (r#"{"type":"array"}"#, "has no `items`"),
    ];
    let fields = [
        (
            r#"{"name":"a","type":"int"},{"name":"a","type":"int"}"#,
            "the record `n.R` has the field `a` twice",
        ),
        (r#"{"name":"a","type":"Q"}"#, "n.R.a: the type `n.Q` is not defined"),
        (
            r#"{"name":"a","type":"array","items":"int"}"#,
            "n.R.a: the type `array` needs an object of its own",
        ),
        (r#"{"name":"a","type":"int","order":"up"}"#, "n.R.a: `order` is \"up\""),
        (r#"{"name":"a","type":"int","aliases":"b"}"#, "n.R.a: `aliases` has to be a list of names"),
        (
            r#"{"name":"a","type":"int","default":3000000000}"#,
            "n.R.a: the default 3000000000 does not fit the type int",
        ),
        (r#"{"name":"a","type":"int","default":1.0}"#, "n.R.a: the default 1.0"),
        (r#"{"name":"a","type":"double","default":"x"}"#, "n.R.a: the default \"x\" is not a number"),
        (r#"{"name":"a","type":["int","null"],"default":"x"}"#, "does not fit the type [int, null]"),
        (r#"{"name":"a","type":{"type":"array","items":"int"},"default":[1,"a"]}"#, "the default [1,\"a\"]"),
        (
            r#"{"name":"a","type":{"type":"record","name":"S","fields":[{"name":"x","type":"int"}]},"default":{}}"#,
            "n.R.a: the default {} does not fit the type n.S",
        ),
        (
            r#"{"name":"a","type":{"type":"fixed","name":"F","size":1}},{"name":"b","type":{"type":"fixed","name":"F","size":2}}"#,
            "n.R.b: the type `n.F` is defined twice, and differently",
        ),
    ];
    let fields = fields.map(|(fields, message)| (record(fields), message));
    let all = refused.map(|(text, message)| (text.to_owned(), message)).into_iter().chain(fields);
    for (text, message) in all {
        let error = Schema::parse(&text, &[], true).expect_err(&text).to_string();
        assert!(error.contains(message), "{error}, not {message}");
    }
}

#[test]
fn stored_schemas_are_not_checked_as_strictly() {
    let old = [
        r#"{"type":"record","name":"R","namespace":"a-b","fields":[{"name":"é","type":"int","default":"x"}]}"#,
        // Releases of Avro before 1.12 wrote this for a type without a namespace inside one with a namespace.
        r#"{"type":"record","name":"A","fields":[{"name":"b","type":{"type":"record","name":"B","namespace":"n","fields":[{"name":"a","type":["null","A"]}]}}]}"#,
    ];
    for text in old {
        assert!(Schema::parse(text, &[], true).is_err());
        assert_eq!(Schema::parse(text, &[], false).map(|schema| schema.canonical()), Ok(text.to_owned()));
    }
    assert!(Schema::parse(r#"{"type":"record","name":"a b","fields":[]}"#, &[], false).is_err());
}
