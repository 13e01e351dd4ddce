//! Compact JSON in the form in which Confluent's registry stores schemas: the order of keys is kept, escapes that are
//! not needed are decoded, and numbers are printed like Java's `BigDecimal`.
//!
//! This works on the text and not on `serde_json::Value`, which would lose digits of long numbers.

use std::collections::HashMap;

/// The order of the keys in the printed objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keys {
    /// As in the text.
    Kept,
    /// Sorted by UTF-16 code units, as Java sorts strings.
    Sorted,
}

/// Prints `text` without spaces. It has to be valid JSON with a bounded depth: `serde_json` parsed it before.
pub(super) fn compact(text: &str, keys: Keys) -> String {
    let mut printer = Printer { text, at: 0, keys };
    let mut out = String::with_capacity(text.len());
    printer.value(&mut out);
    out
}

/// Appends `text` as a JSON string with Jackson's escapes.
pub(super) fn quote(text: &str, out: &mut String) {
    out.push('"');
    for char in text.chars() {
        match char {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\u{8}' => out.push_str("\\b"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\u{c}' => out.push_str("\\f"),
            '\r' => out.push_str("\\r"),
            '\0'..='\u{1f}' => out.push_str(&format!("\\u{:04X}", u32::from(char))),
            _ => out.push(char),
        }
    }
    out.push('"');
}

struct Printer<'a> {
    text: &'a str,
    at: usize,
    keys: Keys,
}

impl<'a> Printer<'a> {
    fn value(&mut self, out: &mut String) {
        match self.next_byte() {
            b'{' => self.object(out),
            b'[' => self.array(out),
            b'"' => quote(&self.string(), out),
            _ => {
                let rest = &self.text[self.at..];
                let token = &rest[..rest.find([',', ']', '}', ' ', '\n', '\r', '\t']).unwrap_or(rest.len())];
                self.at += token.len();
                if token.starts_with(['t', 'f', 'n']) {
                    out.push_str(token);
                } else {
                    number(token, out);
                }
            }
        }
    }

    fn array(&mut self, out: &mut String) {
        self.at += 1;
        out.push('[');
        while !matches!(self.next_byte(), b']' | 0) {
            self.value(out);
            if self.next_byte() == b',' {
                self.at += 1;
                out.push(',');
            }
        }
        self.at += 1;
        out.push(']');
    }

    /// Of a repeated key, the first place and the last value count, as in Java's maps.
    fn object(&mut self, out: &mut String) {
        self.at += 1;
        let mut members: Vec<(String, String)> = Vec::new();
        let mut places = HashMap::new();
        while !matches!(self.next_byte(), b'}' | 0) {
            let key = self.string();
            self.next_byte(); // the colon
            self.at += 1;
            let mut value = String::new();
            self.value(&mut value);
            match places.get(&key) {
                Some(&place) => members[place] = (key, value),
                None => {
                    places.insert(key.clone(), members.len());
                    members.push((key, value));
                }
            }
            if self.next_byte() == b',' {
                self.at += 1;
            }
        }
        self.at += 1;
        if self.keys == Keys::Sorted {
            members.sort_by(|(a, _), (b, _)| a.encode_utf16().cmp(b.encode_utf16()));
        }
        out.push('{');
        for (index, (key, value)) in members.iter().enumerate() {
            if index > 0 {
                out.push(',');
            }
            quote(key, out);
            out.push(':');
            out.push_str(value);
        }
        out.push('}');
    }

    /// The decoded string that starts at the current place.
    fn string(&mut self) -> String {
        let bytes = self.text.as_bytes();
        let start = self.at;
        self.at += 1;
        while !matches!(bytes.get(self.at), Some(b'"') | None) {
            self.at += if bytes[self.at] == b'\\' { 2 } else { 1 };
        }
        self.at = (self.at + 1).min(bytes.len());
        serde_json::from_str(&self.text[start..self.at]).unwrap_or_default()
    }

    /// The next byte that is not white space; 0 at the end.
    fn next_byte(&mut self) -> u8 {
        let bytes = self.text.as_bytes();
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = bytes.get(self.at) {
            self.at += 1;
        }
        bytes.get(self.at).copied().unwrap_or(0)
    }
}

/// Appends a number like Java: integers as they are, others as `BigDecimal.toString` prints them.
fn number(token: &str, out: &mut String) {
    if !token.contains(['.', 'e', 'E']) {
        out.push_str(if token == "-0" { "0" } else { token });
        return;
    }
    let (mantissa, exponent) = token.split_once(['e', 'E']).unwrap_or((token, "0"));
    let Ok(exponent) = exponent.parse::<i32>() else {
        out.push_str(token);
        return;
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole.trim_start_matches('-'), fraction].concat();
    let digits = match all.trim_start_matches('0') {
        "" => "0",
        digits => digits,
    };
    if mantissa.starts_with('-') && digits != "0" {
        out.push('-');
    }
    // The value is `digits` divided by ten to the power of `scale`.
    let length = i64::try_from(digits.len()).unwrap_or(i64::MAX);
    let scale = i64::try_from(fraction.len()).unwrap_or(i64::MAX) - i64::from(exponent);
    let leading = length - 1 - scale;
    if scale >= 0 && leading >= -6 {
        let point = usize::try_from(length - scale).unwrap_or(0);
        let zeros = usize::try_from(scale - length).unwrap_or(0);
        out.push_str(if point == 0 { "0" } else { &digits[..point] });
        if scale > 0 {
            out.push('.');
            out.extend(std::iter::repeat_n('0', zeros));
            out.push_str(&digits[point..]);
        }
        return;
    }
    out.push_str(&digits[..1]);
    if digits.len() > 1 {
        out.push('.');
        out.push_str(&digits[1..]);
    }
    if leading != 0 {
        out.push_str(&format!("E{leading:+}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_compacted_and_keys_keep_their_order() {
        let text =
            " { \"b\" : [ 1 , 2.50 , { } , [ ] ] ,\n\t\"a\" : \"\\u00e4\\/\\u001b\\n\" , \"b\" : null } ";
        assert_eq!(compact(text, Keys::Kept), "{\"b\":null,\"a\":\"ä/\\u001B\\n\"}");
        assert_eq!(compact(text, Keys::Sorted), "{\"a\":\"ä/\\u001B\\n\",\"b\":null}");
        assert_eq!(
            compact("[{\"b\":{\"d\":1,\"c\":2},\"a\":[2,1]}]", Keys::Sorted),
            "[{\"a\":[2,1],\"b\":{\"c\":2,\"d\":1}}]"
        );
        assert_eq!(compact(" true ", Keys::Kept), "true");
    }

    #[test]
    fn numbers_are_printed_like_those_of_java() {
        let cases = [
            ("1", "1"),
            ("-0", "0"),
            ("123456789012345678901234567890", "123456789012345678901234567890"),
            ("1e3", "1E+3"),
            ("1.5e3", "1.5E+3"),
            ("1.50", "1.50"),
            ("1.0", "1.0"),
            ("-0.0", "0.0"),
            ("0.05", "0.05"),
            ("100e-2", "1.00"),
            ("1e0", "1"),
            ("10.5E1", "105"),
            ("0.000001", "0.000001"),
            ("0.0000001", "1E-7"),
            ("-12e-9", "-1.2E-8"),
            ("0e5", "0E+5"),
            ("3.141592653589793238462643383279", "3.141592653589793238462643383279"),
        ];
        for (text, printed) in cases {
            assert_eq!(compact(text, Keys::Kept), printed, "{text}");
        }
    }
}
