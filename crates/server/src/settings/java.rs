//! The syntax of `java.util.Properties`, in which Kafka reads the file of a node.

use cluster::config::Overrides;

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// Parses text whose lines end with LF. Values are trimmed, as Kafka does.
///
/// # Errors
/// Has the number of a line with a malformed `\u` escape.
pub(super) fn parse(text: &str) -> Result<Overrides, String> {
    let mut settings = Overrides::new();
    let mut lines = (1..).zip(text.lines().map(|line| line.trim_start_matches(BLANKS)));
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
        let (key, value) = split(&line);
        let malformed = || format!("line {number} has a malformed \\u escape: write a backslash as \\\\");
        let (key, value) = unescape(key).zip(unescape(value)).ok_or_else(malformed)?;
        if !line.is_empty() {
            settings.insert(key, value.trim().to_owned());
        }
    }
    Ok(settings)
}

/// Settings as the lines of a node's file.
#[must_use]
pub fn to_java_properties(settings: &Overrides) -> String {
    let escape = |text: &str| text.trim().replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r");
    settings.iter().map(|(key, value)| format!("{key}={}\n", escape(value))).collect()
}

/// The key ends at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (&str, &str) {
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
pub(super) fn unescape(text: &str) -> Option<String> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_settings_are_read_back() {
        let settings = Overrides::from([("a.b".to_owned(), "=ä\r\n#RULE:\\u(\\w+)\\n\\".to_owned())]);
        assert_eq!(parse(&to_java_properties(&settings)), Ok(settings));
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
            ("a=1\na=2\\", "a", "2"),
        ] {
            assert_eq!(parse(text), Ok([(key.to_owned(), value.to_owned())].into()), "{text}");
        }
        assert!(parse("a=1\nb=C:\\users").unwrap_err().starts_with("line 2 has a malformed"));
    }
}
