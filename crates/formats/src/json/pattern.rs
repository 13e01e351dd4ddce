//! Regular expressions of schemas. The engine takes linear time, so that no record can stop a broker; in exchange it has
//! no look-around and no back references. A pattern with these is accepted, as by Confluent's registry, but not checked.

use regex_lite::{Regex, RegexBuilder};
use regex_syntax::hir::{Class, HirKind};

#[derive(Debug)]
pub(super) struct Pattern {
    source: String,
    /// `None`: not supported by the engine.
    regex: Option<Regex>,
    /// How expensive it is to match one byte.
    cost: usize,
}

/// Sizes of compiled patterns. The time for a match grows with them; larger patterns are not supported.
const SIZES: [usize; 5] = [1 << 12, 1 << 14, 1 << 16, 1 << 18, 1 << 20];

/// Unicode classes are expanded until a pattern has this length. A pattern with more of them is not supported.
const EXPANDED_BYTES_MAX: usize = 1 << 17;

/// Parts of the engine's errors for patterns that are valid for Java.
const UNSUPPORTED: [&str; 4] =
    ["not supported", "unrecognized flag", "unrecognized escape", "exceeded size limit"];

impl Pattern {
    pub(super) fn new(source: &str) -> Result<Self, String> {
        let unchecked = || Self { source: source.to_owned(), regex: None, cost: 0 };
        // The ranges of a Unicode class take much memory but are one state of the engine, so the cost is measured without them.
        let outline = translated(source, |_| Some("a".to_owned()));
        let (regex, cost) = match compile(&outline) {
            Ok(compiled) => compiled,
            Err(error) if UNSUPPORTED.iter().any(|part| error.contains(part)) => return Ok(unchecked()),
            Err(error) => return Err(error),
        };
        let whole = translated(source, unicode_ranges);
        if whole == outline {
            return Ok(Self { regex: Some(regex), cost, ..unchecked() });
        }
        Ok(compile(&whole).map_or_else(
            |_| unchecked(),
            |(regex, _)| Self { regex: Some(regex), cost: 2 * cost, ..unchecked() },
        ))
    }

    pub(super) fn source(&self) -> &str {
        &self.source
    }

    /// How much of the time for a record the match takes: it reads far slower than the parser.
    pub(super) fn cost(&self, text: &str) -> usize {
        text.len().saturating_mul(4 * self.cost)
    }

    /// Whether the pattern occurs in `text`. `None`: the engine cannot tell.
    pub(super) fn matches(&self, text: &str) -> Option<bool> {
        Some(self.regex.as_ref()?.is_match(text))
    }
}

/// A compiled pattern and its cost.
fn compile(pattern: &str) -> Result<(Regex, usize), String> {
    let mut error = String::new();
    for size in SIZES {
        match RegexBuilder::new(pattern).size_limit(size).build() {
            // Only a part of a large pattern is active at a time.
            Ok(regex) => return Ok((regex, (size / SIZES[0] / 2).max(1))),
            Err(reason) => error = reason.to_string(),
        }
    }
    Err(error)
}

/// The ranges of `\p{L}` and its like, as the inside of a character class.
fn unicode_ranges(escape: &str) -> Option<String> {
    // In Java these names are the POSIX classes of ASCII.
    const POSIX: [&str; 13] = [
        "Alnum", "Alpha", "ASCII", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct", "Space",
        "Upper", "XDigit",
    ];
    let name = escape[2..].trim_matches(['{', '}']);
    if POSIX.contains(&name) {
        return Some(format!(
            "[:{}{}:]",
            if escape.starts_with("\\P") { "^" } else { "" },
            name.to_lowercase()
        ));
    }
    let HirKind::Class(Class::Unicode(class)) = regex_syntax::parse(escape).ok()?.into_kind() else {
        return None;
    };
    let ends = class.iter().map(|range| (range.start().escape_unicode(), range.end().escape_unicode()));
    Some(ends.map(|(first, last)| format!("{first}-{last}")).collect())
}

/// Rewrites what ECMAScript and Java allow and this engine does not, or reads differently: Unicode classes, `\<` and `\>`
/// for the characters, and in a character class `[` for itself and a hyphen after `\w` and its like, as in `[\w-.]`.
fn translated(source: &str, ranges_of: fn(&str) -> Option<String>) -> String {
    let mut out = String::with_capacity(source.len() + 8);
    let mut chars = source.chars().peekable();
    let has_intersection = source.contains("&&");
    let mut in_class = false;
    let mut after_shorthand = false;
    while let Some(char) = chars.next() {
        let shorthand = std::mem::take(&mut after_shorthand);
        match char {
            '\\' if matches!(chars.peek(), Some('<' | '>')) => out.extend(chars.next()),
            '\\' if matches!(chars.peek(), Some('p' | 'P')) && out.len() < EXPANDED_BYTES_MAX => {
                let mut escape: String = std::iter::once(char).chain(chars.by_ref().take(2)).collect();
                if escape.ends_with('{') {
                    escape.extend(chars.by_ref().take_while(|char| *char != '}').chain(['}']));
                }
                // Java intersects classes with `&&`, which this engine cannot.
                match ranges_of(&escape).filter(|_| !has_intersection) {
                    Some(ranges) if in_class => out.push_str(&ranges),
                    Some(ranges) => out.extend(["[", &ranges, "]"]),
                    None => out.push_str(&escape),
                }
                after_shorthand = true;
            }
            '-' if in_class && starts_with_shorthand(chars.clone()) => out.push_str("\\-"),
            '\\' => {
                out.push(char);
                let escaped = chars.next();
                out.extend(escaped);
                after_shorthand = escaped.is_some_and(|escaped| "dDsSwW".contains(escaped));
            }
            '[' if in_class => out.push_str("\\["),
            '-' if in_class && shorthand => out.push_str("\\-"),
            '&' | '~' if in_class => out.extend(['\\', char]),
            '[' => {
                in_class = true;
                out.push(char);
                if chars.peek() == Some(&'^') {
                    out.extend(chars.next());
                }
            }
            ']' => {
                in_class = false;
                out.push(char);
            }
            _ => out.push(char),
        }
    }
    out
}

fn starts_with_shorthand(mut rest: impl Iterator<Item = char>) -> bool {
    rest.next() == Some('\\') && rest.next().is_some_and(|name| "dDsSwWpP".contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_patterns_match_as_in_other_languages() {
        let cases = [
            (r"^[\w-\.]+@([\w-]+\.)+[\w-]{2,4}$", "a-b.c@example.org", Some(true)),
            (r"^[\w-\.]+@([\w-]+\.)+[\w-]{2,4}$", "a b@example.org", Some(false)),
            (r"^\d{4}\/\d\d$", "2024/07", Some(true)),
            (r"^\d+$", "٣", Some(false)),
            ("[[&~]", "[", Some(true)),
            ("b", "abc", Some(true)),
            ("^[^\\u0041]$", "A", Some(false)),
            ("^(?!x)", "x", None),
            (r"(a)\1", "aa", None),
            (r"^\p{L}+$", "Jörg茶", Some(true)),
            (r"^\p{L}+$", "123", Some(false)),
            (r"^[_-\pL-\p{Nd}]{1,64}$", "é-1", Some(true)),
            (r"^[^\P{IsGreek}]$", "λ", Some(true)),
            (r"^\p{Punct}\P{Alpha}$", "$é", Some(true)),
            (r"^\p{InThai}$", "a", None),
            (r"^[^\<\>]+$", "a>", Some(false)),
            (r"^\<a\>$", "<a>", Some(true)),
            ("^.{1,4000}$", "a", Some(true)),
            ("^(.{1,1000}){1,1000}$", "a", None),
        ];
        for (pattern, text, matches) in cases {
            assert_eq!(Pattern::new(pattern).unwrap().matches(text), matches, "{pattern}");
        }
        for invalid in ["[a-", "(a", "a{2,1}", "*"] {
            assert!(Pattern::new(invalid).is_err(), "{invalid}");
        }
    }
}
