//! How a schema differs from the columns that are read or written with it.

use crate::format::infer;
use arrow::datatypes::{DataType, TimeUnit};
use sql::types;

/// The first column that a schema lacks, or has with a wider type. `previous` is the type in the preceding schema.
pub(super) fn difference(
    name: &str,
    [column, written]: [&DataType; 2],
    previous: Option<&DataType>,
    is_inferred: bool,
) -> Option<String> {
    match (column, written) {
        (DataType::Struct(columns), DataType::Struct(fields)) => {
            columns.iter().find_map(|column| match fields.find(column.name()) {
                Some((_, field)) => {
                    let previous = previous.and_then(|of| part(of, column.name()));
                    difference(column.name(), [column.data_type(), field.data_type()], previous, is_inferred)
                }
                // A column of the primary key may be in the record's key.
                None => column.is_nullable().then(|| format!("the column `{}` has gone", column.name())),
            })
        }
        (DataType::List(column), DataType::List(field))
        | (DataType::Map(column, _), DataType::Map(field, _)) => {
            let previous = previous.and_then(|of| part(of, ""));
            difference(name, [column.data_type(), field.data_type()], previous, is_inferred)
        }
        // A number gets the count of the schema's unit.
        (_, DataType::Timestamp(..)) if column.is_numeric() => {
            let previous = previous.filter(|old| matches!((old, written), (DataType::Timestamp(old, _), DataType::Timestamp(new, _)) if old != new))?;
            Some(format!(
                "`{name}` counts in the unit of {}, and no longer of {}",
                types::name(written),
                types::name(previous)
            ))
        }
        _ => (rounds(column, written) || (is_inferred && infer::merge(column, written) != *column)).then(
            || format!("`{name}` is {}, and its column is {}", types::name(written), types::name(column)),
        ),
    }
}

/// The type of a field, or that of the items.
fn part<'a>(of: &'a DataType, name: &str) -> Option<&'a DataType> {
    if let DataType::List(item) | DataType::Map(item, _) = of {
        return Some(item.data_type());
    }
    let DataType::Struct(fields) = of else { return None };
    fields.find(name).map(|(_, field)| field.data_type())
}

/// Whether a column keeps fewer digits of a fraction. A value that is too large for it is an error in any case.
fn rounds(column: &DataType, written: &DataType) -> bool {
    match (column, written) {
        (DataType::Decimal128(_, own), DataType::Decimal128(_, scale)) => own < scale,
        // A schema has no unit coarser than milliseconds, so those are what TIMESTAMP(0) is written as.
        (DataType::Timestamp(own, _), DataType::Timestamp(unit, _)) => {
            *own.max(&TimeUnit::Millisecond) < *unit
        }
        (DataType::Float32, DataType::Float64) => true,
        _ => false,
    }
}

/// The first column whose time a schema would take in another unit.
pub(super) fn other_unit(name: &str, [column, schema]: [&DataType; 2]) -> Option<String> {
    let is_micros = |unit: &TimeUnit| *unit == TimeUnit::Microsecond;
    let differs = match (column, schema) {
        (DataType::Struct(columns), _) => {
            return columns
                .iter()
                .find_map(|own| other_unit(own.name(), [own.data_type(), part(schema, own.name())?]));
        }
        (DataType::List(own) | DataType::Map(own, _), _) => {
            return other_unit(name, [own.data_type(), part(schema, "")?]);
        }
        (DataType::Timestamp(own, _), DataType::Timestamp(unit, _)) => is_micros(own) != is_micros(unit),
        (DataType::Timestamp(..), DataType::Date32) | (DataType::Date32, DataType::Timestamp(..)) => true,
        (DataType::Time32(_), _) => *schema != DataType::Int32,
        _ => false,
    };
    differs.then(|| format!("`{name}` is {}, and {} in the schema", types::name(column), types::name(schema)))
}
