//! Values as text, as Flink's casts read and write them. Records use the same forms.

use crate::types::fraction_digits;
use arrow::datatypes::{TimeUnit, i256};
use chrono::{DateTime, Datelike as _, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Timelike as _};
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

/// Reads `10:20` or `10:20:30.5`, as a time on 1970-01-01.
pub(crate) fn parse_time(text: &str) -> Option<NaiveDateTime> {
    let parse = |pattern| NaiveTime::parse_from_str(text.trim(), pattern).ok();
    Some(NaiveDate::default().and_time(parse("%H:%M:%S%.f").or_else(|| parse("%H:%M"))?))
}

/// What a TIME stores for a time. The date and the fraction of a second are dropped.
pub(crate) fn time_of_day(time: NaiveDateTime) -> i32 {
    time.num_seconds_from_midnight().cast_signed() * 1_000
}

/// Reads a date with an optional time, which follows a space.
#[must_use]
pub fn parse_sql_timestamp(text: &str) -> Option<NaiveDateTime> {
    let has_zone = text.split_once(':').is_some_and(|(_, time)| time.contains(['Z', '+', '-']));
    parse_timestamp(text).filter(|_| !has_zone && !text.contains('T') && text.trim() == text)
}

/// The digits after the point of a number, up to the last one that is not zero.
#[must_use]
pub fn scale_of(number: &str) -> i64 {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let fraction = digits.split_once('.').map_or("", |(_, fraction)| fraction.trim_end_matches('0'));
    i64::try_from(fraction.len()).unwrap_or(i64::MAX).saturating_sub(exponent.parse().unwrap_or(0))
}

/// Reads a date with an optional time, which follows a space or a `T`. A time with a UTC offset is converted to UTC.
#[must_use]
pub fn parse_timestamp(text: &str) -> Option<NaiveDateTime> {
    parse_usual_timestamp(text.as_bytes()).or_else(|| parse_any_timestamp(text))
}

/// `2026-12-26 10:00:00.123Z` with all its digits, without the cost of a pattern.
fn parse_usual_timestamp(text: &[u8]) -> Option<NaiveDateTime> {
    let (head, rest) = text.strip_suffix(b"Z").unwrap_or(text).split_first_chunk::<19>()?;
    let number = |digits: &[u8]| {
        digits.iter().try_fold(0u32, |number, digit| Some(number * 10 + char::from(*digit).to_digit(10)?))
    };
    let nanos = match rest {
        [] => 0,
        [b'.', digits @ ..] if (1..=9).contains(&digits.len()) => {
            number(digits)? * 10u32.pow(9 - u32::try_from(digits.len()).ok()?)
        }
        _ => return None,
    };
    let [b'-', b'-', b' ' | b'T', b':', b':'] = [4, 7, 10, 13, 16].map(|at| head[at]) else { return None };
    let two = |at: usize| number(&head[at..at + 2]);
    NaiveDate::from_ymd_opt(number(&head[..4])?.cast_signed(), two(5)?, two(8)?)?.and_hms_nano_opt(
        two(11)?,
        two(14)?,
        two(17)?,
        nanos,
    )
}

fn parse_any_timestamp(text: &str) -> Option<NaiveDateTime> {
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
    let (digits, mut text) = (fraction_digits(unit), String::with_capacity(32));
    let year = u32::try_from(time.year()).ok().filter(|year| *year <= 9_999);
    text.extend(year.is_none().then(|| time.format("%Y").to_string()));
    let fields = [
        ("", year.unwrap_or(0), if year.is_some() { 4 } else { 0 }),
        ("-", time.month(), 2),
        ("-", time.day(), 2),
        (" ", time.hour(), 2),
        (":", time.minute(), 2),
        (":", time.second(), 2),
        (if digits > 0 { "." } else { "" }, time.nanosecond() / 10u32.pow(9 - digits), digits),
    ];
    for (before, mut number, width) in fields {
        let mut digits = [b'0'; 9];
        for digit in digits[..width as usize].iter_mut().rev() {
            (*digit, number) = (b'0' + (number % 10) as u8, number / 10);
        }
        text.push_str(before);
        text.extend(digits[..width as usize].iter().copied().map(char::from));
    }
    text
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_timestamps_are_read_and_written_as_by_a_pattern() {
        for text in [
            "2026-12-26 10:00:09",
            "0001-01-02T03:04:05.6Z",
            "9999-12-31 23:59:59.123456789",
            "2024-02-29 00:00:00.000",
        ] {
            let time = parse_usual_timestamp(text.as_bytes());
            assert!(time.is_some() && time == parse_any_timestamp(text), "{text}");
        }
        for text in
            ["2026-02-29 10:00:00", "2026-12-26 10:00:60", "2026-12-26 10:00:00.", "2026-12-26 1a:00:00"]
        {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
        for micros in [0, -1, 1_790_000_000_000_050, -70_000_000_000_000_000, 300_000_000_000_000_000] {
            let time = from_ticks(micros, TimeUnit::Microsecond).expect("it is in range");
            assert_eq!(
                timestamp(time, TimeUnit::Microsecond),
                time.format("%Y-%m-%d %H:%M:%S%.6f").to_string()
            );
            assert_eq!(timestamp(time, TimeUnit::Second), time.format("%Y-%m-%d %H:%M:%S").to_string());
        }
    }
}
