//! `SIMILAR TO`, whose pattern is translated to a regular expression.

use super::Rule;
use super::call::Call;
use super::matcher::Regex;
use super::regex::{each_text, escape_character};
use super::rows::Bool;
use super::string::texts;
use crate::Error;
use arrow::datatypes::DataType;
use std::str::Chars;

const SPECIAL: &str = "[]()|^-+*_%?{}";
const CLASSES: [(&str, &str); 7] = [
    (":ALPHA:]", "a-zA-Z"),
    (":UPPER:]", "A-Z"),
    (":LOWER:]", "a-z"),
    (":DIGIT:]", "0-9"),
    (":ALNUM:]", "a-zA-Z0-9"),
    (":SPACE:]", " "),
    (":WHITESPACE:]", r"\s"),
];

pub(super) const RULES: &[(&str, Rule)] = &[("SIMILAR TO", |name, arguments| {
    let Some(mut arguments) = texts(arguments)? else { return Ok(None) };
    let pattern = arguments[1].literal_text("pattern")?;
    let invalid = || {
        Error::new(format!(
            "the pattern '{pattern}' is invalid: only {SPECIAL} can be escaped, and in brackets they have to be"
        ))
    };
    let translated = translate(pattern, escape_character(&arguments)?).ok_or_else(invalid)?;
    let regex = Regex::new(&format!(r"\A(?:{translated})\z"))?;
    let call = Call::new(format!("{name}/{regex}/"), DataType::Boolean, move |arrays| {
        each_text::<Bool, _>(arrays, |_, text| regex.is_match(text).map(Some))
    });
    call.infallible().apply([arguments.remove(0)]).map(Some)
})];

/// As in Flink, `.` and `^` keep the meaning that they have in a regular expression.
fn translate(pattern: &str, escape: Option<char>) -> Option<String> {
    let (mut regex, mut chars, mut in_class) = (String::new(), pattern.chars(), false);
    while let Some(c) = chars.next() {
        match c {
            _ if Some(c) == escape => {
                let literal = chars.next().filter(|next| *next == c || SPECIAL.contains(*next))?;
                regex.push_str(&regex::escape(&literal.to_string()));
            }
            '[' if in_class => regex.push_str(named_class(&mut chars)?),
            '[' | ']' => {
                in_class = c == '[';
                regex.push(c);
            }
            _ if in_class && SPECIAL.contains(c) && !"^-".contains(c) => return None,
            '_' => regex.push('.'),
            '%' => regex.push_str("(?s:.*)"),
            '\\' | '$' if !in_class => regex.extend(['\\', c]),
            _ => regex.push(c),
        }
    }
    Some(regex)
}

fn named_class(chars: &mut Chars<'_>) -> Option<&'static str> {
    let is_next =
        |name: &str| chars.as_str().get(..name.len()).is_some_and(|next| next.eq_ignore_ascii_case(name));
    let (name, members) = CLASSES.into_iter().find(|(name, _)| is_next(name))?;
    chars.nth(name.len() - 1);
    Some(members)
}
