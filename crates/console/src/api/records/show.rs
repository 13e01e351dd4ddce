//! Records as JSON: keys, values and headers as text if they are text, else as hexadecimal digits.

use super::decode::Record;
use crate::state::schemas::{Content, Part, Schemas};
use serde_json::{Value, json};

/// The most that a list has of a value, and the most there is of one record by itself.
pub(crate) const LISTED_BYTES_MAX: usize = 64 << 10;
pub(crate) const SINGLE_BYTES_MAX: usize = 1 << 20;
/// The most that is shown of bytes that are no text.
const HEX_BYTES_MAX: usize = 4 << 10;
/// The most that is shown of a header.
const HEADER_BYTES_MAX: usize = 4 << 10;
/// How many headers are shown.
const HEADERS_MAX: usize = 200;

/// A record with at most so many bytes of its key and its value. JSON stays as it was written: numbers keep all digits, and fields
/// their order.
pub(crate) fn record(
    (topic, partition): (&str, i32),
    record: &Record<'_>,
    schemas: &mut Schemas,
    bytes_max: usize,
) -> String {
    let headers = record.headers.take(HEADERS_MAX).map(|header| {
        let value = header.value.map(|value| lossy(value, HEADER_BYTES_MAX));
        json!([lossy(header.key, HEADER_BYTES_MAX), value])
    });
    let mut schema = Value::Null;
    let mut shown = |part, payload: Option<&[u8]>| {
        let Some(payload) = payload else { return "null".to_owned() };
        match schemas.decode((topic, part), payload, record.headers) {
            Content::Plain => content(payload, bytes_max, part == Part::Value),
            Content::Unknown(why) => hexadecimal(payload, &why),
            Content::Json(value, of) => {
                if part == Part::Value {
                    schema = of;
                }
                structured(&value, bytes_max)
            }
        }
    };
    let (key, value) = (shown(Part::Key, record.key), shown(Part::Value, record.value));
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let is_whole = |bytes: &[u8]| bytes.len() <= HEADER_BYTES_MAX && std::str::from_utf8(bytes).is_ok();
    let are_whole = record
        .headers
        .enumerate()
        .all(|(at, header)| at < HEADERS_MAX && is_whole(header.key) && header.value.is_none_or(is_whole));
    let rest = json!({
        "p": partition,
        "o": record.offset,
        "t": record.timestamp,
        "schema": schema,
        "headers": headers.collect::<Vec<_>>(),
        "headers_cut": !are_whole,
        "bytes": length(record.key) + length(record.value),
        "codec": record.codec,
    });
    let rest = rest.to_string();
    format!("{{\"key\":{key},\"value\":{value},{}", rest.trim_start_matches('{'))
}

fn lossy(bytes: &[u8], max: usize) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(max)]).into_owned()
}

fn content(bytes: &[u8], max: usize, may_be_json: bool) -> String {
    let Ok(text) = std::str::from_utf8(bytes) else { return hexadecimal(bytes, "It is not valid UTF-8") };
    let is_structured = may_be_json && text.trim_start().starts_with(['{', '[']);
    if is_structured && text.len() <= max && serde_json::from_str::<Value>(text).is_ok() {
        return structured(text, max);
    }
    cut(text, max)
}

/// JSON in one line, as events need it. Strings have no line breaks that are not escaped.
fn structured(text: &str, max: usize) -> String {
    if text.len() > max {
        return cut(text, max);
    }
    format!("{{\"json\":{}}}", text.replace(['\n', '\r'], " "))
}

fn cut(text: &str, max: usize) -> String {
    let shown = &text[..text.floor_char_boundary(max)];
    if shown.len() == text.len() {
        return json!({ "text": text }).to_string();
    }
    json!({ "text": shown, "cut": true, "bytes": text.len() }).to_string()
}

fn hexadecimal(bytes: &[u8], why: &str) -> String {
    let shown = &bytes[..bytes.len().min(HEX_BYTES_MAX)];
    json!({ "hex": hex::encode(shown), "bytes": bytes.len(), "why": why }).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8], max: usize, may_be_json: bool) -> Value {
        serde_json::from_str(&content(bytes, max, may_be_json)).unwrap()
    }

    #[test]
    fn values_are_shown_as_what_they_are() {
        assert_eq!(shown(b"{\"a\":1}", 99, false), json!({ "text": "{\"a\":1}" }));
        assert_eq!(shown(b"{\"a\"", 99, true), json!({ "text": "{\"a\"" }));
        assert_eq!(shown("añb".as_bytes(), 2, true), json!({ "text": "a", "cut": true, "bytes": 4 }));
        assert_eq!(shown(b"\xff\x00", 99, true)["hex"], "ff00");
        let deep = format!("{}1{}", "[".repeat(100_000), "]".repeat(100_000));
        assert!(shown(deep.as_bytes(), usize::MAX, true)["text"].is_string());
    }

    #[test]
    fn json_stays_as_it_was_written() {
        let text = b"{\"b\":1.10,\n\"a\":12345678901234567890123}";
        let expected = "{\"json\":{\"b\":1.10, \"a\":12345678901234567890123}}";
        assert_eq!(content(text, 99, true), expected);
        assert!(structured("[1]", 2).contains("\"cut\":true"));
    }
}
