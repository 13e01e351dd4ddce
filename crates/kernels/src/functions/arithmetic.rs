//! `+`, `-`, `*`, `/` and `%`, with Flink's result types. Overflow is an error.

use super::call::{Call, Typed, unify};
use super::{Rule, time};
use crate::{Error, Result, text, types};
use arrow::array::{ArrayRef, AsArray as _, Decimal128Array};
use arrow::compute::kernels::numeric;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Decimal128Type, i256};
use dataflow::divide_half_up;
use std::sync::Arc;

pub(super) const RULES: &[(&str, Rule)] = &[("+,-,*,/,%,MOD", |name, mut arguments| {
    let name = if name == "MOD" { "%" } else { name };
    match arguments.len() {
        1 => sign(name, arguments.remove(0)),
        2 if arguments.iter().any(|one| types::is_time(&one.data_type) || one.data_type == types::TIME) => {
            time::shift(name, arguments)
        }
        2 if arguments.iter().any(|one| types::is_interval(&one.data_type)) => intervals(name, arguments),
        2 if arguments.iter().all(|one| one.data_type.is_numeric() || one.data_type.is_null()) => {
            numbers(name, arguments)
        }
        _ => Ok(None),
    }
})];

fn sign(name: &str, value: Typed) -> Result<Option<Typed>> {
    match name {
        _ if !value.data_type.is_numeric() && !types::is_interval(&value.data_type) => Ok(None),
        "+" => Ok(Some(value)),
        "-" => Call::new("NEGATE", value.data_type.clone(), |arrays| Ok(numeric::neg(&arrays[0])?))
            .apply([value])
            .map(Some),
        _ => Ok(None),
    }
}

/// The sum or the difference of two intervals, or a multiple of one.
fn intervals(name: &str, mut arguments: Vec<Typed>) -> Result<Option<Typed>> {
    arguments.sort_by_key(|one| !types::is_interval(&one.data_type));
    let (result, other) = (arguments[0].data_type.clone(), &arguments[1].data_type);
    let kernel = match name {
        "+" if *other == result => numeric::add,
        "-" if *other == result => numeric::sub,
        "*" if other.is_integer() => numeric::mul,
        _ => return Ok(None),
    };
    let stored = if result == types::YEAR_MONTH { DataType::Int32 } else { DataType::Int64 };
    let call = Call::new(name, result.clone(), move |arrays| {
        let strict = CastOptions { safe: false, ..CastOptions::default() };
        let counts = kernel(&time::integers(&arrays[0])?, &time::integers(&arrays[1])?)?;
        Ok(cast_with_options(&cast_with_options(&counts, &stored, &strict)?, &result, &strict)?)
    });
    call.apply(arguments).map(Some)
}

fn numbers(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let [a, b] = [0, 1].map(|index| arguments[index].data_type.clone());
    if let (Some(digits_a), Some(digits_b), true) =
        (types::digits(&a), types::digits(&b), a.is_decimal() || b.is_decimal())
    {
        let exact = arguments
            .into_iter()
            .zip([digits_a, digits_b])
            .map(|(one, (precision, scale))| one.to(&types::decimal(precision, scale)));
        let (operator, result) = (name.to_owned(), decimal_result(name, digits_a, digits_b));
        let call = Call::new(name, result.clone(), move |arrays| decimals(&operator, arrays, &result));
        return call.apply(exact.collect::<Result<Vec<_>>>()?).map(Some);
    }
    let Some(arguments) = unify(arguments)?.filter(|all| !all[0].data_type.is_null()) else {
        return Ok(None);
    };
    let kernel = match name {
        "+" => numeric::add,
        "-" => numeric::sub,
        "*" => numeric::mul,
        "/" => numeric::div,
        _ => numeric::rem,
    };
    let result =
        Call::new(name, arguments[0].data_type.clone(), move |arrays| Ok(kernel(&arrays[0], &arrays[1])?))
            .apply(arguments)?;
    // A remainder has the type of its divisor.
    if name == "%" && a.is_integer() && b.is_integer() { result.to(&b).map(Some) } else { Ok(Some(result)) }
}

/// Beyond 38 digits, the scale gives way down to 6.
fn decimal_result(
    name: &str,
    (precision_a, scale_a): (i32, i32),
    (precision_b, scale_b): (i32, i32),
) -> DataType {
    let (whole_a, whole_b) = (precision_a - scale_a, precision_b - scale_b);
    let (whole, scale) = match name {
        "+" | "-" => (whole_a.max(whole_b) + 1, scale_a.max(scale_b)),
        "*" => (whole_a + whole_b + 1, scale_a + scale_b),
        "/" => (whole_a + scale_b, (scale_a + precision_b + 1).max(6)),
        _ => (whole_a.min(whole_b), scale_a.max(scale_b)),
    };
    let scale = scale.min((i32::from(types::DIGITS_MAX) - whole).max(6));
    types::decimal(whole + scale, scale)
}

fn decimals(operator: &str, arrays: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
    let [left, right] = [0, 1].map(|index| arrays[index].as_primitive::<Decimal128Type>());
    let (scale_a, scale_b) = (i32::from(left.scale()), i32::from(right.scale()));
    let (common, scale) = (scale_a.max(scale_b), types::digits(result).unwrap_or_default().1);
    let exact = |a: i256, b: i256| {
        let aligned = || Some((rescale(a, scale_a, common)?, rescale(b, scale_b, common)?));
        match operator {
            "+" => aligned().and_then(|(a, b)| rescale(a.checked_add(b)?, common, scale)),
            "-" => aligned().and_then(|(a, b)| rescale(a.checked_sub(b)?, common, scale)),
            "*" => rescale(a.checked_mul(b)?, scale_a + scale_b, scale),
            "/" => Some(divide_half_up(rescale(a, 0, scale + scale_b)?, rescale(b, 0, scale_a)?)),
            _ => aligned().and_then(|(a, b)| rescale(a % b, common, scale)),
        }
    };
    let row = |(a, b): (Option<i128>, Option<i128>)| match a.zip(b) {
        Some((_, 0)) if matches!(operator, "/" | "%") => Err(arrow::error::ArrowError::DivideByZero.into()),
        Some((a, b)) => within(exact(i256::from_i128(a), i256::from_i128(b)), result).map(Some),
        None => Ok(None),
    };
    let values = left.iter().zip(right).map(row).collect::<Result<Decimal128Array>>()?;
    Ok(Arc::new(values.with_data_type(result.clone())))
}

/// The units of a decimal at another scale, rounded. `None` on overflow.
pub(super) fn rescale(units: i256, from: i32, to: i32) -> Option<i256> {
    let factor = i256::from(10).checked_pow(from.abs_diff(to));
    if to >= from {
        units.checked_mul(factor?)
    } else {
        Some(factor.map_or(i256::ZERO, |factor| divide_half_up(units, factor)))
    }
}

/// The units, if they fit an exact type.
pub(super) fn within(units: Option<i256>, data_type: &DataType) -> Result<i128> {
    let precision = u8::try_from(types::digits(data_type).unwrap_or_default().0).unwrap_or_default();
    let overflow = || Error::new(format!("overflow: the result does not fit {}", types::name(data_type)));
    units.and_then(|units| text::fits(units, precision)).ok_or_else(overflow)
}
