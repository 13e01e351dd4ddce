//! The Protobuf and JSON schemas with which a job writes its rows. Every field is optional.

use arrow::datatypes::{DataType, FieldRef};
use serde_json::{Value, json};
use sql::{Error, Result, types};

pub(super) fn json_schema(fields: &[FieldRef]) -> Value {
    let properties: Value =
        fields.iter().map(|field| (field.name().clone(), json_type(field.data_type()))).collect();
    // Only a closed object can gain properties compatibly.
    json!({ "type": "object", "properties": properties, "additionalProperties": false })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are text")]
fn json_type(data_type: &DataType) -> Value {
    let mut own = match data_type {
        DataType::Struct(fields) => json_schema(fields),
        DataType::List(element) => json!({ "type": "array", "items": json_type(element.data_type()) }),
        DataType::Map(..) => {
            json!({ "type": "object", "additionalProperties": types::map_value(data_type).map(json_type) })
        }
        DataType::Boolean => json!({ "type": "boolean" }),
        number if number.is_numeric() => {
            json!({ "type": if number.is_integer() { "integer" } else { "number" } })
        }
        _ => json!({ "type": "string" }),
    };
    own["type"] = json!([own["type"], "null"]);
    own
}

/// Fields are numbered by position, so a column can only be added at the end.
pub(super) fn protobuf(fields: &[FieldRef]) -> Result<String> {
    let message = message("Row", fields)?;
    let import =
        if message.contains(" google.") { "import \"google/protobuf/timestamp.proto\";\n" } else { "" };
    Ok(format!("syntax = \"proto3\";\npackage ottla.sql;\n{import}{message}"))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "Protobuf has no other types")]
fn message(name: &str, fields: &[FieldRef]) -> Result<String> {
    let mut text = format!("message {name} {{\n");
    for (number, field) in (1..).zip(fields) {
        let (name, nested) = (field.name(), format!("Row{number}"));
        if name.starts_with(|c: char| c.is_ascii_digit())
            || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        {
            return Err(Error::new(format!("`{name}` is not a valid name in Protobuf: rename it with AS")));
        }
        let (before, of, after) = match (field.data_type(), types::map_value(field.data_type())) {
            (_, Some(value)) => ("map<string,", value, ">"),
            (DataType::List(element), _) => ("repeated", element.data_type(), ""),
            (of, _) => ("optional", of, ""),
        };
        let own = match of {
            DataType::Struct(fields) => {
                text += &message(&nested, fields)?;
                &nested
            }
            DataType::Boolean => "bool",
            DataType::Int8 | DataType::Int16 | DataType::Int32 => "int32",
            DataType::Int64 => "int64",
            DataType::Float32 => "float",
            DataType::Float64 => "double",
            DataType::Binary => "bytes",
            DataType::Timestamp(..) => "google.protobuf.Timestamp",
            DataType::List(_) | DataType::Map(..) => {
                return Err(Error::new(format!(
                    "Protobuf cannot have `{name}`: put the inner ARRAY or MAP into a ROW"
                )));
            }
            _ => "string",
        };
        text += &format!("  {before} {own}{after} {name} = {number};\n");
    }
    Ok(text + "}\n")
}
