//! Whole text files: UTF-8, or UTF-16 with a byte order mark. The mark is removed, and CRLF and CR become LF.
//!
//! Errors name the line and never quote it, because files may hold secrets. The caller adds the name of the file.

use crate::encoding::Decoder;
use std::io;
use std::path::Path;

/// Reads a text file.
///
/// # Errors
/// When the file cannot be read or decoded.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// Decodes the content of a text file.
///
/// # Errors
/// Names the first line that is not valid text.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    decode_keeping_line_ends(bytes).map(|text| with_lf(&text))
}

/// Like [`decode`], for a file whose whole content is one value, such as a password.
///
/// # Errors
/// Names the first line that is not valid text.
pub fn decode_keeping_line_ends(bytes: &[u8]) -> io::Result<String> {
    String::from_utf8(converted(bytes)?)
        .map_err(|error| invalid(&error.as_bytes()[..error.utf8_error().valid_up_to()], INVALID_UTF8))
}

/// Like [`decode`], but a file that is not UTF-8 is read as ISO 8859-1, the encoding of Java's properties files.
///
/// # Errors
/// When the file is invalid UTF-16, or UTF-16 without a byte order mark.
pub fn decode_or_latin1(bytes: &[u8]) -> io::Result<String> {
    let text = String::from_utf8(converted(bytes)?)
        .unwrap_or_else(|error| error.into_bytes().into_iter().map(char::from).collect());
    Ok(with_lf(&text))
}

/// Checks that a line of [`crate::Lines`] is text.
///
/// # Errors
/// The cause and the remedy.
pub fn of_line(line: &[u8]) -> Result<&str, &'static str> {
    if is_unmarked_utf16(line) {
        return Err(UNMARKED_UTF16);
    }
    std::str::from_utf8(line).map_err(|_| INVALID_UTF8)
}

const INVALID_UTF8: &str = "invalid UTF-8; save the file as UTF-8";
const UNMARKED_UTF16: &str = "this looks like UTF-16 without a byte order mark; save the file as UTF-8";

fn converted(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    Decoder::default().push(bytes, true, &mut out).map_err(|cause| invalid(&out, cause))?;
    if is_unmarked_utf16(&out) { Err(invalid(&[], UNMARKED_UTF16)) } else { Ok(out) }
}

const fn is_unmarked_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [1..=255, 0, 1..=255, 0, ..] | [0, 1..=255, 0, 1..=255, ..])
}

fn invalid(before: &[u8], cause: &str) -> io::Error {
    let line = 1 + with_lf(&String::from_utf8_lossy(before)).matches('\n').count();
    io::Error::new(io::ErrorKind::InvalidData, format!("line {line}: {cause}"))
}

fn with_lf(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A text in all supported encodings.
    pub(crate) fn encodings(text: &str) -> [Vec<u8>; 4] {
        let marked = format!("\u{feff}{text}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
        [text.into(), marked.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
    }

    #[test]
    fn all_encodings_and_line_ends_give_the_same_text() {
        for bytes in encodings("thé\r\n🍵\rb\n") {
            assert_eq!(decode(&bytes).unwrap(), "thé\n🍵\nb\n");
            assert_eq!(decode_or_latin1(&bytes).unwrap(), "thé\n🍵\nb\n");
        }
        for bytes in encodings("") {
            assert_eq!(decode(&bytes).unwrap(), "");
        }
        assert_eq!(decode_or_latin1(b"th\xe9").unwrap(), "thé");
    }

    #[test]
    fn other_encodings_are_rejected_with_line_and_cause() {
        let cases: [(&[u8], &str); 5] = [
            (b"a\r\nth\xe9", "line 2: invalid UTF-8"),
            (b"\xff\xfea\0\n\0b", "line 2: invalid UTF-16"),
            (b"\xff\xfe\x3c\xd8a\0", "line 1: invalid UTF-16"),
            (b"a\0=\0", "line 1: this looks like UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", "line 1: UTF-32"),
        ];
        for (bytes, message) in cases {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.starts_with(message), "{error}");
        }
    }
}
