//! What only the normalized text needs: which logical types are valid, and defaults in the form of their type.

use serde_json::{Map, Value};

use super::tree::{Fixed, Primitive, Shape, Tree, TypeId};

/// The properties that make up the logical type, if it is one that Avro knows and that fits the type.
pub(super) fn attributes(shape: &Shape, properties: &[(&String, &Value)]) -> &'static [&'static str] {
    let find = |name: &str| properties.iter().find(|(key, _)| *key == name).map(|(_, value)| *value);
    let integer = |name: &str| find(name).and_then(Value::as_i64);
    let Some(name) = find("logicalType").and_then(Value::as_str) else { return &[] };
    let primitive = |wanted: Primitive| matches!(shape, Shape::Primitive(primitive) if *primitive == wanted);
    let size = if let Shape::Fixed(Fixed { size, .. }) = shape { Some(*size) } else { None };
    let valid = match name {
        "decimal" => {
            let scale = if find("scale").is_some() { integer("scale") } else { Some(0) };
            let digits =
                if primitive(Primitive::Bytes) { Some(i64::from(i32::MAX)) } else { size.map(digits_of) };
            let precision = integer("precision").filter(|precision| *precision > 0);
            precision.zip(scale).zip(digits).is_some_and(|((precision, scale), digits)| {
                precision <= digits && (0..=precision).contains(&scale)
            })
        }
        "big-decimal" => primitive(Primitive::Bytes),
        "duration" => size == Some(12),
        "uuid" => primitive(Primitive::String) || size == Some(16),
        "date" | "time-millis" => primitive(Primitive::Int),
        "time-micros"
        | "timestamp-millis"
        | "timestamp-micros"
        | "timestamp-nanos"
        | "local-timestamp-millis"
        | "local-timestamp-micros"
        | "local-timestamp-nanos" => primitive(Primitive::Long),
        _ => false,
    };
    match (valid, name, integer("scale").unwrap_or_default()) {
        (false, ..) => &[],
        (true, "decimal", 0) => &["logicalType", "precision"],
        (true, "decimal", _) => &["logicalType", "precision", "scale"],
        (true, ..) => &["logicalType"],
    }
}

/// How many decimal digits fit into a signed number of `size` bytes.
#[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "sizes are below 2³¹")]
fn digits_of(size: usize) -> i64 {
    (std::f64::consts::LOG10_2 * (8.0 * size as f64 - 1.0)).floor() as i64
}

/// The default with numbers as the type demands: `1` for a `double` becomes `1.0`. Values of unions belong to the
/// first branch.
pub(super) fn plain_default(tree: &Tree, id: TypeId, value: &Value) -> Value {
    match (tree.shape(id), value) {
        (Shape::Primitive(Primitive::Double), Value::Number(number)) => {
            number.as_f64().map_or_else(|| value.clone(), Value::from)
        }
        (Shape::Primitive(Primitive::Float), Value::Number(number)) => {
            number.as_f64().map_or_else(|| value.clone(), |number| Value::from(widened(narrowed(number))))
        }
        (Shape::Union(union), _) => match union.branches.first() {
            Some(first) => plain_default(tree, *first, value),
            None => value.clone(),
        },
        (Shape::Array(items), Value::Array(values)) => {
            values.iter().map(|value| plain_default(tree, *items, value)).collect()
        }
        (Shape::Map(values), Value::Object(object)) => {
            let entries =
                object.iter().map(|(key, value)| (key.clone(), plain_default(tree, *values, value)));
            Value::Object(entries.collect::<Map<_, _>>())
        }
        (Shape::Record(record), Value::Object(object)) => {
            let entries = object.iter().map(|(key, value)| {
                let field = record.positions.get(key).map(|position| &record.fields[*position]);
                (
                    key.clone(),
                    field.map_or_else(|| value.clone(), |field| plain_default(tree, field.kind, value)),
                )
            });
            Value::Object(entries.collect::<Map<_, _>>())
        }
        _ => value.clone(),
    }
}

/// The `double` that is written with the same digits, so that 0.1 stays 0.1.
pub(super) fn widened(number: f32) -> f64 {
    number.to_string().parse().unwrap_or_else(|_| f64::from(number))
}

#[expect(clippy::cast_possible_truncation, reason = "rounding to the nearest `float` is what is wanted")]
pub(super) fn narrowed(number: f64) -> f32 {
    number as f32
}
