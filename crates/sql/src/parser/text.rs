//! The text of statements: cutting it from a script, and writing names and literals.

use datafusion_sql::sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};
use input::sql_options::{REDACTED, is_secret};

/// A script in which the positions of tokens can be found.
pub(crate) struct Script<'a> {
    text: &'a str,
    /// Where each line begins.
    lines: Vec<usize>,
}

impl<'a> Script<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self {
            text,
            lines: std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect(),
        }
    }

    fn offset(&self, Location { line, column }: Location) -> usize {
        let index = |number: u64| usize::try_from(number.saturating_sub(1)).unwrap_or(usize::MAX);
        let start = self.lines.get(index(line)).copied().unwrap_or(self.text.len());
        self.text[start..].char_indices().nth(index(column)).map_or(self.text.len(), |(at, _)| start + at)
    }

    /// A part of the script, in which other text replaces some spans. These are in order, and do not overlap.
    pub(crate) fn edited(&self, part: Span, edits: impl IntoIterator<Item = (Span, String)>) -> String {
        let (mut text, mut next) = (String::new(), self.offset(part.start));
        for (span, replacement) in edits {
            text.extend([&self.text[next..self.offset(span.start)], &replacement]);
            next = self.offset(span.end);
        }
        text + &self.text[next..self.offset(part.end)]
    }

    /// The text of a statement without the values of secret options.
    pub(super) fn redacted(&self, tokens: &[TokenWithSpan]) -> String {
        let is_secret_option = |three: &&[TokenWithSpan]| matches!([&three[0].token, &three[1].token, &three[2].token], [Token::SingleQuotedString(key), Token::Eq, Token::SingleQuotedString(_)] if is_secret(key));
        let secrets =
            tokens.windows(3).filter(is_secret_option).map(|three| (three[2].span, literal(REDACTED)));
        self.edited(Span::union_iter(tokens.iter().map(|token| token.span)), secrets)
    }
}

/// Text in single quotes.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
