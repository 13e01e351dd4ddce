//! PostgreSQL's types in SQL, and the text of its values as JSON.

use arrow::datatypes::{DataType, TimeUnit};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use formats::json_text::JsonText;
use sql::text::scale_of;
use sql::types;

/// Writes the JSON of a value.
pub type Write = fn(&str, &DataType, &mut Vec<u8>);

/// A type as `format_type` writes it, without its length or precision, and those.
pub fn split_type(name: &str) -> (String, Vec<i32>) {
    let split = || {
        let (start, rest) = name.split_once('(').filter(|_| !name.contains('"'))?;
        let (numbers, end) = rest.split_once(')')?;
        Some((
            [start, end].concat(),
            numbers.split(',').map(|number| number.parse().ok()).collect::<Option<_>>()?,
        ))
    };
    split().unwrap_or_else(|| (name.to_owned(), Vec::new()))
}

/// The type that holds the finite values of one of PostgreSQL.
pub fn sql_type(name: &str) -> DataType {
    let (plain, numbers) = split_type(name);
    match (plain.as_str(), &numbers[..]) {
        ("boolean", _) => DataType::Boolean,
        ("smallint" | "integer", _) => DataType::Int32,
        ("bigint", _) => DataType::Int64,
        ("real", _) => DataType::Float32,
        ("double precision", _) => DataType::Float64,
        ("numeric", &[precision @ 1..=38, scale]) if (0..=precision).contains(&scale) => {
            types::decimal(precision, scale)
        }
        ("bytea", _) => DataType::Binary,
        ("date", _) => DataType::Date32,
        ("timestamp without time zone", _) => types::timestamp(TimeUnit::Microsecond, false),
        ("timestamp with time zone", _) => types::timestamp(TimeUnit::Microsecond, true),
        _ => name
            .strip_suffix("[]")
            .filter(|element| *element != "box")
            .map_or(DataType::Utf8, |element| types::array(sql_type(element))),
    }
}

/// Whether a column with a type of PostgreSQL would round a value.
pub fn is_rounded_by(value: JsonText<'_>, target: &str) -> bool {
    if let Some(mut items) = value.items() {
        return items.any(|item| is_rounded_by(item, target.trim_end_matches("[]")));
    }
    let (text, data_type) = (value.raw().trim_matches(['"', 'Z']), sql_type(target));
    match split_type(target).1[..] {
        [] if target == "money" => scale_of(text) > 2,
        [length] if target.starts_with("character varying") => {
            let fits = |text: &str| text.chars().nth(length.unsigned_abs() as usize).is_none();
            value.raw().ends_with(" \"")
                && value.string().is_some_and(|text| !fits(&text) && fits(text.trim_end_matches(' ')))
        }
        // An offset may follow the fraction.
        [digits] if target.starts_with("time") => text.split_once('.').is_some_and(|(_, fraction)| {
            let own = fraction.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
            i32::try_from(own.trim_end_matches('0').len()).is_ok_and(|count| count > digits)
        }),
        [_, scale] => {
            let whole = text.split(['.', 'e', 'E']).next().unwrap_or_default();
            let zeros = whole.bytes().rev().take_while(|digit| *digit == b'0').count();
            let is_zero = !text.contains(|c: char| ('1'..='9').contains(&c));
            let own = scale_of(text) - if scale_of(text) > 0 { 0 } else { i64::try_from(zeros).unwrap_or(0) };
            !is_zero && own > scale.into()
        }
        _ => is_rounded(text, &data_type),
    }
}

/// Whether other values would be equal to this one as a type.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other types reject what they cannot hold")]
pub fn is_rounded(text: &str, data_type: &DataType) -> bool {
    let digits = || scale_of(text.trim_end_matches("+00"));
    let significant = |text: &str| {
        text.split(['e', 'E']).next().unwrap_or_default().replace(['.', '-'], "").trim_matches('0').to_owned()
    };
    // PostgreSQL and Java may print a float with other digits than Rust does, but print it exactly.
    let precision = || significant(text).len().saturating_sub(1);
    let differs = |printed: [String; 2]| {
        text.ends_with(|c: char| c.is_ascii_digit())
            && printed.iter().all(|own| significant(own) != significant(text))
    };
    match data_type {
        DataType::Decimal128(_, scale) => digits() > i64::from(*scale),
        DataType::Timestamp(unit, _) => digits() > i64::from(types::fraction_digits(*unit)),
        DataType::Time32(_) => digits() > 0,
        DataType::Date32 => {
            text.split_once([' ', 'T']).is_some_and(|(_, time)| time.contains(|c| ('1'..='9').contains(&c)))
        }
        DataType::Float32 => {
            text.parse::<f32>().is_ok_and(|it| differs([format!("{it:e}"), format!("{it:.*e}", precision())]))
        }
        DataType::Float64 => {
            text.len() > 15
                && text
                    .parse::<f64>()
                    .is_ok_and(|it| differs([format!("{it:e}"), format!("{it:.*e}", precision())]))
        }
        DataType::List(element) => {
            text.split(['{', '}', '[', ']', ',', '"']).any(|item| is_rounded(item, element.data_type()))
        }
        _ => false,
    }
}

/// Writes text that the decoder rejects, and shows in the cause of the dead letter.
pub fn write_misfit(why: &str, text: &str, out: &mut Vec<u8>) {
    out.extend(serde_json::json!(format!("{why}: {text}")).to_string().bytes());
}

/// A value that does not fit its type stays text, and the decoder rejects its row.
pub fn write(text: &str, data_type: &DataType, out: &mut Vec<u8>) {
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
        array(text, data_type, write).or_else(|| is_json().then(|| text.as_bytes().to_vec()))
    } else if data_type.is_numeric() && is_money(text) {
        Some(serde_json::json!(text.replace(['$', ','], "")).to_string().into_bytes())
    } else if data_type.is_temporal()
        && text.bytes().take_while(u8::is_ascii_digit).count() > 4
        && text.contains('-')
    {
        return write(&format!("+{text}"), data_type, out);
    } else {
        None
    };
    let plain = text.strip_suffix("+00").filter(|_| data_type.is_temporal()).unwrap_or(text);
    match converted {
        Some(json) => out.extend(json),
        None => drop(serde_json::to_writer(out, plain)),
    }
}

/// `-$1,234.50`. Other locales swap the separators.
fn is_money(text: &str) -> bool {
    text.trim_start_matches('-').starts_with('$') && text.bytes().nth_back(2) == Some(b'.')
}

/// The JSON of an array such as `{1,NULL,"a b"}`, which may follow its bounds.
pub fn array(text: &str, data_type: &DataType, write: Write) -> Option<Vec<u8>> {
    // The elements of box[] have commas without quotes.
    if text.contains("),(") && text.chars().all(|c| c.is_ascii_digit() || "{}(),;.+-eNUL".contains(c)) {
        return None;
    }
    let is_bounds = |bounds: &str| bounds.chars().all(|c| c.is_ascii_digit() || "[]:-".contains(c));
    let mut rest =
        text.split_once('=').filter(|(bounds, _)| is_bounds(bounds)).map_or(text, |(_, rest)| rest);
    let mut out = Vec::new();
    items(&mut rest, data_type, write, &mut out).filter(|()| rest.is_empty()).map(|()| out)
}

fn items(rest: &mut &str, data_type: &DataType, write: Write, out: &mut Vec<u8>) -> Option<()> {
    let DataType::List(element) = data_type else { return None };
    *rest = rest.strip_prefix('{')?;
    out.push(b'[');
    while !rest.starts_with('}') {
        if rest.starts_with('{') {
            items(rest, element.data_type(), write, out)?;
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

    #[test]
    fn rounding_is_found() {
        for (target, exact, rounded) in [
            ("numeric(12,2)", "1.2500", "0.0049"),
            ("real", "0.1", "1234567.891"),
            ("double precision", "0.30000000000000004", "9007199254740993"),
            ("timestamp(2) with time zone", r#""2026-01-02 03:04:05.120Z""#, r#""2026-01-02 03:04:05.123Z""#),
            ("numeric(3,1)[]", "[1.5,null]", "[1,1.55]"),
            ("real", r#""Infinity""#, "1e-60"),
            ("date", r#""2026-01-02 00:00:00.000""#, r#""2026-01-02 00:00:01""#),
            ("numeric(5,-2)", "1200", "1230"),
            ("character varying(2)", r#""a ""#, r#""ab ""#),
        ] {
            assert_eq!(
                [exact, rounded].map(|json| is_rounded_by(JsonText::parse(json).unwrap(), target)),
                [false, true],
                "{target}"
            );
        }
    }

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
