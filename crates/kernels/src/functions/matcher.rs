//! A compiled regular expression.
//!
//! `regex-lite` has Java's semantics: ASCII classes, and a dot that matches a whole character. `regex` cannot
//! combine these, but is several times faster, and gives the same matches in ASCII text.

use std::fmt;
use std::ops::Range;

pub(super) struct Regex {
    general: regex_lite::Regex,
    ascii: Option<regex::bytes::Regex>,
}

impl Regex {
    pub(super) fn new(pattern: &str) -> Result<Self, regex_lite::Error> {
        Ok(Self {
            general: regex_lite::RegexBuilder::new(pattern).crlf(true).build()?,
            ascii: regex::bytes::RegexBuilder::new(pattern).crlf(true).unicode(false).build().ok(),
        })
    }

    pub(super) fn as_str(&self) -> &str {
        self.general.as_str()
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        self.fast(text).map_or_else(|| self.general.is_match(text), |fast| fast.is_match(text.as_bytes()))
    }

    /// A capture group of the first match.
    pub(super) fn group<'a>(&self, text: &'a str, group: usize) -> Option<&'a str> {
        text.get(match self.fast(text) {
            Some(fast) => fast.captures(text.as_bytes())?.get(group)?.range(),
            None => self.general.captures(text)?.get(group)?.range(),
        })
    }

    /// Returns a function that finds the first match from an offset on.
    pub(super) fn searcher(&self, text: &str) -> impl Fn(usize) -> Option<Range<usize>> {
        let fast = self.fast(text);
        move |from| match fast {
            Some(fast) => Some(fast.find_at(text.as_bytes(), from)?.range()),
            None => Some(self.general.find_at(text, from)?.range()),
        }
    }

    pub(super) fn split<'a>(&self, text: &'a str) -> impl Iterator<Item = &'a str> {
        self.general.split(text)
    }

    fn fast(&self, text: &str) -> Option<&regex::bytes::Regex> {
        self.ascii.as_ref().filter(|_| text.is_ascii())
    }
}

impl fmt::Display for Regex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::Regex;

    #[test]
    fn both_engines_find_the_same_groups() {
        let patterns = [r"(&|^)id=([^&]*)", r"(?i)\b(K\w*)(\s?)", r"(.)(.)$", r"(?m)^(\D*?)(ü|\d)", "(a*)*([^ü])"];
        for pattern in patterns {
            let both = Regex::new(pattern).expect("it is valid");
            let general = Regex { general: both.general.clone(), ascii: None };
            for text in ["", "a&id=7&k", "id=ü", "kü k\x0b", "aab\r\n1\r", "\u{212a}ü"] {
                for group in 0..4 {
                    assert_eq!(both.group(text, group), general.group(text, group), "{pattern} in {text:?}");
                }
            }
        }
        assert_eq!(Regex::new("(.)$").expect("it is valid").group("aü", 1), Some("ü"));
    }
}
