//! What is no schema, and what is none for protoc.

use super::referenced;
use crate::protobuf::Schema;

fn refusal(text: &str) -> String {
    match Schema::parse(text, &[], true) {
        Ok(schema) => panic!("accepted: {}", schema.canonical()),
        Err(error) => error.to_string(),
    }
}

#[test]
fn errors_of_the_grammar_name_line_and_column() {
    for (text, wanted) in [
        (
            "message A {\n  int32 x 1;",
            "line 2, column 3: expected `required`, `optional` or `repeated`, found `int32`",
        ),
        ("syntax = 'proto3'; message A {\n  int32 x 1; }", "line 2, column 11: expected `=`, found `1`"),
        (
            "syntax = 'proto3'; message A { int32 x = 8.01; }",
            "line 1, column 42: expected a number, found `8.01`",
        ),
        ("syntax = 'proto4';", "line 1, column 10: unknown syntax `proto4`: use `proto2` or `proto3`"),
        ("message A {", "line 1, column 12: expected a word, but the text ends"),
        ("/* open", "line 1, column 1: this comment is not closed"),
        ("import 'a", "line 1, column 8: this string is not closed"),
        ("mesage A {}", "line 1, column 1: expected a declaration as `message` or `enum`, found `mesage`"),
        ("edition = '2023';", "line 1, column 1: editions are not supported: write `syntax = \"proto3\";`"),
        ("{\"type\": \"record\"}", "line 1, column 1: expected a word, found `{`"),
        ("AAAA", "the descriptor: 0 is not the tag of a field"),
    ] {
        assert_eq!(refusal(text), wanted);
    }
}

#[test]
fn new_schemas_must_be_what_protoc_accepts() {
    for (body, wanted) in [
        (
            "message A { Missing x = 1; }",
            "A.x has the type `Missing`, which neither this schema nor a reference defines",
        ),
        ("message A { int32 x = 1; int32 y = 1; }", "x and y in A have the same number 1"),
        ("message A { int32 x = 1; string x = 2; }", "`x` is defined twice in A"),
        ("message A {} enum A { Z = 0; }", "`A` is defined twice in this file"),
        ("enum A { Z = 0; } enum B { Z = 0; }", "`Z` is defined twice in this file"),
        (
            "message A { int32 x = 0; }",
            "A.x has the number 0; allowed are 1 to 536870911 without 19000 to 19999",
        ),
        (
            "message A { int32 x = 19000; }",
            "A.x has the number 19000; allowed are 1 to 536870911 without 19000 to 19999",
        ),
        ("message A { reserved 3 to 5; int32 x = 4; }", "the number 4 of x is reserved in A"),
        ("message A { reserved 'x'; int32 x = 4; }", "the name `x` is reserved in A"),
        ("message A { int32 x-y = 4; }", "`x-y` cannot be the name of a field: use letters, digits and `_`"),
        ("message A { map<double, int32> x = 4; }", "the keys of the map A.x cannot be of type double"),
        ("message A { oneof x {} }", "the oneof A.x has no field"),
        ("message A { int32 x = 1 [default = 3]; }", "A.x has a default, which proto3 does not support"),
        ("enum A { Y = 1; }", "the first value of A must be 0 in proto3"),
        ("enum A {}", "the enum A has no value"),
        ("enum A { X = 0; Y = 0; }", "X and Y in A have the same number 0"),
        (
            "message A {} service S { rpc X (A) returns (B); }",
            "`B`, which X uses, is defined neither in this schema nor in a reference",
        ),
    ] {
        assert_eq!(refusal(&format!("syntax = 'proto3'; {body}")), wanted);
    }
    let default = "message A { optional E e = 1 [default = C]; } enum E { B = 0; }";
    assert_eq!(refusal(default), "A.e of type E cannot have the default `C`");
}

#[test]
fn stored_schemas_are_not_checked_again() {
    let text = "syntax = 'proto3'; message A { Missing x = 1; int32 y = 2; int32 z = 2; }";
    let schema = Schema::parse(text, &[], false).expect("a stored schema");
    assert!(schema.canonical().contains("  Missing x = 1;\n"));
    assert!(schema.normalized().contains("  Missing x = 1;\n"));
    assert_eq!(schema.validate(&[0, 8, 1, 16, 1]), Ok(()));
}

#[test]
fn errors_in_references_name_them() {
    let references = referenced(&[("a/b.proto", "message {")]);
    let error = Schema::parse("message A {}", &references, true).expect_err("the reference is wrong");
    assert_eq!(error.to_string(), "line 1, column 9: reference a/b.proto: expected a word, found `{`");
}
