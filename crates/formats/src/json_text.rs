//! JSON as text. `serde_json::Value` rounds numbers to 64 bits; these functions leave every digit as it is written.

use serde::de::IgnoredAny;
use std::borrow::Cow;

/// The text of one valid JSON value, without white space around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonText<'a>(&'a str);

impl<'a> JsonText<'a> {
    /// Checks the syntax.
    ///
    /// # Errors
    /// When the text is not exactly one JSON value.
    pub fn parse(text: &'a str) -> Result<Self, serde_json::Error> {
        serde_json::from_str::<IgnoredAny>(text).map(|_| Self(text.trim_ascii()))
    }

    /// The value as it is written.
    #[must_use]
    pub const fn raw(self) -> &'a str {
        self.0
    }

    /// Whether the value is `null`.
    #[must_use]
    #[inline]
    pub fn is_null(self) -> bool {
        self.0 == "null"
    }

    /// The content of a string. `None` for other values, and for a string with half a surrogate pair.
    #[must_use]
    #[inline]
    pub fn string(self) -> Option<Cow<'a, str>> {
        let inner = self.0.strip_prefix('"')?.strip_suffix('"')?;
        if inner.contains('\\') {
            serde_json::from_str(self.0).ok().map(Cow::Owned)
        } else {
            Some(inner.into())
        }
    }

    /// The items of an array.
    pub fn items(self) -> Option<impl Iterator<Item = Self>> {
        self.0.strip_prefix('[').map(children)
    }

    /// The names and values of an object, in their order and with repetitions.
    pub fn members(self) -> Option<impl Iterator<Item = (Self, Self)>> {
        let mut children = self.0.strip_prefix('{').map(children)?;
        Some(std::iter::from_fn(move || children.next().zip(children.next())))
    }

    /// The value indented by two spaces per level.
    #[must_use]
    pub fn pretty(self) -> String {
        let (mut out, mut depth, mut previous) = (String::new(), 0, "");
        for token in tokens(self.0) {
            let (opened, closes) = (matches!(previous, "[" | "{"), matches!(token, "]" | "}"));
            depth = depth + usize::from(opened) - usize::from(closes);
            if opened != closes || previous == "," {
                out.push('\n');
                out.push_str(&"  ".repeat(depth));
            }
            out.push_str(if token == ":" { ": " } else { token });
            previous = token;
        }
        out
    }
}

/// The strings, numbers, literals and signs of valid JSON.
pub fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || take_token(&mut text))
}

#[inline]
fn take_token<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let text = rest.trim_ascii_start();
    let (bytes, mut end) = (text.as_bytes(), 1);
    match bytes.first()? {
        b'[' | b']' | b'{' | b'}' | b',' | b':' => {}
        b'"' => end = string_end(bytes, 1),
        _ => {
            while end < bytes.len() && !matches!(bytes[end], b',' | b']' | b'}' | ..=b' ') {
                end += 1;
            }
        }
    }
    let (token, after) = text.split_at_checked(end)?;
    *rest = after;
    Some(token)
}

/// The position after the quote that ends a string, from a position inside it.
fn string_end(bytes: &[u8], mut at: usize) -> usize {
    const ONES: u64 = u64::MAX / 255;
    // The lowest set bit is in the first byte that equals the wanted one.
    let find = |word: u64, wanted: u8| {
        let differences = word ^ (ONES * u64::from(wanted));
        differences.wrapping_sub(ONES) & !differences & (ONES << 7)
    };
    loop {
        while let Some(word) =
            bytes.get(at..).and_then(<[u8]>::first_chunk).map(|eight| u64::from_le_bytes(*eight))
        {
            let found = find(word, b'"') | find(word, b'\\');
            at += found.trailing_zeros() as usize / 8;
            if found != 0 {
                break;
            }
        }
        match bytes.get(at) {
            Some(b'"') | None => return at + 1,
            Some(b'\\') => at += 2,
            Some(_) => at += 1,
        }
    }
}

/// The position after the array or the object that begins the bytes.
fn nested_end(bytes: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (0, 0_usize);
    loop {
        at += 1;
        match bytes.get(at - 1)? {
            b'"' => at = string_end(bytes, at),
            b'[' | b'{' => depth += 1,
            b']' | b'}' if depth == 1 => return Some(at),
            b']' | b'}' => depth -= 1,
            _ => {}
        }
    }
}

/// The values and names that follow an opening bracket, up to the closing one.
fn children(mut rest: &str) -> impl Iterator<Item = JsonText<'_>> {
    std::iter::from_fn(move || {
        rest = rest.trim_ascii_start();
        let value;
        match rest.as_bytes().first()? {
            b']' | b'}' => return None,
            b'[' | b'{' => (value, rest) = rest.split_at_checked(nested_end(rest.as_bytes())?)?,
            _ => value = take_token(&mut rest)?,
        }
        rest = rest.trim_ascii_start();
        rest = rest.strip_prefix([',', ':']).unwrap_or(rest);
        Some(JsonText(value))
    })
}

/// A decoded record as a value. Its decoder has bounded the depth.
pub fn record_value(json: &str) -> Result<serde_json::Value, crate::schema::RecordError> {
    let mut reader = serde_json::Deserializer::from_str(json);
    reader.disable_recursion_limit();
    serde::Deserialize::deserialize(&mut reader)
        .map_err(|error| crate::schema::RecordError(format!("the record is not JSON: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_keep_their_text() {
        let json =
            JsonText::parse(r#" { "a\"" : [1.10, {"]":"é\\"}] ,"b":100000000000000000001 } "#).unwrap();
        let members: Vec<_> =
            json.members().unwrap().map(|(name, value)| (name.string().unwrap(), value.raw())).collect();
        assert_eq!(
            members,
            [("a\"".into(), r#"[1.10, {"]":"é\\"}]"#), ("b".into(), "100000000000000000001")]
        );
        assert_eq!(JsonText::parse("[ ]").unwrap().items().unwrap().count(), 0);
    }

    #[test]
    fn pretty_text_has_the_usual_layout() {
        let value = serde_json::json!({"a": [1, [], {"b": {}}], "c": ":"});
        assert_eq!(JsonText::parse(&value.to_string()).unwrap().pretty(), format!("{value:#}"));
    }
}
