//! Refuses settings with which a node would be less secure than its file says.

use super::listeners::{ListenerConfig, SecurityProtocol};
use super::{HTTP_LISTENER, Listener};
use crate::config::getter::{Getter, wrong};
use crate::config::key::{ConfigError, items};
use alloc::format;
use alloc::vec::Vec;

const MAP: &str = "listener.security.protocol.map";

/// Keys by which Kafka loads code that decides about clients, and what to use in its place.
const PLUGINS: [(&str, &str); 4] = [
    ("principal.builder.class", "ssl.principal.mapping.rules or sasl.kerberos.principal.to.local.rules"),
    (
        "sasl.oauthbearer.jwt.validator.class",
        "sasl.oauthbearer.expected.audience and sasl.oauthbearer.expected.issuer",
    ),
    ("sasl.server.callback.handler.class", "users of SCRAM or tokens of an issuer"),
    ("ssl.engine.factory.class", "ssl.keystore.location and ssl.truststore.location"),
];

pub(super) fn check(get: &Getter<'_>, listeners: Option<&ListenerConfig>, errors: &mut Vec<ConfigError>) {
    let settings = || get.layers.fixed.iter().map(|(key, value)| (key.as_str(), value.trim()));
    errors.extend(settings().filter_map(|(key, value)| check_plugin(key, value).err()));
    let Some(listeners) = listeners else { return };
    errors.extend(listeners.all.iter().filter_map(|listener| check_mapped(get, listener).err()));
    errors.extend(settings().filter_map(|setting| check_client_auth(get, listeners, setting).err()));
}

/// The listeners and protocols in the map, if the file has one.
fn any_mapped(get: &Getter<'_>, is_wanted: impl Fn(&str, &str) -> bool) -> bool {
    let map = get.set_text(MAP).unwrap_or_default();
    items(&map)
        .filter_map(|item| item.split_once(':'))
        .any(|(name, protocol)| is_wanted(name.trim(), protocol.trim()))
}

/// A listener that the map lacks is in plaintext. Beside secure ones, its name is more likely misspelled.
fn check_mapped(get: &Getter<'_>, Listener { name, .. }: &Listener) -> Result<(), ConfigError> {
    let has_protocol = SecurityProtocol::from_name(name).is_some()
        || any_mapped(get, |mapped, _| mapped.eq_ignore_ascii_case(name));
    if has_protocol || !any_mapped(get, |_, protocol| !protocol.eq_ignore_ascii_case("PLAINTEXT")) {
        return Ok(());
    }
    let why = format!("the listener {name} is missing; add {name}:SASL_SSL, {name}:SSL or {name}:PLAINTEXT");
    Err(wrong(MAP, &get.text(MAP), &why))
}

/// Kafka's own classes do what is built in here.
fn check_plugin(key: &str, class: &str) -> Result<(), ConfigError> {
    match PLUGINS.iter().find(|(plugin, _)| key.ends_with(plugin)) {
        Some((_, instead)) if !class.is_empty() && !class.starts_with("org.apache.kafka.") => Err(wrong(
            key,
            class,
            &format!("no Java class can be loaded; remove this line and use {instead}"),
        )),
        Some(_) | None => Ok(()),
    }
}

/// A listener that has to demand certificates exists and has TLS. One that is only in the map belongs to other nodes.
fn check_client_auth(
    get: &Getter<'_>,
    listeners: &ListenerConfig,
    (key, value): (&str, &str),
) -> Result<(), ConfigError> {
    let name = key.strip_prefix("listener.name.").and_then(|rest| rest.strip_suffix(".ssl.client.auth"));
    let Some(name) = name.filter(|_| value.eq_ignore_ascii_case("required")) else { return Ok(()) };
    if name.contains(char::is_uppercase) {
        return Err(wrong(key, value, "write the name of the listener in lower case"));
    }
    let name = name.to_ascii_uppercase();
    match listeners.protocol(&name) {
        Some(protocol) if protocol.is_tls() => Ok(()),
        Some(_) => Err(wrong(key, value, &format!("the listener has no TLS; set {name}:SSL in {MAP}"))),
        None if name == HTTP_LISTENER || any_mapped(get, |mapped, _| mapped.eq_ignore_ascii_case(&name)) => {
            Ok(())
        }
        None => Err(wrong(key, value, &format!("there is no listener {name}; correct the name"))),
    }
}
