//! The messages of `google.protobuf` that have a form of their own in JSON: `Timestamp` is a text as
//! `2026-12-20T10:00:00Z`, `Struct` any object.

use super::layout::{Known, camel};
use super::wire::Fault;
use jiff::SignedDuration;
use jiff::civil::DateTime;
use serde_json::{Map, Value, json};

/// The enum whose only value is `null` in JSON.
pub(super) const NULL: &str = "google.protobuf.NullValue";

/// Civil times reach to the end of the year 9999, unlike the timestamps of jiff.
const EPOCH: DateTime = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);
/// The first second of year 1 and the last of year 9999, since 1970.
const TIMESTAMPS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
/// About 10,000 years.
const DURATION_MAX: i64 = 315_576_000_000;
const NANOS_PER_SECOND: i32 = 1_000_000_000;

/// The form in JSON of a message that was read as an object.
pub(super) fn to_json(known: Known, mut fields: Map<String, Value>) -> Result<Value, Fault> {
    Ok(match known {
        Known::Timestamp => {
            let (seconds, nanos) = time(&fields);
            timestamp(seconds, nanos).ok_or_else(|| Fault::new("the time is out of range"))?.into()
        }
        Known::Duration => {
            let (seconds, nanos) = time(&fields);
            duration(seconds, nanos).ok_or_else(|| Fault::new("the duration is out of range"))?.into()
        }
        Known::FieldMask => {
            let paths = fields.get("paths").and_then(Value::as_array).into_iter().flatten();
            paths.filter_map(Value::as_str).map(camel).collect::<Vec<_>>().join(",").into()
        }
        Known::Struct => fields.remove("fields").unwrap_or_else(|| Value::Object(Map::new())),
        Known::ListValue => fields.remove("values").unwrap_or_else(|| Value::Array(Vec::new())),
        Known::Value => fields.into_iter().next().map_or(Value::Null, |(_, value)| value),
        Known::None | Known::Any | Known::Wrapper => Value::Object(fields),
    })
}

/// The fields of `Timestamp`, `Duration` and `FieldMask` from their form in JSON.
pub(super) fn from_text(known: Known, text: &str) -> Result<Value, Fault> {
    if known == Known::FieldMask {
        let paths = text.split(',').filter(|path| !path.is_empty()).map(snake);
        return Ok(json!({ "paths": paths.collect::<Vec<_>>() }));
    }
    let (time, example) = if known == Known::Timestamp {
        (parse_timestamp(text), "a time as 2026-12-20T10:00:00.5Z")
    } else {
        (parse_duration(text), "a duration as 1.5s")
    };
    let (seconds, nanos) = time.ok_or_else(|| Fault::new(format!("`{text}` is not {example}")))?;
    Ok(json!({ "seconds": seconds, "nanos": nanos }))
}

fn time(fields: &Map<String, Value>) -> (i64, i64) {
    let seconds = fields.get("seconds").and_then(Value::as_str).and_then(|seconds| seconds.parse().ok());
    (seconds.unwrap_or(0), fields.get("nanos").and_then(Value::as_i64).unwrap_or(0))
}

/// A time in UTC as RFC 3339 writes it. `None` outside of the years 1 to 9999.
#[must_use]
pub fn timestamp(seconds: i64, nanos: i64) -> Option<String> {
    let nanos = u32::try_from(nanos).ok().filter(|&nanos| nanos < NANOS_PER_SECOND.unsigned_abs())?;
    if !TIMESTAMPS.contains(&seconds) {
        return None;
    }
    let time = EPOCH.checked_add(SignedDuration::from_secs(seconds)).ok()?;
    Some(format!("{time}{}Z", fraction(nanos)))
}

fn duration(seconds: i64, nanos: i64) -> Option<String> {
    let nanos = i32::try_from(nanos).ok().filter(|nanos| nanos.abs() < NANOS_PER_SECOND)?;
    let same_sign = seconds == 0 || nanos == 0 || (seconds < 0) == (nanos < 0);
    if !same_sign || !(-DURATION_MAX..=DURATION_MAX).contains(&seconds) {
        return None;
    }
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    Some(format!("{sign}{}{}s", seconds.unsigned_abs(), fraction(nanos.unsigned_abs())))
}

/// With three, six or nine digits, or nothing.
fn fraction(nanos: u32) -> String {
    match nanos {
        0 => String::new(),
        _ if nanos.is_multiple_of(1_000_000) => format!(".{:03}", nanos / 1_000_000),
        _ if nanos.is_multiple_of(1000) => format!(".{:06}", nanos / 1000),
        _ => format!(".{nanos:09}"),
    }
}

/// Seconds since 1970 and nanoseconds of a time as RFC 3339 writes it.
#[must_use]
pub fn parse_timestamp(text: &str) -> Option<(i64, i32)> {
    let (date, time) = text.split_once(['T', 't'])?;
    let [year, month, day] = numbers(date, '-', [4, 2, 2])?;
    let at = time.find(['Z', 'z', '+', '-'])?;
    let (clock, zone) = time.split_at(at);
    let (clock, fraction) = clock.split_once('.').map_or((clock, None), |(clock, part)| (clock, Some(part)));
    let [hour, minute, second] = numbers(clock, ':', [2, 2, 2])?;
    // The parser of jiff also accepts ISO 8601's other forms and leap seconds, which Protobuf does not.
    let [month, day, hour, minute, second] = [month, day, hour, minute, second].map(|n| i8::try_from(n).ok());
    let local = DateTime::new(i16::try_from(year).ok()?, month?, day?, hour?, minute?, second?, 0).ok()?;
    let seconds = local.duration_since(EPOCH).as_secs() - offset(zone)?;
    TIMESTAMPS.contains(&seconds).then_some((seconds, parse_fraction(fraction)?))
}

/// Seconds east of UTC.
fn offset(zone: &str) -> Option<i64> {
    if zone.eq_ignore_ascii_case("z") {
        return Some(0);
    }
    let [hours, minutes] = numbers(zone.get(1..)?, ':', [2, 2])?;
    let seconds = hours * 3600 + minutes * 60;
    (hours < 24 && minutes < 60).then_some(if zone.starts_with('-') { -seconds } else { seconds })
}

fn parse_duration(text: &str) -> Option<(i64, i32)> {
    let text = text.strip_suffix('s')?;
    let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let (whole, fraction) =
        digits.split_once('.').map_or((digits, None), |(whole, part)| (whole, Some(part)));
    let seconds = whole.parse::<u64>().ok().and_then(|seconds| i64::try_from(seconds).ok())?;
    let nanos = parse_fraction(fraction)?;
    (seconds <= DURATION_MAX).then_some((i64::from(sign) * seconds, sign * nanos))
}

/// The digits after the point as nanoseconds.
fn parse_fraction(digits: Option<&str>) -> Option<i32> {
    match digits {
        None => Some(0),
        Some(digits) if digits.len() <= 9 && is_number(digits) => format!("{digits:0<9}").parse().ok(),
        Some(_) => None,
    }
}

fn is_number(digits: &str) -> bool {
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Numbers with exactly these lengths.
fn numbers<const N: usize>(text: &str, separator: char, lengths: [usize; N]) -> Option<[i64; N]> {
    let mut parts = text.split(separator);
    let mut numbers = [0; N];
    for (number, length) in numbers.iter_mut().zip(lengths) {
        let part = parts.next().filter(|part| part.len() == length && is_number(part))?;
        *number = part.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

/// `orderId` as `order_id`.
fn snake(name: &str) -> String {
    let mut result = String::with_capacity(name.len() + 4);
    for character in name.chars() {
        if character.is_ascii_uppercase() {
            result.push('_');
        }
        result.push(character.to_ascii_lowercase());
    }
    result
}
