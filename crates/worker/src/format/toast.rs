//! The placeholders that Debezium sends for the large values of PostgreSQL that an update has not changed.

use super::debezium::{decimal, member};
use formats::json_text::JsonText;
use sql::{Error, Result};

const TEXT: &str = "__debezium_unavailable_value";
/// That as JSON text, and as bytes.
pub(crate) const UNCHANGED: [&str; 2] =
    ["\"__debezium_unavailable_value\"", "\"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==\""];
/// The UUID with that name.
const UUID: &str = "\"b68a35a7-17ad-35b3-af2a-ae46edb4545a\"";
/// The `wkb` of a geometry and of a geography.
const SHAPES: [&str; 2] =
    ["\"AQEAACDmEAAAAAAA/IPXl8EAAAD8g9eXwQ==\"", "\"AQEAACDmEAAADCHn/f9/ZkAYQs77/39WQA==\""];
/// Both coordinates of a point.
const COORDINATE: f64 = -99_999_999.0;

/// The row with the previous values in place of unchanged ones. `None` if it has all its values.
pub(crate) fn with_unchanged(row: &[u8], previous: Option<&[u8]>) -> Result<Option<String>> {
    let members = |row| JsonText::parse(std::str::from_utf8(row).ok()?).ok()?.members();
    let may_have = |text: &str| {
        text.contains('[') || [TEXT, UNCHANGED[1], "\"wkb\""].iter().any(|marker| text.contains(marker))
    };
    let has_any = std::str::from_utf8(row).is_ok_and(may_have)
        && members(row).is_some_and(|mut all| all.any(|(_, value)| is_placeholder(value)));
    let Some(all) = has_any.then(|| members(row)).flatten() else { return Ok(None) };
    let all = all.map(|(name, value)| {
        let known = || Some(members(previous?)?.find(|(own, _)| own.string() == name.string())?.1);
        let missing = || {
            Error::new(format!(
                "the event lacks the unchanged value of {}: in PostgreSQL, set REPLICA IDENTITY FULL on the table",
                name.raw()
            ))
        };
        let value = if is_placeholder(value) { known().ok_or_else(missing)? } else { value };
        Ok(format!("{}:{}", name.raw(), value.raw()))
    });
    Ok(Some(format!("{{{}}}", all.collect::<Result<Vec<_>>>()?.join(","))))
}

fn is_placeholder(value: JsonText<'_>) -> bool {
    if let Some(items) = value.items() {
        return match Vec::from_iter(items.take(TEXT.len() + 1))[..] {
            [only] => UNCHANGED.contains(&only.raw()) || only.raw() == UUID,
            ref numbers => numbers.len() == TEXT.len() && are_its_bytes(numbers).unwrap_or(false),
        };
    }
    // An hstore is an object, or the text of one.
    let is_hstore = |object: JsonText<'_>| member(object, TEXT).is_some_and(|it| it.raw() == UNCHANGED[0]);
    let coordinate = |name| member(value, name)?.raw().parse::<f64>().ok();
    UNCHANGED.contains(&value.raw())
        || is_hstore(value)
        || (value.raw().starts_with("\"{")
            && value.string().is_some_and(|text| JsonText::parse(&text).is_ok_and(is_hstore)))
        || member(value, "wkb").is_some_and(|shape| SHAPES.contains(&shape.raw()))
        || ["x", "y"].map(coordinate) == [Some(COORDINATE); 2]
}

/// Whether numbers are the bytes of [`TEXT`]. Decimals are encoded at a scale that only their schema has.
fn are_its_bytes(numbers: &[JsonText<'_>]) -> Option<bool> {
    let number = |item: &JsonText<'_>| {
        let encoded = decimal(member(*item, "value").unwrap_or(*item), "0");
        encoded.as_deref().unwrap_or(item.raw()).parse::<f64>().ok()
    };
    let unit = number(numbers.first()?)? / f64::from(TEXT.as_bytes()[0]);
    let is_byte = |(item, byte)| number(item).is_some_and(|own| (own / unit - f64::from(byte)).abs() < 1e-9);
    Some(numbers.iter().zip(TEXT.bytes()).all(is_byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;

    #[test]
    fn each_kind_of_placeholder_gets_the_previous_value() {
        let array =
            |item: fn(u8) -> String| format!("[{}]", Vec::from_iter(TEXT.bytes().map(item)).join(", "));
        let hstore = format!("{{{0}:{0}}}", UNCHANGED[0]);
        let placeholders = [
            UNCHANGED[0].to_owned(),
            UNCHANGED[1].to_owned(),
            format!("[{}]", UNCHANGED[0]),
            format!("[{}]", UNCHANGED[1]),
            format!("[{UUID}]"),
            array(|byte| byte.to_string()),
            array(|byte| format!("{byte}.0")),
            array(|byte| format!("\"{}\"", BASE64_STANDARD.encode((100 * i16::from(byte)).to_be_bytes()))),
            array(|byte| format!(r#"{{"scale":0,"value":"{}"}}"#, BASE64_STANDARD.encode([byte]))),
            serde_json::json!(hstore).to_string(),
            hstore,
            format!(r#"{{"wkb":{},"srid":4326}}"#, SHAPES[0]),
            r#"{"x":-9.9999999E7,"y":-9.9999999E7,"wkb":"AA=="}"#.to_owned(),
        ];
        let completed =
            |value: &str, previous| with_unchanged(format!(r#"{{"a":{value},"b":2}}"#).as_bytes(), previous);
        let previous = Some(&br#"{"a":[1,2],"b":1}"#[..]);
        for value in placeholders {
            assert_eq!(
                completed(&value, previous).unwrap().as_deref(),
                Some(r#"{"a":[1,2],"b":2}"#),
                "{value}"
            );
            assert!(completed(&value, None).is_err(), "{value}");
        }
        for value in
            ["[95,95]".to_owned(), "[]".to_owned(), array(|_| "95".to_owned()), array(|_| "0".to_owned())]
        {
            assert_eq!(completed(&value, previous).unwrap(), None, "{value}");
        }
    }
}
