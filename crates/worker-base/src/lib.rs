//! What the SQL worker and its connectors share: why a job stops, the clock, the cluster and its records,
//! the interface of sinks, and the addresses and CAs that they may use.
#![forbid(unsafe_code)]

pub mod authorities;
pub mod clock;
pub mod cluster;
pub mod excerpt;
pub mod finding;
pub mod record;
pub mod sink;
pub mod stop;
pub mod targets;
