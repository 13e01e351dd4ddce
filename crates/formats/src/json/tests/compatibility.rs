//! What can be read with what.

use super::*;

fn kinds(reader: &Schema, writer: &Schema, policy: Policy) -> Vec<&'static str> {
    reader.differences(writer, Reader::New, policy).iter().map(|difference| difference.kind).collect()
}

/// Whether the new schema reads old data (B), and the old one new data (F).
fn verdict(old: &str, new: &str, policy: Policy) -> String {
    let (old, new) = (schema(old), schema(new));
    let backward = if kinds(&new, &old, policy).is_empty() { 'B' } else { '-' };
    let forward = if kinds(&old, &new, policy).is_empty() { 'F' } else { '-' };
    format!("{backward}{forward}")
}

const NONE: &str = r#"{"type":"object","properties":{}}"#;
const INTEGER: &str = r#"{"type":"integer"}"#;
const STRING: &str = r#"{"type":"string"}"#;

/// The old schema, the new one, and whether each reads data of the other one.
const CHANGES: &[(&str, &str, &str)] = &[
    // Open models.
    (NONE, r#"{"type":"object","properties":{"a":{"type":"string"}}}"#, "-F"),
    (NONE, r#"{"type":"object","properties":{"a":{"type":"string"}},"required":["a"]}"#, "-F"),
    (NONE, r#"{"type":"object","properties":{"a":{}}}"#, "BF"),
    (NONE, r#"{"type":"object","properties":{"a":true}}"#, "BF"),
    // Closed models.
    (
        r#"{"type":"object","additionalProperties":false}"#,
        r#"{"type":"object","additionalProperties":false,"properties":{"a":{"type":"string"}}}"#,
        "B-",
    ),
    (
        r#"{"type":"object","additionalProperties":false}"#,
        r#"{"type":"object","additionalProperties":false,"properties":{"a":{"type":"string","default":""}},"required":["a"]}"#,
        "B-",
    ),
    (
        r#"{"type":"object","additionalProperties":false}"#,
        r#"{"type":"object","additionalProperties":false,"properties":{"a":{"type":"string"}},"required":["a"]}"#,
        "--",
    ),
    // Partly open models.
    (
        r#"{"type":"object","additionalProperties":{"type":"string"}}"#,
        r#"{"type":"object","additionalProperties":{"type":"string"},"properties":{"a":{"type":"string"}}}"#,
        "BF",
    ),
    (
        r#"{"type":"object","additionalProperties":{"type":"string"}}"#,
        r#"{"type":"object","additionalProperties":{"type":"string"},"properties":{"a":{"type":"integer"}}}"#,
        "--",
    ),
    (
        r#"{"type":"object","patternProperties":{"^a":{"type":"string"}}}"#,
        r#"{"type":"object","patternProperties":{"^a":{"type":"string"}},"properties":{"ab":{"type":"string"}}}"#,
        "BF",
    ),
    (
        r#"{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","unevaluatedProperties":{"type":"string"}}"#,
        r#"{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","unevaluatedProperties":{"type":"string"},"properties":{"a":{"type":"null"}}}"#,
        "--",
    ),
    (
        r#"{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","unevaluatedProperties":false}"#,
        r#"{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","unevaluatedProperties":false,"properties":{"a":{"type":"null"}}}"#,
        "B-",
    ),
    (r#"{"type":"object"}"#, r#"{"type":"object","additionalProperties":false}"#, "-F"),
    // Required properties.
    (
        r#"{"properties":{"a":{"type":"string"}}}"#,
        r#"{"properties":{"a":{"type":"string"}},"required":["a"]}"#,
        "-F",
    ),
    (
        r#"{"properties":{"a":{"type":"string","default":""}}}"#,
        r#"{"properties":{"a":{"type":"string","default":""}},"required":["a"]}"#,
        "BF",
    ),
    // Types.
    (INTEGER, r#"{"type":"number"}"#, "B-"),
    (r#"{"items":{"type":"integer"}}"#, r#"{"items":{"type":"number"}}"#, "B-"),
    (STRING, INTEGER, "--"),
    (r#"{"const":1}"#, r#"{"const":2}"#, "--"),
    (r#"{"type":"string","pattern":"a"}"#, r#"{"type":"string","pattern":"b"}"#, "--"),
    // Combinations.
    (STRING, r#"{"type":["string","null"]}"#, "B-"),
    (STRING, r#"{"oneOf":[{"type":"null"},{"type":"string"}]}"#, "B-"),
    (r#"{"oneOf":[{"type":"null"}]}"#, r#"{"oneOf":[{"type":"string"},{"type":"null"}]}"#, "B-"),
    (
        r#"{"anyOf":[{"type":"null"},{"type":"string"}]}"#,
        r#"{"anyOf":[{"type":"string"},{"type":"object"},{"type":"null"}]}"#,
        "B-",
    ),
    (
        r#"{"oneOf":[{"type":"null"},{"type":"string"}]}"#,
        r#"{"anyOf":[{"type":"null"},{"type":"string"}]}"#,
        "B-",
    ),
    (r#"{"enum":["a"]}"#, r#"{"enum":["b","a"]}"#, "B-"),
    (
        r#"{"allOf":[{"minimum":1},{"type":"integer"}]}"#,
        r#"{"allOf":[{"minimum":1},{"type":"integer"},{"title":"a","enum":[1,2]}]}"#,
        "-F",
    ),
    // Limits.
    (r#"{"type":"string","maxLength":5}"#, r#"{"type":"string","maxLength":6}"#, "B-"),
    (STRING, r#"{"type":"string","maxLength":6}"#, "-F"),
    (INTEGER, r#"{"type":"integer","minimum":6}"#, "-F"),
    (r#"{"type":"integer","multipleOf":0.1}"#, r#"{"type":"integer","multipleOf":0.5}"#, "-F"),
    (r#"{"type":"array"}"#, r#"{"type":"array","uniqueItems":true}"#, "-F"),
    // Comments.
    (STRING, r#"{"type":"string","title":"a","description":"b","default":"c","format":"email"}"#, "BF"),
];

#[test]
fn changes_have_the_verdicts_of_confluents_registry() {
    for &(old, new, expected) in CHANGES {
        assert_eq!(verdict(old, new, Policy::Strict), expected, "{old} -> {new}");
        assert_eq!(verdict(new, new, Policy::Strict), "BF", "{new}");
        let swapped: String = expected
            .chars()
            .rev()
            .map(|char| {
                if char == 'B' {
                    'F'
                } else if char == 'F' {
                    'B'
                } else {
                    char
                }
            })
            .collect();
        assert_eq!(verdict(new, old, Policy::Strict), swapped, "{new} -> {old}");
    }
}

#[test]
fn the_lenient_policy_ignores_optional_properties_and_the_content_model() {
    let closed = r#"{"type":"object","properties":{"a":{"type":"string"}},"additionalProperties":false}"#;
    let cases = [
        (NONE, r#"{"type":"object","properties":{"a":{"type":"string"}}}"#, "BF"),
        (
            NONE,
            r#"{"type":"object","properties":{"a":{"type":"string","default":""}},"required":["a"]}"#,
            "BF",
        ),
        (NONE, r#"{"type":"object","properties":{"a":{"type":"string"}},"required":["a"]}"#, "-F"),
        (closed, r#"{"type":"object","additionalProperties":false}"#, "BF"),
        (NONE, r#"{"type":"object","properties":{},"additionalProperties":false}"#, "BF"),
        (
            closed,
            r#"{"type":"object","properties":{"a":{"type":"null"}},"additionalProperties":false}"#,
            "--",
        ),
    ];
    for (old, new, expected) in cases {
        assert_eq!(verdict(old, new, Policy::Lenient), expected, "{old} -> {new}");
    }
}

#[test]
fn differences_have_the_names_the_paths_and_the_words_of_confluents_registry() {
    let old = schema(
        r#"{"type":"object","additionalProperties":false,"properties":{
            "a":{"type":"string"},"b":{"type":"integer"},"c":{"items":{"maxLength":5}},"d":true}}"#,
    );
    let new = schema(
        r#"{"type":"object","additionalProperties":false,"required":["b"],"properties":{
            "b":{"type":"string"},"c":{"items":{"maxLength":4}},"d":true,"e":{"type":"null"}}}"#,
    );
    let differences = new.differences(&old, Reader::New, Policy::Strict);
    let texts: Vec<_> = differences.iter().map(|found| (found.kind, found.description.as_str())).collect();
    let expected = [
        (
            "REQUIRED_ATTRIBUTE_ADDED",
            "The keyword at path '#/required/b' in the new schema is not present in the old schema",
        ),
        (
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
            "The new has a closed content model and is missing a property or item present at path '#/properties/a' in \
             the old schema",
        ),
        (
            "TYPE_CHANGED",
            "A type at path '#/properties/b' is different between the new schema and the old schema",
        ),
        (
            "MAX_LENGTH_DECREASED",
            "The value at path '#/properties/c/items/maxLength' in the new schema is less than its value in the old \
             schema",
        ),
    ];
    assert_eq!(texts, expected);
    let forward = old.differences(&new, Reader::Old, Policy::Strict);
    assert!(forward[0].description.ends_with("between the old schema and the new schema"), "{}", forward[0]);
    let root = schema(STRING).differences(&schema(INTEGER), Reader::New, Policy::Strict);
    assert!(root[0].description.contains("path '#/' is"), "{}", root[0]);
}

/// Node 0 refers to 2, which refers back to 0; 1 refers to 2 as well.
fn circle(first: &str, second: &str) -> Schema {
    let node = |kind: &str, next: usize| {
        format!(
            r##"{{"type":"object","properties":{{"id":{{"type":"{kind}"}},"next":{{"oneOf":[{{"$ref":"#/definitions/{next}"}}]}}}}}}"##
        )
    };
    schema(&format!(
        r##"{{"oneOf":[{{"$ref":"#/definitions/0"}},{{"$ref":"#/definitions/1"}}],"definitions":{{"0":{},"1":{},"2":{}}}}}"##,
        node(first, 2),
        node(second, 2),
        node("integer", 0)
    ))
}

#[test]
fn definitions_in_circles_are_compared() {
    let old = circle("integer", "boolean");
    assert!(kinds(&circle("integer", "boolean"), &old, Policy::Strict).is_empty());
    assert!(kinds(&circle("number", "boolean"), &old, Policy::Strict).is_empty());
    // One of the branches alone would have a partner, but what it refers to changed.
    assert!(!kinds(&circle("boolean", "number"), &old, Policy::Strict).is_empty());
}

#[test]
fn many_alternatives_are_compared_quickly() {
    // Every one of 60 definitions has two unions of all of them.
    let recursive = |count: usize, kind: &str| {
        let all: Vec<_> =
            (0..count).map(|index| format!(r##"{{"$ref":"#/definitions/{index}"}}"##)).collect();
        let all = all.join(",");
        let definition = |index: usize| {
            let kind = if index == count / 2 { kind } else { "string" };
            format!(
                r#""{index}":{{"type":"object","properties":{{"k{index}":{{"type":"{kind}"}},"a":{{"oneOf":[{all}]}},"b":{{"anyOf":[{all}]}}}}}}"#
            )
        };
        let definitions: Vec<_> = (0..count).map(definition).collect();
        schema(&format!(r#"{{"oneOf":[{all}],"definitions":{{{}}}}}"#, definitions.join(",")))
    };
    let old = recursive(60, "string");
    assert!(kinds(&recursive(60, "string"), &old, Policy::Strict).is_empty());
    assert_eq!(kinds(&recursive(60, "integer"), &old, Policy::Strict), ["COMBINED_TYPE_SUBSCHEMAS_CHANGED"]);
    // Far more alternatives than can be compared, but most of them did not change.
    let branches = |count: usize, first: &str| {
        let branch = |index: usize| format!(r#"{{"const":{index}}}"#);
        let all: Vec<_> = (1..count).map(branch).collect();
        schema(&format!(r#"{{"oneOf":[{first},{}]}}"#, all.join(",")))
    };
    let old = branches(2_000, INTEGER);
    assert!(kinds(&branches(2_001, r#"{"type":"number"}"#), &old, Policy::Strict).is_empty());
    assert_eq!(kinds(&branches(2_000, STRING), &old, Policy::Strict), ["COMBINED_TYPE_CHANGED"]);
}

#[test]
fn shared_definitions_do_not_repeat_a_difference_without_end() {
    // Each definition has two properties of the next one: two to the power of 40 paths.
    let tree = |kind: &str| {
        let level = |index: usize| {
            let next = format!(r##"{{"$ref":"#/definitions/{}"}}"##, index + 1);
            format!(r#""{index}":{{"type":"object","properties":{{"a":{next},"b":{next}}}}}"#)
        };
        let levels: Vec<_> = (0..40).map(level).collect();
        schema(&format!(
            r##"{{"$ref":"#/definitions/0","definitions":{{{},"40":{{"type":"{kind}"}}}}}}"##,
            levels.join(",")
        ))
    };
    let found = kinds(&tree("string"), &tree("integer"), Policy::Strict);
    assert_eq!((found.len(), found[0]), (1_000, "TYPE_CHANGED"));
}
