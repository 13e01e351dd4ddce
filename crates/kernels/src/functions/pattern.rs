//! Java's patterns for dates and times, such as `yyyy-MM-dd HH:mm:ss.SSS`.

use crate::{Error, Result};
use chrono::NaiveDateTime;
use chrono::format::{Item, Parsed, StrftimeItems};

const FIELDS: [(&str, &str); 26] = [
    ("yyyy", "%Y"),
    ("yy", "%y"),
    ("MMMM", "%B"),
    ("MMM", "%b"),
    ("MM", "%m"),
    ("M", "%-m"),
    ("dd", "%d"),
    ("d", "%-d"),
    ("DDD", "%j"),
    ("D", "%-j"),
    ("EEEE", "%A"),
    ("EEE", "%a"),
    ("HH", "%H"),
    ("H", "%-H"),
    ("hh", "%I"),
    ("h", "%-I"),
    ("a", "%p"),
    ("mm", "%M"),
    ("m", "%-M"),
    ("ss", "%S"),
    ("s", "%-S"),
    ("SSS", "%3f"),
    ("SSSSSS", "%6f"),
    ("X", "%#z"),
    ("XXX", "%#z"),
    ("Z", "%z"),
];

pub(super) struct Pattern {
    items: Vec<Item<'static>>,
    /// A UTC offset can only be parsed, and Flink ignores it then.
    pub(super) has_offset: bool,
}

impl Pattern {
    pub(super) fn new(pattern: &str) -> Result<Self> {
        let (mut format, mut is_quoted, mut has_offset) = (String::new(), false, false);
        for run in pattern.chars().collect::<Vec<_>>().chunk_by(|a, b| a == b) {
            let text: String = run.iter().collect();
            if run[0] == '\'' {
                format.push_str(&text[..run.len() / 2]);
                is_quoted ^= run.len() % 2 == 1;
            } else if is_quoted || !(run[0].is_ascii_alphabetic() || "[]{}#".contains(run[0])) {
                format.push_str(&text.replace('%', "%%"));
            } else {
                let known = || FIELDS.map(|(field, _)| field).join(", ");
                let unknown = || {
                    Error::new(format!(
                        "'{text}' in a pattern is not supported: expected {}, or text in quotes",
                        known()
                    ))
                };
                has_offset |= matches!(run[0], 'X' | 'Z');
                format.push_str(FIELDS.iter().find(|(field, _)| *field == text).ok_or_else(unknown)?.1);
            }
        }
        let items = StrftimeItems::new(&format).parse_to_owned().ok().filter(|_| !is_quoted);
        items
            .map(|items| Self { items, has_offset })
            .ok_or_else(|| Error::new(format!("a quote in the pattern '{pattern}' is not closed")))
    }

    pub(super) fn format(&self, time: NaiveDateTime) -> String {
        time.format_with_items(self.items.iter()).to_string()
    }

    /// Fields that the pattern lacks are those of 1970-01-01 00:00:00.
    pub(super) fn parse(&self, text: &str) -> Option<NaiveDateTime> {
        let mut parsed = Parsed::new();
        chrono::format::parse(&mut parsed, text, self.items.iter()).ok()?;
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
}
