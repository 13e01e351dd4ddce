//! The parts of an address: its path, and the fields after the question mark.

use super::problem::Problem;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::str::FromStr;

/// The fields of a query string.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query {
    fields: Vec<(String, String)>,
    text: String,
}

impl Query {
    pub(crate) fn parse(text: &str) -> Self {
        let field = |field: &str| {
            let (name, value) = field.split_once('=').unwrap_or((field, ""));
            (decode(name, true), decode(value, true))
        };
        let fields = text.split('&').filter(|part| !part.is_empty()).map(field).collect();
        Self { fields, text: text.to_owned() }
    }

    /// A field, unless it is missing or empty.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        let field = self.fields.iter().find(|(other, _)| other == name);
        field.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    /// The items of a field, which are separated by commas. Each is encoded for itself, so that it may have commas.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let mut fields = self.text.split('&').filter_map(|field| field.split_once('='));
        let field = fields.find(|(other, _)| *other == name).map(|(_, value)| value);
        field.into_iter().flat_map(|value| value.split(',')).map(|item| decode(item, true)).collect()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.fields.iter().any(|(other, _)| other == name)
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Problem> {
        let parse = |text: &str| {
            text.parse().map_err(|_| Problem::invalid(format!("{name}={text}: expected a number")))
        };
        self.text(name).map(parse).transpose()
    }
}

/// The parts of a path between slashes.
pub(crate) fn segments(path: &str) -> Vec<String> {
    path.split('/').map(|part| decode(part, false)).collect()
}

/// A name as a part of a path.
pub(crate) fn encode(name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(name, RESERVED).to_string()
}

/// Decodes `%20`, and in queries `+`. Bytes that are not UTF-8 are replaced.
fn decode(text: &str, is_query: bool) -> String {
    let text = if is_query { &text.replace('+', " ") } else { text };
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_decoded() {
        let query = Query::parse("q=method%3DWALLET+x&p=4&live&odd=%zz%4");
        assert_eq!(query.text("q"), Some("method=WALLET x"));
        assert_eq!(query.number::<i32>("p").unwrap(), Some(4));
        assert!(query.has("live") && query.text("live").is_none() && !query.has("x"));
        assert_eq!(query.text("odd"), Some("%zz%4"));
        assert!(query.number::<i32>("q").is_err());
        assert_eq!(Query::parse("x&of=a%2Cb,c").list("of"), ["a,b", "c"]);
        assert_eq!(segments("topics/a%2Fb+c/x"), ["topics", "a/b+c", "x"]);
        assert_eq!(segments(&encode("ä/b c")), ["ä/b c"]);
    }
}
