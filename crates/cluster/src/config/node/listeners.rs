//! The listeners of a node: where it listens, what it advertises, and Kafka's rules for which listeners go together.

use crate::config::getter::{Getter, keep, parse_address, wrong};
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, items, row};
use crate::config::node::tls::{ClientCertificates, TlsConfig};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// The listener that Kafka's brokers use among themselves unless a file names another.
pub(super) const DEFAULT_INTER_BROKER: &str = "PLAINTEXT";

/// The key that declares the network between nodes trusted.
pub const TRUSTED_NETWORK_KEY: &str = "ottla.nodes.network.trusted";

/// Kafka's security protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityProtocol {
    /// Neither encrypted nor authenticated.
    Plaintext,
    /// TLS.
    Ssl,
    /// SASL without encryption.
    SaslPlaintext,
    /// SASL over TLS.
    SaslSsl,
}

impl SecurityProtocol {
    const NAMES: [(&'static str, Self); 4] = [
        ("PLAINTEXT", Self::Plaintext),
        ("SSL", Self::Ssl),
        ("SASL_PLAINTEXT", Self::SaslPlaintext),
        ("SASL_SSL", Self::SaslSsl),
    ];

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, protocol)| *protocol)
    }

    pub(super) fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, protocol)| *protocol == self).map_or("", |(name, _)| name)
    }

    /// Whether connections are encrypted.
    #[must_use]
    pub const fn is_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether clients log in.
    #[must_use]
    pub const fn is_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// A listener: `NAME://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The listener's name, upper case.
    pub name: String,
    /// A host name or address; empty means all interfaces.
    pub host: String,
    /// The TCP port; zero lets the system choose.
    pub port: u16,
}

impl Listener {
    /// True if its host stands for all interfaces.
    #[must_use]
    pub fn is_wildcard(&self) -> bool {
        is_wildcard(&self.host)
    }
}

/// True for an empty host, `0.0.0.0` and `::`.
#[must_use]
pub fn is_wildcard(host: &str) -> bool {
    host.is_empty() || host.parse::<core::net::IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// True for `localhost` and for loopback addresses. Other names are not resolved.
#[must_use]
pub fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<core::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// The settings of listeners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerConfig {
    /// All listeners.
    pub all: Vec<Listener>,
    /// The addresses that clients and other nodes receive; empty if they are those of the listeners.
    pub advertised: Vec<Listener>,
    /// The security protocol of each listener, in the same order.
    pub protocols: Vec<SecurityProtocol>,
    /// The TLS settings of the listeners that have any.
    pub tls: BTreeMap<String, TlsConfig>,
    /// The names of the listeners that serve only nodes.
    pub controller_names: Vec<String>,
    /// The name of the listener that brokers use among themselves, if the settings name one.
    pub inter_broker_name: Option<String>,
    /// Whether nodes may connect to each other without TLS, although their listener has it.
    pub is_tls_optional: bool,
    /// Whether the operator has declared that only nodes can reach the listener between nodes.
    pub is_network_trusted: bool,
}

impl ListenerConfig {
    /// Fails only if the listeners cannot be read. Other faults are added to `errors`.
    pub(super) fn resolve(
        get: &Getter<'_>,
        is_broker: bool,
        errors: &mut Vec<ConfigError>,
    ) -> Result<Self, ConfigError> {
        let all = listeners(get, "listeners")?;
        let protocols: Vec<_> =
            all.iter().map(|listener| protocol(get, &listener.name)).collect::<Result<_, _>>()?;
        let encrypted = all.iter().zip(&protocols).filter(|(_, protocol)| protocol.is_tls());
        let tls = encrypted.filter_map(|(listener, protocol)| {
            let config = TlsConfig::resolve(get, &listener.name, protocol.is_sasl());
            Some((listener.name.clone(), keep(config, errors)?))
        });
        let mut config = Self {
            tls: tls.collect(),
            advertised: keep(listeners(get, "advertised.listeners"), errors).unwrap_or_default(),
            controller_names: names(get, "controller.listener.names"),
            inter_broker_name: inter_broker_name(get, &all),
            is_tls_optional: get.flag("ottla.nodes.tls.optional"),
            is_network_trusted: get.flag(TRUSTED_NETWORK_KEY),
            all,
            protocols,
        };
        // Files that are shared between roles name listeners that only the other role has.
        let is_own = |name: &String| config.all.iter().any(|listener| listener.name == *name);
        let is_others =
            |name: &String| !is_own(name) && (!is_broker || config.controller_names.contains(name));
        config.advertised.retain(|listener| !is_others(&listener.name));
        config.inter_broker_name.take_if(|name| !is_broker && !is_own(name));
        let checks = [
            distinct_names("listeners", &config.all),
            distinct_addresses(&config.all),
            distinct_names("advertised.listeners", &config.advertised),
            config.check_clients(is_broker),
            config.check_advertised(is_broker),
            if is_broker { config.check_inter_broker() } else { Ok(()) },
        ];
        errors.extend(checks.into_iter().filter_map(Result::err));
        Ok(config)
    }

    /// The listener of this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Listener> {
        self.all.iter().find(|listener| listener.name == name)
    }

    /// The security protocol of a listener.
    #[must_use]
    pub fn protocol(&self, name: &str) -> Option<SecurityProtocol> {
        let at = self.all.iter().position(|listener| listener.name == name)?;
        self.protocols.get(at).copied()
    }

    /// True for the name of a listener that serves only nodes.
    #[must_use]
    pub fn is_controller_listener(&self, name: &str) -> bool {
        self.controller_names.iter().any(|controller| controller == name)
    }

    /// The listener by which other nodes reach this one: the first of `controller.listener.names`, else the one that brokers use
    /// among themselves, else the first. Kafka's default replaces a first one that demands a login.
    #[must_use]
    pub fn for_peers(&self) -> Option<&Listener> {
        let named = |name: &String| self.named(name);
        let own = self.controller_names.iter().find_map(named);
        let is_first_sasl = self.protocols.first().is_some_and(|protocol| protocol.is_sasl());
        own.or_else(|| self.inter_broker_name.as_ref().and_then(named))
            .or_else(|| self.named(DEFAULT_INTER_BROKER).filter(|_| is_first_sasl))
            .or_else(|| self.all.first())
    }

    /// True if a listener demands a login or a certificate.
    #[must_use]
    pub fn authenticates(&self, name: &str) -> bool {
        self.protocol(name).is_some_and(SecurityProtocol::is_sasl)
            || self.tls.get(name).is_some_and(|tls| tls.client_certificates == ClientCertificates::Required)
    }

    /// True if there are listeners for clients, and all of them demand a login or a certificate. Those on loopback count only
    /// if there are no others, because what they allow says nothing about other hosts.
    #[must_use]
    pub fn authenticates_clients(&self) -> bool {
        let for_clients = self.all.iter().filter(|listener| !self.is_controller_listener(&listener.name));
        let (local, remote): (Vec<_>, Vec<_>) =
            for_clients.partition(|listener| is_loopback(&listener.host) && !base::planted!(E34));
        let deciding = if remote.is_empty() { local } else { remote };
        !deciding.is_empty() && deciding.iter().all(|listener| self.authenticates(&listener.name))
    }

    /// True for a listener that is meant for anonymous clients.
    #[must_use]
    pub fn is_for_anonymous_clients(&self, name: &str) -> bool {
        self.named(name).is_some() && !self.is_controller_listener(name) && !self.authenticates(name)
    }

    /// A broker has a listener for clients.
    fn check_clients(&self, is_broker: bool) -> Result<(), ConfigError> {
        let serves_clients = self.all.iter().any(|listener| !self.is_controller_listener(&listener.name));
        if self.all.is_empty() || (is_broker && !serves_clients) {
            return Err(wrong(
                "listeners",
                &joined(&self.all),
                "expected one for clients besides those of controller.listener.names",
            ));
        }
        Ok(())
    }

    /// Each advertised listener exists, and a broker advertises one for clients.
    fn check_advertised(&self, is_broker: bool) -> Result<(), ConfigError> {
        let key = "advertised.listeners";
        let exists = |name: &str| self.all.iter().any(|listener| listener.name == name);
        if let Some(unknown) = self.advertised.iter().find(|listener| !exists(&listener.name)) {
            return Err(wrong(key, &unknown.name, "expected names of entries in listeners"));
        }
        let only_nodes = self.advertised.iter().all(|listener| self.is_controller_listener(&listener.name));
        if is_broker && only_nodes && !self.advertised.is_empty() {
            return Err(wrong(key, &joined(&self.advertised), "expected one that is for clients"));
        }
        Ok(())
    }

    /// The listener that brokers use among themselves exists, is for clients too, and is advertised.
    fn check_inter_broker(&self) -> Result<(), ConfigError> {
        let key = "inter.broker.listener.name";
        let Some(name) = &self.inter_broker_name else { return Ok(()) };
        let has = |listeners: &[Listener]| listeners.iter().any(|listener| listener.name == *name);
        if !has(&self.all) {
            return Err(wrong(key, name, "expected the name of an entry in listeners"));
        }
        if self.is_controller_listener(name) {
            return Err(wrong(key, name, "expected a listener that is not among controller.listener.names"));
        }
        if !self.advertised.is_empty() && !has(&self.advertised) {
            return Err(wrong(key, name, "expected the name of an entry in advertised.listeners"));
        }
        Ok(())
    }
}

pub(super) fn listeners(get: &Getter<'_>, name: &str) -> Result<Vec<Listener>, ConfigError> {
    let expected = "expected NAME://HOST:PORT, for instance PLAINTEXT://127.0.0.1:9092";
    get.list(name, expected, |text| {
        let (name, address) = text.split_once("://")?;
        let (host, port) = parse_address(address)?;
        Some(Listener { name: name.to_ascii_uppercase(), host, port })
    })
}

/// Names of listeners, upper case.
pub(super) fn names(get: &Getter<'_>, name: &str) -> Vec<String> {
    items(&get.text(name)).map(str::to_ascii_uppercase).collect()
}

/// `inter.broker.listener.name`, else the listener that is called like `security.inter.broker.protocol`, if either is set.
fn inter_broker_name(get: &Getter<'_>, all: &[Listener]) -> Option<String> {
    let by_protocol = || {
        let name = get.set_text("security.inter.broker.protocol")?.to_ascii_uppercase();
        let is_for_nodes = names(get, "controller.listener.names").contains(&name);
        let has = |listeners: &[Listener]| listeners.iter().any(|listener| listener.name == name);
        let advertised = listeners(get, "advertised.listeners").unwrap_or_default();
        (has(all) && (advertised.is_empty() || has(&advertised)) && !is_for_nodes).then_some(name)
    };
    names(get, "inter.broker.listener.name").pop().or_else(by_protocol)
}

fn distinct_names(key: &str, listeners: &[Listener]) -> Result<(), ConfigError> {
    match repeated(listeners, |a, b| a.name == b.name) {
        Some(listener) => Err(wrong(key, &listener.name, "each listener needs a name of its own")),
        None => Ok(()),
    }
}

fn distinct_addresses(listeners: &[Listener]) -> Result<(), ConfigError> {
    match repeated(listeners, |a, b| a.port != 0 && a.port == b.port && a.host == b.host) {
        Some(listener) => {
            Err(wrong("listeners", &listener.name, "each listener needs an address of its own"))
        }
        None => Ok(()),
    }
}

fn repeated(listeners: &[Listener], is_same: impl Fn(&Listener, &Listener) -> bool) -> Option<&Listener> {
    let is_repeated =
        |(at, listener): &(usize, &Listener)| listeners[..*at].iter().any(|other| is_same(listener, other));
    listeners.iter().enumerate().find(is_repeated).map(|(_, listener)| listener)
}

/// The protocol that `listener.security.protocol.map` gives a listener, as it is written.
pub(super) fn mapped_protocol(get: &Getter<'_>, listener: &str) -> Option<String> {
    let map = get.text("listener.security.protocol.map");
    let mapped = items(&map).filter_map(|item| item.split_once(':'));
    mapped
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case(listener))
        .last()
        .map(|(_, name)| name.trim().into())
}

/// The security protocol of a listener. One that `listener.security.protocol.map` does not have uses the protocol of its
/// name, else PLAINTEXT.
pub(super) fn protocol(get: &Getter<'_>, listener: &str) -> Result<SecurityProtocol, ConfigError> {
    Ok(match mapped_protocol(get, listener) {
        Some(name) => SecurityProtocol::from_name(&name).ok_or_else(|| {
            wrong(
                "listener.security.protocol.map",
                &name,
                "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
            )
        })?,
        None => SecurityProtocol::from_name(listener).unwrap_or(SecurityProtocol::Plaintext),
    })
}

/// The names of listeners, for an error.
fn joined(listeners: &[Listener]) -> String {
    let mut text = String::new();
    for listener in listeners {
        text.push_str(if text.is_empty() { "" } else { "," });
        text.push_str(&listener.name);
    }
    text
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("advertised.listeners", Kind::List, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The addresses that are advertised to clients, as NAME://HOST:PORT. An empty host defaults to the hostname.")),
    row("controller.listener.names", Kind::List, Some("CONTROLLER"), Valid::Any, Update::ReadOnly, None, Effect::Used("The names of the listeners that controllers use.")),
    row("early.start.listeners", Kind::List, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("inter.broker.listener.name", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The listener over which brokers replicate. Without it, they use the controller listener, if they have one.")),
    row("listener.security.protocol.map", Kind::String, Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"), Valid::Any, Update::ReadOnly, None, Effect::Used("The security protocol of each listener: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.")),
    row("listeners", Kind::List, Some("PLAINTEXT://127.0.0.1:9092"), Valid::Any, Update::ReadOnly, None, Effect::Used("Where to accept connections, as NAME://HOST:PORT, separated by commas. An empty host is all IPv4 and IPv6 addresses.")),
    row("security.inter.broker.protocol", Kind::String, Some("PLAINTEXT"), Valid::Any, Update::ReadOnly, None, Effect::Used("If set, selects the listener with this name as inter.broker.listener.name.")),
];
