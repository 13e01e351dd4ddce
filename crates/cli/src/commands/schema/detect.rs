//! Recognises the format of a schema file.

use super::Format;
use serde_json::Value;
use std::path::Path;

/// The extensions `.avsc` and `.proto` decide. Otherwise the content does, because Avro schemas are often named `.json`.
pub(super) fn format(file: &Path, text: &str) -> Format {
    match file.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
        Some("avsc") => Format::Avro,
        Some("proto") => Format::Protobuf,
        Some("json") => by_content(text).unwrap_or(Format::Json),
        Some(_) | None => by_content(text).unwrap_or(Format::Avro),
    }
}

/// `None` for a text that is valid in two formats, such as `{"type":"string"}`, or in none.
fn by_content(text: &str) -> Option<Format> {
    if let Ok(schema) = serde_json::from_str(text) {
        return of_json(&schema);
    }
    let mut first_words = text.lines().filter_map(|line| line.trim_start().split([' ', '=']).next());
    first_words.any(|word| ["syntax", "edition", "message"].contains(&word)).then_some(Format::Protobuf)
}

fn of_json(schema: &Value) -> Option<Format> {
    let has = |key: &&str| schema.get(key).is_some();
    match schema["type"].as_str() {
        Some("record" | "enum" | "fixed" | "map" | "int" | "long" | "float" | "double" | "bytes") => {
            Some(Format::Avro)
        }
        Some("object" | "integer" | "number") => Some(Format::Json),
        _ if ["$schema", "$ref", "properties", "oneOf", "anyOf", "allOf"].iter().any(has) => {
            Some(Format::Json)
        }
        // A list of items is a union in Avro and a tuple in JSON Schema.
        Some("array") => schema.get("items").filter(|items| !items.is_array()).and_then(of_json),
        _ => (schema.is_array() || schema.is_string()).then_some(Format::Avro),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_decides_where_the_name_does_not() {
        for (name, text, expected) in [
            ("a.json", r#"{"type":"record"}"#, Format::Avro),
            ("a.json", r#"{"type":"array","items":"int"}"#, Format::Avro),
            ("a.JSON", r#"{"type":"string"}"#, Format::Json),
            ("-", r#"{"type":"string"}"#, Format::Avro),
            ("-", r#"{"type":"object"}"#, Format::Json),
            ("-", "// Orders\nsyntax='proto3';", Format::Protobuf),
            ("A.PROTO", "", Format::Protobuf),
        ] {
            assert_eq!(format(Path::new(name), text), expected, "{name}: {text}");
        }
    }
}
