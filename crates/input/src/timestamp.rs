//! Points in time, as milliseconds since 1970.

use jiff::civil::Time;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use std::ops::Range;

/// The years 1973 to 2286. A timestamp outside them was probably written in another unit.
pub const PLAUSIBLE_MILLIS: Range<i64> = 100_000_000_000..10_000_000_000_000;

/// A date and a time of day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DateTime {
    /// Milliseconds since 1970.
    pub millis: i64,
    /// False if the text has no UTC offset and was read as UTC.
    pub has_zone: bool,
}

const EXAMPLE: &str = "2026-12-20T10:00:00+01:00";

/// Reads a [`date_time`] or a number of milliseconds since 1970.
///
/// # Errors
/// When the text is neither, or the number looks like another unit or like a date without separators.
pub fn timestamp(text: &str) -> Result<i64, String> {
    let Ok(number) = text.trim().parse::<i64>() else { return date_time(text).map(|time| time.millis) };
    let likely = match number {
        19_700_101..21_000_000
        | 197_001_010_000..210_000_000_000
        | 19_700_101_000_000..21_000_000_000_000 => "a date without separators",
        100_000_000..10_000_000_000 => "seconds",
        1_000_000_000_000_000..4_000_000_000_000_000 => "microseconds",
        1_000_000_000_000_000_000..4_000_000_000_000_000_000 => "nanoseconds",
        _ => return Ok(number),
    };
    let meaning = jiff::Timestamp::from_millisecond(number)
        .map_or_else(|_| "after the year 9999".to_owned(), |time| time.to_string());
    Err(format!(
        "{number} looks like {likely}, but as milliseconds it is {meaning}; write milliseconds or a time such as {EXAMPLE}"
    ))
}

/// Reads an ISO 8601 date with an optional time and UTC offset. Spaces may separate the three, as databases print them.
///
/// # Errors
/// When the text has another form, or names a time zone other than UTC without its offset.
pub fn date_time(text: &str) -> Result<DateTime, String> {
    let invalid = |cause: &str| format!("invalid time {text:?}: {cause}, as in {EXAMPLE}");
    let iso = to_iso(text);
    let pieces = Pieces::parse(&iso).map_err(|_| {
        invalid("expected a valid date with the year first, and optionally a time and a UTC offset")
    })?;
    let offset = pieces.to_numeric_offset();
    if offset.is_none() && pieces.time_zone_annotation().is_some() {
        return Err(invalid("the time zone needs its UTC offset"));
    }
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
    // Civil times reach to the end of the year 9999, unlike the library's timestamps.
    let since = local.duration_since(jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0));
    let seconds = since.as_secs() - i64::from(offset.unwrap_or(Offset::UTC).seconds());
    let millis = seconds * 1000 + i64::from(since.subsec_nanos().div_euclid(1_000_000));
    Ok(DateTime { millis, has_zone: offset.is_some() })
}

fn to_iso(text: &str) -> String {
    let text = text.trim();
    let mut iso = match text.strip_suffix("UTC").or_else(|| text.strip_suffix("GMT")) {
        // Go prints both the offset and the name.
        Some(time) => format!("{}Z", time.trim_end().trim_end_matches("+0000")),
        None => text.to_owned(),
    };
    if iso.as_bytes().get(4) == Some(&b'/') {
        iso = iso.replacen('/', "-", 2);
    }
    if let Some(space) = iso.rfind(' ').filter(|at| iso[at + 1..].starts_with(['+', '-', 'Z'])) {
        iso.remove(space);
    }
    iso
}

#[cfg(test)]
mod tests {
    use super::*;

    const NINE_UTC: i64 = 1_797_757_200_000;

    #[test]
    fn zones_are_applied() {
        for text in [
            "2026-12-20T09:00:00Z",
            "2026-12-20T10:00:00.000+01:00",
            "2026-12-20 10:00:00+01",
            "2026-12-20T04:00:00-0500",
            "2026-12-20 04:00:00 -05:00",
            "2026-12-20T10:00+01:00[Europe/Prague]",
            "2026/12/20 09:00:00 UTC",
            "2026-12-20 09:00:00 +0000 UTC",
        ] {
            assert_eq!(date_time(text), Ok(DateTime { millis: NINE_UTC, has_zone: true }), "{text}");
        }
        assert_eq!(date_time("2026-12-20T09:00"), Ok(DateTime { millis: NINE_UTC, has_zone: false }));
        let edges =
            ["1970-01-02", "1969-12-31T23:59:59.999Z", "9999-12-31T23:59:59.999Z", "0", "1797757200000"];
        assert_eq!(edges.map(timestamp), [86_400_000, -1, 253_402_300_799_999, 0, NINE_UTC].map(Ok));
    }

    #[test]
    fn ambiguous_times_are_rejected() {
        for (text, cause) in [
            ("1797760800", "looks like seconds, but as milliseconds it is 1970-01-21"),
            ("20261220", "a date without separators"),
            ("1797760800000000", "microseconds"),
            ("01/02/2026", "the year first"),
            ("2026-02-30", "a valid date"),
            ("2026-12-20 10:00 CST", "UTC offset"),
            ("2026-12-20T10:00[Europe/Prague]", "needs its UTC offset"),
        ] {
            let error = timestamp(text).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
