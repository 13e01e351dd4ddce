//! The Avro schema with which a job writes its rows.

use crate::{Error, Result, types};
use arrow::datatypes::{DataType, FieldRef, TimeUnit};
use serde_json::{Value, json};

/// The schema of some columns. Nested values may always be null.
///
/// # Errors
/// If Avro does not allow the name of a column, or lacks its type.
pub fn avro_schema(fields: &[FieldRef]) -> Result<String> {
    Ok(record(fields, "ottla.sql")?.to_string())
}

/// The name of the type that values of a column have, unless that is a record.
#[expect(clippy::wildcard_enum_match_arm, reason = "tables have no other types")]
const fn avro_type(data_type: &DataType) -> Option<&'static str> {
    Some(match data_type {
        DataType::Struct(_) => return None,
        DataType::Boolean => "boolean",
        DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Date32 => "int",
        DataType::Int64 | DataType::Timestamp(..) => "long",
        DataType::Float32 => "float",
        DataType::Float64 => "double",
        DataType::Binary | DataType::Decimal128(..) => "bytes",
        DataType::List(_) => "array",
        DataType::Map(..) => "map",
        _ => "string",
    })
}

/// Each record needs a name of its own, which has to stay when fields are added: its namespace has the path to it.
fn record(fields: &[FieldRef], namespace: &str) -> Result<Value> {
    let name = format!("{namespace}.Row");
    let field = |field: &FieldRef| {
        let name = field.name();
        let is_valid = name.starts_with(|c: char| !c.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            && name != "null";
        if !is_valid {
            return Err(Error::new(format!("`{name}` is not a valid name in Avro: rename it with AS")));
        }
        let union = nullable(field.data_type(), &format!("{namespace}.{name}"))?;
        Ok(if field.is_nullable() {
            json!({ "name": name, "type": union, "default": null })
        } else {
            json!({ "name": name, "type": union[1] })
        })
    };
    Ok(
        json!({ "type": "record", "name": name, "fields": fields.iter().map(field).collect::<Result<Vec<_>>>()? }),
    )
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are primitive types")]
fn nullable(data_type: &DataType, namespace: &str) -> Result<Value> {
    let base = avro_type(data_type);
    let own = match (data_type, types::map_value(data_type)) {
        (_, Some(value)) => json!({ "type": base, "values": nullable(value, namespace)? }),
        (own, None) => match own {
            DataType::Struct(fields) => record(fields, namespace)?,
            DataType::List(element) => {
                json!({ "type": base, "items": nullable(element.data_type(), namespace)? })
            }
            DataType::Time32(_) => json!({ "type": "int", "logicalType": "time-millis" }),
            DataType::Time64(_) | DataType::Timestamp(TimeUnit::Nanosecond, _) => {
                return Err(Error::new(format!(
                    "Avro cannot have {}: use a lower precision",
                    types::name(own)
                )));
            }
            DataType::Date32 => json!({ "type": base, "logicalType": "date" }),
            DataType::Timestamp(TimeUnit::Microsecond, _) => {
                json!({ "type": base, "logicalType": "timestamp-micros" })
            }
            DataType::Timestamp(..) => json!({ "type": base, "logicalType": "timestamp-millis" }),
            DataType::Decimal128(precision, scale) => {
                json!({ "type": base, "logicalType": "decimal", "precision": precision, "scale": scale })
            }
            _ => json!(base),
        },
    };
    Ok(json!(["null", own]))
}
