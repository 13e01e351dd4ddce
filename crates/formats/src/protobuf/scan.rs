//! Reads words, strings and punctuation of a `.proto` file; white space and comments between them are skipped.

use crate::schema::SchemaError;

pub(super) struct Scanner<'a> {
    text: &'a str,
    at: usize,
    /// Where the last word, string or sign begins: the place that errors name.
    start: usize,
}

/// Whether names and numbers consist of such bytes.
pub(super) fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.')
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, at: 0, start: 0 }
    }

    /// The first byte of what comes next. None: the text ends here.
    pub(super) fn peek(&mut self) -> Result<Option<u8>, SchemaError> {
        let bytes = self.text.as_bytes();
        while let Some(&byte) = bytes.get(self.at) {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' => self.at += 1,
                b'/' => self.comment()?,
                _ => break,
            }
        }
        self.start = self.at;
        Ok(bytes.get(self.at).copied())
    }

    /// Reads `wanted` if it comes next.
    pub(super) fn take(&mut self, wanted: u8) -> Result<bool, SchemaError> {
        let found = self.peek()? == Some(wanted);
        self.at += usize::from(found);
        Ok(found)
    }

    pub(super) fn expect(&mut self, wanted: u8) -> Result<(), SchemaError> {
        if self.take(wanted)? { Ok(()) } else { Err(self.unexpected(&format!("`{}`", char::from(wanted)))) }
    }

    /// A name, also with dots, a keyword or a number.
    pub(super) fn word(&mut self) -> Result<&'a str, SchemaError> {
        self.peek()?;
        let rest = &self.text.as_bytes()[self.at..];
        let length = rest.iter().position(|&byte| !is_word(byte)).unwrap_or(rest.len());
        if length == 0 {
            return Err(self.unexpected("a word"));
        }
        self.at += length;
        Ok(&self.text[self.start..self.at])
    }

    /// A qualified name. White space and comments may surround its dots.
    pub(super) fn name(&mut self) -> Result<String, SchemaError> {
        let first = self.word()?;
        self.name_from(first)
    }

    /// The same, when its first word was just read.
    pub(super) fn name_from(&mut self, first: &str) -> Result<String, SchemaError> {
        let (mut name, start) = (first.to_owned(), self.start);
        while self.peek()?.is_some_and(|next| next == b'.' || name.ends_with('.') && is_word(next)) {
            name.push_str(self.word()?);
        }
        self.start = start;
        Ok(name)
    }

    /// A number, without the plus sign of its exponent: Wire, the parser of Confluent's Java clients, rejects `1e+06`.
    pub(super) fn number(&mut self) -> Result<String, SchemaError> {
        let mut number = self.word()?.to_owned();
        if number == "-" {
            number.push_str(self.word()?);
        }
        if number.ends_with(['e', 'E']) && self.take(b'+')? {
            number.push_str(self.word()?);
        }
        Ok(number)
    }

    /// A string; adjacent strings are one.
    pub(super) fn string(&mut self) -> Result<String, SchemaError> {
        let mut result = String::new();
        if !matches!(self.peek()?, Some(b'"' | b'\'')) {
            return Err(self.unexpected("a string"));
        }
        let start = self.start;
        while let Some(quote @ (b'"' | b'\'')) = self.peek()? {
            self.at += 1;
            self.quoted(char::from(quote), &mut result)?;
        }
        self.start = start;
        Ok(result)
    }

    /// An error at the last word, string or sign.
    pub(super) fn fail(&self, message: impl Into<String>) -> SchemaError {
        let before = &self.text[..self.start];
        let line = before.bytes().filter(|&byte| byte == b'\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        SchemaError { message: message.into(), position: Some((line, column)) }
    }

    fn unexpected(&self, wanted: &str) -> SchemaError {
        match self.text[self.start..].chars().next() {
            Some(found) => self.fail(format!("expected {wanted}, found `{}`", found.escape_debug())),
            None => self.fail(format!("expected {wanted}, but the text ends")),
        }
    }

    fn comment(&mut self) -> Result<(), SchemaError> {
        let rest = &self.text[self.at..];
        let length = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if let Some(comment) = rest.strip_prefix("/*") {
            match comment.find("*/") {
                Some(end) => end + 4,
                None => return Err(self.failed_here("this comment is not closed")),
            }
        } else {
            return Err(self.failed_here("unexpected `/`"));
        };
        self.at += length;
        Ok(())
    }

    fn quoted(&mut self, quote: char, result: &mut String) -> Result<(), SchemaError> {
        let mut characters = self.text[self.at..].char_indices();
        while let Some((at, character)) = characters.next() {
            if character == quote {
                self.at += at + 1;
                return Ok(());
            }
            if character != '\\' {
                result.push(character);
                continue;
            }
            let Some((_, escaped)) = characters.next() else { break };
            let (decoded, digits) = escape(escaped, characters.as_str());
            result.push(decoded);
            for _ in 0..digits {
                characters.next();
            }
        }
        Err(self.fail("this string is not closed"))
    }

    fn failed_here(&mut self, message: &str) -> SchemaError {
        self.start = self.at;
        self.fail(message)
    }
}

/// The character that `\escaped` stands for, and how many digits of `rest` belong to it.
fn escape(escaped: char, rest: &str) -> (char, usize) {
    let digits = |radix, most| rest.chars().take(most).take_while(|digit| digit.is_digit(radix)).count();
    let decode = |text: &str, radix| u32::from_str_radix(text, radix).ok().and_then(char::from_u32);
    match escaped {
        'a' => ('\u{7}', 0),
        'b' => ('\u{8}', 0),
        'f' => ('\u{c}', 0),
        'n' => ('\n', 0),
        'r' => ('\r', 0),
        't' => ('\t', 0),
        'v' => ('\u{b}', 0),
        'x' | 'X' => {
            let count = digits(16, 2);
            (decode(&rest[..count], 16).unwrap_or(escaped), count)
        }
        '0'..='7' => {
            let count = digits(8, 2);
            (decode(&format!("{escaped}{}", &rest[..count]), 8).unwrap_or(escaped), count)
        }
        other => (other, 0),
    }
}
