//! Flink's types as Arrow types, their names, and the type that two of them have in common.

pub mod syntax;

use arrow::datatypes::{DataType, Field, Fields, IntervalUnit, TimeUnit};
use std::sync::Arc;

/// The most digits of a DECIMAL.
pub const DIGITS_MAX: u8 = 38;
/// An interval of days, hours, minutes or seconds.
pub const DAY_TIME: DataType = DataType::Duration(TimeUnit::Millisecond);
/// An interval of years or months.
pub const YEAR_MONTH: DataType = DataType::Interval(IntervalUnit::YearMonth);

/// `TIME(0)`. Its values are whole seconds, in the unit of Avro's `time-millis`.
pub const TIME: DataType = DataType::Time32(TimeUnit::Millisecond);

/// The time zone of `TIMESTAMP_LTZ`.
pub const UTC: &str = "+00:00";

/// `TIMESTAMP`, or `TIMESTAMP_LTZ`, whose time zone is UTC.
#[must_use]
pub fn timestamp(unit: TimeUnit, is_ltz: bool) -> DataType {
    DataType::Timestamp(unit, is_ltz.then(|| UTC.into()))
}

/// `ARRAY<element>`.
#[must_use]
pub fn array(element: DataType) -> DataType {
    DataType::new_list(element, true)
}

/// `MAP<STRING, value>`.
#[must_use]
pub fn map(value: DataType) -> DataType {
    DataType::Map(Arc::new(Field::new("entries", DataType::Struct(map_entry(value)), false)), false)
}

pub(crate) fn map_entry(value: DataType) -> Fields {
    Fields::from(vec![Field::new("key", DataType::Utf8, false), Field::new("value", value, true)])
}

/// The element of an ARRAY, the key and the value of a MAP, or the fields of a ROW.
#[expect(clippy::wildcard_enum_match_arm, reason = "Flink has no other nested types")]
pub(crate) fn children(data_type: &DataType) -> Vec<&DataType> {
    match data_type {
        DataType::List(element) => vec![element.data_type()],
        DataType::Map(entries, _) => children(entries.data_type()),
        DataType::Struct(fields) => fields.iter().map(|field| field.data_type()).collect(),
        _ => Vec::new(),
    }
}

/// Whether it is `TIMESTAMP_LTZ`, or contains it.
#[must_use]
pub fn has_instant(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(_, Some(_))) || children(data_type).into_iter().any(has_instant)
}

/// The type of the values of a `MAP`.
#[must_use]
pub fn map_value(data_type: &DataType) -> Option<&DataType> {
    let DataType::Map(entries, _) = data_type else { return None };
    let DataType::Struct(entry) = entries.data_type() else { return None };
    Some(entry[1].data_type())
}

/// The digits of a timestamp's fraction of a second.
#[must_use]
pub const fn fraction_digits(unit: TimeUnit) -> u32 {
    match unit {
        TimeUnit::Second => 0,
        TimeUnit::Millisecond => 3,
        TimeUnit::Microsecond => 6,
        TimeUnit::Nanosecond => 9,
    }
}

/// The types without parameters, by their usual name first.
pub(crate) const PLAIN: [(&str, DataType); 11] = [
    ("BOOLEAN", DataType::Boolean),
    ("TINYINT", DataType::Int8),
    ("SMALLINT", DataType::Int16),
    ("INT", DataType::Int32),
    ("INTEGER", DataType::Int32),
    ("BIGINT", DataType::Int64),
    ("FLOAT", DataType::Float32),
    ("DOUBLE", DataType::Float64),
    ("STRING", DataType::Utf8),
    ("BYTES", DataType::Binary),
    ("DATE", DataType::Date32),
];

/// A type as SQL writes it.
#[must_use]
pub fn name(data_type: &DataType) -> String {
    if let Some((name, _)) = PLAIN.iter().find(|(_, plain)| plain == data_type) {
        (*name).to_owned()
    } else if let DataType::Decimal128(precision, scale) = data_type {
        format!("DECIMAL({precision}, {scale})")
    } else if let DataType::Timestamp(unit, zone) = data_type {
        format!("TIMESTAMP{}({})", if zone.is_some() { "_LTZ" } else { "" }, fraction_digits(*unit))
    } else if let DataType::List(element) = data_type {
        format!("ARRAY<{}>", name(element.data_type()))
    } else if let Some(value) = map_value(data_type) {
        format!("MAP<STRING, {}>", name(value))
    } else if let DataType::Struct(fields) = data_type {
        let field = |field: &Arc<Field>| format!("{} {}", quote(field.name()), name(field.data_type()));
        format!("ROW<{}>", fields.iter().map(field).collect::<Vec<_>>().join(", "))
    } else if *data_type == TIME {
        "TIME(0)".to_owned()
    } else if is_interval(data_type) {
        "INTERVAL".to_owned()
    } else {
        data_type.to_string().to_uppercase()
    }
}

/// [`DAY_TIME`] and [`YEAR_MONTH`].
pub fn is_interval(data_type: &DataType) -> bool {
    [DAY_TIME, YEAR_MONTH].contains(data_type)
}

/// DATE and the timestamps.
pub const fn is_time(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Date32 | DataType::Timestamp(..))
}

/// The precision and the scale of an exact number.
pub fn digits(data_type: &DataType) -> Option<(i32, i32)> {
    if let DataType::Decimal128(precision, scale) = data_type {
        return Some(((*precision).into(), (*scale).into()));
    }
    let integers = [(DataType::Int8, 3), (DataType::Int16, 5), (DataType::Int32, 10), (DataType::Int64, 19)];
    integers.into_iter().find(|(integer, _)| integer == data_type).map(|(_, precision)| (precision, 0))
}

/// A DECIMAL with at most [`DIGITS_MAX`] digits.
pub fn decimal(precision: i32, scale: i32) -> DataType {
    let precision = u8::try_from(precision.max(1)).unwrap_or(u8::MAX).min(DIGITS_MAX);
    DataType::Decimal128(precision, i8::try_from(scale).unwrap_or(i8::MAX).min(precision.cast_signed()))
}

/// The type in which Flink combines values of both. For FLOAT and DOUBLE that is FLOAT. Fields of rows
/// are matched by position, and keep their names in `a`.
#[must_use]
pub fn common(a: &DataType, b: &DataType) -> Option<DataType> {
    match (a, b) {
        _ if a == b => Some(a.clone()),
        (DataType::Null, other) | (other, DataType::Null) => Some(other.clone()),
        (DataType::Float32, other) | (other, DataType::Float32)
            if other.is_integer() || other.is_floating() =>
        {
            Some(DataType::Float32)
        }
        _ if a.is_numeric() && b.is_numeric() && (a.is_floating() || b.is_floating()) => {
            Some(DataType::Float64)
        }
        _ if a.is_integer() && b.is_integer() => Some(if digits(a) > digits(b) { a } else { b }.clone()),
        (DataType::List(a), DataType::List(b)) => common(a.data_type(), b.data_type()).map(array),
        (DataType::Map(..), DataType::Map(..)) => common(map_value(a)?, map_value(b)?).map(map),
        (DataType::Struct(a), DataType::Struct(b)) if a.len() == b.len() => {
            let fields = a
                .iter()
                .zip(b)
                .map(|(a, b)| Some(Field::new(a.name(), common(a.data_type(), b.data_type())?, true)));
            fields.collect::<Option<_>>().map(DataType::Struct)
        }
        (DataType::Date32, DataType::Timestamp(..)) => Some(b.clone()),
        (DataType::Timestamp(..), DataType::Date32) => Some(a.clone()),
        (DataType::Timestamp(unit_a, zone_a), DataType::Timestamp(unit_b, zone_b)) => {
            Some(timestamp(*unit_a.max(unit_b), zone_a.is_some() || zone_b.is_some()))
        }
        _ => {
            let ((precision_a, scale_a), (precision_b, scale_b)) = (digits(a)?, digits(b)?);
            let scale = scale_a.max(scale_b);
            Some(decimal((precision_a - scale_a).max(precision_b - scale_b) + scale, scale))
        }
    }
}

/// A name in backticks.
pub fn quote(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
