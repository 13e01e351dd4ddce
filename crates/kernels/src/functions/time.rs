//! Functions of dates and timestamps. The time zone is UTC.

use super::Rule;
use super::call::{Call, Typed};
use super::cast::{from_times, times};
use super::pattern::Pattern;
use super::rows::{Int, Long, Text};
use crate::{Error, Result, text, types};
use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use chrono::{Datelike as _, Months, NaiveDate, NaiveDateTime, TimeDelta, Timelike as _};
use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use std::sync::Arc;

const DAY: i64 = 86_400_000;
const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";

pub(super) const RULES: &[(&str, Rule)] = &[
    ("EXTRACT", |_, mut arguments| {
        let [unit, _] = &arguments[..] else { return Ok(None) };
        extract(&unit.literal_text("unit")?.to_uppercase(), arguments.remove(1))
    }),
    ("YEAR,QUARTER,MONTH,WEEK,DAYOFYEAR,DAYOFMONTH,DAYOFWEEK,HOUR,MINUTE,SECOND", |name, arguments| {
        <[Typed; 1]>::try_from(arguments).map_or(Ok(None), |[time]| extract(name, time))
    }),
    ("TIMESTAMPADD", |_, arguments| {
        let Ok([unit, count, time]) = <[Typed; 3]>::try_from(arguments) else { return Ok(None) };
        let length = Length::named(&unit)?;
        let is_date = time.data_type == DataType::Date32 && length.is_whole_days();
        (count.data_type.is_integer() && types::is_time(&time.data_type))
            .then(|| add(time, count, length, is_date))
            .transpose()
    }),
    ("TIMESTAMPDIFF", difference),
    ("DATE_FORMAT,FROM_UNIXTIME", format),
    ("TO_TIMESTAMP,TO_DATE", parse),
    ("TO_TIMESTAMP_LTZ", from_epoch),
];

/// A unit of time.
#[derive(Clone, Copy, Debug)]
pub(super) enum Length {
    Months(i64),
    Millis(i64),
}

impl Length {
    pub(super) fn of(unit: &str) -> Option<Self> {
        Some(match unit {
            "YEAR" => Self::Months(12),
            "QUARTER" => Self::Months(3),
            "MONTH" => Self::Months(1),
            "WEEK" => Self::Millis(7 * DAY),
            "DAY" => Self::Millis(DAY),
            "HOUR" => Self::Millis(3_600_000),
            "MINUTE" => Self::Millis(60_000),
            "SECOND" => Self::Millis(1_000),
            _ => return None,
        })
    }

    fn named(unit: &Typed) -> Result<Self> {
        let unit = unit.literal_text("unit")?.to_uppercase();
        let known = "YEAR, QUARTER, MONTH, WEEK, DAY, HOUR, MINUTE or SECOND";
        Self::of(&unit)
            .ok_or_else(|| Error::new(format!("the unit {unit} is not supported: expected {known}")))
    }

    const fn is_whole_days(self) -> bool {
        !matches!(self, Self::Millis(millis) if millis % DAY != 0)
    }

    /// A month that lacks the day ends on its last one.
    fn add(self, time: NaiveDateTime, count: i64) -> Option<NaiveDateTime> {
        match self {
            Self::Millis(millis) => {
                time.checked_add_signed(TimeDelta::try_milliseconds(millis.checked_mul(count)?)?)
            }
            Self::Months(months) => {
                let total = months.checked_mul(count)?;
                let size = Months::new(total.unsigned_abs().try_into().ok()?);
                if total < 0 { time.checked_sub_months(size) } else { time.checked_add_months(size) }
            }
        }
    }

    /// Weeks begin on Sunday.
    fn floor(self, time: NaiveDateTime) -> Option<NaiveDateTime> {
        match self {
            Self::Millis(millis) => {
                let since_sunday = time.and_utc().timestamp_millis() - 3 * DAY;
                text::from_ticks(
                    since_sunday - since_sunday.rem_euclid(millis) + 3 * DAY,
                    TimeUnit::Millisecond,
                )
            }
            Self::Months(months) => {
                let month = time.month0() - time.month0() % u32::try_from(months).ok()?;
                NaiveDate::from_ymd_opt(time.year(), month + 1, 1).map(Into::into)
            }
        }
    }

    /// The whole units from one time to another.
    fn between(self, from: NaiveDateTime, to: NaiveDateTime) -> Option<i64> {
        match self {
            _ if to < from => self.between(to, from).map(|count| -count),
            Self::Millis(millis) => Some((to - from).num_milliseconds() / millis),
            Self::Months(months) => {
                let count =
                    i64::from(to.year() - from.year()) * 12 + i64::from(to.month()) - i64::from(from.month());
                Some((count - i64::from(Self::Months(1).add(from, count)? > to)) / months)
            }
        }
    }
}

fn out_of_range() -> Error {
    Error::new("overflow: the time is out of range")
}

fn integers(array: &ArrayRef) -> Result<Long> {
    let array = if *array.data_type() == types::YEAR_MONTH {
        &arrow::compute::cast(&months(array), &DataType::Int64)?
    } else {
        array
    };
    Ok(arrow::compute::cast(array, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

fn months(intervals: &ArrayRef) -> Int {
    intervals.as_primitive::<arrow::datatypes::IntervalYearMonthType>().reinterpret_cast()
}

/// A time plus or minus an interval.
pub(super) fn shift(operator: &str, mut arguments: Vec<Typed>) -> Result<Option<Typed>> {
    if operator == "+" && types::is_interval(&arguments[0].data_type) {
        arguments.reverse();
    }
    let Ok([time, interval]) = <[Typed; 2]>::try_from(arguments) else { return Ok(None) };
    let Some(sign) =
        [("+", 1), ("-", -1)].into_iter().find_map(|(name, sign)| (name == operator).then_some(sign))
    else {
        return Ok(None);
    };
    let is_months = interval.data_type == types::YEAR_MONTH;
    let is_date = time.data_type == DataType::Date32;
    // Flink drops the part of a day that is added to a DATE.
    let interval = match interval.as_literal() {
        Some(ScalarValue::DurationMillisecond(Some(millis))) if is_date => {
            Typed::literal(ScalarValue::DurationMillisecond(Some(millis - millis % DAY)))
        }
        None if is_date && !is_months => return Ok(None),
        Some(_) | None => interval,
    };
    let length = if is_months { Length::Months(sign) } else { Length::Millis(sign) };
    types::is_interval(&interval.data_type).then(|| add(time, interval, length, is_date)).transpose()
}

/// The expression to which another one adds a fixed number of milliseconds, and that number.
pub fn shifted(expression: &Expr) -> (&Expr, i64) {
    for sign in [1, -1] {
        if let Some([time, interval]) =
            super::arguments_of(expression, &format!("ADD {:?}", Length::Millis(sign)))
            && let Some(ScalarValue::DurationMillisecond(Some(millis))) = interval.as_literal()
        {
            let (inner, before) = shifted(time);
            return (inner, before.saturating_add(sign * millis));
        }
    }
    (expression, 0)
}

fn add(time: Typed, count: Typed, length: Length, is_date: bool) -> Result<Typed> {
    let has_fraction = matches!(count.as_literal(), Some(ScalarValue::DurationMillisecond(Some(millis))) if millis % 1_000 != 0);
    let is_from_date = time.data_type == DataType::Date32;
    let unit = if has_fraction { TimeUnit::Millisecond } else { TimeUnit::Second };
    let finest = types::timestamp(if is_from_date { TimeUnit::Microsecond } else { unit }, false);
    let result =
        if is_date { DataType::Date32 } else { types::common(&time.data_type, &finest).unwrap_or(finest) };
    let call = Call::new(format!("ADD {length:?}"), result.clone(), move |arrays| {
        let counts = integers(&arrays[1])?;
        let sums = times(&arrays[0])?.into_iter().zip(&counts).map(|(time, count)| {
            time.zip(count).map(|(time, count)| length.add(time, count).ok_or_else(out_of_range)).transpose()
        });
        from_times(sums.collect::<Result<Vec<_>>>()?, &result)
    });
    call.apply([time, count])
}

fn difference(_: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Ok([unit, from, to]) = <[Typed; 3]>::try_from(arguments) else { return Ok(None) };
    let length = Length::named(&unit)?;
    let call = Call::new(format!("TIMESTAMPDIFF {length:?}"), DataType::Int32, move |arrays| {
        let count = |(from, to)| {
            length.between(from, to).and_then(|count| i32::try_from(count).ok()).ok_or_else(out_of_range)
        };
        let pairs = times(&arrays[0])?.into_iter().zip(times(&arrays[1])?);
        Ok(Arc::new(pairs.map(|(from, to)| from.zip(to).map(count).transpose()).collect::<Result<Int>>()?))
    });
    (types::is_time(&from.data_type) && types::is_time(&to.data_type))
        .then(|| call.apply([from, to]))
        .transpose()
}

/// `FLOOR(time TO unit)` and `CEIL(time TO unit)`.
pub(super) fn round(name: &str, mut arguments: Vec<Typed>) -> Result<Option<Typed>> {
    if !matches!(name, "FLOOR" | "CEIL") {
        return Ok(None);
    }
    let (length, is_up) = (Length::named(&arguments[1])?, name == "CEIL");
    if is_up && length.is_whole_days() && !matches!(length, Length::Millis(DAY)) {
        return Err(Error::unsupported("CEIL to a unit above DAY"));
    }
    let time = arguments.remove(0);
    let call = Call::new(format!("{name} {length:?}"), time.data_type.clone(), move |arrays| {
        let round =
            |time| length.floor(time).and_then(|floor| length.add(floor, (is_up && floor < time).into()));
        from_times(times(&arrays[0])?.into_iter().map(|time| round(time?)), arrays[0].data_type())
    });
    call.infallible().apply([time]).map(Some)
}

fn extract(unit: &str, time: Typed) -> Result<Option<Typed>> {
    let part: fn(NaiveDateTime) -> i64 = match unit {
        "YEAR" => |time| time.year().into(),
        "QUARTER" => |time| time.quarter().into(),
        "MONTH" => |time| time.month().into(),
        "WEEK" => |time| time.iso_week().week().into(),
        "DOY" | "DAYOFYEAR" => |time| time.ordinal().into(),
        "DAY" | "DAYOFMONTH" => |time| time.day().into(),
        "DOW" | "DAYOFWEEK" => |time| time.weekday().number_from_sunday().into(),
        "HOUR" => |time| time.hour().into(),
        "MINUTE" => |time| time.minute().into(),
        "SECOND" => |time| time.second().into(),
        "EPOCH" => |time| time.and_utc().timestamp(),
        _ => return Err(Error::unsupported(format!("EXTRACT({unit})"))),
    };
    let call = Call::new(unit, DataType::Int64, move |arrays| {
        Ok(Arc::new(times(&arrays[0])?.into_iter().map(|time| time.map(part)).collect::<Long>()))
    });
    types::is_time(&time.data_type).then(|| call.infallible().apply([time])).transpose()
}

/// The first argument, and the pattern in the second one.
fn with_pattern(mut arguments: Vec<Typed>) -> Result<Option<(Typed, Option<String>)>> {
    let pattern =
        arguments.get(1).map(|pattern| pattern.literal_text("pattern").map(str::to_owned)).transpose()?;
    Ok(matches!(arguments.len(), 1 | 2).then(|| (arguments.remove(0), pattern)))
}

fn format(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some((value, pattern)) = with_pattern(arguments)? else { return Ok(None) };
    let time = match name {
        "FROM_UNIXTIME" if value.data_type.is_integer() => epoch(value, 1_000)?,
        "DATE_FORMAT" if pattern.is_some() && matches!(value.data_type, DataType::Timestamp(..)) => value,
        "DATE_FORMAT" if pattern.is_some() && value.data_type == DataType::Utf8 => {
            let Some(time) = parse("TO_TIMESTAMP", vec![value])? else { return Ok(None) };
            time
        }
        _ => return Ok(None),
    };
    let text = pattern.unwrap_or_else(|| DEFAULT_PATTERN.to_owned());
    let pattern = Pattern::new(&text)?;
    if pattern.has_offset {
        return Err(Error::unsupported(format!("a UTC offset in the pattern of {name}")));
    }
    let call = Call::new(format!("FORMAT '{text}'"), DataType::Utf8, move |arrays| {
        Ok(Arc::new(times(&arrays[0])?.into_iter().map(|time| Some(pattern.format(time?))).collect::<Text>()))
    });
    call.infallible().apply([time]).map(Some)
}

/// Text that does not fit the pattern gives NULL.
fn parse(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some((value, text)) = with_pattern(arguments)?.filter(|(value, _)| value.is(&DataType::Utf8)) else {
        return Ok(None);
    };
    let (pattern, is_date) = (text.as_deref().map(Pattern::new).transpose()?, name == "TO_DATE");
    let result = if is_date { DataType::Date32 } else { types::timestamp(TimeUnit::Millisecond, false) };
    let call = Call::new(format!("{name} '{}'", text.unwrap_or_default()), result.clone(), move |arrays| {
        let standard = text::parse_sql_timestamp;
        let parse = |text: &str| match &pattern {
            Some(pattern) if is_date => pattern.parse(text),
            Some(pattern) => pattern.parse(text).or_else(|| standard(text.trim())),
            None if is_date => text::parse_date(text).map(Into::into),
            None => standard(text),
        };
        from_times(arrays[0].as_string::<i32>().iter().map(|text| parse(text?)), &result)
    });
    call.infallible().apply([value.to(&DataType::Utf8)?]).map(Some)
}

fn from_epoch(_: &str, mut arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let millis = match arguments.get(1).map(|precision| precision.literal_int("precision")).transpose()? {
        Some(0) => 1_000,
        Some(3) | None => 1,
        Some(_) => return Err(Error::new("the precision has to be 0 for seconds or 3 for milliseconds")),
    };
    let is_valid = matches!(arguments.len(), 1 | 2) && arguments[0].data_type.is_integer();
    is_valid.then(|| epoch(arguments.remove(0), millis)).transpose()
}

/// The time of a count of units since 1970. It is NULL outside the years 0 to 9999.
fn epoch(count: Typed, millis: i64) -> Result<Typed> {
    let result = types::timestamp(TimeUnit::Millisecond, true);
    let call = Call::new(format!("EPOCH {millis}"), result.clone(), move |arrays| {
        let time = |count: i64| text::from_ticks(count.checked_mul(millis)?, TimeUnit::Millisecond);
        from_times(
            integers(&arrays[0])?
                .iter()
                .map(|count| time(count?).filter(|time| (0..=9_999).contains(&time.year()))),
            &result,
        )
    });
    call.infallible().apply([count])
}
