//! What operators can observe of a node: its health, its metrics, those of its clients, and its log.

pub(crate) mod connected;
pub(crate) mod counters;
pub mod health;
pub mod latency;
pub mod loggers;
pub(crate) mod recent_log;
mod share_counters;
pub(crate) mod telemetry;
