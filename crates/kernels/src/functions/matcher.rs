//! A regular expression that matches as in Java, in linear time.

use super::java_regex::{END_MARK, START_MARK, translate};
use crate::{Error, Result};
use std::fmt;
use std::ops::Range;

pub(super) struct Regex {
    pattern: String,
    plain: regex::Regex,
    /// For text that is empty or ends with a line terminator, if the pattern has anchors that this affects.
    marked: Option<regex::Regex>,
}

impl Regex {
    pub(super) fn new(pattern: &str) -> Result<Self> {
        let unsupported = |cause: &str| {
            Error::new(format!("the regular expression '{pattern}' is invalid or not supported: {cause}"))
        };
        // The other lines of an error show the translation.
        let compile = |text: &str| {
            regex::Regex::new(text)
                .map_err(|error| unsupported(error.to_string().rsplit("error: ").next().unwrap_or("")))
        };
        let [plain, marked] =
            [false, true].map(|has_marks| translate(pattern, has_marks).map_err(unsupported));
        let (plain, marked) = (plain?, marked?);
        let marked = (marked != plain).then(|| compile(&marked)).transpose()?;
        Ok(Self { pattern: pattern.into(), plain: compile(&plain)?, marked })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pattern.is_empty()
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        if self.marked_for(text).is_some() {
            self.find(text, 0, 0).is_some()
        } else {
            self.plain.is_match(text)
        }
    }

    /// A group of the first match from an offset on.
    pub(super) fn find(&self, text: &str, from: usize, group: usize) -> Option<Range<usize>> {
        let Some(marked) = self.marked_for(text) else {
            let found = match group {
                0 => self.plain.find_at(text, from),
                _ => self.plain.captures_at(text, from)?.get(group),
            };
            return Some(found?.range());
        };
        let captures = marked.captures_at(text, from)?;
        let all = || marked.capture_names().zip(captures.iter());
        let marks =
            |kind| all().filter_map(move |(name, found)| name?.starts_with(kind).then_some(found?.start()));
        // No line begins at the end of the text.
        if marks(START_MARK).any(|at| at == text.len()) {
            return None;
        }
        let (found, end) = (all().filter(|(name, _)| name.is_none()).nth(group)?.1?, marks(END_MARK).min());
        let [start, end] = [found.start(), found.end()].map(|at| at.min(end.unwrap_or(at)));
        Some(start..end)
    }

    /// The text around the matches. As in Java, an empty match can directly follow another match.
    pub(super) fn split<'a>(&self, text: &'a str) -> Vec<&'a str> {
        let (mut parts, mut start, mut from) = (Vec::new(), 0, 0);
        while let Some(found) = (from <= text.len()).then(|| self.find(text, from, 0)).flatten() {
            parts.push(&text[start..found.start]);
            start = found.end;
            from = start
                + if found.is_empty() { text[start..].chars().next().map_or(1, char::len_utf8) } else { 0 };
        }
        parts.push(&text[start..]);
        parts
    }

    fn marked_for(&self, text: &str) -> Option<&regex::Regex> {
        let is_affected =
            |_: &_| text.is_empty() || text.ends_with(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']);
        self.marked.as_ref().filter(is_affected)
    }
}

impl fmt::Display for Regex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.pattern)
    }
}

#[cfg(test)]
mod tests {
    use super::Regex;

    #[test]
    fn matches_are_those_of_java() {
        for (pattern, text, replaced) in [
            ("c$", "abc\r\n", "ab#\r\n"),
            ("$", "a\r\n", "a#\r\n#"),
            (r"\s+$", "a \n", "a#"),
            (r".+\Z", "a\nb\u{2028}", "a\n#\u{2028}"),
            ("(?m)^", "a\nb\n", "#a\n#b\n"),
            (r"\w+", "café", "#é"),
            (r"(?U)\w+", "café", "#"),
            (r"\b\w+\b", "café au", "café #"),
            ("(?i)[^a-cé]", "BÉé", "B#é"),
            ("(?iu)é", "Éé", "##"),
            ("((?i)a)a", "AaAA", "#AA"),
            (r"[\w-.]+\Q+(\E\h\R", "a-b.c+( \r\n", "#"),
            (r"\p{L}+|\p{Punct}", "中é!¡", "##¡"),
            (r"(?x) [a-z&&[^b]] # (", "a b", "# b"),
            (r"[\u4e00-\u9fa5]{2}", "中文字", "#字"),
        ] {
            assert_eq!(Regex::new(pattern).unwrap().split(text).join("#"), replaced, "{pattern}");
        }
        assert_eq!(Regex::new("x$|(?<name>b$)").unwrap().find("ab\n", 0, 1), Some(1..2));
        for pattern in ["a++", r"(a)\1", "(?=a)", "[a", "(", "a{", r"\p{Nothing}"] {
            assert!(Regex::new(pattern).is_err(), "{pattern}");
        }
    }
}
