//! Limits of requests and connections. Those that change at run time are in `ConnectionLimits`.

use crate::config::getter::{Getter, wrong};
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use alloc::string::ToString;
use base::Span;

/// The settings of the network layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkConfig {
    /// The largest request in bytes.
    pub request_bytes_max: u32,
    /// The most memory in bytes for requests that are being received; `None` for no limit.
    pub queued_bytes_max: Option<u64>,
    /// How long a connection may stay idle; `None` for no limit.
    pub connections_idle_max: Option<Span>,
}

impl NetworkConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            request_bytes_max: get.int("socket.request.max.bytes")?,
            queued_bytes_max: queued_bytes_max(get)?,
            connections_idle_max: get.limit("connections.max.idle.ms")?,
        })
    }
}

/// The limit must not be less than the largest request, which could never be received.
fn queued_bytes_max(get: &Getter<'_>) -> Result<Option<u64>, ConfigError> {
    let name = "queued.max.request.bytes";
    let bytes: i64 = get.int(name)?;
    let largest: i64 = get.int("socket.request.max.bytes")?;
    let bytes = if get.set_text(name).is_some() { bytes } else { bytes.max(largest) };
    if bytes > 0 && bytes < largest {
        return Err(wrong(name, &bytes.to_string(), "expected at least socket.request.max.bytes"));
    }
    Ok(u64::try_from(bytes).ok().filter(|bytes| *bytes > 0))
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("connections.max.idle.ms", Kind::Long, Some("600000"), Valid::Any, Update::ReadOnly, None, Effect::Used("How long a connection may stay idle.")),
    row("max.connection.creation.rate", Kind::Int, Some("2147483647"), Valid::AtLeast(1), Update::Dynamic, None, Effect::Used("The maximum number of new connections per second on this node; further ones wait.")),
    row("max.connections", Kind::Int, Some("10000"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The maximum number of connections to this node.")),
    row("max.connections.per.ip", Kind::Int, Some("9000"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The maximum number of connections from one IP address; loopback has no limit.")),
    row("max.connections.per.ip.overrides", Kind::String, Some(""), Valid::Counts, Update::Dynamic, None, Effect::Used("Overrides of max.connections.per.ip, as ADDRESS:COUNT,…; they also apply to loopback addresses.")),
    row("max.request.partition.size.limit", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("num.io.threads", Kind::Int, Some("8"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("num.network.threads", Kind::Int, Some("3"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("queued.max.request.bytes", Kind::Long, Some("536870912"), Valid::Any, Update::ReadOnly, None, Effect::Used("The total memory for incoming requests above 64 KiB; further ones wait. The default is raised to `socket.request.max.bytes`. Zero or less for no limit.")),
    row("queued.max.requests", Kind::Int, Some("500"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("request.timeout.ms", Kind::Int, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("socket.connection.setup.timeout.max.ms", Kind::Long, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("socket.connection.setup.timeout.ms", Kind::Long, Some("10000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("socket.listen.backlog.size", Kind::Int, Some("50"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("socket.receive.buffer.bytes", Kind::Int, Some("102400"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("socket.request.max.bytes", Kind::Int, Some("104857600"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The maximum size of a request.")),
    row("socket.send.buffer.bytes", Kind::Int, Some("102400"), Valid::Any, Update::ReadOnly, None, Effect::None),
];
