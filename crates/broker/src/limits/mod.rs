//! The limits of a node. This file counts what it refuses at them, and reports the limits of connections, which clients cannot see.

pub(crate) mod producer_limit;
pub(crate) mod quotas;
pub(crate) mod throttles;

use crate::monitoring::health::Finding;
use base::{Instant, Span};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// For how long after the last refusal a limit is a finding.
const REPORTED_FOR: Span = Span::from_secs(300);

/// Something of which a node takes only so much.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// `max.connections`.
    Connections,
    /// `max.connections.per.ip` or its override.
    ConnectionsPerIp,
    /// The connections that the process has descriptors for.
    OpenFiles,
    /// Connections whose clients have not authenticated.
    Unauthenticated,
    /// The quota `connection_creation_rate`.
    ConnectionRate,
    /// The connections of an HTTP listener.
    HttpConnections,
    /// The bytes or the entries of a request.
    RequestSize,
    /// The bytes of a record batch, compressed or not.
    BatchSize,
    /// The slots for fetch sessions.
    FetchSessions,
    /// `group.share.max.share.sessions`.
    ShareSessions,
    /// A fixed limit of the controller, such as the partitions per request.
    ControllerPolicy,
    /// The members of a group.
    GroupSize,
    /// `ottla.producer.ids.max`. Delayed requests count too.
    ProducerIds,
}

/// The refusals by limit.
#[derive(Debug, Default)]
pub struct LimitUse(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    refusals: [Refused; Limit::ALL.len()],
    connections: u32,
    /// The connections that the process has descriptors for.
    room: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Refused {
    count: u64,
    host: Option<IpAddr>,
    /// When the monitor has first seen this count.
    seen_at: Option<Instant>,
}

impl Limit {
    /// All of them, with their labels in the metrics.
    pub const ALL: [(Self, &str); 13] = [
        (Self::Connections, "connections"),
        (Self::ConnectionsPerIp, "connections_per_ip"),
        (Self::OpenFiles, "open_files"),
        (Self::Unauthenticated, "unauthenticated_connections"),
        (Self::ConnectionRate, "connection_rate"),
        (Self::HttpConnections, "http_connections"),
        (Self::RequestSize, "request_size"),
        (Self::BatchSize, "batch_size"),
        (Self::FetchSessions, "fetch_sessions"),
        (Self::ShareSessions, "share_sessions"),
        (Self::ControllerPolicy, "controller_policy"),
        (Self::GroupSize, "group_size"),
        (Self::ProducerIds, "producer_ids"),
    ];

    /// The name and the remedy of a limit at which new connections are closed.
    #[must_use]
    pub const fn of_connections(self) -> Option<(&'static str, &'static str)> {
        const FILES: &str = "Raise the limit of open files (LimitNOFILE= in the systemd unit, ulimit -n)";
        Some(match self {
            Self::Connections => (
                "max.connections",
                "Look for a leak in the metric ottla_connections, or run `ottla config set --brokers max.connections=COUNT`",
            ),
            Self::ConnectionsPerIp => (
                "max.connections.per.ip",
                "If that is a NAT gateway or a proxy, raise its limit in max.connections.per.ip.overrides",
            ),
            Self::OpenFiles => ("the limit of open files", FILES),
            Self::HttpConnections => ("the limit of HTTP connections", FILES),
            Self::Unauthenticated => {
                ("the limit of unauthenticated connections", "Stop that client, or raise max.connections")
            }
            Self::ConnectionRate => ("connection_creation_rate", "Reuse connections, or raise that quota"),
            Self::RequestSize
            | Self::BatchSize
            | Self::FetchSessions
            | Self::ShareSessions
            | Self::ControllerPolicy
            | Self::GroupSize
            | Self::ProducerIds => {
                return None;
            }
        })
    }
}

impl LimitUse {
    /// Counts a refusal.
    pub fn note(&self, limit: Limit) {
        self.counts().refusals[limit as usize].count += 1;
    }

    /// Counts a refused connection.
    pub fn note_connection(&self, limit: Limit, host: IpAddr) {
        let refused = &mut self.counts().refusals[limit as usize];
        *refused = Refused { count: refused.count + 1, host: Some(host.to_canonical()), seen_at: None };
    }

    /// The refusals since the start.
    pub fn refusals(&self, limit: Limit) -> u64 {
        self.counts().refusals[limit as usize].count
    }

    /// Sets how many connections are open, and for how many the process has descriptors.
    pub fn set_connections(&self, open: u32, room: u32) {
        let mut counts = self.counts();
        (counts.connections, counts.room) = (open, room);
    }

    /// `connections_max` returns `max.connections`.
    pub(crate) fn findings(&self, connections_max: impl FnOnce() -> u32, now: Instant) -> Vec<Finding> {
        let mut counts = self.counts();
        let usage = (counts.connections > 0).then(connections_max).and_then(|max| counts.of_usage(max));
        let refusals = Limit::ALL.into_iter().filter_map(|(limit, _)| {
            let (refused, (name, remedy)) = (&mut counts.refusals[limit as usize], limit.of_connections()?);
            let (count, host) = (refused.count, refused.host?);
            (now.since(*refused.seen_at.get_or_insert(now)) < REPORTED_FOR).then(|| {
                Finding::warning(
                    format!("It has refused {count} connections at {name}, recently from {host}"),
                    remedy,
                )
            })
        });
        usage.into_iter().chain(refusals).collect()
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counts {
    fn of_usage(&self, configured: u32) -> Option<Finding> {
        let limit = if self.room < configured { Limit::OpenFiles } else { Limit::Connections };
        let ((name, remedy), open, max) =
            (limit.of_connections()?, self.connections, configured.min(self.room));
        let what = format!("It has {open} of the {max} connections that {name} allows");
        if open >= max {
            return Some(Finding::fault(what + ", and refuses new clients", remedy));
        }
        (open >= max - max / 5).then(|| Finding::warning(what, remedy))
    }
}
