//! Whether the defaults of fields fit their types.

use serde_json::Value;

use super::parse::shown;
use super::tree::{Primitive, Record, Shape, Tree, TypeId};
use crate::schema::SchemaError;

/// Defaults of `float` and `double` that JSON has no number for.
pub(super) const NOT_FINITE: [&str; 3] = ["NaN", "Infinity", "-Infinity"];

/// A value of nested unions can be compared with very many combinations of types. Real schemas need a few thousand
/// steps.
const STEPS_MAX: usize = 1 << 22;

/// Checks the defaults of the fields of `records`.
pub(super) fn check(tree: &Tree, records: &[TypeId]) -> Result<(), SchemaError> {
    let mut steps = 0;
    let records = records
        .iter()
        .filter_map(|id| if let Shape::Record(record) = tree.shape(*id) { Some(record) } else { None });
    for (record, field) in records.flat_map(|record| record.fields.iter().map(move |field| (record, field))) {
        let Some(default) = &field.default else { continue };
        if !fits(tree, field.kind, default, &mut steps) {
            return Err(SchemaError::new(format!(
                "{}.{}: the default {} does not fit the type {}",
                record.named.name.full(),
                field.name,
                shown(default),
                tree.described(field.kind),
            )));
        }
        if steps > STEPS_MAX {
            return Err(SchemaError::new("the defaults are too complex to be checked"));
        }
    }
    Ok(())
}

/// Avro checks neither the symbols of enums nor the length of fixed types. A union accepts what one of its types does.
fn fits(tree: &Tree, id: TypeId, value: &Value, steps: &mut usize) -> bool {
    *steps += 1;
    if *steps > STEPS_MAX {
        return true;
    }
    match tree.shape(id) {
        Shape::Primitive(primitive) => fits_primitive(*primitive, value),
        Shape::Fixed(_) | Shape::Enum(_) => value.is_string(),
        Shape::Array(items) => {
            value.as_array().is_some_and(|values| values.iter().all(|value| fits(tree, *items, value, steps)))
        }
        Shape::Map(values) => value
            .as_object()
            .is_some_and(|object| object.values().all(|value| fits(tree, *values, value, steps))),
        Shape::Union(union) => union.branches.iter().any(|branch| fits(tree, *branch, value, steps)),
        Shape::Record(record) => fits_record(tree, record, value, steps),
    }
}

fn fits_record(tree: &Tree, record: &Record, value: &Value, steps: &mut usize) -> bool {
    let Some(object) = value.as_object() else { return false };
    *steps += record.fields.len();
    record.fields.iter().all(|field| match object.get(&field.name) {
        Some(value) => fits(tree, field.kind, value, steps),
        // The default of that field is checked by itself.
        None => field.default.is_some(),
    })
}

fn fits_primitive(primitive: Primitive, value: &Value) -> bool {
    match primitive {
        Primitive::Null => value.is_null(),
        Primitive::Boolean => value.is_boolean(),
        Primitive::Int => value.as_i64().is_some_and(|number| i32::try_from(number).is_ok()),
        Primitive::Long => value.is_i64(),
        Primitive::Float | Primitive::Double => {
            value.is_number() || value.as_str().is_some_and(|text| NOT_FINITE.contains(&text))
        }
        Primitive::Bytes | Primitive::String => value.is_string(),
    }
}
