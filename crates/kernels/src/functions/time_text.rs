//! Conversions between times, text and counts since 1970.

use super::call::{Call, Typed};
use super::cast::{from_times, times};
use super::pattern::{Pattern, Syntax};
use super::rows::{Long, Text, each_row};
use super::string::texts;
use super::time::integers;
use super::{Rule, apply, clock::PROCTIME};
use crate::{Error, Result, text, types, zone};
use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, TimeUnit};
use chrono::{Datelike as _, NaiveDateTime};
use dataflow::Zone;
use std::sync::Arc;

const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";
const YEAR_MAX: i32 = 9_999;

pub(super) const RULES: &[(&str, Rule)] = &[
    ("DATE_FORMAT,FROM_UNIXTIME", format),
    ("TO_TIMESTAMP,TO_DATE", parse),
    ("TO_TIMESTAMP_LTZ", |_, arguments| match arguments.first() {
        Some(first) if first.data_type == DataType::Utf8 => parse_instant(arguments),
        Some(_) | None => from_epoch(arguments),
    }),
    ("UNIX_TIMESTAMP", unix_timestamp),
    ("CONVERT_TZ", convert_zone),
    (super::IN_UTC, |_, mut arguments| {
        let local = types::timestamp(TimeUnit::Millisecond, false);
        zone::within(Zone::UTC, || arguments.pop().map(|time| time.to(&local)).transpose())
    }),
];

/// The first argument, and the pattern in the second one.
fn with_pattern(mut arguments: Vec<Typed>) -> Result<Option<(Typed, Option<String>)>> {
    let pattern =
        arguments.get(1).map(|pattern| pattern.literal_text("pattern").map(str::to_owned)).transpose()?;
    Ok(matches!(arguments.len(), 1 | 2).then(|| (arguments.remove(0), pattern)))
}

fn format(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some((value, pattern)) = with_pattern(arguments)? else { return Ok(None) };
    let is_timestamp = matches!(value.data_type, DataType::Timestamp(..));
    let time = match name {
        "FROM_UNIXTIME" if value.data_type.is_integer() => epoch_until(value, 1_000, i32::MAX)?,
        "DATE_FORMAT" if pattern.is_some() && is_timestamp => value,
        "DATE_FORMAT" if pattern.is_some() && value.data_type == DataType::Utf8 => {
            apply("TO_TIMESTAMP", vec![value])?
        }
        _ => return Ok(None),
    };
    let text = pattern.unwrap_or_else(|| DEFAULT_PATTERN.to_owned());
    let pattern =
        Pattern::new(&text, if is_timestamp { Syntax::DateTimeFormatter } else { Syntax::SimpleDateFormat })?;
    if pattern.has_offset() && name == "DATE_FORMAT" {
        return Err(Error::unsupported(format!("a UTC offset in the pattern of {name}")));
    }
    let zone = zone::of(&time.data_type);
    let call = Call::new(zone::label(&format!("FORMAT '{text}'"), zone), DataType::Utf8, move |arrays| {
        let format = |time| {
            let local = zone::to_local(zone, time)?;
            let (text, year) = (pattern.format(local, local - time)?, local.year());
            // SimpleDateFormat writes a longer year without a sign.
            let is_signed = year > YEAR_MAX && !is_timestamp;
            Some(if is_signed { text.replace(&format!("+{year}"), &year.to_string()) } else { text })
        };
        Ok(Arc::new(times(&arrays[0])?.into_iter().map(|time| format(time?)).collect::<Text>()))
    });
    call.infallible().apply([time]).map(Some)
}

/// Text that does not fit the pattern gives NULL. Flink would ignore a UTC offset, so only a date may have one.
fn parse(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some((value, text)) = with_pattern(arguments)?.filter(|(value, _)| value.is(&DataType::Utf8)) else {
        return Ok(None);
    };
    let is_date = name == "TO_DATE";
    let syntax = if is_date { Syntax::SimpleDateFormat } else { Syntax::DateTimeFormatter };
    let pattern = text.as_deref().map(|text| Pattern::for_parsing(text, syntax)).transpose()?;
    if !is_date && pattern.as_ref().is_some_and(Pattern::has_offset) {
        return Err(Error::new(
            "this function would ignore the UTC offset of its pattern: TO_TIMESTAMP_LTZ(UNIX_TIMESTAMP(text, pattern), 0) applies it. \
             For fractions of a second in ISO 8601, declare the column as TIMESTAMP_LTZ",
        ));
    }
    let result = if is_date { DataType::Date32 } else { types::timestamp(TimeUnit::Millisecond, false) };
    let call = Call::new(format!("{name} '{}'", text.unwrap_or_default()), result.clone(), move |arrays| {
        let standard = text::parse_sql_timestamp;
        let parse = |text: &str| match pattern.as_ref().map(|pattern| pattern.parse(text)) {
            Some(Some(found)) if is_date => Some(found.time),
            Some(Some(found)) => found.time.checked_add_signed(found.fraction),
            Some(None) => standard(text.trim()).filter(|_| !is_date),
            None if is_date => text::parse_date(text).map(Into::into),
            None => standard(text),
        };
        from_times(arrays[0].as_string::<i32>().iter().map(|text| parse(text?)), &result)
    });
    call.infallible().apply([value.to(&DataType::Utf8)?]).map(Some)
}

/// Without a third argument, Flink reads the text in UTC whatever the local time zone is.
fn parse_instant(mut arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let zone = match arguments.len() {
        3 => named_zone(arguments.remove(2).literal_text("time zone")?)?,
        _ => Zone::UTC,
    };
    let local = if arguments.len() == 1 { arguments.pop() } else { parse("TO_TIMESTAMP", arguments)? };
    zone::within(zone, || {
        local.map(|local| local.to(&types::timestamp(TimeUnit::Millisecond, true))).transpose()
    })
}

/// Flink drops the fraction of a DECIMAL, but not of a DOUBLE.
fn from_epoch(mut arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let millis = match arguments.get(1).map(|precision| precision.literal_int("precision")).transpose()? {
        Some(0) => 1_000,
        Some(3) | None => 1,
        Some(_) => return Err(Error::new("the precision has to be 0 for seconds or 3 for milliseconds")),
    };
    if !matches!(arguments.len(), 1 | 2) || !arguments[0].data_type.is_numeric() {
        return Ok(None);
    }
    let count = arguments.remove(0);
    if count.data_type.is_floating() {
        return epoch(apply("*", vec![count.to(&DataType::Float64)?, Typed::literal(millis.into())])?, 1)
            .map(Some);
    }
    epoch(count, millis).map(Some)
}

/// The time of a count of units since 1970. It is NULL outside the years 0 to 9999.
fn epoch(count: Typed, millis: i64) -> Result<Typed> {
    epoch_until(count, millis, YEAR_MAX)
}

fn epoch_until(count: Typed, millis: i64, last_year: i32) -> Result<Typed> {
    let result = types::timestamp(TimeUnit::Millisecond, true);
    let call = Call::new(format!("EPOCH {millis}"), result.clone(), move |arrays| {
        let time = |count: i64| text::from_ticks(count.checked_mul(millis)?, TimeUnit::Millisecond);
        from_times(
            integers(&arrays[0])?
                .iter()
                .map(|count| time(count?).filter(|time| (0..=last_year).contains(&time.year()))),
            &result,
        )
    });
    call.infallible().apply([count])
}

/// As in Flink, text that does not fit the pattern gives the lowest BIGINT.
fn unix_timestamp(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    if arguments.is_empty() {
        let now = vec![Typed::literal("EPOCH".into()), apply(PROCTIME, arguments)?];
        return zone::within(Zone::UTC, || apply("EXTRACT", now)).map(Some);
    }
    let Some((value, text)) = texts(arguments)?.map_or(Ok(None), with_pattern)? else { return Ok(None) };
    let (text, zone) = (text.as_deref().unwrap_or(DEFAULT_PATTERN), zone::current());
    // Java chooses the century by the current date.
    if text.contains('y') && !text.contains("yyy") {
        return Err(Error::new(format!("a short year in the pattern of {name} is not supported: use yyyy")));
    }
    let pattern = Pattern::for_parsing(text, Syntax::SimpleDateFormat)?;
    let call = Call::new(zone::label(&format!("{name} '{text}'"), zone), DataType::Int64, move |arrays| {
        let seconds = |time: NaiveDateTime| time.and_utc().timestamp_millis() / 1_000;
        Ok(
            each_row!(arrays, (text: Text) -> Long, Some(instant(&pattern, text, zone).map_or(i64::MIN, seconds))),
        )
    });
    call.infallible().apply([value]).map(Some)
}

fn convert_zone(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some(arguments) = texts(arguments)?.filter(|all| all.len() == 3) else { return Ok(None) };
    for literal in arguments[1..].iter().filter_map(|zone| zone.literal_text("time zone").ok()) {
        named_zone(literal)?;
    }
    let pattern = Pattern::for_parsing(DEFAULT_PATTERN, Syntax::SimpleDateFormat)?;
    let call = Call::new(name, DataType::Utf8, move |arrays| {
        let zones = |names: &ArrayRef| {
            names
                .as_string::<i32>()
                .iter()
                .map(|name| name.map(named_zone).transpose())
                .collect::<Result<Vec<_>>>()
        };
        let rows = arrays[0].as_string::<i32>().iter().zip(zones(&arrays[1])?).zip(zones(&arrays[2])?);
        let times = rows.map(|((text, from), to)| zone::to_local(to?, instant(&pattern, text?, from?)?));
        Ok(Arc::new(times.map(|time| Some(text::timestamp(time?, TimeUnit::Second))).collect::<Text>()))
    });
    call.apply(arguments).map(Some)
}

/// A UTC offset in the text overrides the zone.
fn instant(pattern: &Pattern, text: &str, zone: Zone) -> Option<NaiveDateTime> {
    let found = pattern.parse(text)?;
    let local = found.time.checked_add_signed(found.fraction)?;
    found.offset.map_or_else(|| zone::to_last_instant(zone, local), |offset| local.checked_sub_signed(offset))
}

fn named_zone(name: &str) -> Result<Zone> {
    Zone::parse(name).ok_or_else(|| {
        Error::new(format!("the time zone '{name:.60}' is not supported: expected UTC, or a name such as Europe/Berlin or GMT+08:00"))
    })
}
