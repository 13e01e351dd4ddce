//! What is a schema, how it is stored, and what it refers to.

use super::*;

fn reference(name: &str, text: &str) -> Referenced {
    Referenced { name: name.to_owned(), text: text.to_owned() }
}

#[test]
fn schemas_are_stored_compactly_with_their_order_of_keys() {
    let text = "{\n  \"type\": \"object\",\n  \"title\": \"\\u00c4\",\n  \"properties\": {\"b\": {\"maximum\": 1e3}, \"a\": true}\n}";
    let schema = schema(text);
    assert_eq!(
        schema.canonical(),
        r#"{"type":"object","title":"Ä","properties":{"b":{"maximum":1E+3},"a":true}}"#
    );
    assert_eq!(
        schema.normalized(),
        r#"{"properties":{"a":true,"b":{"maximum":1E+3}},"title":"Ä","type":"object"}"#
    );
    let again = super::schema(&schema.canonical());
    assert_eq!((again.canonical(), again.normalized()), (schema.canonical(), schema.normalized()));
    assert_eq!(super::schema(" true ").canonical(), "true");
}

#[test]
fn errors_of_syntax_have_a_position() {
    let error = Schema::parse("{\n  \"type\": \"string\",\n}", &[], true).unwrap_err();
    assert_eq!(error.position, Some((3, 1)));
    assert_eq!(error.to_string(), "line 3, column 1: trailing comma");
    assert!(Schema::parse("", &[], false).is_err());
    assert!(Schema::parse("5", &[], false).is_err());
}

#[test]
fn invalid_schemas_are_refused_with_the_place() {
    let cases = [
        (r#"{"type":"nonsense"}"#, "#: \"type\": \"nonsense\" is not a type"),
        (r#"{"properties":5}"#, "#: \"properties\" has to be an object"),
        (r#"{"properties":{"a":5}}"#, "#/properties/a: a schema has to be an object or a boolean"),
        (r#"{"items":{"minLength":"3"}}"#, "#/items: \"minLength\" has to be an integer"),
        (r#"{"definitions":{"a":{"type":7}}}"#, "#/definitions/a: \"type\": 7 is not a type"),
        (r#"{"allOf":{}}"#, "#: \"allOf\" has to be a list"),
        (r#"{"required":[1]}"#, "#: \"required\" has to be a list of names"),
        (r#"{"required":true}"#, "#: \"required\" has to be a list"),
        (r#"{"enum":"a"}"#, "#: \"enum\" has to be a list"),
        (r#"{"multipleOf":0}"#, "#: \"multipleOf\" must not be 0"),
        (r#"{"minimum":0,"exclusiveMinimum":true}"#, "#: \"exclusiveMinimum\" has to be a number"),
        (r#"{"title":1}"#, "#: \"title\" has to be a string"),
        (r##"{"$ref":"#/definitions/a"}"##, "\"#/definitions/a\" leads to a place that does not exist"),
        (r##"{"$ref":"#"}"##, "#: the schema refers to itself without end"),
        (r##"{"properties":{"a":{"allOf":[{"$ref":"#/properties/a"}]}}}"##, "refers to itself without end"),
        (r#"{"pattern":"[a-"}"#, "the pattern \"[a-\" is not valid"),
    ];
    for (text, expected) in cases {
        let error = Schema::parse(text, &[], true).unwrap_err();
        assert!(error.message.contains(expected), "{text}: {error}");
        // One that is stored already can be loaded, but not used.
        let stored = Schema::parse(text, &[], false).unwrap();
        let differences = stored.differences(&schema("true"), Reader::New, Policy::Strict);
        let unused = text.contains("definitions\":{");
        assert_eq!(stored.validate(b"{\"a\":1}").is_ok(), unused, "{text}");
        assert_eq!(differences.is_empty(), unused, "{text}");
    }
}

#[test]
fn the_draft_decides_about_keywords() {
    let limited = |draft: &str, rest: &str| schema(&format!("{{\"$schema\":\"{draft}\",{rest}}}"));
    let old = limited("http://json-schema.org/draft-04/schema#", r#""minimum":5,"exclusiveMinimum":true"#);
    assert!(old.validate(b"5").is_err() && old.validate(b"6").is_ok());
    let cases = [
        ("http://json-schema.org/draft-04/schema#", r#""const":1"#, true),
        ("http://json-schema.org/draft-06/schema#", r#""const":1"#, false),
        ("http://json-schema.org/draft-06/schema#", r#""if":true,"then":false"#, true),
        ("http://json-schema.org/draft-07/schema#", r#""if":true,"then":false"#, false),
        (
            "http://json-schema.org/draft-07/schema#",
            r#""$ref":"http://json-schema.org/draft-07/schema#","type":"null""#,
            false,
        ),
        ("https://json-schema.org/draft/2019-09/schema", r#""prefixItems":[false]"#, true),
        ("https://json-schema.org/draft/2020-12/schema", r#""maxProperties":1"#, true),
    ];
    for (draft, rest, accepted) in cases {
        assert_eq!(limited(draft, rest).validate(b"2").is_ok(), accepted, "{draft} {rest}");
    }
}

#[test]
fn references_are_found_by_name_and_inside_the_schema() {
    let references = [
        reference("money.json", r#"{"type":"number","minimum":0}"#),
        reference("http://example.org/order.json", r#"{"properties":{"price":{"$ref":"money.json"}}}"#),
        reference("parts.json", r##"{"definitions":{"name":{"$id":"#name","type":"string"}}}"##),
        reference("unused", "true"),
    ];
    let accepts = |text: &str, data: &str| {
        let schema = Schema::parse(text, &references, true).unwrap_or_else(|error| panic!("{text}: {error}"));
        schema.validate(data.as_bytes()).is_ok()
    };
    let cases = [
        (r#"{"$ref":"money.json"}"#, "-1"),
        (r#"{"$ref":"./money.json"}"#, "-1"),
        (r#"{"$id":"http://example.org/a/b.json","$ref":"money.json"}"#, "-1"),
        (r#"{"$id":"http://example.org/a/b.json","items":{"$ref":"money.json"}}"#, "[-1]"),
        (r#"{"$ref":"http://example.org/order.json"}"#, r#"{"price":-1}"#),
        (r##"{"$ref":"parts.json#/definitions/name"}"##, "1"),
        (r##"{"$ref":"parts.json#/$defs/name"}"##, "1"),
        (r##"{"$ref":"parts.json#name"}"##, "1"),
        (r##"{"items":{"$ref":"#/definitions/a~1b%20c"},"definitions":{"a/b c":{"type":"null"}}}"##, "[1]"),
        (r##"{"items":{"$ref":"item"},"definitions":{"a":{"$id":"item","type":"null"}}}"##, "[1]"),
        (
            r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","items":{"$ref":"#a"},"$defs":{"b":{"$anchor":"a","type":"null"}}}"##,
            "[1]",
        ),
    ];
    for (text, invalid) in cases {
        assert!(!accepts(text, invalid), "{text}");
        assert!(
            accepts(text, "{}") || accepts(text, "[]") || accepts(text, "1") || accepts(text, "\"\""),
            "{text}"
        );
    }
}

#[test]
fn a_remote_reference_is_refused_and_not_fetched() {
    let error = Schema::parse(r#"{"items":{"$ref":"http://example.org/a.json"}}"#, &[], true).unwrap_err();
    assert!(error.message.contains("not among the references"), "{error}");
    let broken = reference("a.json", "{");
    let error = Schema::parse(r#"{"$ref":"a.json"}"#, &[broken], true).unwrap_err();
    assert!(error.message.contains("the referenced schema \"a.json\" is not JSON"), "{error}");
}

#[test]
fn hostile_schemas_are_refused_quickly() {
    let nested = |depth| format!("{}true{}", "{\"not\":".repeat(depth), "}".repeat(depth));
    assert!(Schema::parse(&nested(120), &[], true).is_ok());
    assert!(Schema::parse(&nested(200), &[], true).is_err());
    // A chain of references is as deep as nesting when records are checked.
    let chain = |keyword: &str, end: usize| {
        let link = |index: usize| match keyword {
            "items" => {
                format!("\"d{index}\":{{\"items\":{{\"$ref\":\"#/definitions/d{}\"}}}}", (index + 1) % end)
            }
            _ => format!("\"d{index}\":{{\"allOf\":[{{\"$ref\":\"#/definitions/d{}\"}}]}}", index + 1),
        };
        let links: Vec<_> = (0..end).map(link).collect();
        format!("{{\"definitions\":{{{},\"d{end}\":true}},\"$ref\":\"#/definitions/d0\"}}", links.join(","))
    };
    assert!(Schema::parse(&chain("allOf", 50), &[], true).is_ok());
    let error = Schema::parse(&chain("allOf", 3_000), &[], true).unwrap_err();
    assert!(error.message.contains("too many schemas apply to the same value"), "{error}");
    let long = schema(&chain("items", 3_000));
    assert!(long.validate("[[[[]]]]".as_bytes()).is_ok());
    assert_eq!(long.differences(&long, Reader::New, Policy::Strict), []);
}

#[test]
fn a_proposed_schema_fits_all_records() {
    let texts = [
        r#"{"id":1,"name":"a","tags":["x"],"address":{"city":"b","zip":null}}"#,
        r#"{"id":2,"name":"c","tags":[],"price":1,"address":{"city":"d","zip":"123","more":[{"a":1},{"b":2}]}}"#,
        r#"{"id":3,"name":null,"tags":[1],"price":1.5,"address":{"city":"e"}}"#,
    ];
    let records: Vec<Value> = texts.iter().map(|text| serde_json::from_str(text).unwrap()).collect();
    let text = infer(&records, "Order");
    let proposed = schema(&text);
    for text in texts {
        proposed.validate(text.as_bytes()).unwrap();
    }
    let expected = r#"{"$schema":"http://json-schema.org/draft-07/schema#","title":"Order","type":"object","properties":{
        "id":{"type":"integer"},"name":{"type":["string","null"]},
        "tags":{"type":"array","items":{"type":["string","integer"]}},
        "address":{"type":"object","properties":{"city":{"type":"string"},"zip":{"type":["string","null"]},
            "more":{"type":"array","items":{"type":"object","properties":{"a":{"type":"integer"},"b":{"type":"integer"}}}}},
            "required":["city"]},
        "price":{"type":"number"}},"required":["id","name","tags","address"]}"#;
    assert_eq!(proposed.canonical(), schema(expected).canonical());
    assert!(text.contains("\n  \"title\""));
    assert_eq!(schema(&infer(&[], "Empty")).validate(b"1"), Ok(()));
}
