//! JSON lines. A name that ends with `_base64` has bytes that are no text. The output of `kcat -J` is read as well.

use super::{FileHeader, FileRecord, RecordFile, Remarks, Wrong, read_date_time};
use crate::json_text::JsonText;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::str::FromStr;

/// Bytes as the field of an object, and what its name ends with.
const BASE64: &str = "_base64";

pub(super) fn write(record: &FileRecord) -> String {
    let mut line = json!({
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp,
        "headers": headers(record),
    });
    add(&mut line, "key", record.key.as_deref());
    add(&mut line, "value", record.value.as_deref());
    for (name, schema) in [("key_schema", &record.key_schema), ("value_schema", &record.value_schema)] {
        if let Some(schema) = schema {
            line[name] = schema.as_str().into();
        }
    }
    format!("{line}\n")
}

pub(super) fn headers(record: &FileRecord) -> Value {
    let header = |(key, value): &FileHeader| {
        let mut fields = json!({});
        add(&mut fields, "key", Some(key));
        add(&mut fields, "value", value.as_deref());
        fields
    };
    record.headers.iter().map(header).collect()
}

fn add(fields: &mut Value, name: &str, bytes: Option<&[u8]>) {
    match bytes.map(std::str::from_utf8) {
        None => fields[name] = Value::Null,
        Some(Ok(text)) => fields[name] = text.into(),
        Some(Err(_)) => {
            fields[format!("{name}{BASE64}")] = BASE64_STANDARD.encode(bytes.unwrap_or_default()).into();
        }
    }
}

/// A key or a value, which several fields can give: the name of the one that did, and the bytes unless they are null.
#[derive(Default)]
struct Content<'a>(Option<(Cow<'a, str>, Option<Vec<u8>>)>);

impl<'a> Content<'a> {
    fn set(&mut self, name: Cow<'a, str>, json: JsonText<'_>) -> Result<(), Wrong> {
        if let Some((first, _)) = &self.0 {
            return Err(format!("it has both {first} and {name}"));
        }
        let bytes = if name.ends_with(BASE64) {
            let bytes = json.string().and_then(|text| BASE64_STANDARD.decode(&*text).ok());
            Some(bytes.ok_or_else(|| format!("{name}: it is no base64"))?)
        } else {
            bytes(json)?
        };
        self.0 = Some((name, bytes));
        Ok(())
    }

    fn bytes(self) -> Option<Vec<u8>> {
        self.0?.1
    }
}

pub(super) fn read(line: &str, has_times: bool, remarks: &mut Remarks) -> Result<FileRecord, Wrong> {
    // Concatenated files have byte order marks between their lines.
    let line = line.trim_start_matches('\u{feff}');
    if line.starts_with('[') || line.trim_end() == "{" {
        return Err(
            "expected one object per line; `jq -c .` converts indented JSON, and `jq -c '.[]'` an array"
                .into(),
        );
    }
    let (mut record, mut key, mut value) = (FileRecord::default(), Content::default(), Content::default());
    for (name, json) in parse(line)?.members().ok_or("expected an object with a value")? {
        let name = name.string().unwrap_or_default();
        match &*name {
            "key" | "key_base64" => key.set(name, json)?,
            "value" | "value_base64" | "payload" => value.set(name, json)?,
            "topic" => record.topic = text(&name, json)?,
            "partition" => record.partition = number(&name, json)?,
            "offset" => record.offset = number(&name, json)?,
            "timestamp" | "ts" if has_times => record.timestamp = time(&name, json, remarks)?,
            "timestamp" | "ts" | "tstype" | "broker" => {}
            "headers" => record.headers = read_headers(json)?,
            "key_schema" => record.key_schema = text(&name, json)?,
            "value_schema" => record.value_schema = text(&name, json)?,
            _ => return Err(format!("{name}: there is no such field")),
        }
    }
    let (_, value) = value.0.ok_or("the value is missing; that of a tombstone is null")?;
    Ok(FileRecord { key: key.bytes(), value, ..record })
}

pub(super) fn parse(text: &str) -> Result<JsonText<'_>, Wrong> {
    JsonText::parse(text).map_err(|error| format!("it is no JSON, from character {} on", error.column()))
}

/// Reads a list of objects with key and value, an object, or kcat's list in which names and values alternate.
pub(super) fn read_headers(json: JsonText<'_>) -> Result<Vec<FileHeader>, Wrong> {
    const WRONG: &str = "headers: expected a list of objects with key and value";
    let pair = |(name, value): (JsonText<'_>, JsonText<'_>)| -> Result<FileHeader, Wrong> {
        Ok((name.string().ok_or(WRONG)?.as_bytes().to_vec(), bytes(value)?))
    };
    if let Some(members) = json.members() {
        return members.map(pair).collect();
    }
    if json.is_null() {
        return Ok(Vec::new());
    }
    let (mut items, mut headers) = (json.items().ok_or(WRONG)?, Vec::new());
    while let Some(item) = items.next() {
        let Some(fields) = item.members() else {
            headers.push(pair((item, items.next().ok_or(WRONG)?))?);
            continue;
        };
        let (mut key, mut value) = (Content::default(), Content::default());
        for (name, json) in fields {
            let name = name.string().unwrap_or_default();
            match &*name {
                "key" | "key_base64" => key.set(name, json)?,
                "value" | "value_base64" => value.set(name, json)?,
                _ => return Err(format!("{WRONG}, found the field {name}")),
            }
        }
        headers.push((key.bytes().ok_or(WRONG)?, value.bytes()));
    }
    Ok(headers)
}

/// The content of a string, or any other value as it is written.
fn bytes(json: JsonText<'_>) -> Result<Option<Vec<u8>>, Wrong> {
    match json.string() {
        Some(text) => Ok(Some(text.into_owned().into_bytes())),
        None if json.raw().starts_with('"') => Err("a string has half of a surrogate pair".into()),
        None => Ok((!json.is_null()).then(|| json.raw().into())),
    }
}

fn time(name: &str, json: JsonText<'_>, remarks: &mut Remarks) -> Result<Option<i64>, Wrong> {
    let Some(text) = json.string() else { return number(name, json) };
    text.parse().or_else(|_| read_date_time(&text, remarks)).map(Some)
}

fn text(name: &str, json: JsonText<'_>) -> Result<Option<String>, Wrong> {
    let text = json.string().map(Cow::into_owned);
    if text.is_some() || json.is_null() { Ok(text) } else { Err(format!("{name}: expected a text")) }
}

fn number<T: FromStr>(name: &str, json: JsonText<'_>) -> Result<Option<T>, Wrong> {
    let number = RecordFile::whole_number(json.raw().trim_matches('"'));
    if number.is_some() || json.is_null() {
        Ok(number)
    } else {
        Err(format!("{name}: expected a whole number"))
    }
}
