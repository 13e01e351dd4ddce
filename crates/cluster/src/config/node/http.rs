//! Where a node serves HTTP: health, metrics and the console, and the schema registry.

use super::tls::TlsConfig;
use crate::config::getter::{Getter, parse_address};
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use alloc::string::String;
use alloc::vec::Vec;

/// The name of HTTP listeners in the keys of listeners, as `listener.name.http.ssl.keystore.location`, and in the audit log.
pub const HTTP_LISTENER: &str = "HTTP";

/// The HTTP listeners of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// For health, metrics and the console.
    pub listeners: Vec<HttpListener>,
    /// For the schema registry.
    pub schema_registry: Vec<HttpListener>,
    /// The TLS settings, if a listener needs them.
    pub tls: Option<TlsConfig>,
    /// Who gets the console. `None` leaves it to the listener: it is on if only this machine reaches the listener, or if
    /// clients can log in.
    pub console: Option<ConsoleMode>,
    /// Whether records can be posted. `None` leaves it to the listener, as for the console.
    pub ingest: Option<bool>,
    /// The origins of the web pages that may post records.
    pub ingest_origins: Vec<String>,
    /// Whether the metrics need neither a login nor a permission.
    pub has_public_metrics: bool,
}

/// What the console may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsoleMode {
    /// All that its user may do.
    On,
    /// Only show.
    ReadOnly,
    /// There is none.
    Off,
}

/// `http://HOST:PORT` or `https://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpListener {
    /// A host name or address; empty means all interfaces.
    pub host: String,
    /// The TCP port; zero lets the system choose.
    pub port: u16,
    /// Whether connections are encrypted.
    pub is_tls: bool,
}

impl HttpConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        let listeners = addresses(get, LISTENERS)?;
        let schema_registry = addresses(get, SCHEMA_REGISTRY)?;
        let needs_tls = listeners.iter().chain(&schema_registry).any(|listener| listener.is_tls);
        let tls = needs_tls.then(|| TlsConfig::resolve(get, HTTP_LISTENER, false)).transpose()?;
        let console = get.set_text(CONSOLE).and_then(|mode| match &*mode {
            "on" => Some(ConsoleMode::On),
            "read-only" => Some(ConsoleMode::ReadOnly),
            "off" => Some(ConsoleMode::Off),
            _ => None,
        });
        let ingest = get.set_text(INGEST).map(|_| get.flag(INGEST));
        let ingest_origins =
            get.list(INGEST_ORIGINS, "expected http://HOST[:PORT], https://HOST[:PORT] or *", |origin| {
                let host = origin
                    .strip_prefix("http://")
                    .or_else(|| origin.strip_prefix("https://"))
                    .map(|host| host.trim_end_matches('/'));
                (origin == "*" || host.is_some_and(|host| !host.is_empty() && !host.contains(['/', '*'])))
                    .then(|| origin.trim_end_matches('/').to_ascii_lowercase())
            })?;
        let has_public_metrics = get.flag(PUBLIC_METRICS);
        Ok(Self { listeners, schema_registry, tls, console, ingest, ingest_origins, has_public_metrics })
    }
}

fn addresses(get: &Getter<'_>, key: &str) -> Result<Vec<HttpListener>, ConfigError> {
    get.list(key, "expected http://HOST:PORT or https://HOST:PORT", |text| {
        let (scheme, address) = text.split_once("://")?;
        let is_tls = match scheme {
            "http" => false,
            "https" => true,
            _ => return None,
        };
        let (host, port) = parse_address(address.trim_end_matches('/'))?;
        Some(HttpListener { host, port, is_tls })
    })
}

const CONSOLE: &str = "ottla.console";
const INGEST: &str = "ottla.http.ingest.enable";
const INGEST_ORIGINS: &str = "ottla.http.ingest.origins";
const LISTENERS: &str = "ottla.http.listeners";
const PUBLIC_METRICS: &str = "ottla.http.metrics.public";
const SCHEMA_REGISTRY: &str = "ottla.schema.registry.listeners";

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const KEYS: &[ConfigKey] = &[
    row(CONSOLE, Kind::String, None, Valid::OneOf(&["on", "read-only", "off"]), Update::ReadOnly, None, Effect::Used("Whether the console is served on the HTTP listeners. Without it, the console is on where only this machine can connect, or where clients must authenticate.")),
    row(INGEST, Kind::Boolean, None, Valid::Any, Update::ReadOnly, None, Effect::Used("Whether POST /topics/NAME writes records. Without it, that is on where only this machine can connect, or where clients must authenticate.")),
    row(INGEST_ORIGINS, Kind::List, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The origins of the web pages that may post records, such as https://shop.example.com, or * for all.")),
    row(LISTENERS, Kind::List, None, Valid::Any, Update::ReadOnly, None, Effect::Used("Where health and metrics are served, as http://HOST:PORT or https://HOST:PORT. TLS uses the settings of listener.name.http.ssl.…, or ssl.… without them.")),
    row(PUBLIC_METRICS, Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether /metrics needs neither a login nor a permission. The metrics name topics, groups, users and client addresses.")),
    row(SCHEMA_REGISTRY, Kind::List, None, Valid::Any, Update::ReadOnly, None, Effect::Used("Where the schema registry is served, as http://HOST:PORT or https://HOST:PORT. If unset, this node serves no registry.")),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Layers, NodeConfig, Overrides};

    fn http(settings: &[(&str, &str)]) -> Result<HttpConfig, ConfigError> {
        let none = Overrides::new();
        let fixed = settings.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        NodeConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &fixed })
            .map(|config| config.http)
    }

    #[test]
    fn a_listener_is_a_url() {
        let config = http(&[(SCHEMA_REGISTRY, "http://[::1]:8081/,http://:0")]).unwrap();
        let shown: Vec<_> = config.schema_registry.iter().map(|at| (&*at.host, at.port)).collect();
        assert_eq!(shown, [("::1", 8081), ("", 0)]);
        assert!(config.listeners.is_empty() && config.tls.is_none());
        for wrong in ["127.0.0.1:80", "ftp://a:1", "http://a"] {
            assert!(http(&[(LISTENERS, wrong)]).unwrap_err().0.contains("http://HOST:PORT"), "{wrong}");
        }
    }

    #[test]
    fn the_console_has_three_modes() {
        assert_eq!(http(&[]).unwrap().console, None);
        assert_eq!(http(&[(CONSOLE, "read-only")]).unwrap().console, Some(ConsoleMode::ReadOnly));
    }

    #[test]
    fn tls_needs_a_certificate() {
        let error = http(&[(LISTENERS, "https://a:1")]).unwrap_err().0;
        assert!(error.contains("listener.name.http.ssl.keystore.location"), "{error}");
    }
}
