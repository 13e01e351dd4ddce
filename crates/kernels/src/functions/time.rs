//! Arithmetic and fields of dates and times. As in Flink, sums and differences of `TIMESTAMP_LTZ` ignore the time zone.

use super::Rule;
use super::call::{Call, Typed};
use super::cast::{from_times, times};
use super::rows::{Int, Long};
use crate::{Error, Result, text, types, zone};
use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, DurationMillisecondType, Int64Type, TimeUnit};
use chrono::{Datelike as _, Months, NaiveDate, NaiveDateTime, TimeDelta, Timelike as _};
use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use std::sync::Arc;

const DAY: i64 = 86_400_000;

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

pub(super) fn integers(array: &ArrayRef) -> Result<Long> {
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
        None if is_date && interval.data_type == types::DAY_TIME => whole_days(interval)?,
        _ if is_months && time.data_type == types::TIME => return Ok(None),
        Some(_) | None => interval,
    };
    let length = if is_months { Length::Months(sign) } else { Length::Millis(sign) };
    types::is_interval(&interval.data_type).then(|| add(time, interval, length, is_date)).transpose()
}

fn whole_days(interval: Typed) -> Result<Typed> {
    let call = Call::new("WHOLE DAYS", types::DAY_TIME, |arrays| {
        Ok(Arc::new(
            integers(&arrays[0])?.unary::<_, DurationMillisecondType>(|millis| millis - millis % DAY),
        ))
    });
    call.infallible().apply([interval])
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
    let result = if is_date || time.data_type == types::TIME {
        time.data_type.clone()
    } else {
        types::common(&time.data_type, &finest).unwrap_or(finest)
    };
    let call = Call::new(format!("ADD {length:?}"), result.clone(), move |arrays| {
        let counts = integers(&arrays[1])?;
        let sums = times(&arrays[0])?.into_iter().zip(&counts).map(|(time, count)| {
            time.zip(count).map(|(time, count)| length.add(time, count).ok_or_else(out_of_range)).transpose()
        });
        let sums = sums.collect::<Result<Vec<_>>>()?;
        let nulls = sums.iter().filter(|sum| sum.is_none()).count();
        Some(from_times(sums, &result)?).filter(|sums| sums.null_count() == nulls).ok_or_else(out_of_range)
    });
    call.apply([time, count])
}

fn difference(_: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Ok([unit, from, to]) = <[Typed; 3]>::try_from(arguments) else { return Ok(None) };
    let length = Length::named(&unit)?;
    if zone::of(&from.data_type) != zone::of(&to.data_type) {
        return Err(Error::new("TIMESTAMPDIFF does not mix TIMESTAMP_LTZ with local times: use CAST"));
    }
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
    let zone = zone::of(&time.data_type);
    let label = zone::label(&format!("{name} {length:?}"), zone);
    let call = Call::new(label, time.data_type.clone(), move |arrays| {
        // Flink keeps the UTC offset of the argument, also across a change of daylight saving time.
        let round = |time| {
            let local = zone::to_local(zone, time)?;
            let floor = length.floor(local)?;
            length.add(floor, (is_up && floor < local).into())?.checked_sub_signed(local - time)
        };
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
    let zone = zone::of(&time.data_type);
    let call = Call::new(zone::label(unit, zone), DataType::Int64, move |arrays| {
        Ok(Arc::new(
            times(&arrays[0])?
                .into_iter()
                .map(|time| zone::to_local(zone, time?).map(part))
                .collect::<Long>(),
        ))
    });
    let is_of_day = time.data_type == types::TIME && matches!(unit, "HOUR" | "MINUTE" | "SECOND");
    (is_of_day || types::is_time(&time.data_type)).then(|| call.infallible().apply([time])).transpose()
}
