//! Functions of text. Positions and lengths count code points, from 1.

use super::Rule;
use super::call::{Call, Typed};
use super::rows::{Bool, Int, Long, Overload, Text, overloads};
use arrow::array::{Array as _, AsArray as _, ListBuilder, StringBuilder};
use arrow::datatypes::DataType;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use regex::Regex;
use std::sync::{Arc, LazyLock};

// Java tests these categories for each UTF-16 unit. Rust's `is_numeric` and `is_alphabetic` include others.
static DIGITS: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^[\p{Nd}&&\x00-\uFFFF]+$").expect("it is valid"));
static LETTERS: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^[\p{L}&&\x00-\uFFFF]+$").expect("it is valid"));

pub(super) const OVERLOADS: &[Overload] = overloads! {
    "UPPER" (text: Text) -> Text: Some(text.to_uppercase());
    "LOWER" (text: Text) -> Text: Some(text.to_lowercase());
    "INITCAP" (text: Text) -> Text: Some(initcap(text));
    "CHAR_LENGTH,CHARACTER_LENGTH" (text: Text) -> Int: i32::try_from(text.chars().count()).ok();
    "TRIM,BTRIM" (text: Text) -> Text: Some(text.trim_matches(' '));
    "TRIM,BTRIM" (text: Text, set: Text) -> Text: Some(text.trim_matches(|c| set.contains(c)));
    "LTRIM" (text: Text) -> Text: Some(text.trim_start_matches(' '));
    "LTRIM" (text: Text, set: Text) -> Text: Some(text.trim_start_matches(|c| set.contains(c)));
    "RTRIM" (text: Text) -> Text: Some(text.trim_end_matches(' '));
    "RTRIM" (text: Text, set: Text) -> Text: Some(text.trim_end_matches(|c| set.contains(c)));
    "SUBSTRING,SUBSTR" (text: Text, from: Long) -> Text: substring(text, from, i32::MAX.into());
    "SUBSTRING,SUBSTR" (text: Text, from: Long, length: Long) -> Text: substring(text, from, length);
    "LEFT" (text: Text, length: Long) -> Text: Some(split(text, length).0);
    "RIGHT" (text: Text, length: Long) -> Text: Some(split(text, count(text).saturating_sub(length)).1);
    "POSITION,LOCATE" (part: Text, text: Text) -> Int: position(text, part, 1);
    "LOCATE" (part: Text, text: Text, from: Long) -> Int: position(text, part, from);
    "INSTR" (text: Text, part: Text) -> Int: position(text, part, 1);
    "REPLACE" (text: Text, old: Text, new: Text) -> Text: Some(text.replace(old, new));
    "OVERLAY" (text: Text, new: Text, from: Long) -> Text: Some(overlay(text, new, from, count(new)));
    "OVERLAY" (text: Text, new: Text, from: Long, length: Long) -> Text: Some(overlay(text, new, from, length));
    "REPEAT" (text: Text, times: Long) -> Text: Some(text.repeat(usize::try_from(times).unwrap_or(0)));
    "REVERSE" (text: Text) -> Text: Some(text.chars().rev().collect::<String>());
    "LPAD" (text: Text, length: Long, fill: Text) -> Text: pad(text, length, fill).map(|(text, fill)| fill + text);
    "RPAD" (text: Text, length: Long, fill: Text) -> Text: pad(text, length, fill).map(|(text, fill)| text.to_owned() + &fill);
    "SPLIT_INDEX" (text: Text, separator: Text, index: Long) -> Text: split_index(text, separator, index);
    "STARTSWITH" (text: Text, start: Text) -> Bool: Some(text.starts_with(start));
    "ENDSWITH" (text: Text, end: Text) -> Bool: Some(text.ends_with(end));
    "ASCII" (text: Text) -> Int: Some(i32::from(text.bytes().next().unwrap_or(0).cast_signed()));
    "CHR" (code: Long) -> Text: Some(u8::try_from(code % 256).ok().filter(|_| code >= 0).map(char::from).into_iter().collect::<String>());
    "TO_BASE64" (text: Text) -> Text: Some(BASE64_STANDARD.encode(text));
};

pub(super) const RULES: &[(&str, Rule)] = &[
    ("||,CONCAT,CONCAT_WS", |name, arguments| {
        let has_separator = name == "CONCAT_WS";
        let Some(texts) = texts(arguments)?.filter(|all| all.len() > usize::from(has_separator)) else {
            return Ok(None);
        };
        let call = Call::new(name, DataType::Utf8, move |arrays| {
            let row = |row: usize| {
                let mut parts = arrays
                    .iter()
                    .map(|array| array.is_valid(row).then(|| array.as_string::<i32>().value(row)));
                if !has_separator {
                    return parts.collect::<Option<String>>();
                }
                let separator = parts.next()??;
                Some(parts.flatten().collect::<Vec<_>>().join(separator))
            };
            Ok(Arc::new((0..arrays[0].len()).map(row).collect::<Text>()))
        });
        call.infallible().apply(texts).map(Some)
    }),
    ("IS_DIGIT,IS_ALPHA,IS_DECIMAL", |name, arguments| match name {
        "IS_DIGIT" => test(name, arguments, |text| DIGITS.is_match(text)),
        "IS_ALPHA" => test(name, arguments, |text| LETTERS.is_match(text)),
        _ => test(name, arguments, |text| crate::text::parse_float::<f64>(text).is_some()),
    }),
    ("TRANSLATE", |name, arguments| {
        let Some(texts) = texts(arguments)?.filter(|all| all.len() == 3) else { return Ok(None) };
        let call = Call::new(name, DataType::Utf8, |arrays| {
            let [texts, old, new] = [0, 1, 2].map(|index| arrays[index].as_string::<i32>());
            let rows = texts.iter().zip(old).zip(new).map(|((text, old), new)| {
                Some(translate(text?, old.unwrap_or_default(), new.unwrap_or_default()))
            });
            Ok(Arc::new(rows.collect::<Text>()))
        });
        call.infallible().apply(texts).map(Some)
    }),
    ("SPLIT", |name, arguments| {
        let Some(texts) = texts(arguments)?.filter(|all| all.len() == 2) else { return Ok(None) };
        let call = Call::new(name, crate::types::array(DataType::Utf8), |arrays| {
            let mut lists = ListBuilder::new(StringBuilder::new());
            for (text, separator) in arrays[0].as_string::<i32>().iter().zip(arrays[1].as_string::<i32>()) {
                lists.append_option(text.zip(separator).map(|(text, separator)| {
                    let is_part =
                        move |part: &&str| !part.is_empty() || !(text.is_empty() || separator.is_empty());
                    text.split(separator).filter(is_part).map(Some)
                }));
            }
            Ok(Arc::new(lists.finish()))
        });
        call.infallible().apply(texts).map(Some)
    }),
];

/// The arguments, if all are text.
pub(super) fn texts(arguments: Vec<Typed>) -> crate::Result<Option<Vec<Typed>>> {
    let are_texts = arguments.iter().all(|one| one.is(&DataType::Utf8));
    are_texts.then(|| arguments.into_iter().map(|one| one.to(&DataType::Utf8)).collect()).transpose()
}

/// A predicate of one text, which is false for NULL.
pub(super) fn test(
    name: &str,
    arguments: Vec<Typed>,
    holds: fn(&str) -> bool,
) -> crate::Result<Option<Typed>> {
    let Some(texts) = texts(arguments)?.filter(|all| all.len() == 1) else { return Ok(None) };
    let call = Call::new(name, DataType::Boolean, move |arrays| {
        Ok(Arc::new(
            arrays[0].as_string::<i32>().iter().map(|text| Some(text.is_some_and(holds))).collect::<Bool>(),
        ))
    });
    call.infallible().apply(texts).map(Some)
}

fn translate(text: &str, old: &str, new: &str) -> String {
    let replace = |c| old.chars().position(|old| old == c).map_or(Some(c), |at| new.chars().nth(at));
    text.chars().filter_map(replace).collect()
}

fn count(text: &str) -> i64 {
    i64::try_from(text.chars().count()).unwrap_or(i64::MAX)
}

/// Splits after so many code points, or at the nearer end.
fn split(text: &str, length: i64) -> (&str, &str) {
    let end = text.char_indices().nth(usize::try_from(length).unwrap_or(0));
    text.split_at(end.map_or(text.len(), |(at, _)| at))
}

/// A negative start counts from the end.
fn substring(text: &str, from: i64, length: i64) -> Option<&str> {
    let skipped = if from < 0 { count(text) + from } else { (from - 1).max(0) };
    (length >= 0).then(|| if skipped < 0 { "" } else { split(split(text, skipped).1, length).0 })
}

fn position(text: &str, part: &str, from: i64) -> Option<i32> {
    let (before, rest) = split(text, from.saturating_sub(1));
    let found = rest.find(part).map(|at| count(before) + count(&rest[..at]) + 1);
    found.map_or(Some(0), |found| if part.is_empty() { Some(1) } else { found.try_into().ok() })
}

fn overlay(text: &str, new: &str, from: i64, length: i64) -> String {
    if from <= 0 || from > count(text) {
        return text.to_owned();
    }
    let (before, rest) = split(text, from - 1);
    [before, new, if length > 0 { split(rest, length).1 } else { "" }].concat()
}

/// What remains of the text at this length, and the padding.
fn pad<'a>(text: &'a str, length: i64, fill: &str) -> Option<(&'a str, String)> {
    let missing =
        usize::try_from(length).ok().filter(|_| !fill.is_empty())?.saturating_sub(text.chars().count());
    Some((split(text, length).0, fill.chars().cycle().take(missing).collect()))
}

/// The index counts from 0. An empty separator stands for white space.
fn split_index<'a>(text: &'a str, separator: &str, index: i64) -> Option<&'a str> {
    let index = usize::try_from(index).ok().filter(|_| !text.is_empty())?;
    if separator.is_empty() {
        text.split(char::is_whitespace).nth(index)
    } else {
        text.split(separator).nth(index)
    }
}

/// A word consists of ASCII letters and digits.
fn initcap(text: &str) -> String {
    let previous = std::iter::once(' ').chain(text.chars());
    let convert = |(previous, c): (char, char)| {
        if previous.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { c.to_ascii_uppercase() }
    };
    previous.zip(text.chars()).map(convert).collect()
}
