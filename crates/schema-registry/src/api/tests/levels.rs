//! What each compatibility level allows, for typical changes in all formats.

use super::World;
use crate::api::Method;
use serde_json::json;

/// A change, and whether the new schema reads old records (B) and the old one new records (F).
type Change = (&'static str, &'static str, &'static str);

const AVRO: [Change; 8] = [
    // Add a field with a default, and without.
    (
        r#"{"name":"a","type":"int"}"#,
        r#"{"name":"a","type":"int"},{"name":"b","type":"int","default":0}"#,
        "BF",
    ),
    (r#"{"name":"a","type":"int"}"#, r#"{"name":"a","type":"int"},{"name":"b","type":"int"}"#, "F"),
    (r#"{"name":"a","type":"int"}"#, r#"{"name":"a","type":"long"}"#, "B"),
    (r#"{"name":"a","type":"int"}"#, r#"{"name":"a","type":"string"}"#, ""),
    (r#"{"name":"a","type":"string"}"#, r#"{"name":"a","type":"bytes"}"#, "BF"),
    (r#"{"name":"a","type":"int"}"#, r#"{"name":"a","type":["null","int"]}"#, "B"),
    (
        r#"{"name":"a","type":{"type":"enum","name":"E","symbols":["X"]}}"#,
        r#"{"name":"a","type":{"type":"enum","name":"E","symbols":["X","Y"]}}"#,
        "B",
    ),
    (r#"{"name":"a","type":"int"}"#, r#"{"name":"c","type":"int","aliases":["a"]}"#, "B"),
];

const JSON: [Change; 7] = [
    // An open model: old records may have another value under the name of a new property.
    (r#""properties":{}"#, r#""properties":{"a":{"type":"string"}}"#, "F"),
    (
        r#""properties":{},"additionalProperties":false"#,
        r#""properties":{"a":{"type":"string"}},"additionalProperties":false"#,
        "B",
    ),
    (r#""properties":{"a":{"type":"integer"}}"#, r#""properties":{"a":{"type":"number"}}"#, "B"),
    (r#""properties":{"a":{"type":"integer"}}"#, r#""properties":{"a":{"type":"string"}}"#, ""),
    (r#""properties":{"a":{}}"#, r#""properties":{"a":{}},"required":["a"]"#, "F"),
    (r#""title":"One""#, r#""title":"Two""#, "BF"),
    (r#""properties":{"a":{"maxLength":3}}"#, r#""properties":{"a":{"maxLength":5}}"#, "B"),
];

const PROTOBUF: [Change; 7] = [
    ("message M { int32 a = 1; }", "message M { int32 a = 1; string b = 2; }", "BF"),
    ("message M { int32 a = 1; }", "message M { string a = 1; }", ""),
    ("message M { int32 a = 1; }", "message M { uint64 a = 1; }", "BF"),
    ("message M { int32 a = 1; }", "message M { int32 a = 1; } message N {}", "B"),
    ("message M { int32 a = 1; }", "message N { int32 a = 1; }", ""),
    ("message M { int32 a = 1; int32 b = 2; }", "message M { oneof o { int32 a = 1; int32 b = 2; } }", "F"),
    ("message M { string a = 1; }", "message M { repeated string a = 1; }", "BF"),
];

const LEVELS: [(&str, &str); 7] = [
    ("NONE", ""),
    ("BACKWARD", "B"),
    ("BACKWARD_TRANSITIVE", "B"),
    ("FORWARD", "F"),
    ("FORWARD_TRANSITIVE", "F"),
    ("FULL", "BF"),
    ("FULL_TRANSITIVE", "BF"),
];

/// The whole schema around the part that changes.
fn whole(format: &str, part: &str) -> String {
    match format {
        "AVRO" => format!(r#"{{"type":"record","name":"R","fields":[{part}]}}"#),
        "JSON" => format!(r#"{{"type":"object",{part}}}"#),
        _ => format!("syntax = \"proto3\";\n{part}"),
    }
}

fn set_level(world: &mut World, subject: &str, level: &str) {
    let body = json!({ "compatibility": level }).to_string();
    assert_eq!(world.send(Method::Put, &format!("/config/{subject}"), &body).0, 200);
}

fn is_accepted(world: &mut World, subject: &str, format: &str, part: &str) -> bool {
    let (status, body) = world.try_register(subject, &whole(format, part), json!({ "schemaType": format }));
    assert!(status == 200 || body["error_code"] == 409 || status == 409, "{part}: {body}");
    status == 200
}

fn changes() -> impl Iterator<Item = (&'static str, &'static Change)> {
    let of = |format, changes: &'static [Change]| changes.iter().map(move |change| (format, change));
    of("AVRO", &AVRO).chain(of("JSON", &JSON)).chain(of("PROTOBUF", &PROTOBUF))
}

#[test]
fn a_level_allows_the_changes_that_its_readers_understand() {
    for (format, (old, new, understood)) in changes() {
        for (level, needed) in LEVELS {
            let mut world = World::default();
            set_level(&mut world, "s", level);
            assert!(is_accepted(&mut world, "s", format, old));
            let expected = needed.chars().all(|direction| understood.contains(direction));
            assert_eq!(is_accepted(&mut world, "s", format, new), expected, "{level}: {old} → {new}");
        }
    }
}

#[test]
fn only_transitive_levels_look_at_all_versions() {
    for (format, (old, new, understood)) in changes() {
        for (level, needed) in LEVELS {
            let mut world = World::default();
            // The last two versions are the same but for a comment: only the first one can stand in the way.
            set_level(&mut world, "s", "NONE");
            assert!(is_accepted(&mut world, "s", format, old) && is_accepted(&mut world, "s", format, new));
            set_level(&mut world, "s", level);
            let expected = !level.ends_with("TRANSITIVE")
                || needed.chars().all(|direction| understood.contains(direction));
            let again = match format {
                "AVRO" => new.replacen("\"type\"", "\"doc\":\"again\",\"type\"", 1),
                "JSON" => format!("\"description\":\"again\",{new}"),
                _ => format!("{new}\nenum Again {{ X = 0; }}"),
            };
            assert_eq!(is_accepted(&mut world, "s", format, &again), expected, "{level}: {old} → {new}");
        }
    }
}
