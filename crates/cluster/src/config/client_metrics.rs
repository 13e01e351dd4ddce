//! The metrics that clients push to brokers (KIP-714): which ones, how often, and which clients.

use super::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, items, row};
use super::layers::Overrides;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base::Span;
use regex_lite::Regex;

const INTERVAL_KEY: &str = "interval.ms";
const MATCH_KEY: &str = "match";
const METRICS_KEY: &str = "metrics";

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row(INTERVAL_KEY, Kind::Int, Some("300000"), Valid::Range { low: 100, high: 3_600_000 }, Update::Dynamic, None, Effect::Used("How often clients push these metrics. Of several intervals for a client, the shortest applies, and at most five minutes.")),
    row(MATCH_KEY, Kind::List, Some(""), Valid::Any, Update::Dynamic, None, Effect::Used("The clients that push these metrics, as ATTRIBUTE=PATTERN,…, or all clients if it is empty. Attributes are client_id, client_instance_id, client_software_name, client_software_version, client_source_address and client_source_port.")),
    row(METRICS_KEY, Kind::List, Some(""), Valid::Any, Update::Dynamic, None, Effect::Used("Prefixes of the metric names; * for all metrics.")),
];

/// The settings of a resource for client metrics.
#[derive(Clone, Debug)]
pub struct ClientMetrics {
    /// What the names of the metrics begin with; `*` for all.
    pub metrics: Vec<String>,
    /// How often clients push them.
    pub interval: Span,
    clients: BTreeMap<ClientAttribute, Regex>,
}

/// By what clients can be chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientAttribute {
    /// The `client.id`.
    ClientId,
    /// The id of the client instance.
    InstanceId,
    /// The name of the client library.
    SoftwareName,
    /// The version of the client library.
    SoftwareVersion,
    /// The IP address.
    SourceAddress,
    /// The port.
    SourcePort,
}

impl ClientAttribute {
    fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "client_id" => Self::ClientId,
            "client_instance_id" => Self::InstanceId,
            "client_software_name" => Self::SoftwareName,
            "client_software_version" => Self::SoftwareVersion,
            "client_source_address" => Self::SourceAddress,
            "client_source_port" => Self::SourcePort,
            _ => return None,
        })
    }
}

impl ClientMetrics {
    /// The interval without a setting.
    pub const INTERVAL: Span = Span::from_secs(300);

    /// Reads the settings of a resource.
    ///
    /// # Errors
    /// Names the value that does not fit.
    pub fn resolve(set: &Overrides) -> Result<Self, ConfigError> {
        let interval = set.get(INTERVAL_KEY).map_or(Ok(Self::INTERVAL), |text| {
            let millis = text.trim().parse::<i32>().map_err(|_| {
                ConfigError(format!(
                    "Invalid value {text} for configuration {INTERVAL_KEY}: Not a number of type INT"
                ))
            })?;
            Ok(Span::from_wire_millis(millis.into()))
        })?;
        let metrics = list(set, METRICS_KEY)?.map(ToString::to_string).collect();
        let clients = list(set, MATCH_KEY)?.map(pattern).collect::<Result<_, _>>()?;
        Ok(Self { metrics, interval, clients })
    }

    /// True for clients with these attributes.
    #[must_use]
    pub fn has_client(&self, attributes: &BTreeMap<ClientAttribute, String>) -> bool {
        let mut patterns = self.clients.iter();
        patterns.all(|(name, pattern)| attributes.get(name).is_some_and(|value| pattern.is_match(value)))
    }
}

fn list<'a>(set: &'a Overrides, key: &str) -> Result<impl Iterator<Item = &'a str>, ConfigError> {
    let text = set.get(key).map_or("", |text| text.trim());
    if !text.is_empty() && text.split(',').any(|item| item.trim().is_empty()) {
        return Err(ConfigError(format!("Configuration '{key}' values must not be empty.")));
    }
    Ok(items(text))
}

/// A pattern matches the whole value.
fn pattern(item: &str) -> Result<(ClientAttribute, Regex), ConfigError> {
    let read = || {
        let (name, pattern) = item.split_once('=').filter(|(_, pattern)| !pattern.contains('='))?;
        let pattern = Some(pattern.trim()).filter(|pattern| !pattern.is_empty())?;
        // By itself first: parentheses that are not closed would pair with ours.
        Regex::new(pattern).ok()?;
        Some((ClientAttribute::from_name(name.trim())?, Regex::new(&format!("^(?:{pattern})$")).ok()?))
    };
    read().ok_or_else(|| ConfigError(format!("Illegal client matching pattern: {item}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(clients: &str) -> Result<ClientMetrics, ConfigError> {
        ClientMetrics::resolve(&[(MATCH_KEY.to_string(), clients.to_string())].into())
    }

    #[test]
    fn all_patterns_have_to_match_whole_values() {
        let has = |clients: &str| {
            let attributes =
                [(ClientAttribute::ClientId, "shop-1"), (ClientAttribute::SoftwareName, "librdkafka")];
            let attributes = attributes.map(|(name, value)| (name, value.to_string())).into();
            resolve(clients).unwrap().has_client(&attributes)
        };
        assert!(has(""));
        assert!(has("client_id=shop-.*, client_software_name = java|librdkafka"));
        assert!(!has("client_id=shop"));
        assert!(!has("client_id=shop-.*,client_software_name=java"));
        assert!(!has("client_source_port=.*"), "an attribute that the client does not have");
    }

    #[test]
    fn patterns_that_kafka_refuses_are_refused() {
        for clients in [
            "client_id",
            "client_id=",
            "client_id=a=b",
            "user=a",
            "client_id=[",
            "client_id=a)(b",
            "client_id=a,,",
        ] {
            assert!(resolve(clients).is_err(), "{clients}");
        }
    }
}
