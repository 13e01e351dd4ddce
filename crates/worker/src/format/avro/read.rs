//! Decodes Avro values into columns, with Avro's promotions. Other conversions go through the text of a value.

use crate::format::columns::{self, Value};
use crate::format::interface::Context;
use arrow::array::{ArrayRef, BinaryArray, BooleanArray, Float64Array, Int32Array, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef};
use formats::avro::Datum;
use sql::{Result, types};
use std::borrow::Cow;
use std::sync::Arc;

pub(crate) fn rows(records: &[Datum<'_>], fields: &[FieldRef], cx: &Context<'_>) -> Result<Vec<ArrayRef>> {
    columns::members(&records.iter().map(present).collect::<Vec<_>>(), fields, cx)
}

fn present<'a>(datum: &'a Datum<'a>) -> Option<&'a Datum<'a>> {
    (!matches!(datum, Datum::Null)).then_some(datum)
}

impl<'a> Value<'a> for &'a Datum<'a> {
    type Name = &'a str;

    fn members(self) -> Option<impl Iterator<Item = (&'a str, Option<Self>)>> {
        let Datum::Members(members) = self else { return None };
        Some(members.iter().map(|(name, value)| (*name, present(value))))
    }

    fn items(self) -> Option<impl Iterator<Item = Option<Self>>> {
        let Datum::List(items) = self else { return None };
        Some(items.iter().map(present))
    }

    fn shown(self) -> Cow<'a, str> {
        self.to_json().into()
    }

    fn scalars(values: &[Option<Self>], _: &str, data_type: &DataType, cx: &Context<'_>) -> Result<ArrayRef> {
        match typed(values, data_type) {
            Some(array) => Ok(cast(&array, data_type)?),
            None => columns::parse(values.iter().map(|value| value.map(text)), data_type, cx),
        }
    }
}

/// `None` if a value needs a conversion.
#[expect(clippy::wildcard_enum_match_arm, reason = "all others go through their text")]
fn typed<'a>(values: &[Option<&'a Datum<'a>>], data_type: &DataType) -> Option<ArrayRef> {
    fn all<'a, T, A: FromIterator<Option<T>> + arrow::array::Array + 'static>(
        values: &[Option<&'a Datum<'a>>],
        read: impl Fn(&'a Datum<'a>) -> Option<T>,
    ) -> Option<ArrayRef> {
        let read = values
            .iter()
            .map(|value| value.map_or(Some(None), |value| read(value).map(Some)))
            .collect::<Option<Vec<_>>>()?;
        Some(Arc::new(A::from_iter(read)))
    }
    let rate = |unit| 10i64.pow(types::fraction_digits(unit));
    let scaled = |ticks: i64, from: i64, to: i64| {
        if to >= from { ticks.checked_mul(to / from) } else { Some(ticks.div_euclid(from / to)) }
    };
    match data_type {
        DataType::Boolean => all::<_, BooleanArray>(values, |value| {
            if let Datum::Boolean(value) = value { Some(*value) } else { None }
        }),
        DataType::Binary => all::<_, BinaryArray>(values, |value| match value {
            Datum::Bytes(bytes) => Some(*bytes),
            Datum::Text(text) => Some(text.as_bytes()),
            _ => None,
        }),
        DataType::Float32 | DataType::Float64 => all::<_, Float64Array>(values, |value| {
            match value {
                Datum::Double(number) => Some(*number),
                Datum::Float(number) => Some((*number).into()),
                Datum::Long(number) => number.to_string().parse().ok(),
                _ => None,
            }
            // Rows are compared by their bits.
            .map(|number: f64| if number.is_nan() { f64::NAN } else { number })
        }),
        DataType::Date32 | DataType::Time32(_) => all::<_, Int32Array>(values, |value| {
            match (value, data_type) {
                (Datum::Long(millis), DataType::Time32(unit)) => scaled(*millis, 1_000, rate(*unit)),
                (Datum::Ticks(ticks, from), DataType::Time32(unit)) => scaled(*ticks, *from, rate(*unit)),
                (Datum::Date(days) | Datum::Long(days), DataType::Date32) => Some(*days),
                _ => None,
            }
            .and_then(|number| i32::try_from(number).ok())
        }),
        DataType::Timestamp(unit, _) => all::<_, Int64Array>(values, |value| {
            match value {
                Datum::Timestamp(ticks, from) | Datum::Ticks(ticks, from) => {
                    scaled(*ticks, *from, rate(*unit))
                }
                Datum::Long(millis) => scaled(*millis, 1_000, rate(*unit)),
                _ => None,
            }
            .filter(|ticks| YEARS_1_TO_9999.contains(&(ticks / rate(*unit))))
        }),
        other if other.is_integer() => all::<_, Int64Array>(values, |value| match value {
            Datum::Long(number)
            | Datum::Date(number)
            | Datum::Timestamp(number, _)
            | Datum::Ticks(number, _) => Some(*number),
            _ => None,
        }),
        _ => None,
    }
}

/// In seconds since 1970.
const YEARS_1_TO_9999: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;

fn text<'a>(value: &'a Datum<'a>) -> Cow<'a, str> {
    if let Datum::Text(text) = value {
        return (*text).into();
    }
    if let Datum::Bytes(bytes) = value
        && let Ok(text) = std::str::from_utf8(bytes)
    {
        return text.into();
    }
    value.to_json().trim_matches('"').to_owned().into()
}
