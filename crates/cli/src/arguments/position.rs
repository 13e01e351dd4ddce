//! Positions in a log, as people write them.

use crate::clock::now;
use crate::failure::{Done, Failure};
use crate::output::note;
use admin::offset_reset::{Position, ResetError};
use base::Timestamp;
use client::Admin;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A position in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogPosition {
    Beginning,
    End,
    /// So many before the end.
    Last(i64),
    At(i64),
    /// The first record with this or a later timestamp, in milliseconds since 1970.
    Time(i64),
}

impl FromStr for LogPosition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = |text: &str| text.parse::<i64>().map_err(|_| wrong(text));
        match text {
            "beginning" | "start" | "earliest" => Ok(Self::Beginning),
            "end" | "latest" => Ok(Self::End),
            _ => match (text.strip_prefix('@'), text.strip_prefix('-')) {
                (Some(at), _) => time(at, now()).inspect(|_| note_early_time(at)).map(Self::Time),
                (None, Some(count)) => Ok(Self::Last(number(count)?)),
                (None, None) => Ok(Self::At(number(text)?)),
            },
        }
    }
}

impl LogPosition {
    /// Its offset in each of some partitions. A time after the last record is the end of the log, and nothing lies before
    /// the start.
    pub(crate) async fn offsets(
        self,
        admin: &Admin,
        topic: &str,
        partitions: &[i32],
    ) -> Done<BTreeMap<i32, i64>> {
        if let Self::At(offset) = self {
            return Ok(partitions.iter().map(|index| (*index, offset)).collect());
        }
        match Position::from(self).resolve(admin, topic, partitions).await {
            Err(ResetError::Request(error)) => Err(error.into()),
            outcome => outcome.map_err(|error| Failure::failed(error.to_string())),
        }
    }
}

impl From<LogPosition> for Position {
    fn from(place: LogPosition) -> Self {
        match place {
            LogPosition::Beginning => Self::Earliest,
            LogPosition::End => Self::BeforeEnd(0),
            LogPosition::Last(count) => Self::BeforeEnd(count),
            LogPosition::At(offset) => Self::Offset(offset),
            LogPosition::Time(time) => Self::Time(Timestamp(time)),
        }
    }
}

/// A timestamp, or `-` and a duration before now. Kafka reserves negative times, so earlier ones become 1970.
fn time(text: &str, now: SystemTime) -> Result<i64, String> {
    let Some(ago) = text.strip_prefix('-') else { return input::timestamp(text).map(|millis| millis.max(0)) };
    let since =
        now.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).saturating_sub(input::duration(ago)?);
    Ok(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// Shows the date of a number that was probably not meant as milliseconds, such as `@2026`.
fn note_early_time(text: &str) {
    if let Ok(millis) = text.parse::<i64>()
        && (1..input::PLAUSIBLE_MILLIS.start).contains(&millis)
    {
        let date =
            humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(millis.unsigned_abs()));
        note(&format!("@{text} is read as milliseconds: {date}"));
    }
}

fn wrong(text: &str) -> String {
    format!(
        "invalid offset {text:?}: expected beginning, end, OFFSET, -N, @MILLISECONDS, @2026-12-20T10:00+01:00 or @-90m"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_read_as_kcat_reads_them() {
        let known = [
            ("beginning", LogPosition::Beginning),
            ("end", LogPosition::End),
            ("-5", LogPosition::Last(5)),
            ("12", LogPosition::At(12)),
            ("@1700000000000", LogPosition::Time(1_700_000_000_000)),
        ];
        for (text, place) in known {
            assert_eq!(text.parse(), Ok(place));
        }
        for wrong in ["", "x", "@", "-", "@x", "@-", "@-5", "@2026-13-01", "@1797760800", "@20261220"] {
            assert!(wrong.parse::<LogPosition>().is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn times_are_dates_or_durations_too() {
        let now = UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let known = [
            ("1970-01-02", 86_400_000),
            ("1970-01-01T00:00:01", 1_000),
            ("1970-01-01 00:00:01.5", 1_500),
            ("1970-01-01T00:00:01Z", 1_000),
            ("1970-01-01T01:00:01.000+01:00", 1_000),
            ("1969-12-31T23:59:59.999Z", 0),
            ("-1h 30m", 1_800_000_000_000 - 5_400_000),
            ("-2days", 1_800_000_000_000 - 172_800_000),
        ];
        for (text, millis) in known {
            assert_eq!(time(text, now), Ok(millis), "{text}");
        }
    }
}
