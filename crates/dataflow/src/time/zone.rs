//! Time zones. Instants and local times are both milliseconds since 1970.

use chrono::{DateTime, LocalResult, Offset as _, TimeZone as _};
use chrono_tz::Tz;
use std::fmt;

const DAY: i64 = 86_400_000;
/// Offsets change at multiples of this.
const QUARTER_HOUR: i64 = 900_000;

/// The value of `table.local-time-zone`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zone {
    /// Milliseconds east of UTC.
    Fixed(i64),
    /// A zone of the IANA database.
    Named(Tz),
}

impl Zone {
    /// The default.
    pub const UTC: Self = Self::Fixed(0);

    /// Reads `Asia/Shanghai`, `GMT+8` or `GMT-03:30`.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let Some(offset) = name.strip_prefix("GMT").filter(|rest| rest.starts_with(['+', '-'])) else {
            return if name == "UTC" { Some(Self::UTC) } else { name.parse().ok().map(Self::Named) };
        };
        let (hours, minutes) = offset[1..].split_once(':').unwrap_or((&offset[1..], "0"));
        let (hours, minutes): (u8, u8) = (hours.parse().ok()?, minutes.parse().ok()?);
        let millis = (i64::from(hours) * 60 + i64::from(minutes)) * 60_000;
        (hours <= 18 && minutes < 60)
            .then(|| Self::Fixed(if offset.starts_with('-') { -millis } else { millis }))
    }

    /// The local time at an instant.
    #[must_use]
    pub fn to_local(self, instant: i64) -> i64 {
        instant + self.offset_at(instant)
    }

    /// The first and the last instant with a local time. A skipped time has the offset before the gap, as in Java.
    #[must_use]
    pub fn to_instants(self, local: i64) -> [i64; 2] {
        let (Self::Named(zone), Some(time)) = (self, DateTime::from_timestamp_millis(local)) else {
            return [local - self.offset_at(local); 2];
        };
        match zone.from_local_datetime(&time.naive_utc()) {
            LocalResult::Single(only) => [only.timestamp_millis(); 2],
            LocalResult::Ambiguous(first, last) => [first, last].map(|one| one.timestamp_millis()),
            LocalResult::None => [local - self.offset_at(local - DAY); 2],
        }
    }

    /// The latest local time that does not occur after a watermark. It stands still during an hour that will repeat.
    pub(crate) fn local_watermark(self, mut watermark: i64) -> i64 {
        while self.to_instants(self.to_local(watermark))[1] > watermark {
            watermark -= watermark.rem_euclid(QUARTER_HOUR) + 1;
        }
        self.to_local(watermark)
    }

    /// Zero beyond the calendar, so that the first and the last watermark stay what they are.
    fn offset_at(self, instant: i64) -> i64 {
        match self {
            Self::Fixed(millis) if instant.checked_mul(2).is_some() => millis,
            Self::Fixed(_) => 0,
            Self::Named(zone) => DateTime::from_timestamp_millis(instant).map_or(0, |time| {
                i64::from(zone.offset_from_utc_datetime(&time.naive_utc()).fix().local_minus_utc()) * 1_000
            }),
        }
    }
}

impl Default for Zone {
    fn default() -> Self {
        Self::UTC
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::UTC => f.write_str("UTC"),
            Self::Fixed(millis) => {
                let (sign, minutes) = (if millis < 0 { '-' } else { '+' }, millis.abs() / 60_000);
                write!(f, "GMT{sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
            Self::Named(zone) => f.write_str(zone.name()),
        }
    }
}
