//! Which changes are compatible, and how the others are named.

use super::{parse, with_references};
use crate::schema::Reader::{New, Old};

/// Whether the second schema reads data of the first one, and the first one data of the second.
fn verdict(old: &str, new: &str) -> (bool, bool) {
    let (old, new) = (parse(old), parse(new));
    (new.differences(&old, New).is_empty(), old.differences(&new, Old).is_empty())
}

/// Checks changes of the fields of a message, and the same changes backwards.
fn check(syntax: &str, changes: &[(&str, &str, (bool, bool))]) {
    let schema = |body: &str| {
        format!(
            "syntax = '{syntax}'; message M {{ {body} }} message A {{}} message B {{}} enum E {{ Z = 0; }}"
        )
    };
    for (old, new, wanted) in changes {
        assert_eq!(verdict(&schema(old), &schema(new)), *wanted, "{old} → {new}");
        assert_eq!(verdict(&schema(new), &schema(old)), (wanted.1, wanted.0), "{new} → {old}");
    }
}

const BOTH: (bool, bool) = (true, true);
const NONE: (bool, bool) = (false, false);
const BACKWARD: (bool, bool) = (true, false);
const FORWARD: (bool, bool) = (false, true);

#[test]
fn fields_can_come_and_go() {
    check(
        "proto3",
        &[
            ("int32 a = 1;", "int32 a = 1; A b = 2;", BOTH),
            ("int32 a = 1;", "int32 b = 1;", BOTH),
            ("int32 a = 1;", "int32 a = 2;", BOTH),
            ("int32 a = 1;", "reserved 1; reserved 'a';", BOTH),
            ("enum F { X = 0; } F f = 1;", "enum F { X = 0; Y = 1; } F f = 1;", BOTH),
            ("enum F { X = 0; } F f = 1;", "enum F { Y = 0; } F f = 1;", BOTH),
        ],
    );
    let service = "syntax = 'proto3'; message M {} service S { rpc Get (M) returns (M); }";
    assert_eq!(verdict("syntax = 'proto3'; message M {}", service), BOTH);
}

#[test]
fn types_can_change_within_their_group() {
    let groups: &[&[&str]] = &[
        &["int32", "int64", "uint32", "uint64", "bool", "E"],
        &["sint32", "sint64"],
        &["fixed32", "sfixed32"],
        &["fixed64", "sfixed64"],
        &["string", "bytes"],
        &["float"],
        &["double"],
        &["A"],
        &["map<string, int32>"],
        &["map<string, string>"],
    ];
    for (at, group) in groups.iter().enumerate() {
        for (other_at, other) in groups.iter().enumerate() {
            let (old, new) = (format!("{} x = 1;", group[0]), format!("{} x = 1;", other[other.len() - 1]));
            check("proto3", &[(&old, &new, if at == other_at { BOTH } else { NONE })]);
        }
    }
}

#[test]
fn labels_matter_for_numbers_if_they_are_written() {
    check(
        "proto3",
        &[
            ("string a = 1;", "repeated string a = 1;", BOTH),
            ("optional bytes a = 1;", "repeated bytes a = 1;", BOTH),
            ("int32 a = 1;", "repeated int32 a = 1;", BOTH),
            ("optional int32 a = 1;", "repeated int32 a = 1;", NONE),
        ],
    );
    check(
        "proto2",
        &[
            ("optional int32 a = 1;", "repeated int32 a = 1;", NONE),
            ("optional string a = 1;", "repeated string a = 1;", BOTH),
            ("optional string a = 1;", "required string a = 1;", BOTH),
            ("optional int32 a = 1;", "required int32 a = 1;", NONE),
            ("", "required int32 a = 1;", NONE),
            ("", "required string a = 1;", NONE),
        ],
    );
}

#[test]
fn messages_are_compared_by_name() {
    check(
        "proto3",
        &[
            ("", "message N {}", BACKWARD),
            ("A a = 1;", "B a = 1;", NONE),
            ("message N { int32 a = 1; } N a = 1;", "message N { string a = 1; } N a = 1;", NONE),
            ("message N { M m = 1; } N n = 1;", "message N { M m = 1; N n = 2; } N n = 1;", BOTH),
        ],
    );
    assert_eq!(verdict("message M {}", "message L {} message M {}"), BACKWARD);
    assert_eq!(verdict("message M {}", "message L {}"), NONE);
    assert_eq!(verdict("package a; message M {}", "package b; message M {}"), NONE);
}

#[test]
fn a_oneof_must_not_exclude_what_was_possible() {
    check(
        "proto3",
        &[
            ("int32 a = 1;", "oneof o { int32 a = 1; }", BOTH),
            ("int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", BACKWARD),
            ("", "oneof o { int32 a = 1; }", BOTH),
            ("int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", FORWARD),
            ("oneof o { int32 a = 1; } int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", FORWARD),
            ("oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }", FORWARD),
            ("oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; } int32 b = 2;", BACKWARD),
            ("oneof o { int32 a = 1; }", "oneof o { string a = 1; }", NONE),
        ],
    );
}

#[test]
fn differences_have_the_names_and_sentences_of_confluent() {
    let old = parse(
        "syntax = 'proto3'; message M { message N { int32 a = 1; } oneof o { int32 b = 2; int32 c = 3; } } message L {}",
    );
    let new = parse("syntax = 'proto3'; message M { message N { string a = 1; } oneof o { int32 b = 2; } }");
    let found: Vec<_> =
        new.differences(&old, New).into_iter().map(|found| (found.kind, found.description)).collect();
    let wanted = [
        (
            "ONEOF_FIELD_REMOVED",
            "The new schema is missing a oneof field at path '#/M/o/3' in the old schema",
        ),
        (
            "FIELD_SCALAR_KIND_CHANGED",
            "The kind of a SCALAR field at path '#/M/N/1' in the new schema does not match its kind in the old schema",
        ),
        ("MESSAGE_REMOVED", "The new schema is missing a MESSAGE type at path '#/L' in the old schema"),
    ];
    assert_eq!(found, wanted.map(|(kind, description)| (kind, description.to_owned())));
    let moved = parse("package q; message M {}").differences(&parse("package p; message M {}"), Old);
    assert_eq!(moved[0].kind, "PACKAGE_CHANGED");
    assert_eq!(
        moved[0].description,
        "The package at '#/' in the old schema does not match the package in the new schema"
    );
}

#[test]
fn changes_in_references_count() {
    let text =
        "syntax = 'proto3'; import 'r.proto'; message M { r.Ref ref = 1; map<string, r.Ref> refs = 2; }";
    let reference =
        |body: &str| format!("syntax = 'proto3'; package r; message Ref {{ Ref next = 1; {body} }}");
    let [old, same, new] = ["int32 a = 2;", "int64 a = 2; int32 b = 3;", "string a = 2;"]
        .map(|body| with_references(text, &[("r.proto", &reference(body))]));
    assert_eq!(same.differences(&old, New), []);
    let found: Vec<_> = new.differences(&old, New).into_iter().map(|found| found.description).collect();
    let changed = |path: &str| {
        format!(
            "The type of a MESSAGE field at path '{path}' in the new schema does not match its type in the old schema"
        )
    };
    let inner = "The kind of a SCALAR field at path '#/Ref/2' in the new schema does not match its kind in the old schema";
    assert_eq!(found, [inner.to_owned(), changed("#/M/1"), changed("#/M/2")]);
}

#[test]
fn texts_of_clients_are_compatible_with_written_ones() {
    let written = parse(
        "syntax = 'proto3'; package p; message M { map<string, N> ns = 1; message N { int32 a = 1; } }",
    );
    let sent = parse(&written.serialized());
    assert_ne!(sent.canonical(), written.canonical());
    assert_eq!(sent.differences(&written, New), []);
    assert_eq!(written.differences(&sent, New), []);
}
