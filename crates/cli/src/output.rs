//! What commands print: tables for people, JSON with stable keys for scripts.

use crate::failure::Done;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::ValueEnum;
use comfy_table::{Table, presets};
use humantime::format_rfc3339_seconds;
use serde::{Serialize, Serializer};
use serde_json::ser::{CharEscape, CompactFormatter, Formatter};
use std::fmt;
use std::io::{self, Write as _};
use std::time::{Duration, SystemTime};

/// The form of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// A human-readable table.
    #[default]
    Table,
    /// JSON with stable keys, for scripts.
    Json,
}

/// A JSON value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    Integer(i64),
    /// Printed with three decimals.
    Decimal(f64),
    Text(String),
    List(Vec<Self>),
    Object(Vec<(&'static str, Self)>),
    /// An object whose keys come from elsewhere.
    Map(Vec<(String, Self)>),
}

/// Prints whichever of the two was asked for.
pub(crate) fn show(output: Output, table: impl FnOnce() -> String, json: impl FnOnce() -> Json) -> Done {
    match output {
        Output::Table => say(&table()),
        Output::Json => say(&json().to_string()),
    }
}

/// Prints a line. A closed pipe, as after `| head`, neither ends the command nor changes its exit code.
pub(crate) fn say(line: &str) -> Done {
    let mut out = io::stdout().lock();
    match writeln!(out, "{line}").and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// Tells people something that is no output. A reader that has gone away is no reason to stop.
pub(crate) fn note(line: &str) {
    let _gone = writeln!(io::stderr().lock(), "{line}");
}

/// Bytes as text that every terminal shows.
pub(crate) fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// A time in milliseconds since 1970, for people.
pub(crate) fn time(millis: i64) -> String {
    let since = Duration::from_millis(u64::try_from(millis).unwrap_or(0));
    // The formatter ends with the year 9999.
    let last = Duration::from_secs(253_402_300_799);
    format_rfc3339_seconds(SystemTime::UNIX_EPOCH + since.min(last)).to_string()
}

/// Ids as people and tables show them.
pub(crate) fn list(numbers: &[i32]) -> String {
    numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// A table without lines, so that it can be cut and grepped.
pub(crate) fn table(columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(columns.iter().map(|column| column.to_uppercase()));
    for row in rows {
        table.add_row(row);
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    let lines: Vec<_> = table.lines().map(|line| line.trim_end().to_owned()).collect();
    lines.join("\n")
}

impl From<&str> for Json {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for Json {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<i64> for Json {
    fn from(number: i64) -> Self {
        Self::Integer(number)
    }
}

impl From<i32> for Json {
    fn from(number: i32) -> Self {
        Self::Integer(number.into())
    }
}

impl From<u64> for Json {
    fn from(number: u64) -> Self {
        Self::Integer(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

impl From<usize> for Json {
    fn from(number: usize) -> Self {
        Self::Integer(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

impl From<f64> for Json {
    fn from(number: f64) -> Self {
        Self::Decimal(number)
    }
}

impl From<bool> for Json {
    fn from(truth: bool) -> Self {
        Self::Bool(truth)
    }
}

impl<T: Into<Self>> From<Option<T>> for Json {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl<T: Into<Self>> FromIterator<T> for Json {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> Self {
        Self::List(values.into_iter().map(Into::into).collect())
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Vec::new();
        self.serialize(&mut serde_json::Serializer::with_formatter(&mut text, Stable))
            .map_err(|_| fmt::Error)?;
        f.write_str(&String::from_utf8_lossy(&text))
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(truth) => truth.serialize(serializer),
            Self::Integer(number) => number.serialize(serializer),
            Self::Decimal(number) => number.serialize(serializer),
            Self::Text(text) => text.serialize(serializer),
            Self::List(values) => values.serialize(serializer),
            Self::Object(fields) => serializer.collect_map(fields.iter().map(|(key, value)| (key, value))),
            Self::Map(fields) => serializer.collect_map(fields.iter().map(|(key, value)| (key, value))),
        }
    }
}

/// The spelling that scripts may depend on: three decimals, and backspace and form feed by their codes.
struct Stable;

impl Formatter for Stable {
    fn write_f64<W: io::Write + ?Sized>(&mut self, writer: &mut W, number: f64) -> io::Result<()> {
        write!(writer, "{number:.3}")
    }

    fn write_char_escape<W: io::Write + ?Sized>(
        &mut self,
        writer: &mut W,
        escape: CharEscape,
    ) -> io::Result<()> {
        if matches!(escape, CharEscape::Backspace) {
            writer.write_all(br"\u0008")
        } else if matches!(escape, CharEscape::FormFeed) {
            writer.write_all(br"\u000c")
        } else {
            CompactFormatter.write_char_escape(writer, escape)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_spelling_and_the_order_of_its_keys() {
        let json = Json::Object(vec![
            ("z", [1.0, -0.0005, 1e21, f64::NAN].into_iter().collect()),
            ("a", Json::Map(vec![("\"".to_owned(), i64::MIN.into()), (String::new(), true.into())])),
            ("text", "\0\x08\t\n\x0c\r\x1f\x7f/\\é".into()),
        ]);
        let expected = concat!(
            r#"{"z":[1.000,-0.001,1000000000000000000000.000,null],"a":{"\"":-9223372036854775808,"":true},"#,
            r#""text":"\u0000\u0008\t\n\u000c\r\u001f"#,
            "\x7f/\\\\é\"}",
        );
        assert_eq!(json.to_string(), expected);
    }
}
