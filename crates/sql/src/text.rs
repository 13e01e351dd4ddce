//! Values as text, as Flink's casts read and write them. Records use the same forms.

use crate::types::fraction_digits;
use arrow::datatypes::{TimeUnit, i256};
use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Timelike as _};
use std::fmt::{Display, LowerExp};

/// A number as Java prints it: `1.0`, `1.0E7`, `NaN`.
#[must_use]
pub fn float<F: Display + LowerExp + Into<f64> + Copy>(number: F) -> String {
    let size = number.into().abs();
    let with_point =
        |digits: &str| if digits.contains('.') { digits.to_owned() } else { format!("{digits}.0") };
    if !size.is_finite() {
        return number.to_string().replace("inf", "Infinity");
    }
    let scientific = format!("{number:e}");
    match scientific.split_once('e').filter(|(_, exponent)| !matches!(exponent.parse(), Ok(-3..7))) {
        Some((digits, exponent)) => format!("{}E{exponent}", with_point(digits)),
        None => with_point(&number.to_string()),
    }
}

/// Reads a FLOAT or a DOUBLE.
#[must_use]
pub fn parse_float<F: std::str::FromStr>(text: &str) -> Option<F> {
    let text = text.trim();
    let word = text.trim_start_matches(['+', '-']);
    if word.starts_with(char::is_alphabetic) {
        return text.parse().ok().filter(|_| ["NaN", "Infinity"].contains(&word));
    }
    text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text).parse().ok()
}

/// Reads an integer, and drops a fraction.
#[must_use]
pub fn parse_integer(text: &str) -> Option<i64> {
    let (whole, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), ""));
    let whole = if matches!(whole, "" | "-" | "+") && !fraction.is_empty() { "0" } else { whole };
    whole.parse().ok().filter(|_| fraction.bytes().all(|digit| digit.is_ascii_digit()))
}

/// Reads a DECIMAL as an integer of its smallest unit. Halves are rounded away from zero.
#[must_use]
pub fn parse_decimal(text: &str, precision: u8, scale: i8) -> Option<i128> {
    let (number, exponent) = text.trim().split_once(['e', 'E']).unwrap_or((text.trim(), "0"));
    let unsigned = number.strip_prefix(['-', '+']).unwrap_or(number);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = || whole.bytes().chain(fraction.bytes());
    if digits().next().is_none() || !digits().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    // How many digits stand before the point of the integer.
    let kept = i64::try_from(whole.len()).ok()? + i64::from(exponent.parse::<i16>().ok()?) + i64::from(scale);
    let Ok(kept) = usize::try_from(kept) else { return Some(0) };
    let mut padded = digits().chain(std::iter::repeat(b'0')).map(|digit| i128::from(digit - b'0'));
    let size =
        padded.by_ref().take(kept).try_fold(0i128, |size, digit| size.checked_mul(10)?.checked_add(digit))?;
    let size = size.checked_add(i128::from(padded.next() >= Some(5)))?;
    fits(i256::from_i128(if number.starts_with('-') { -size } else { size }), precision)
}

/// The number, if it has at most so many digits.
pub(crate) fn fits(number: i256, precision: u8) -> Option<i128> {
    number.to_i128().filter(|number| number.unsigned_abs() < 10u128.pow(precision.into()))
}

/// A DECIMAL with all digits of its scale.
#[must_use]
pub fn decimal(units: i128, scale: i8) -> String {
    let scale = usize::from(scale.unsigned_abs());
    let digits = format!("{:01$}", units.unsigned_abs(), scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    format!("{}{whole}{}{fraction}", if units < 0 { "-" } else { "" }, if scale > 0 { "." } else { "" })
}

/// Reads a BOOLEAN.
#[must_use]
pub fn parse_boolean(text: &str) -> Option<bool> {
    let is_among = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    let is_true = is_among(["true", "t", "yes", "y", "1"]);
    (is_true || is_among(["false", "f", "no", "n", "0"])).then_some(is_true)
}

/// Reads `2026-12-26`, or the date of a timestamp.
#[must_use]
pub fn parse_date(text: &str) -> Option<NaiveDate> {
    NaiveDate::parse_from_str(text.trim().split(' ').next()?, "%Y-%m-%d").ok()
}

/// Reads a date with an optional time, which follows a space.
#[must_use]
pub fn parse_sql_timestamp(text: &str) -> Option<NaiveDateTime> {
    let has_zone = text.split_once(':').is_some_and(|(_, time)| time.contains(['Z', '+', '-']));
    parse_timestamp(text).filter(|_| !has_zone && !text.contains('T') && text.trim() == text)
}

/// Reads a date with an optional time, which follows a space or a `T`. A time with a UTC offset is converted to UTC.
#[must_use]
pub fn parse_timestamp(text: &str) -> Option<NaiveDateTime> {
    let (date, rest) = NaiveDate::parse_and_remainder(text.trim(), "%Y-%m-%d").ok()?;
    let Some(rest) = rest.strip_prefix([' ', 'T']) else { return rest.is_empty().then(|| date.into()) };
    let (time, zone) = NaiveTime::parse_and_remainder(rest, "%H:%M:%S%.f").ok()?;
    let offset = match zone {
        "" | "Z" => 0,
        zone => zone.parse::<chrono::FixedOffset>().ok()?.local_minus_utc(),
    };
    let is_leap_second = time.nanosecond() >= 1_000_000_000;
    date.and_time(time).checked_sub_signed(TimeDelta::seconds(offset.into())).filter(|_| !is_leap_second)
}

/// `2026-12-26 10:00:00.000`, with the digits of the unit.
#[must_use]
pub fn timestamp(time: NaiveDateTime, unit: TimeUnit) -> String {
    let digits = fraction_digits(unit);
    let seconds = time.format("%Y-%m-%d %H:%M:%S");
    let fraction = time.nanosecond() / 10u32.pow(9 - digits);
    if digits == 0 { seconds.to_string() } else { format!("{seconds}.{fraction:00$}", digits as usize) }
}

/// The time that a TIMESTAMP of this unit stores as `ticks`.
#[must_use]
pub fn from_ticks(ticks: i64, unit: TimeUnit) -> Option<NaiveDateTime> {
    let per_second = 10i64.pow(fraction_digits(unit));
    let nanos = u32::try_from(ticks.rem_euclid(per_second) * (1_000_000_000 / per_second)).ok()?;
    Some(DateTime::from_timestamp(ticks.div_euclid(per_second), nanos)?.naive_utc())
}

/// What a TIMESTAMP of this unit stores for a time. Finer digits are dropped.
#[must_use]
pub fn to_ticks(time: NaiveDateTime, unit: TimeUnit) -> Option<i64> {
    let per_second = 10i64.pow(fraction_digits(unit));
    let fraction = i64::from(time.nanosecond()) / (1_000_000_000 / per_second);
    time.and_utc().timestamp().checked_mul(per_second)?.checked_add(fraction)
}
