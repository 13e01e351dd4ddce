//! The verdicts on changes, and the messages about them.

use super::{reads, record, schema};
use crate::schema::Reader;

fn field(kind: &str) -> String {
    record(&format!(r#"{{"name":"a","type":{kind}}}"#))
}

/// Checks that new reads old (`B`) and that old reads new (`F`), as `verdict` says.
#[track_caller]
fn assert_verdict(old: &str, new: &str, verdict: &str) {
    let found = [(reads(new, old), 'B'), (reads(old, new), 'F')];
    let found: String = found.iter().filter(|(reads, _)| *reads).map(|(_, letter)| letter).collect();
    assert_eq!(found, verdict, "{old} to {new}");
}

#[test]
fn changes_of_fields() {
    let one = r#"{"name":"a","type":"int"}"#;
    let added = |field: &str| record(&format!("{one},{field}"));
    assert_verdict(&record(one), &added(r#"{"name":"b","type":"int","default":1}"#), "BF");
    assert_verdict(&record(one), &added(r#"{"name":"b","type":"int"}"#), "F");
    assert_verdict(&added(r#"{"name":"b","type":"int"}"#), &record(one), "B");
    let nested = |fields| field(&format!(r#"{{"type":"record","name":"S","fields":[{fields}]}}"#));
    assert_verdict(&nested(""), &nested(one), "F");
    assert_verdict(&record(one), &record(r#"{"name":"b","type":"int"}"#), "");
    assert_verdict(&record(one), &record(r#"{"name":"b","type":"int","aliases":["a"]}"#), "B");
    let two = [
        r#"{"name":"a","type":"int"},{"name":"b","type":"int"}"#,
        r#"{"name":"b","type":"int"},{"name":"a","type":"int"}"#,
    ];
    assert_verdict(&record(two[0]), &record(two[1]), "BF");
    assert_verdict(
        &record(one),
        &record(r#"{"name":"a","type":"int","default":1,"doc":"d","order":"ignore"}"#),
        "BF",
    );
}

#[test]
fn changes_of_types() {
    let numbers = [r#""int""#, r#""long""#, r#""float""#, r#""double""#];
    for (position, narrow) in numbers.iter().enumerate() {
        for wide in &numbers[position + 1..] {
            assert_verdict(&field(narrow), &field(wide), "B");
            for around in [r#"{"type":"array","items":T}"#, r#"{"type":"map","values":T}"#, r#"["null",T]"#] {
                assert_verdict(&field(&around.replace('T', narrow)), &field(&around.replace('T', wide)), "B");
            }
        }
    }
    assert_verdict(&field(r#""string""#), &field(r#""bytes""#), "BF");
    assert_verdict(&field(r#""int""#), &field(r#""string""#), "");
    assert_verdict(&field(r#""int""#), &field(r#"{"type":"int","logicalType":"date"}"#), "BF");
    assert_verdict(&field(r#""int""#), &field(r#"["null","int"]"#), "B");
    assert_verdict(&field(r#""int""#), &field(r#"["int"]"#), "BF");
    assert_verdict(&field(r#"["null","int"]"#), &field(r#"["null","int","string"]"#), "B");
    assert_verdict(&field(r#"["null","int"]"#), &field(r#"["int","null"]"#), "BF");
    let fixed = |size| field(&format!(r#"{{"type":"fixed","name":"F","size":{size}}}"#));
    assert_verdict(&fixed(1), &fixed(2), "");
    let symbols = |rest: &str| field(&format!(r#"{{"type":"enum","name":"E","symbols":["A"{rest}}}"#));
    assert_verdict(&symbols("]"), &symbols(r#","B"]"#), "B");
    assert_verdict(&symbols(r#"],"default":"A""#), &symbols(r#","B"],"default":"A""#), "BF");
}

#[test]
fn changes_of_names() {
    let named = |name: &str| format!(r#"{{"type":"record","name":{name},"fields":[]}}"#);
    assert_verdict(&named(r#""n.A""#), &named(r#""n.B""#), "");
    assert_verdict(&named(r#""n.A""#), &named(r#""n.B","aliases":["A"]"#), "B");
    assert_verdict(&named(r#""n.A""#), &named(r#""m.B","aliases":["n.A"]"#), "B");
    assert_verdict(&named(r#""n.A""#), &named(r#""m.B","aliases":["A"]"#), "");
    assert_verdict(&named(r#""n.A""#), &named(r#""m.A""#), "BF");
    let nullable = |name: &str| format!(r#"["null",{}]"#, named(name));
    assert_verdict(&nullable(r#""n.A""#), &nullable(r#""m.A""#), "BF");
    assert_verdict(&nullable(r#""n.A""#), &nullable(r#""m.B","aliases":["n.A"]"#), "B");
}

fn kinds_and_paths(reader: &str, writer: &str) -> Vec<(&'static str, String, String)> {
    let differences = schema(reader).differences(&schema(writer), Reader::New);
    let path =
        |text: &str| text.split('\'').find(|part| part.starts_with('/')).unwrap_or_default().to_owned();
    differences.into_iter().map(|found| (found.kind, path(&found.description), found.info)).collect()
}

#[test]
fn differences_are_named_as_confluent_does() {
    let e = |symbols: &str| format!(r#"{{"type":"enum","name":"E","symbols":[{symbols}]}}"#);
    let new = record(&format!(
        r#"{{"name":"a","type":"int"}},{{"name":"b","type":"int"}},{{"name":"c","type":{}}},{{"name":"d","type":["null","int"]}}"#,
        e("\"Q\"")
    ));
    let old = record(&format!(
        r#"{{"name":"a","type":"string"}},{{"name":"c","type":{}}},{{"name":"d","type":["null","string"]}}"#,
        e("\"C\",\"A\"")
    ))
    .replace("\"R\"", "\"S\"");
    let differences = schema(&new).differences(&schema(&old), Reader::New);
    let texts: Vec<String> = differences.iter().map(ToString::to_string).collect();
    assert_eq!(
        texts,
        [
            "{errorType:'NAME_MISMATCH', description:'The name of the schema has changed (path '/name')', additionalInfo:'expected: n.S'}",
            "{errorType:'TYPE_MISMATCH', description:'The type (path '/fields/0/type') of a field in the new schema does not match with the old schema', additionalInfo:'reader type: INT not compatible with writer type: STRING'}",
            "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'The field 'b' at path '/fields/1' in the new schema has no default value and is missing in the old schema', additionalInfo:'b'}",
            "{errorType:'MISSING_ENUM_SYMBOLS', description:'The new schema is missing enum symbols '[A, C]' at path '/fields/2/type/symbols' in the old schema', additionalInfo:'[A, C]'}",
            "{errorType:'MISSING_UNION_BRANCH', description:'The new schema is missing a type inside a union field at path '/fields/3/type/1' in the old schema', additionalInfo:'reader union lacking writer type: STRING'}",
        ]
    );
    let fixed = |size| format!(r#"{{"type":"fixed","name":"F","size":{size}}}"#);
    let differences = schema(&fixed(2)).differences(&schema(&fixed(3)), Reader::Old);
    assert_eq!(
        differences[0].to_string(),
        "{errorType:'FIXED_SIZE_MISMATCH', description:'The size of FIXED type field at path '/size' in the old schema does not match with the new schema', additionalInfo:'expected: 3, found: 2'}"
    );
}

#[test]
fn paths_lead_to_the_difference() {
    let cases = [
        (r#""int""#, r#"["int","string"]"#, "TYPE_MISMATCH", "/1"),
        (r#"["int","string"]"#, r#""boolean""#, "MISSING_UNION_BRANCH", "/"),
        (r#"[]"#, r#""null""#, "MISSING_UNION_BRANCH", "/"),
        (
            r#"{"type":"array","items":"int"}"#,
            r#"{"type":"array","items":"string"}"#,
            "TYPE_MISMATCH",
            "/items",
        ),
        (
            r#"{"type":"map","values":["null","int"]}"#,
            r#"{"type":"map","values":["null","string"]}"#,
            "MISSING_UNION_BRANCH",
            "/values/1",
        ),
    ];
    for (reader, writer, kind, path) in cases {
        let found = kinds_and_paths(reader, writer);
        assert_eq!(
            found.iter().map(|(kind, path, _)| (*kind, path.as_str())).collect::<Vec<_>>(),
            [(kind, path)]
        );
    }
}

/// A list of children can be null, which makes the record part of a union inside itself.
#[test]
fn a_record_that_contains_itself_is_reported_once() {
    let node = |kind: &str| {
        record(&format!(
            r#"{{"name":"value","type":"{kind}"}},{{"name":"next","type":["null","R"]}},{{"name":"children","type":["null",{{"type":"array","items":"R"}}]}}"#
        ))
    };
    assert_verdict(&node("int"), &node("long"), "B");
    let found = kinds_and_paths(&node("int"), &node("string"));
    assert_eq!(
        found.iter().map(|(kind, path, _)| (*kind, path.as_str())).collect::<Vec<_>>(),
        [("TYPE_MISMATCH", "/fields/0/type")]
    );
    let found = kinds_and_paths(&format!("[{}]", node("int")), &format!("[{}]", node("string")));
    assert_eq!(found[0].0, "MISSING_UNION_BRANCH");
}

/// Taking the inner pair for compatible while the outer one is being compared must not hide the difference.
#[test]
fn a_difference_behind_a_cycle_is_found() {
    let outer = |kind: &str| {
        format!(
            r#"{{"type":"record","name":"A","fields":[{{"name":"b","type":["null",{{"type":"record","name":"B","fields":[{{"name":"a","type":["null","A"]}}]}}]}},{{"name":"x","type":"{kind}"}}]}}"#
        )
    };
    assert!(!reads(&outer("int"), &outer("string")));
    assert!(!reads(&format!("[{}]", outer("int")), &outer("string")));
    let both = |kind: &str| {
        record(&format!(r#"{{"name":"p","type":["null",{}]}},{{"name":"q","type":"B"}}"#, outer(kind)))
    };
    assert!(!reads(&both("int"), &both("string")));
    assert!(reads(&both("long"), &both("int")));
}
