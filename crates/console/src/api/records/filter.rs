//! The filter of the page of messages: words joined by spaces, all of which a record has to match.
//!
//! `text`, `"two words"`, `key:text`, `header.trace-id=value`, `merchant.city=Praha`, `amount>500`, `amount<5`.

use super::decode::Record;
use crate::state::schemas::{Content, PARSED_BYTES_MAX, Part, Schemas};
use serde_json::Value;

/// A filter. Without words, it matches every record.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Filter(Vec<Word>);

#[derive(Clone, Debug, PartialEq)]
enum Word {
    /// The key or the value contains it.
    Text(Vec<u8>),
    /// The key contains it.
    Key(Vec<u8>),
    /// A header has this value.
    Header(String, Vec<u8>),
    /// A field of the value, if that is JSON or has a schema.
    Field(Vec<String>, Comparison, String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Equal,
    Less,
    Greater,
}

impl Filter {
    pub(crate) fn parse(text: &str) -> Self {
        Self(split(text).iter().map(|word| Word::parse(word)).collect())
    }

    /// Whether the record is too large for a comparison of its fields. It does not match then, and the caller counts it.
    pub(crate) fn skips(&self, record: &Record<'_>) -> bool {
        record.value.is_some_and(|value| value.len() > PARSED_BYTES_MAX) && self.has_fields()
    }

    fn has_fields(&self) -> bool {
        self.0.iter().any(|word| matches!(word, Word::Field(..)))
    }

    pub(crate) fn matches(&self, topic: &str, record: &Record<'_>, schemas: &mut Schemas) -> bool {
        let mut json = || {
            let value = record.value.filter(|_| !self.skips(record))?;
            match schemas.decode((topic, Part::Value), value, record.headers) {
                Content::Plain => serde_json::from_slice::<Value>(value).ok(),
                Content::Json(text, _) => serde_json::from_str(&text).ok(),
                Content::Unknown(_) => None,
            }
        };
        // What costs least is compared first.
        let is_cheap = |word: &&Word| !matches!(word, Word::Field(..));
        if !self.0.iter().filter(is_cheap).all(|word| word.matches(record, None)) {
            return false;
        }
        !self.has_fields()
            || json().is_some_and(|json| self.0.iter().all(|word| word.matches(record, Some(&json))))
    }
}

/// Splits at spaces outside of quotes.
fn split(text: &str) -> Vec<String> {
    let (mut words, mut word, mut is_quoted) = (Vec::new(), String::new(), false);
    for letter in text.chars() {
        match letter {
            '"' => is_quoted = !is_quoted,
            letter if letter.is_whitespace() && !is_quoted => words.push(std::mem::take(&mut word)),
            letter => word.push(letter),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

impl Word {
    fn parse(text: &str) -> Self {
        let is_name = |letter: char| letter.is_alphanumeric() || "_.-".contains(letter);
        let end = text.find(|letter| !is_name(letter)).unwrap_or(text.len());
        let (name, rest) = text.split_at(end);
        let mut letters = rest.chars();
        let (sign, value) = (letters.next(), letters.as_str());
        let comparison = match sign {
            Some('=') => Comparison::Equal,
            Some('<') => Comparison::Less,
            Some('>') => Comparison::Greater,
            Some(':') if name == "key" => return Self::Key(value.into()),
            Some(_) | None => return Self::Text(text.into()),
        };
        match name.strip_prefix("header.") {
            _ if name.is_empty() => Self::Text(text.into()),
            Some(header) if comparison == Comparison::Equal => Self::Header(header.into(), value.into()),
            Some(_) | None => {
                Self::Field(name.split('.').map(str::to_owned).collect(), comparison, value.into())
            }
        }
    }

    fn matches(&self, record: &Record<'_>, json: Option<&Value>) -> bool {
        match self {
            Self::Text(text) => contains(record.key, text) || contains(record.value, text),
            Self::Key(text) => contains(record.key, text),
            Self::Header(name, value) => {
                let is_it = |header: wire::record::RecordHeader<'_>| {
                    header.key == name.as_bytes() && header.value == Some(value)
                };
                { record.headers }.any(is_it)
            }
            Self::Field(path, comparison, wanted) => {
                json.and_then(|json| field(json, path)).is_some_and(|found| comparison.holds(found, wanted))
            }
        }
    }
}

impl Comparison {
    fn holds(self, found: &Value, wanted: &str) -> bool {
        let order = || found.as_f64()?.partial_cmp(&wanted.parse().ok()?);
        match self {
            Self::Equal => {
                if let Value::String(text) = found {
                    return text == wanted;
                }
                let text = found.to_string();
                text == wanted || order().is_some_and(std::cmp::Ordering::is_eq)
            }
            Self::Less => order().is_some_and(std::cmp::Ordering::is_lt),
            Self::Greater => order().is_some_and(std::cmp::Ordering::is_gt),
        }
    }
}

/// A field by its path. The names of fields may have dots themselves.
fn field<'a>(value: &'a Value, path: &[String]) -> Option<&'a Value> {
    if path.is_empty() {
        return Some(value);
    }
    (1..=path.len()).find_map(|length| {
        let (name, rest) = path.split_at(length);
        let next = if let Value::Array(items) = value {
            items.get(name.concat().parse::<usize>().ok()?)
        } else {
            value.get(name.join("."))
        };
        field(next?, rest)
    })
}

fn contains(bytes: Option<&[u8]>, text: &[u8]) -> bool {
    let Some(bytes) = bytes else { return false };
    let Some((first, rest)) = text.split_first() else { return true };
    let mut from = bytes;
    while let Some(at) = from.iter().position(|byte| byte == first) {
        from = &from[at + 1..];
        if from.starts_with(rest) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::records::decode::walk;
    use wire::record::{BatchBuilder, BatchMeta, RecordFields, RecordHeader};

    fn matches(filter: &str) -> bool {
        let headers = [RecordHeader { key: b"trace-id", value: Some(b"a1") }];
        let value = br#"{"amount":500.5,"merchant":{"city":"Gda\u0144sk"},"a.b":[true],"id":"7"}"#;
        let mut batch = BatchBuilder::new(BatchMeta::default());
        batch.push(&RecordFields {
            timestamp: 1,
            key: Some(b"customer-7"),
            value: Some(value),
            headers: &headers,
        });
        let (filter, mut found) = (Filter::parse(filter), None);
        walk(&batch.finish().into(), &[], (0, 9), |record| {
            found = Some(filter.matches("orders", record, &mut Schemas::default()))
        });
        found.unwrap()
    }

    #[test]
    fn every_word_has_to_match() {
        for filter in [
            "",
            "customer",
            "key:customer-7 amount",
            "amount>500",
            "amount=500.5 amount<501",
            "merchant.city=\"Gdańsk\"",
            "a.b.0=true",
            "id=7",
            "header.trace-id=a1",
            "\"city\"",
        ] {
            assert!(matches(filter), "{filter}");
        }
        for filter in [
            "customer-8",
            "key:amount",
            "amount>500.5",
            "amount=x",
            "merchant=1",
            "header.trace-id=a",
            "amount>1 x.y=2",
        ] {
            assert!(!matches(filter), "{filter}");
        }
    }

    #[test]
    fn a_repeated_first_letter_is_no_problem() {
        assert!(contains(Some(b"aaab"), b"aab") && !contains(Some(b"aaa"), b"aab") && !contains(None, b""));
    }
}
