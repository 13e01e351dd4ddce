//! Reads JSON text in place. The syntax is that of `serde_json`, its limit on the depth included.

use std::borrow::Cow;

use crate::schema::DEPTH_MAX;

pub(super) struct Scanner<'a> {
    pub(super) text: &'a str,
    pub(super) at: usize,
    /// The number of arrays and objects around the current place.
    pub(super) depth: usize,
    /// How much more may be read. Schemas with alternatives read values again and again, and nested ones could do so
    /// for ever.
    fuel: usize,
}

/// Why a value cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    Syntax,
    Depth,
    Fuel,
}

/// The raw text of a string, without the quotes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Raw<'a> {
    text: &'a str,
    escaped: bool,
}

/// Reads that every record may cost, and how many more each of its bytes.
const FUEL: usize = 1_000_000;
const FUEL_PER_BYTE: usize = 16;

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, at: 0, depth: 0, fuel: FUEL + text.len().saturating_mul(FUEL_PER_BYTE) }
    }

    pub(super) fn burn(&mut self, reads: usize) -> Result<(), Stop> {
        self.fuel = self.fuel.checked_sub(reads).ok_or(Stop::Fuel)?;
        Ok(())
    }

    /// The next byte that is not white space; 0 at the end.
    pub(super) fn peek(&mut self) -> u8 {
        loop {
            match self.text.as_bytes().get(self.at) {
                Some(b' ' | b'\n' | b'\r' | b'\t') => self.at += 1,
                Some(&byte) => return byte,
                None => return 0,
            }
        }
    }

    pub(super) fn open(&mut self) -> Result<(), Stop> {
        self.at += 1;
        self.depth += 1;
        if self.depth >= DEPTH_MAX { Err(Stop::Depth) } else { Ok(()) }
    }

    /// After the opening bracket or a member: whether another one follows.
    pub(super) fn next(&mut self, first: bool, close: u8) -> Result<bool, Stop> {
        match self.peek() {
            byte if byte == close => {
                self.at += 1;
                self.depth -= 1;
                Ok(false)
            }
            b',' if !first => {
                self.at += 1;
                Ok(true)
            }
            _ if first => Ok(true),
            _ => Err(Stop::Syntax),
        }
    }

    /// Reads a key and its colon.
    pub(super) fn key(&mut self) -> Result<Raw<'a>, Stop> {
        if self.peek() != b'"' {
            return Err(Stop::Syntax);
        }
        let key = self.string()?;
        if self.peek() != b':' {
            return Err(Stop::Syntax);
        }
        self.at += 1;
        Ok(key)
    }

    /// Reads the string that starts here.
    pub(super) fn string(&mut self) -> Result<Raw<'a>, Stop> {
        let bytes = self.text.as_bytes();
        let start = self.at + 1;
        let mut end = start;
        let mut escaped = false;
        loop {
            end = next_special(bytes, end);
            match bytes.get(end) {
                Some(b'"') => break,
                Some(b'\\') => {
                    escaped = true;
                    end += escape(&bytes[end + 1..]).ok_or(Stop::Syntax)? + 1;
                }
                _ => return Err(Stop::Syntax),
            }
        }
        self.at = end + 1;
        self.burn(1 + (end - start) / 16)?;
        Ok(Raw { text: &self.text[start..end], escaped })
    }

    /// Reads the number that starts here.
    pub(super) fn number(&mut self) -> Result<&'a str, Stop> {
        let bytes = self.text.as_bytes();
        let start = self.at;
        let digits = |at: usize| bytes[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let mut at = start + usize::from(bytes[start] == b'-');
        let whole = digits(at);
        if whole == 0 || whole > 1 && bytes[at] == b'0' {
            return Err(Stop::Syntax);
        }
        at += whole;
        if bytes.get(at) == Some(&b'.') {
            let fraction = digits(at + 1);
            if fraction == 0 {
                return Err(Stop::Syntax);
            }
            at += 1 + fraction;
        }
        let mut exponent = 0;
        if let Some(b'e' | b'E') = bytes.get(at) {
            at += 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-')));
            exponent = digits(at);
            if exponent == 0 {
                return Err(Stop::Syntax);
            }
            at += exponent;
        }
        let number = &self.text[start..at];
        // Parsers refuse what does not fit into a double.
        if (exponent > 2 || whole > 300) && !number.parse::<f64>().is_ok_and(f64::is_finite) {
            return Err(Stop::Syntax);
        }
        self.at = at;
        self.burn(1 + number.len() / 16)?;
        Ok(number)
    }

    /// Reads `true`, `false` or `null`.
    pub(super) fn literal(&mut self) -> Result<&'a str, Stop> {
        let rest = &self.text[self.at..];
        let literal = ["true", "false", "null"].into_iter().find(|literal| rest.starts_with(literal));
        let literal = literal.ok_or(Stop::Syntax)?;
        self.at += literal.len();
        self.burn(1)?;
        Ok(literal)
    }

    /// Reads any value.
    pub(super) fn skip(&mut self) -> Result<(), Stop> {
        // The bit of each level tells whether it is an object.
        let mut objects = 0_u128;
        let outside = self.depth;
        loop {
            let mut first = match self.peek() {
                open @ (b'{' | b'[') => {
                    self.open()?;
                    self.burn(1)?;
                    objects = objects << 1 | u128::from(open == b'{');
                    true
                }
                b'"' => {
                    self.string()?;
                    false
                }
                b'-' | b'0'..=b'9' => {
                    self.number()?;
                    false
                }
                _ => {
                    self.literal()?;
                    false
                }
            };
            loop {
                if self.depth == outside {
                    return Ok(());
                }
                let is_object = objects & 1 == 1;
                if self.next(first, if is_object { b'}' } else { b']' })? {
                    if is_object {
                        self.key()?;
                    }
                    break;
                }
                objects >>= 1;
                first = false;
            }
        }
    }

    /// The JSON pointer to the value that contains the byte `target`, which has been read before.
    pub(super) fn path_to(text: &str, target: usize) -> String {
        enum Level<'a> {
            Item(usize),
            Member(Option<Raw<'a>>),
        }
        let mut scanner = Scanner::new(text);
        let mut levels = Vec::new();
        while scanner.peek() != 0 && scanner.at < target {
            match scanner.peek() {
                b'{' => levels.push(Level::Member(None)),
                b'[' => levels.push(Level::Item(0)),
                b'}' | b']' => drop(levels.pop()),
                b',' => match levels.last_mut() {
                    Some(Level::Item(index)) => *index += 1,
                    Some(Level::Member(key)) => *key = None,
                    None => {}
                },
                b'"' => {
                    let Ok(string) = scanner.string() else { break };
                    if let Some(Level::Member(key @ None)) = levels.last_mut() {
                        *key = Some(string);
                    }
                    continue;
                }
                _ => {}
            }
            scanner.at += 1;
        }
        let segments = levels.iter().filter_map(|level| match level {
            Level::Item(index) => Some(index.to_string()),
            Level::Member(key) => Some(key.as_ref()?.decoded().ok()?.into_owned()),
        });
        segments.fold(String::new(), |path, segment| path + "/" + &segment)
    }
}

impl<'a> Raw<'a> {
    pub(super) fn decoded(self) -> Result<Cow<'a, str>, Stop> {
        if !self.escaped {
            return Ok(Cow::Borrowed(self.text));
        }
        let string = serde_json::from_str(&format!("\"{}\"", self.text));
        string.map(Cow::Owned).map_err(|_| Stop::Syntax)
    }
}

/// The place of the next quote, backslash or control character; the end of the text if there is none.
fn next_special(bytes: &[u8], mut at: usize) -> usize {
    const ONES: u64 = 0x0101_0101_0101_0101;
    while let Some(chunk) = bytes[at..].first_chunk::<8>() {
        let word = u64::from_le_bytes(*chunk);
        // The highest bit of each byte that is zero after the operation. Borrows reach only higher bytes.
        let zero = |word: u64| word.wrapping_sub(ONES) & !word;
        let quote = zero(word ^ (ONES * u64::from(b'"')));
        let backslash = zero(word ^ (ONES * u64::from(b'\\')));
        let control = word.wrapping_sub(ONES * 0x20) & !word;
        let special = (quote | backslash | control) & (ONES * 0x80);
        if special != 0 {
            return at + special.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    let rest = bytes[at..].iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..=0x1f));
    rest.map_or(bytes.len(), |offset| at + offset)
}

/// The length of the escape after the backslash. Halves of surrogate pairs are refused.
fn escape(rest: &[u8]) -> Option<usize> {
    let unit = |bytes: &[u8]| match bytes {
        [b'u', digits @ ..] => {
            let digits = std::str::from_utf8(digits.get(..4)?).ok()?;
            let hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
            u16::from_str_radix(digits, 16).ok().filter(|_| hex)
        }
        _ => None,
    };
    match rest.first()? {
        b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => Some(1),
        b'u' => match unit(rest)? {
            0xd800..=0xdbff => {
                let low = rest.get(5..)?.strip_prefix(b"\\").and_then(unit)?;
                (0xdc00..=0xdfff).contains(&low).then_some(11)
            }
            0xdc00..=0xdfff => None,
            _ => Some(5),
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn accepts(text: &str) -> bool {
        let mut scanner = Scanner::new(text);
        scanner.skip().is_ok() && scanner.peek() == 0 && scanner.at == text.len()
    }

    #[test]
    fn the_syntax_is_that_of_serde_json() {
        let texts = [
            "null",
            "true",
            "tru",
            "nul",
            "0",
            "-0",
            "01",
            "-",
            "1.",
            ".5",
            "1.5",
            "1e5",
            "1e",
            "1E+05",
            "1e400",
            "+1",
            "NaN",
            "\"\"",
            "\"a",
            "\"\\u00e4\"",
            "\"\\ud83d\\ude00\"",
            "\"\\ud83d\"",
            "\"\\ude00\"",
            "\"\\u+123\"",
            "\"\\x\"",
            "\"tab\t\"",
            "\"long enough for a chunk\"",
            "\"long enough for a chunk\\\"",
            "\"a line\u{1}break in it\"",
            "[]",
            "[1,2]",
            "[1,]",
            "[,1]",
            "[1 2]",
            "[",
            "]",
            "{}",
            "{\"a\":1}",
            "{\"a\":1,}",
            "{\"a\"}",
            "{a:1}",
            "{\"a\":1 \"b\":2}",
            "{\"a\":[{},[[]]],\"b\":{\"c\":null}}",
            "[}",
            "1 2",
            "",
            " ",
            " 1 ",
            "[1}",
            "{]",
        ];
        for text in texts {
            assert_eq!(accepts(text), serde_json::from_str::<Value>(text).is_ok(), "{text}");
        }
        for depth in [126, 127, 128, 129, 100_000] {
            let text = "[".repeat(depth) + &"]".repeat(depth);
            assert_eq!(accepts(&text), serde_json::from_str::<Value>(&text).is_ok(), "{depth}");
        }
    }

    #[test]
    fn paths_lead_to_the_value_around_a_byte() {
        let text = r#"{"a": 1, "b": [true, {"c d": "x"}], "e": {}}"#;
        let path = |part: &str| Scanner::path_to(text, text.find(part).unwrap());
        assert_eq!([path("1"), path("true"), path("\"x\""), path("{}")], ["/a", "/b/0", "/b/1/c d", "/e"]);
        assert_eq!(Scanner::path_to(text, 0), "");
    }
}
