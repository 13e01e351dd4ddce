//! Java's patterns for dates and times, such as `yyyy-MM-dd HH:mm:ss.SSS`, in the locale en-US.

use crate::{Error, Result};
use chrono::format::{Fixed, Item, Numeric, Pad, Parsed, StrftimeItems, parse_and_remainder};
use chrono::{Datelike as _, Days, NaiveDateTime, TimeDelta, Timelike as _};
use std::fmt::Write as _;

/// The Java class that a function of Flink uses. Some letters differ between them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    DateTimeFormatter,
    SimpleDateFormat,
}

pub(super) struct Pattern {
    parts: Vec<Part>,
    syntax: Syntax,
}

/// The fields of a parsed text.
pub(super) struct Fields {
    /// The local time in whole seconds.
    pub(super) time: NaiveDateTime,
    pub(super) fraction: TimeDelta,
    pub(super) offset: Option<TimeDelta>,
}

enum Part {
    /// Text, or a field that chrono has.
    Standard(Item<'static>),
    /// A field that can only be formatted, and its least width.
    Computed(fn(NaiveDateTime) -> i64, usize),
    /// So many digits of the fraction of a second.
    Fraction(usize),
    /// The UTC offset, as so many `X` or `Z`.
    Offset(char, usize),
}

/// Formats timestamps that are given as text.
///
/// # Errors
/// If the pattern is invalid.
pub fn reformatter(pattern: &str) -> Result<impl Fn(&str) -> Option<String> + use<>> {
    let pattern = Pattern::new(pattern, Syntax::DateTimeFormatter)?;
    Ok(move |text: &str| pattern.format(crate::text::parse_timestamp(text)?, TimeDelta::zero()))
}

impl Pattern {
    pub(super) fn new(pattern: &str, syntax: Syntax) -> Result<Self> {
        let (mut parts, mut literal, mut is_quoted) = (Vec::new(), String::new(), false);
        let standard = |format: &str| {
            StrftimeItems::new(format).map(|item| Part::Standard(item.to_owned())).collect::<Vec<_>>()
        };
        for run in pattern.chars().collect::<Vec<_>>().chunk_by(|a, b| a == b) {
            let text: String = run.iter().collect();
            if run[0] == '\'' {
                literal.push_str(&text[..run.len() / 2]);
                is_quoted ^= run.len() % 2 == 1;
            } else if is_quoted || !(run[0].is_ascii_alphabetic() || "[]{}#".contains(run[0])) {
                literal.push_str(&text.replace('%', "%%"));
            } else {
                let unknown = || {
                    Error::new(format!(
                        "'{text}' in a pattern is not supported: expected fields such as yyyy, MM, dd, EEE, HH, mm, ss, SSS, YYYY and ww, or text in quotes"
                    ))
                };
                parts.extend(standard(&std::mem::take(&mut literal)));
                parts.push(field(run[0], run.len(), syntax).ok_or_else(unknown)?);
            }
        }
        if is_quoted {
            return Err(Error::new(format!("a quote in the pattern '{pattern}' is not closed")));
        }
        parts.extend(standard(&literal));
        Ok(Self { parts, syntax })
    }

    pub(super) fn for_parsing(text: &str, syntax: Syntax) -> Result<Self> {
        let pattern = Self::new(text, syntax)?;
        if pattern.parts.iter().any(|part| matches!(part, Part::Computed(..))) {
            return Err(Error::new(format!(
                "parsing with the pattern '{text}' is not supported: expected the letters y, M, d, D, E, H, h, a, m, s, S, X and Z"
            )));
        }
        Ok(pattern)
    }

    pub(super) fn has_offset(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Offset(..)))
    }

    pub(super) fn format(&self, time: NaiveDateTime, offset: TimeDelta) -> Option<String> {
        let mut text = String::new();
        for part in &self.parts {
            match *part {
                Part::Standard(ref item) => time.format_with_items(std::iter::once(item)).write_to(&mut text),
                Part::Computed(value, width) => write!(text, "{:0width$}", value(time)),
                Part::Fraction(width) => text.write_str(&format!("{:09}", time.nanosecond())[..width]),
                Part::Offset(letter, width) => text.write_str(&format_offset(offset, letter, width)),
            }
            .ok()?;
        }
        Some(text)
    }

    /// `SimpleDateFormat` ignores the rest of the text.
    pub(super) fn parse(&self, mut text: &str) -> Option<Fields> {
        let (mut parsed, mut fraction) = (Parsed::new(), TimeDelta::zero());
        let is_simple = self.syntax == Syntax::SimpleDateFormat;
        for part in &self.parts {
            text = match *part {
                Part::Standard(ref item) if is_simple => parse_leniently(&mut parsed, text, item)?,
                Part::Standard(ref item) => {
                    parse_and_remainder(&mut parsed, text, std::iter::once(item)).ok()?
                }
                Part::Computed(..) => return None,
                Part::Fraction(width) => {
                    let available = text.bytes().take_while(u8::is_ascii_digit).count();
                    // `SimpleDateFormat` reads any number of digits as milliseconds.
                    let (length, places) =
                        if is_simple { (available, 3) } else { (width, u32::try_from(width).ok()?) };
                    let count: u32 = text[..available].get(..length)?.parse().ok()?;
                    fraction = TimeDelta::nanoseconds(i64::from(count) * 10i64.pow(9 - places));
                    &text[length..]
                }
                Part::Offset(letter, _) => {
                    let items = StrftimeItems::new(if letter == 'X' { "%#z" } else { "%z" });
                    parse_and_remainder(&mut parsed, text, items).ok()?
                }
            };
        }
        if text.starts_with(|next: char| !is_simple || next.is_ascii_digit()) {
            return None;
        }
        let offset = parsed.offset().map(|seconds| TimeDelta::seconds(seconds.into()));
        Some(Fields { time: complete(parsed)?, fraction, offset })
    }
}

fn field(letter: char, width: usize, syntax: Syntax) -> Option<Part> {
    let format = match (letter, width) {
        ('y', 3 | 4) => "%Y",
        ('y', 1) if syntax == Syntax::DateTimeFormatter => "%Y",
        ('y', 2) => "%y",
        ('u', _) if syntax == Syntax::DateTimeFormatter => return field('y', width, syntax),
        ('u', 1) => "%u",
        ('M', 1..=4) => ["%-m", "%m", "%b", "%B"][width - 1],
        ('d', 1 | 2) => ["%-d", "%d"][width - 1],
        ('D', 1) => "%-j",
        ('D', 3) => "%j",
        ('E', 1..=3) => "%a",
        ('E', 4) => "%A",
        ('H', 1 | 2) => ["%-H", "%H"][width - 1],
        ('h', 1 | 2) => ["%-I", "%I"][width - 1],
        ('a', 1) => "%p",
        ('m', 1 | 2) => ["%-M", "%M"][width - 1],
        ('s', 1 | 2) => ["%-S", "%S"][width - 1],
        ('S', 1..=9) => return Some(Part::Fraction(width)),
        ('X' | 'Z', 1..=3) => return Some(Part::Offset(letter, width)),
        _ => return computed(letter, width, syntax),
    };
    StrftimeItems::new(format).next().map(Part::Standard)
}

fn computed(letter: char, width: usize, syntax: Syntax) -> Option<Part> {
    let value: fn(NaiveDateTime) -> i64 = match (letter, width, syntax) {
        ('Y', 2, _) => |time| end_of_week(time).year().rem_euclid(100).into(),
        ('Y', 1..=4, _) => |time| end_of_week(time).year().into(),
        ('w', 1 | 2, _) => |time| end_of_week(time).ordinal().div_ceil(7).into(),
        ('W', 1, _) => |time| (time.day() + days_to_saturday(time)).div_ceil(7).into(),
        ('D', 2, _) => |time| time.ordinal().into(),
        ('k', 1 | 2, _) => |time| ((time.hour() + 23) % 24 + 1).into(),
        ('K', 1 | 2, _) => |time| (time.hour() % 12).into(),
        ('Q', 1 | 2, Syntax::DateTimeFormatter) => |time| time.quarter().into(),
        ('e', 1 | 2, Syntax::DateTimeFormatter) => |time| time.weekday().number_from_sunday().into(),
        _ => return None,
    };
    Some(Part::Computed(value, width))
}

/// A week belongs to the year of its Saturday.
fn end_of_week(time: NaiveDateTime) -> NaiveDateTime {
    time.checked_add_days(Days::new(days_to_saturday(time).into())).unwrap_or(time)
}

fn days_to_saturday(time: NaiveDateTime) -> u32 {
    6 - time.weekday().num_days_from_sunday()
}

fn format_offset(offset: TimeDelta, letter: char, width: usize) -> String {
    let sign = if offset < TimeDelta::zero() { '-' } else { '+' };
    let (hours, minutes) = (offset.num_hours().abs(), offset.num_minutes().abs() % 60);
    match (letter, width) {
        ('X', _) if offset.is_zero() => "Z".to_owned(),
        ('X', 1) => format!("{sign}{hours:02}"),
        ('X', 3) => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}{minutes:02}"),
    }
}

/// `SimpleDateFormat` also reads `15` for `hh`, and `March` for `MMM`.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other fields have one form")]
fn parse_leniently<'a>(parsed: &mut Parsed, text: &'a str, item: &Item<'_>) -> Option<&'a str> {
    let mut parse = |item: &Item<'_>| parse_and_remainder(parsed, text, std::iter::once(item)).ok();
    match item {
        Item::Numeric(Numeric::Hour12, _) => {
            parse(item).or_else(|| parse(&Item::Numeric(Numeric::Hour, Pad::None)))
        }
        Item::Fixed(Fixed::ShortMonthName) => parse(&Item::Fixed(Fixed::LongMonthName)),
        Item::Fixed(Fixed::ShortWeekdayName) => parse(&Item::Fixed(Fixed::LongWeekdayName)),
        _ => parse(item),
    }
}

/// Fields that the pattern lacks are those of 1970-01-01 00:00:00.
fn complete(mut parsed: Parsed) -> Option<NaiveDateTime> {
    // Setting a field that has another value fails, and leaves it as it is.
    let _ = parsed.set_year(parsed.year_mod_100().map_or(1970, |year| 2000 + i64::from(year)));
    if parsed.ordinal().is_none() {
        let _ = (parsed.set_month(1), parsed.set_day(1));
    }
    if parsed.hour_mod_12().is_none() {
        let _ = parsed.set_hour(0);
    }
    let _ = (parsed.set_ampm(false), parsed.set_minute(0), parsed.set_second(0));
    parsed.to_naive_datetime_with_offset(0).ok().filter(|_| parsed.second() != Some(60))
}
