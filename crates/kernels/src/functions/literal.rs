//! The values and types of literals.

use crate::{Error, Result, text, types};
use arrow::datatypes::{Date32Type, TimeUnit};
use datafusion_common::ScalarValue;
use datafusion_sql::sqlparser::ast::{self, Expr, Interval, TimezoneInfo, TypedString, UnaryOperator, Value};

/// The functions of the current time.
pub const CURRENT: [&str; 4] = ["NOW", "CURRENT_TIMESTAMP", "LOCALTIMESTAMP", "CURRENT_DATE"];

/// The value of one of [`CURRENT`].
pub fn current(name: &str, now: i64) -> Option<ScalarValue> {
    match name {
        "NOW" | "CURRENT_TIMESTAMP" => {
            Some(ScalarValue::TimestampMillisecond(Some(now), Some(types::UTC.into())))
        }
        "LOCALTIMESTAMP" => Some(ScalarValue::TimestampMillisecond(Some(now), None)),
        "CURRENT_DATE" => Some(ScalarValue::Date32(now.div_euclid(86_400_000).try_into().ok())),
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

fn timestamp(literal: &str) -> Option<ScalarValue> {
    let ticks = |unit| text::to_ticks(text::parse_sql_timestamp(literal)?, unit).map(Some);
    Some(match literal.split_once('.').map_or(0, |(_, fraction)| fraction.len()) {
        0 => ScalarValue::TimestampSecond(ticks(TimeUnit::Second)?, None),
        1..=3 => ScalarValue::TimestampMillisecond(ticks(TimeUnit::Millisecond)?, None),
        4..=6 => ScalarValue::TimestampMicrosecond(ticks(TimeUnit::Microsecond)?, None),
        _ => return None,
    })
}

/// An interval of one unit.
fn interval(Interval { value, leading_field, last_field, .. }: &Interval) -> Option<ScalarValue> {
    let Expr::Value(ast::ValueWithSpan { value: Value::SingleQuotedString(count), .. }) = &**value else {
        return None;
    };
    let unit = leading_field.as_ref().filter(|_| last_field.is_none())?.to_string();
    match super::time::Length::of(unit.strip_suffix('S').unwrap_or(&unit))? {
        super::time::Length::Months(months) => Some(ScalarValue::IntervalYearMonth(Some(
            count.parse::<i32>().ok()?.checked_mul(months.try_into().ok()?)?,
        ))),
        super::time::Length::Millis(millis) => {
            let fraction = count.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            let thousandths = text::parse_decimal(count, 15, 3)
                .filter(|_| fraction <= if millis == 1_000 { 3 } else { 0 })?;
            Some(ScalarValue::DurationMillisecond(Some(
                (thousandths * i128::from(millis) / 1_000).try_into().ok()?,
            )))
        }
    }
}
