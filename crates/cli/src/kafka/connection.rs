//! The client settings of a tool, and its first connection.
//!
//! Init containers start together with the brokers, and rely on Kafka's tools to wait for them. So do these. Profiles and
//! `OTTLA_…` variables do not apply.

use super::flags::{Flags, missing, parse};
use super::report::joined;
use crate::connect::client_settings::{BROKERS, resolve, warn, warn_of_security, warn_of_unused};
use crate::failure::{Done, Failure, is_unanswered};
use base::Span;
use client::core::{Target, parse_addresses};
use client::{Admin, CallError, ClusterSettings, Security};
use cluster::config::{Overrides, items};
use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use wire::metadata::MetadataRequest;

pub(super) const FLAGS: &str = "bootstrap-server= command-config=";
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// A node that has just started may not have the SCRAM users yet. A JVM starts too slowly to see that.
const LOGIN_ATTEMPTS: usize = 4;
const LOGIN_BACKOFF: Duration = Duration::from_secs(1);

/// Settings that a tool takes one by one, so that it can report the rest.
pub(super) struct Properties(pub(super) Overrides);

pub(super) struct Connection {
    pub(super) cluster: ClusterSettings,
    pub(super) properties: Properties,
    /// How long to wait for a broker.
    pub(super) timeout: Duration,
}

impl Properties {
    /// Those in the file of one flag, and above them the pairs of another.
    pub(super) fn read(flags: &mut Flags, file: &str, pairs: &str) -> Done<Self> {
        let file = flags.text(file)?.map(|file| read_file(&file)).transpose()?;
        Ok(Self(file.into_iter().flatten().chain(flags.pairs(pairs)?).collect()))
    }

    pub(super) fn text(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    pub(super) fn text_or(&mut self, key: &str, default: &str) -> String {
        self.text(key).unwrap_or_else(|| default.to_owned())
    }

    pub(super) fn get<T: FromStr<Err: Display>>(&mut self, key: &str, default: T) -> Done<T> {
        self.text(key).map_or(Ok(default), |text| parse(key, &text.to_ascii_lowercase()))
    }

    pub(super) fn millis(&mut self, key: &str, default: u32) -> Done<Span> {
        Ok(Span::from_millis(self.get(key, default)?.into()))
    }

    pub(super) fn refuse_rest(self) -> Done {
        self.0.keys().next().map_or(Ok(()), |key| Err(super::flags::unsupported("the property", key)))
    }
}

impl Connection {
    /// Takes the last flags.
    pub(super) fn new(mut flags: Flags) -> Done<Self> {
        let (servers, properties) = (
            flags.text("bootstrap-server")?,
            Properties::read(&mut flags, "command-config", "command-property")?,
        );
        flags.finish()?;
        let mut properties = Properties(resolve(properties.0)?);
        let servers = servers.or(properties.text(BROKERS)).ok_or_else(|| missing("bootstrap-server"))?;
        // Java resolves an empty host name to the loopback address.
        let with_host =
            |server: &str| format!("{}{server}", if server.starts_with(':') { "localhost" } else { "" });
        let bootstrap = parse_addresses(&joined(items(&servers).map(with_host), ","))
            .map_err(|error| Failure::usage(format!("--bootstrap-server: {error}")))?;
        warn_of_security(&properties.0);
        let cluster = ClusterSettings {
            security: Security::from_settings(&properties.0)
                .map_err(|error| Failure::usage(error.to_string()))?,
            client_id: properties.text("client.id"),
            request_timeout: properties.millis("request.timeout.ms", 30_000)?,
            ..ClusterSettings::new(bootstrap)
        };
        let timeout = Duration::from_millis(properties.get("default.api.timeout.ms", 60_000_u32)?.into());
        Ok(Self { cluster, properties, timeout })
    }

    /// Waits until the cluster has this many brokers.
    pub(super) async fn wait_for(&self, brokers: usize) -> Done<Admin> {
        warn_of_unused(&self.properties.0, &[]);
        let deadline = Instant::now() + self.timeout;
        let mut cause = "no broker responds".to_owned();
        let mut logins = 1..LOGIN_ATTEMPTS;
        while Instant::now() < deadline {
            let probe = Admin::new(ClusterSettings { fail_fast: true, ..self.cluster.clone() });
            // The methods of `Admin` would retry by themselves, without a word about the cause.
            let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
            cause = match timeout_at(deadline, probe.call(Target::Any, 4..=13, request)).await {
                Ok(Ok(found)) if found.brokers.len() >= brokers => {
                    return Ok(Admin::new(self.cluster.clone()));
                }
                Ok(Ok(found)) => format!("expected {brokers} brokers, but found {}", found.brokers.len()),
                Ok(Err(error @ CallError::Disconnected { .. })) => {
                    format!("{error}; a listener with TLS or SASL needs --command-config")
                }
                Ok(Err(error)) if is_temporary(&error) => error.to_string(),
                Ok(Err(error)) if logins.next().is_some() => {
                    sleep(LOGIN_BACKOFF).await;
                    error.to_string()
                }
                Ok(Err(error)) => return Err(Failure::failed(error.to_string())),
                Err(_elapsed) => break,
            };
            warn(format!("{cause}; trying again"));
            sleep(RETRY_BACKOFF).await;
        }
        Err(Failure::unhealthy(format!("Timed out after {} ms: {cause}", self.timeout.as_millis())))
    }
}

/// Takes the last flags, and connects.
pub(super) async fn admin(flags: Flags) -> Done<Admin> {
    Connection::new(flags)?.wait_for(1).await
}

pub(super) fn read_file(file: &str) -> Done<Overrides> {
    server::settings::read_java_file(file.as_ref()).map_err(|error| Failure::usage(error.0))
}

/// A node that is still joining its cluster closes the connections of clients, at any step.
fn is_temporary(error: &CallError) -> bool {
    if let CallError::Unreachable { reason, .. } = error {
        is_unanswered(reason)
            || ["closed the connection", "(os error", "handshake eof"]
                .iter()
                .any(|text| reason.contains(text))
    } else {
        error.is_retriable()
    }
}
