//! The values and types of literals.

use super::time::Length;
use crate::{Error, Result, text, types, zone};
use arrow::datatypes::{Date32Type, TimeUnit};
use datafusion_common::ScalarValue;
use datafusion_sql::sqlparser::ast::{self, Expr, Interval, TimezoneInfo, TypedString, UnaryOperator, Value};

/// The functions of the current time.
pub const CURRENT: [&str; 6] =
    ["NOW", "CURRENT_TIMESTAMP", "LOCALTIMESTAMP", "CURRENT_DATE", "CURRENT_TIME", "LOCALTIME"];

/// The value of one of [`CURRENT`].
pub fn current(name: &str, now: i64) -> Option<ScalarValue> {
    let local = zone::current().to_local(now);
    match name {
        "NOW" | "CURRENT_TIMESTAMP" => {
            Some(ScalarValue::TimestampMillisecond(Some(now), Some(types::UTC.into())))
        }
        "LOCALTIMESTAMP" => Some(ScalarValue::TimestampMillisecond(Some(local), None)),
        "CURRENT_DATE" => Some(ScalarValue::Date32(local.div_euclid(86_400_000).try_into().ok())),
        "CURRENT_TIME" | "LOCALTIME" => text::from_ticks(local, TimeUnit::Millisecond).map(time_of_day),
        _ => None,
    }
}

/// The value of an expression, if it is a literal.
#[expect(clippy::wildcard_enum_match_arm, reason = "whatever sqlparser adds is not supported")]
pub fn value(expression: &Expr) -> Result<Option<ScalarValue>> {
    let value = match expression {
        Expr::Value(value) => match &value.value {
            Value::Null => Some(ScalarValue::Null),
            Value::Boolean(value) => Some((*value).into()),
            Value::SingleQuotedString(text) => Some(text.as_str().into()),
            Value::HexStringLiteral(digits) => {
                hex::decode(digits).ok().map(|bytes| ScalarValue::Binary(Some(bytes)))
            }
            Value::Number(digits, false) => number(digits),
            Value::Placeholder(name) if name.starts_with('@') => {
                return Err(Error::new(format!("a name with @ needs backticks: `{name}`")));
            }
            _ => None,
        },
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => match &**expr {
            Expr::Value(ast::ValueWithSpan { value: Value::Number(digits, false), .. }) => {
                number(&format!("-{digits}"))
            }
            _ => return Ok(None),
        },
        Expr::TypedString(TypedString { data_type, value, .. }) => match (data_type, &value.value) {
            (ast::DataType::Date, Value::SingleQuotedString(date)) => {
                let date = text::parse_date(date).filter(|_| !date.contains(' '));
                date.map(|date| ScalarValue::Date32(Some(Date32Type::from_naive_date(date))))
            }
            (ast::DataType::Time(None, TimezoneInfo::None), Value::SingleQuotedString(time)) => {
                text::parse_time(time).filter(|_| !time.contains('.')).map(time_of_day)
            }
            (ast::DataType::Timestamp(None, TimezoneInfo::None), Value::SingleQuotedString(time)) => {
                timestamp(time)
            }
            _ => None,
        },
        Expr::Interval(literal) => interval(literal),
        _ => return Ok(None),
    };
    value.map(Some).ok_or_else(|| Error::new(format!("the literal {expression} is invalid or not supported")))
}

/// INT, BIGINT or DECIMAL, whichever holds it first. With an exponent it is DOUBLE.
fn number(digits: &str) -> Option<ScalarValue> {
    if digits.contains(['e', 'E']) {
        return digits.parse::<f64>().ok().filter(|number| number.is_finite()).map(Into::into);
    }
    if let Ok(integer) = digits.parse::<i64>() {
        return Some(i32::try_from(integer).map_or(integer.into(), Into::into));
    }
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let precision =
        whole.trim_start_matches(['-', '0']).len().max(whole.ends_with('0').into()) + fraction.len();
    let precision = u8::try_from(precision).ok().filter(|precision| *precision <= types::DIGITS_MAX)?;
    let scale = i8::try_from(fraction.len()).ok()?;
    Some(ScalarValue::Decimal128(Some(text::parse_decimal(digits, precision, scale)?), precision, scale))
}

fn time_of_day(time: chrono::NaiveDateTime) -> ScalarValue {
    ScalarValue::Time32Millisecond(Some(text::time_of_day(time)))
}

fn timestamp(literal: &str) -> Option<ScalarValue> {
    let ticks = |unit| text::to_ticks(text::parse_sql_timestamp(literal)?, unit).map(Some);
    Some(match literal.split_once('.').map_or(0, |(_, fraction)| fraction.len()) {
        0 => ScalarValue::TimestampSecond(ticks(TimeUnit::Second)?, None),
        1..=3 => ScalarValue::TimestampMillisecond(ticks(TimeUnit::Millisecond)?, None),
        4..=6 => ScalarValue::TimestampMicrosecond(ticks(TimeUnit::Microsecond)?, None),
        7..=9 => ScalarValue::TimestampNanosecond(ticks(TimeUnit::Nanosecond)?, None),
        _ => return None,
    })
}

/// The length of a literal interval of days to seconds.
#[must_use]
pub fn millis(expression: &Expr) -> Option<i64> {
    let Expr::Interval(literal) = expression else { return None };
    if let ScalarValue::DurationMillisecond(millis) = interval(literal)? { millis } else { None }
}

fn interval(Interval { value, leading_field, last_field, .. }: &Interval) -> Option<ScalarValue> {
    let (value, is_negated) =
        if let Expr::UnaryOp { op: sign @ (ast::UnaryOperator::Minus | ast::UnaryOperator::Plus), expr } =
            &**value
        {
            (expr, *sign == ast::UnaryOperator::Minus)
        } else {
            (value, false)
        };
    let Expr::Value(ast::ValueWithSpan { value: Value::SingleQuotedString(count), .. }) = &**value else {
        return None;
    };
    let first = leading_field.as_ref()?.to_string();
    let interval = match last_field {
        None => single_interval(count, &first),
        Some(last) => compound_interval(count, &first, &last.to_string()),
    }?;
    if is_negated { single_interval("0", &first)?.sub_checked(interval).ok() } else { Some(interval) }
}

/// An interval such as `'1 02:30' DAY TO MINUTE`.
fn compound_interval(literal: &str, first: &str, last: &str) -> Option<ScalarValue> {
    // Each unit, the separator after it, and the bound of its count unless it is the first.
    let units: &[(&str, char, f64)] = match first {
        "YEAR" => &[("YEAR", '-', 0.0), ("MONTH", '-', 12.0)],
        _ => &[("DAY", ' ', 0.0), ("HOUR", ':', 24.0), ("MINUTE", ':', 60.0), ("SECOND", ':', 60.0)],
    };
    let index = |name| units.iter().position(|(unit, ..)| *unit == name);
    let mut rest = literal.strip_prefix(['-', '+']).unwrap_or(literal);
    let mut total = single_interval("0", first)?;
    for &(unit, separator, bound) in units.get(index(first)?..=index(last)?).filter(|all| all.len() > 1)? {
        let (count, after) = if unit == last { (rest, "") } else { rest.split_once(separator)? };
        if !(0.0..if unit == first { f64::MAX } else { bound }).contains(&count.parse().ok()?) {
            return None;
        }
        let part = single_interval(count, unit)?;
        total =
            if literal.starts_with('-') { total.sub_checked(part) } else { total.add_checked(part) }.ok()?;
        rest = after;
    }
    Some(total)
}

fn single_interval(count: &str, unit: &str) -> Option<ScalarValue> {
    match Length::of(unit.strip_suffix('S').unwrap_or(unit))? {
        Length::Months(months) => Some(ScalarValue::IntervalYearMonth(Some(
            count.parse::<i32>().ok()?.checked_mul(months.try_into().ok()?)?,
        ))),
        Length::Millis(millis) => {
            let fraction = count.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            let thousandths = text::parse_decimal(count, 15, 3)
                .filter(|_| fraction <= if millis == 1_000 { 3 } else { 0 })?;
            Some(ScalarValue::DurationMillisecond(Some(
                (thousandths * i128::from(millis) / 1_000).try_into().ok()?,
            )))
        }
    }
}
