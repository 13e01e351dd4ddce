//! Reads the values of broker keys as what they stand for.

use super::key::{ConfigError, items};
use super::layers::Layers;
use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base::Span;

pub(super) struct Getter<'a> {
    pub(super) layers: &'a Layers<'a>,
}

impl<'a> Getter<'a> {
    pub(super) fn text(&self, name: &str) -> Cow<'a, str> {
        self.layers.broker_value(name).0.unwrap_or_default()
    }

    /// The value that somebody has set.
    pub(super) fn set_text(&self, name: &str) -> Option<Cow<'a, str>> {
        self.layers.set_value(name).map(|(value, _)| Cow::Borrowed(value))
    }

    /// The value of a key for a listener, or for a mechanism of it. The value for all listeners holds if it has none of its own.
    pub(super) fn of_listener(
        &self,
        listener: &str,
        mechanism: Option<&str>,
        name: &str,
    ) -> Option<Cow<'a, str>> {
        let listener = listener.to_ascii_lowercase();
        let mechanism = mechanism.map(str::to_ascii_lowercase);
        let own = mechanism.map(|mechanism| format!("listener.name.{listener}.{mechanism}.{name}"));
        let names = own.into_iter().chain([format!("listener.name.{listener}.{name}"), name.to_string()]);
        names.into_iter().find_map(|name| self.layers.broker_value(&name).0)
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.text(name).trim() == "true"
    }

    pub(super) fn int<T: TryFrom<i64>>(&self, name: &str) -> Result<T, ConfigError> {
        let text = self.text(name);
        let number = text.trim().parse::<i64>().ok().and_then(|number| T::try_from(number).ok());
        number.ok_or_else(|| wrong(name, &text, "expected a number in range"))
    }

    /// A number of milliseconds.
    pub(super) fn span(&self, name: &str) -> Result<Span, ConfigError> {
        self.int::<i64>(name).map(Span::from_wire_millis)
    }

    /// A number of milliseconds that was checked when it was set. The default stands in for a malformed one.
    pub(super) fn checked_span(&self, name: &str) -> Span {
        Span::from_wire_millis(self.checked(name))
    }

    /// The same for a number that is not negative.
    pub(super) fn checked_count(&self, name: &str) -> u64 {
        u64::try_from(self.checked(name)).unwrap_or(0)
    }

    fn checked(&self, name: &str) -> i64 {
        let default = || super::broker_key(name)?.default?.parse().ok();
        self.int(name).ok().or_else(default).unwrap_or(0)
    }

    /// A number of milliseconds. A negative number and Kafka's maximum both mean "no limit".
    pub(super) fn limit(&self, name: &str) -> Result<Option<Span>, ConfigError> {
        let millis = self.int::<i64>(name)?;
        Ok((0..i64::MAX).contains(&millis).then(|| Span::from_wire_millis(millis)))
    }

    /// The items of a list. `expected` describes an item in the error for one that `parse` does not accept.
    pub(super) fn list<T>(
        &self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Vec<T>, ConfigError> {
        let text = self.text(name);
        items(&text).map(|item| parse(item).ok_or_else(|| wrong(name, item, expected))).collect()
    }
}

pub(super) fn wrong(name: &str, value: &str, why: &str) -> ConfigError {
    ConfigError(format!("Invalid value {value} for configuration {name}: {why}"))
}

/// Parses `HOST:PORT`. An IPv6 address stands in brackets.
pub(super) fn parse_address(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
    Some((host.to_string(), port.parse().ok()?))
}

/// Adds an error to those found so far, so that the checks can go on.
pub(super) fn keep<T>(result: Result<T, ConfigError>, errors: &mut Vec<ConfigError>) -> Option<T> {
    result.map_err(|error| errors.push(error)).ok()
}
