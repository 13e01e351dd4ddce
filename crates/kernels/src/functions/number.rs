//! Mathematical functions.

use super::arithmetic::{rescale, within};
use super::call::{Call, Typed};
use super::cast::lenient;
use super::rows::{Double, Overload, Text, each_row, overloads};
use super::{Rule, time};
use crate::{Error, Result, text, types};
use arrow::array::{ArrayRef, AsArray as _, Decimal128Array};
use arrow::datatypes::{DataType, Decimal128Type, i256};
use std::f64::consts::{E, LN_2, PI};
use std::sync::Arc;

pub(super) const OVERLOADS: &[Overload] = overloads! {
    "POWER" (x: Double, y: Double) -> Double: Some(x.powf(y));
    "SQRT" (x: Double) -> Double: Some(x.sqrt() + 0.0);
    "EXP" (x: Double) -> Double: Some(x.exp());
    "LN,LOG" (x: Double) -> Double: Some(x.ln());
    "LOG" (base: Double, x: Double) -> Double: Some(x.ln() / base.ln());
    "LOG2" (x: Double) -> Double: Some(x.ln() / LN_2);
    "LOG10" (x: Double) -> Double: Some(x.log10());
    "SIN" (x: Double) -> Double: Some(x.sin());
    "COS" (x: Double) -> Double: Some(x.cos());
    "TAN" (x: Double) -> Double: Some(x.tan());
    "COT" (x: Double) -> Double: Some(1.0 / x.tan());
    "ASIN" (x: Double) -> Double: Some(x.asin());
    "ACOS" (x: Double) -> Double: Some(x.acos());
    "ATAN" (x: Double) -> Double: Some(x.atan());
    "ATAN2" (y: Double, x: Double) -> Double: Some(y.atan2(x));
    "SINH" (x: Double) -> Double: Some(x.sinh());
    "COSH" (x: Double) -> Double: Some(x.cosh());
    "TANH" (x: Double) -> Double: Some(x.tanh());
    "DEGREES" (x: Double) -> Double: Some(x.to_degrees());
    "RADIANS" (x: Double) -> Double: Some(x.to_radians());
};

pub(super) const RULES: &[(&str, Rule)] = &[
    ("PI,E", |name, arguments| {
        Ok(arguments.is_empty().then(|| Typed::literal(if name == "PI" { PI } else { E }.into())))
    }),
    ("ABS,SIGN,CEIL,CEILING,FLOOR,ROUND,TRUNCATE", |name, mut arguments| match &arguments[..] {
        [value, _] if types::is_time(&value.data_type) => time::round(name, arguments),
        [value, ..] if !value.data_type.is_numeric() => Ok(None),
        [_] => same_type(name, arguments.remove(0), 0).map(Some),
        [_, places] if matches!(name, "ROUND" | "TRUNCATE") => {
            let places = places.literal_int("number of decimal places")?.clamp(-400, 400);
            same_type(name, arguments.remove(0), places).map(Some)
        }
        _ => Ok(None),
    }),
];

/// A function whose result has the type of its argument, apart from the digits of a DECIMAL.
fn same_type(name: &str, value: Typed, places: i32) -> Result<Typed> {
    let result = match (types::digits(&value.data_type).filter(|_| value.data_type.is_decimal()), name) {
        (Some((precision, _)), "CEIL" | "CEILING" | "FLOOR") => types::decimal(precision, 0),
        (Some((precision, scale)), "ROUND" | "TRUNCATE") if places < scale => {
            types::decimal(1 + precision - scale + places.max(0), places.max(0))
        }
        _ => value.data_type.clone(),
    };
    let (function, target) = (name.to_owned(), result.clone());
    let kernel = move |arrays: &[ArrayRef]| {
        if target.is_floating() {
            float(&function, &arrays[0], places)
        } else {
            exact(&function, &arrays[0], places, &target)
        }
    };
    Call::new(format!("{name}/{places}"), result, kernel).apply([value])
}

fn float(name: &str, array: &ArrayRef, places: i32) -> Result<ArrayRef> {
    let wide = [lenient(array, &DataType::Float64)?];
    let result = match name {
        "ABS" => each_row!(&wide, (x: Double) -> Double, Some(x.abs())),
        "SIGN" => each_row!(&wide, (x: Double) -> Double, Some(if x == 0.0 { x } else { x.signum() })),
        "FLOOR" => each_row!(&wide, (x: Double) -> Double, Some(x.floor())),
        "CEIL" | "CEILING" => each_row!(&wide, (x: Double) -> Double, Some(x.ceil())),
        _ => {
            let digits = each_row!(&wide, (x: Double) -> Text, Some(round_digits(name, x, places)));
            lenient(&digits, &DataType::Float64)?
        }
    };
    lenient(&result, array.data_type())
}

/// Rounds the shortest decimal form of a number, as Java does: 1.005 becomes 1.01.
fn round_digits(name: &str, number: f64, places: i32) -> String {
    let scientific = format!("{number:e}");
    let parts = scientific.split_once('e').and_then(|(digits, exponent)| {
        Some((i256::from_i128(text::parse_decimal(digits, 18, 17)?), 17 - exponent.parse::<i32>().ok()?))
    });
    let rounded = parts
        .filter(|(_, scale)| places < *scale)
        .and_then(|(units, scale)| reduce(name, units, scale, places));
    rounded.map_or_else(|| text::float(number), |units| format!("{units}e{}", -places))
}

/// The units at a scale with fewer places.
fn reduce(name: &str, units: i256, scale: i32, places: i32) -> Option<i256> {
    if name == "ROUND" {
        return rescale(units, scale, places);
    }
    let Some(factor) = rescale(i256::ONE, places, scale) else { return Some(i256::ZERO) };
    let step = match (name, (units % factor).signum()) {
        ("CEIL" | "CEILING", i256::ONE) => i256::ONE,
        ("FLOOR", i256::MINUS_ONE) => i256::MINUS_ONE,
        _ => i256::ZERO,
    };
    Some(units / factor + step)
}

fn exact(name: &str, array: &ArrayRef, places: i32, result: &DataType) -> Result<ArrayRef> {
    let [scale, target] = [array.data_type(), result].map(|one| types::digits(one).unwrap_or_default().1);
    let decimals = lenient(array, &types::decimal(38, scale))?;
    let apply = |units: i256| match name {
        "ABS" => Some(units.wrapping_abs()),
        "SIGN" => rescale(units.signum(), 0, target),
        _ if places >= scale => Some(units),
        _ => reduce(name, units, scale, places)
            .and_then(|units| if units == i256::ZERO { Some(units) } else { rescale(units, places, target) }),
    };
    let row =
        |units: Option<i128>| units.map(|units| within(apply(i256::from_i128(units)), result)).transpose();
    let values =
        decimals.as_primitive::<Decimal128Type>().iter().map(row).collect::<Result<Decimal128Array>>()?;
    let converted =
        lenient(&(Arc::new(values.with_data_type(types::decimal(38, target))) as ArrayRef), result)?;
    if converted.null_count() > array.null_count() {
        return Err(Error::new(format!(
            "overflow: the result of {name} does not fit {}",
            types::name(result)
        )));
    }
    Ok(converted)
}
