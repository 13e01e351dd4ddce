//! Reads and writes properties files.
//!
//! The crate `java-properties` does not fit: it rejects surrogate pairs and a comment like `# C:\users`, and drops
//! a last line that ends with a backslash. Java accepts all three.

use cluster::config::Overrides;

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// How a line is divided into key and value, and what its backslashes mean.
#[derive(Clone, Copy)]
pub(super) enum Dialect {
    /// The syntax of `java.util.Properties`, in which Kafka reads the file of a node.
    Java,
    /// The file of a client. librdkafka has no escapes, so backslashes stay unless Java would write them.
    Client,
}

/// Parses the properties of a client; `#` and `!` begin comments, a backslash at the end continues a line.
///
/// # Errors
/// Has the number of a line that is no `key=value`, and not its text, which may be secret.
pub fn parse_properties(text: &str) -> Result<Overrides, String> {
    parse(text.trim_start_matches('\u{feff}'), Dialect::Client)
}

/// Parses text whose lines end with LF. Values are trimmed, as Kafka does.
///
/// # Errors
/// Has the number of the first invalid line.
pub(super) fn parse(text: &str, dialect: Dialect) -> Result<Overrides, String> {
    let is_blank = |sign: char| match dialect {
        Dialect::Java => BLANKS.contains(&sign),
        Dialect::Client => sign.is_whitespace(),
    };
    let mut settings = Overrides::new();
    let mut lines = (1..).zip(text.lines().map(|line| line.trim_start_matches(is_blank)));
    while let Some((number, first)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let (mut line, mut last) = (first.to_owned(), first);
        while last.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            line.pop();
            last = lines.next().map_or("", |(_, next)| next);
            line.push_str(last);
        }
        let (key, value) = match dialect {
            Dialect::Java if line.is_empty() => continue,
            Dialect::Java => java_entry(&line).ok_or_else(|| {
                format!("line {number} has a malformed \\u escape: write a backslash as \\\\")
            })?,
            Dialect::Client => client_entry(&line).ok_or_else(|| format!("line {number} is no key=value"))?,
        };
        settings.insert(key, value);
    }
    Ok(settings)
}

/// Settings as the lines of a node's file.
#[must_use]
pub fn to_java_properties(settings: &Overrides) -> String {
    let escape = |text: &str| text.trim().replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r");
    settings.iter().map(|(key, value)| format!("{key}={}\n", escape(value))).collect()
}

/// Settings as `key=value` lines. Line ends in values become `\\n`, as certificates may have them.
#[must_use]
pub fn to_properties(settings: &Overrides) -> String {
    let line = |(key, value): (&String, &String)| {
        format!("{key}={}\n", value.trim().replace('\\', "\\\\").replace('\n', "\\n"))
    };
    settings.iter().map(line).collect()
}

fn java_entry(line: &str) -> Option<(String, String)> {
    let (key, value) = split_java(line);
    Some((unescape_java(key)?, unescape_java(value)?.trim().to_owned()))
}

/// The key ends at the first `=`, `:` or blank that is not escaped.
fn split_java(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let ends_key = |sign: char| {
        let ends = !is_escaped && (sign == '=' || sign == ':' || BLANKS.contains(&sign));
        is_escaped = !is_escaped && sign == '\\';
        ends
    };
    let (key, rest) = line.split_at(line.find(ends_key).unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest))
}

/// `None` for a malformed `\u` escape.
pub(super) fn unescape_java(text: &str) -> Option<String> {
    let (mut units, mut signs) = (Vec::new(), text.chars());
    while let Some(sign) = signs.next() {
        let sign = match sign == '\\' {
            false => sign,
            true => match signs.next() {
                Some('u') => {
                    let digits = signs
                        .as_str()
                        .get(..4)
                        .filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))?;
                    units.push(u16::from_str_radix(digits, 16).ok()?);
                    signs.nth(3);
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some(other) => other,
                None => break,
            },
        };
        units.extend_from_slice(sign.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

fn client_entry(line: &str) -> Option<(String, String)> {
    let (key, value) = split_client(line)?;
    Some((key.trim().to_owned(), unescape_client(value.trim())))
}

/// As in Java, white space may separate key and value, and a key alone has an empty value. This holds only for words that
/// look like a key of Kafka, so that a stray line is still an error.
fn split_client(line: &str) -> Option<(&str, &str)> {
    let (word, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let is_key = (word.contains('.') || word == "listeners")
        && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-'));
    if is_key && !rest.trim_start().starts_with(['=', ':']) {
        Some((word, rest))
    } else {
        line.split_once(['=', ':'])
    }
}

/// Decodes the escapes that Java writes. Other backslashes stay, as in regular expressions.
fn unescape_client(mut text: &str) -> String {
    let mut plain = String::new();
    while let Some((before, rest)) = text.split_once('\\') {
        let code = || char::from_u32(u32::from_str_radix(rest.strip_prefix('u')?.get(..4)?, 16).ok()?);
        let (sign, length) = match rest.chars().next() {
            Some(sign @ ('\\' | '=' | ':' | '#' | '!' | ' ')) => (sign, 1),
            Some(_) | None => code().map_or(('\\', 0), |sign| (sign, 5)),
        };
        plain.push_str(before);
        plain.push(sign);
        text = &rest[length..];
    }
    plain + text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_settings_are_read_back() {
        let settings = Overrides::from([("a.b".to_owned(), "=ä\r\n#RULE:\\u(\\w+)\\n\\".to_owned())]);
        assert_eq!(parse(&to_java_properties(&settings), Dialect::Java), Ok(settings));
    }

    #[test]
    fn lines_are_read_as_java_reads_them() {
        for (text, key, value) in [
            ("a = b c ", "a", "b c"),
            ("  a\t: =b", "a", "=b"),
            ("a b=c", "a", "b=c"),
            ("Alone", "Alone", ""),
            (r"a\ \=\:b=c", "a =:b", "c"),
            (r"a=\d\\d\tx\ny", "a", "d\\d\tx\ny"),
            (r"\u0061=\uD83D\ude00", "a", "\u{1f600}"),
            ("# c \\\na=1,\\\n   # 2,\\\n\n!b", "a", "1,# 2,"),
            ("a=b\\\\\n", "a", "b\\"),
            ("# C:\\users\na=b", "a", "b"),
            ("a=1\na=2\\", "a", "2"),
        ] {
            assert_eq!(parse(text, Dialect::Java), Ok([(key.to_owned(), value.to_owned())].into()), "{text}");
        }
        assert!(parse("a=1\nb=C:\\users", Dialect::Java).unwrap_err().starts_with("line 2 has a malformed"));
    }

    #[test]
    fn files_are_kafkas_properties() {
        let text = "# comment\n\n! other\nlog.dirs = /a\\\n   b\nlisteners: PLAINTEXT://h:1\nempty=\n";
        let settings = parse_properties(text).unwrap();
        assert_eq!(settings["log.dirs"], "/ab");
        assert_eq!(settings["listeners"], "PLAINTEXT://h:1");
        assert_eq!(settings["empty"], "");
        assert_eq!(parse_properties("a=1\nnonsense").unwrap_err(), "line 2 is no key=value");
        assert_eq!(parse_properties(r"a=User\:CN\=J\u00f6rg\\=\d\u").unwrap()["a"], r"User:CN=Jörg\=\d\u");
    }
}
