//! Classes of characters, and the anchors that depend on them.

use crate::functions::regex_tree::Anchor;
use regex_syntax::hir::{self, HirKind};
use std::sync::LazyLock;

const TERMINATORS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];

static LETTER_OR_DIGIT: LazyLock<Class> = LazyLock::new(|| Class::new(r"[\pL\p{Nd}]").expect("it is valid"));
static MARK: LazyLock<Class> = LazyLock::new(|| Class::new(r"\p{Mn}").expect("it is valid"));
static WORD: LazyLock<Class> = LazyLock::new(|| Class::new(r"\w").expect("it is valid"));

pub(super) struct Class {
    /// A bit for each of these members.
    ascii: u128,
    /// The first and the last character of each, in ascending order.
    ranges: Vec<(char, char)>,
}

impl Class {
    /// From the syntax of the crate `regex`.
    pub(super) fn new(text: &str) -> Result<Self, String> {
        let parsed = regex_syntax::parse(text).map_err(|error| error.to_string())?;
        // The parser returns a literal for one member, and a class of bytes for none.
        let mut ranges = Vec::new();
        if let HirKind::Class(hir::Class::Unicode(class)) = parsed.kind() {
            ranges.extend(class.iter().map(|own| (own.start(), own.end())));
        } else if let HirKind::Literal(literal) = parsed.kind() {
            ranges.extend(String::from_utf8_lossy(&literal.0).chars().map(|c| (c, c)));
        }
        let members = ranges.iter().flat_map(|(first, last)| *first..=(*last).min('\x7f'));
        Ok(Self { ascii: members.fold(0, |bits, c| bits | 1 << u32::from(c)), ranges })
    }

    pub(super) fn contains(&self, c: char) -> bool {
        if c.is_ascii() {
            return self.ascii >> u32::from(c) & 1 == 1;
        }
        let at = self.ranges.partition_point(|(_, last)| *last < c);
        self.ranges.get(at).is_some_and(|(first, _)| *first <= c)
    }
}

/// Whether a text has a character that is part of a word for an automaton's `\b`, and may not be for Java's.
pub(in crate::functions) fn is_doubtful_for_boundary(text: &str) -> bool {
    !text.is_ascii() && text.chars().any(|c| c != '_' && WORD.contains(c) && !LETTER_OR_DIGIT.contains(c))
}

pub(super) fn is_at(anchor: Anchor, text: &str, at: usize) -> bool {
    let (before, after) = text.split_at(at);
    let splits_crlf = || before.ends_with('\r') && after.starts_with('\n');
    match anchor {
        Anchor::Start => before.is_empty(),
        Anchor::End => after.is_empty(),
        Anchor::LastLineEnd => {
            after == "\r\n" || (after.strip_prefix(TERMINATORS).unwrap_or(after).is_empty() && !splits_crlf())
        }
        Anchor::LineStart => {
            !after.is_empty() && (at == 0 || before.ends_with(TERMINATORS)) && !splits_crlf()
        }
        Anchor::LineEnd => (after.is_empty() || after.starts_with(TERMINATORS)) && !splits_crlf(),
        Anchor::Boundary { is_negated, is_unicode } => {
            let begins_word =
                after.chars().next().is_some_and(|c| ends_in_word(&text[..at + c.len_utf8()], is_unicode));
            (ends_in_word(before, is_unicode) != begins_word) != is_negated
        }
    }
}

/// A combining mark belongs to the letter or digit before it.
fn ends_in_word(text: &str, is_unicode: bool) -> bool {
    if is_unicode {
        return text.ends_with(|c| WORD.contains(c));
    }
    text.ends_with('_')
        || text.trim_end_matches(|c| MARK.contains(c)).ends_with(|c| LETTER_OR_DIGIT.contains(c))
}
