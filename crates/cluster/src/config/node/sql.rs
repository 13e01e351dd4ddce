//! The limits of the SQL workers that a node starts.

use crate::config::getter::{Getter, parse_address};
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use alloc::string::String;
use alloc::vec::Vec;
use base::Span;

/// The limits of jobs, and of the queries that arrive by HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlConfig {
    /// The most jobs at once, and the most queries.
    pub workers_max: usize,
    /// The memory of each.
    pub memory_bytes: u64,
    /// The local store of each job.
    pub state_bytes_max: u64,
    /// How long a query may run.
    pub query_timeout: Span,
    /// The hosts and ports that connectors may reach.
    pub allowed_targets: Vec<(String, u16)>,
}

impl SqlConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            workers_max: get.int(WORKERS)?,
            memory_bytes: get.int(MEMORY)?,
            state_bytes_max: get.int(STATE)?,
            query_timeout: get.span(TIMEOUT)?,
            allowed_targets: get.list(TARGETS, "expected HOST:PORT", |text| {
                parse_address(text).filter(|(host, _)| !host.is_empty() && !host.contains(['/', '*']))
            })?,
        })
    }
}

const MEMORY: &str = "ottla.sql.memory.bytes";
const STATE: &str = "ottla.sql.state.bytes.max";
const TARGETS: &str = "ottla.sql.allowed.targets";
const TIMEOUT: &str = "ottla.sql.query.timeout.ms";
const WORKERS: &str = "ottla.sql.workers.max";

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const KEYS: &[ConfigKey] = &[
    row(TARGETS, Kind::List, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The systems that the connectors of SQL jobs may reach, as HOST:PORT. Addresses are compared after name resolution. If unset, they reach none.")),
    row(MEMORY, Kind::Long, Some("536870912"), Valid::AtLeast(134_217_728), Update::ReadOnly, None, Effect::Used("The memory limit of each SQL job, and of each query that arrives by HTTP.")),
    row(TIMEOUT, Kind::Long, Some("600000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How long a SQL script that arrives by HTTP may run.")),
    row(STATE, Kind::Long, Some("21474836480"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The size of a SQL job's local state at which the job fails.")),
    row(WORKERS, Kind::Int, Some("32"), Valid::AtLeast(0), Update::ReadOnly, None, Effect::Used("The maximum number of SQL jobs that run on this node, of indexes for lookups, and of queries that arrive by HTTP. Further jobs wait.")),
];
