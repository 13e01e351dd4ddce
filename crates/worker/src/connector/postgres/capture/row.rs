//! Rows of PostgreSQL, whose values are text, as JSON objects with the declared columns.

use crate::format::scale_of;
use arrow::datatypes::DataType;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use formats::json_text::JsonText;
use sql::{Table, types};

/// The new version of a row.
pub(super) struct Change {
    pub(super) key: Bytes,
    /// If an update has changed the key.
    pub(super) old_key: Option<Bytes>,
    /// `None` deletes it.
    pub(super) row: Option<Bytes>,
    /// The names, in quotes, of the columns that it lacks because they are as before.
    pub(super) unchanged: Vec<String>,
    /// When it was committed.
    pub(super) millis: i64,
}

#[derive(Clone, Copy)]
pub(super) enum Value<'a> {
    Null,
    Text(&'a [u8]),
    /// A large value that an update has not changed.
    Unchanged,
}

/// The declared columns.
#[derive(Default)]
pub(super) struct Layout(Vec<Column>);

struct Column {
    /// In quotes.
    name: String,
    data_type: DataType,
    is_key: bool,
}

impl Change {
    pub(super) fn size(&self) -> usize {
        self.key.len() + self.row.as_ref().map_or(0, Bytes::len)
    }
}

impl Layout {
    pub(super) fn new(table: &Table) -> Self {
        let column = |field: &arrow::datatypes::FieldRef| Column {
            name: serde_json::json!(field.name()).to_string(),
            data_type: field.data_type().clone(),
            is_key: table.key.contains(field.name()),
        };
        Self(table.fields().iter().map(column).collect())
    }

    /// That of a row with a value for each column.
    pub(super) fn key(&self, values: &[Value<'_>]) -> Bytes {
        object(self.0.iter().zip(values).filter(|(column, _)| column.is_key))
    }

    pub(super) fn key_columns(&self) -> impl Iterator<Item = usize> {
        (0..self.0.len()).filter(|column| self.0[*column].is_key)
    }

    pub(super) fn has_key(&self, values: &[Value<'_>]) -> bool {
        self.0.iter().zip(values).all(|(column, value)| !column.is_key || matches!(value, Value::Text(_)))
    }

    pub(super) fn row(&self, values: &[Value<'_>], millis: i64) -> Change {
        let unchanged = self.0.iter().zip(values).filter(|(_, value)| matches!(value, Value::Unchanged));
        Change {
            key: self.key(values),
            old_key: None,
            row: Some(object(self.0.iter().zip(values))),
            unchanged: unchanged.map(|(column, _)| column.name.clone()).collect(),
            millis,
        }
    }
}

fn object<'a>(members: impl Iterator<Item = (&'a Column, &'a Value<'a>)>) -> Bytes {
    let mut out = vec![b'{'];
    for (column, value) in members.filter(|(_, value)| !matches!(value, Value::Unchanged)) {
        out.extend((out.len() > 1).then_some(b','));
        out.extend_from_slice(column.name.as_bytes());
        out.push(b':');
        match value {
            Value::Text(text) => match String::from_utf8_lossy(text) {
                text if column.is_key && is_rounded(&text, &column.data_type) => {
                    write_misfit("a key with more digits", &text, &mut out);
                }
                text => write(&text, &column.data_type, &mut out),
            },
            Value::Null | Value::Unchanged => out.extend_from_slice(b"null"),
        }
    }
    out.push(b'}');
    out.into()
}

/// A row with some members of the previous one. `None` if that lacks one.
pub(super) fn completed(partial: &[u8], unchanged: &[String], previous: Option<&[u8]>) -> Option<Bytes> {
    let previous = JsonText::parse(std::str::from_utf8(previous?).ok()?).ok()?;
    let mut row = partial.strip_suffix(b"}")?.to_vec();
    for name in unchanged {
        let (_, value) = previous.members()?.find(|(own, _)| own.raw() == name)?;
        row.extend([",", name, ":", value.raw()].concat().bytes());
    }
    row.push(b'}');
    Some(row.into())
}

/// Whether other values would be equal to this one as a type.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other types reject what they cannot hold")]
fn is_rounded(text: &str, data_type: &DataType) -> bool {
    let digits = scale_of(text.trim_end_matches("+00"));
    match data_type {
        DataType::Decimal128(_, scale) => digits > i64::from(*scale),
        DataType::Timestamp(unit, _) => digits > i64::from(types::fraction_digits(*unit)),
        DataType::Date32 => text.contains(':'),
        _ => false,
    }
}

/// Writes text that the decoder rejects, and shows in the cause of the dead letter.
fn write_misfit(why: &str, text: &str, out: &mut Vec<u8>) {
    out.extend(serde_json::json!(format!("{why}: {text}")).to_string().bytes());
}

/// A value that does not fit its type stays text, and the decoder rejects its row.
fn write(text: &str, data_type: &DataType, out: &mut Vec<u8>) {
    if data_type.is_temporal() && text.ends_with(" BC") {
        return write_misfit("before the year 1", text, out);
    }
    let converted = if *data_type == DataType::Binary {
        let Some(bytes) = text.strip_prefix("\\x").and_then(|digits| hex::decode(digits).ok()) else {
            return write_misfit("not bytea", text, out);
        };
        Some(format!("\"{}\"", BASE64_STANDARD.encode(bytes)).into_bytes())
    } else if data_type.is_nested() {
        let is_json = || JsonText::parse(text).is_ok();
        array(text, data_type).or_else(|| is_json().then(|| text.as_bytes().to_vec()))
    } else {
        None
    };
    let plain = text.strip_suffix("+00").filter(|_| data_type.is_temporal()).unwrap_or(text);
    match converted {
        Some(json) => out.extend(json),
        None => drop(serde_json::to_writer(out, plain)),
    }
}

/// The JSON of an array such as `{1,NULL,"a b"}`, which may follow its bounds.
fn array(text: &str, data_type: &DataType) -> Option<Vec<u8>> {
    // The elements of box[] have commas without quotes.
    if text.contains("),(") && text.chars().all(|c| c.is_ascii_digit() || "{}(),;.+-eNUL".contains(c)) {
        return None;
    }
    let is_bounds = |bounds: &str| bounds.chars().all(|c| c.is_ascii_digit() || "[]:-".contains(c));
    let mut rest =
        text.split_once('=').filter(|(bounds, _)| is_bounds(bounds)).map_or(text, |(_, rest)| rest);
    let mut out = Vec::new();
    items(&mut rest, data_type, &mut out).filter(|()| rest.is_empty()).map(|()| out)
}

fn items(rest: &mut &str, data_type: &DataType, out: &mut Vec<u8>) -> Option<()> {
    let DataType::List(element) = data_type else { return None };
    *rest = rest.strip_prefix('{')?;
    out.push(b'[');
    while !rest.starts_with('}') {
        if rest.starts_with('{') {
            items(rest, element.data_type(), out)?;
        } else if let Some(quoted) = rest.strip_prefix('"') {
            let (mut text, mut characters) = (String::new(), quoted.chars());
            while let Some(character) = Some(characters.next()?).filter(|c| *c != '"') {
                text.push(if character == '\\' { characters.next()? } else { character });
            }
            write(&text, element.data_type(), out);
            *rest = characters.as_str();
        } else {
            let text;
            (text, *rest) = rest.split_at(rest.find([',', '}'])?);
            if text == "NULL" {
                out.extend_from_slice(b"null")
            } else {
                write(text, element.data_type(), out)
            }
        }
        if !rest.starts_with('}') {
            *rest = rest.strip_prefix(',')?;
            out.push(b',');
        }
    }
    *rest = &rest[1..];
    out.push(b']');
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow::datatypes::TimeUnit;

    #[test]
    fn values_become_what_the_decoder_reads() {
        let list = |element| DataType::new_list(element, true);
        let time = DataType::Timestamp(TimeUnit::Microsecond, None);
        let cases = [
            ("a\"b+00", DataType::Utf8, r#""a\"b+00""#),
            ("2026-01-02 03:04:05.6+00", time.clone(), r#""2026-01-02 03:04:05.6""#),
            ("\\xc3a9", DataType::Binary, r#""w6k=""#),
            ("0101", DataType::Binary, r#""not bytea: 0101""#),
            ("0001-01-01 BC", DataType::Date32, r#""before the year 1: 0001-01-01 BC""#),
            ("{(1,1),(0,0)}", list(DataType::Utf8), r#""{(1,1),(0,0)}""#),
            ("{}", list(DataType::Int64), "[]"),
            (r#"{a,NULL,"NULL","x,\"y\\",""}"#, list(DataType::Utf8), r#"["a",null,"NULL","x,\"y\\",""]"#),
            ("[0:1][1:1]={{1},{2}}", list(list(DataType::Int64)), r#"[["1"],["2"]]"#),
            (r#"{"2026-01-02 03:04:05+00"}"#, list(time), r#"["2026-01-02 03:04:05"]"#),
            (r#"[1, "a=b"]"#, list(DataType::Utf8), r#"[1, "a=b"]"#),
            ("{{1},{2}}", list(DataType::Int64), r#""{{1},{2}}""#),
            (r#"{"a"#, list(DataType::Utf8), r#""{\"a""#),
        ];
        for (text, data_type, json) in cases {
            let mut out = Vec::new();
            write(text, &data_type, &mut out);
            assert_eq!(String::from_utf8(out).unwrap(), json);
        }
    }
}
