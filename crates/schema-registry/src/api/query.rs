//! The parameters of a request.

use super::failure::Failure;
use super::route::decode;

/// The parameters behind the question mark.
#[derive(Debug, Default)]
pub(super) struct Query(Vec<(String, String)>);

/// A part of a list.
#[derive(Debug, Clone, Copy)]
pub(super) struct Page {
    offset: usize,
    limit: usize,
}

impl Query {
    pub(super) fn parse(text: &str) -> Self {
        let pairs = text.split('&').filter(|pair| !pair.is_empty());
        let value = |text: &str| decode(&text.replace('+', " "));
        Self(
            pairs
                .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
                .map(|(k, v)| (value(k), value(v)))
                .collect(),
        )
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The part of a list that the client wants. `default` is the most entries without a limit.
    pub(super) fn page(&self, default: usize) -> Result<Page, Failure> {
        let number = |name: &str, missing: i64| {
            let text = self.get(name).filter(|text| !text.is_empty());
            let parsed = text.map_or(Ok(missing), str::parse);
            parsed.map_err(|_| Failure::http(404, format!("HTTP 404 Not Found: {name} is no number")))
        };
        let offset = usize::try_from(number("offset", 0)?).unwrap_or(0);
        let limit = usize::try_from(number("limit", -1)?).ok().filter(|limit| *limit > 0);
        Ok(Page { offset, limit: limit.unwrap_or(default).min(default) })
    }
}

impl Page {
    pub(super) fn of<T>(self, all: impl Iterator<Item = T>) -> Vec<T> {
        all.skip(self.offset).take(self.limit).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded() {
        let query = Query::parse("subjectPrefix=%3A*%3A&deleted=TRUE&key=a&key=b+c&limit=2&offset=1");
        assert_eq!(query.get("subjectPrefix"), Some(":*:"));
        assert!(query.flag("deleted") && !query.flag("normalize"));
        assert_eq!(query.all("key").collect::<Vec<_>>(), ["a", "b c"]);
        assert_eq!(query.page(100).unwrap().of(1..9), [2, 3]);
        assert_eq!(Query::parse("limit=-1").page(3).unwrap().of(1..9), [1, 2, 3]);
        assert_eq!(Query::parse("limit=x").page(3).unwrap_err().status, 404);
    }
}
