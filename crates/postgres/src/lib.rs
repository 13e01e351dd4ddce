//! PostgreSQL, for the connectors `jdbc` and `postgres-cdc` and for replications: connections, the reader of a
//! [slot], the translator of [pgoutput], the [ledger] of positions, the [guard] of a source, and the [sink].
#![forbid(unsafe_code)]

pub mod guard;
pub mod ledger;
mod oversized;
pub mod pgoutput;
pub mod quoting;
mod relay;
pub mod server;
pub mod session;
pub mod sink;
pub mod slot;
pub mod ssl;
pub mod values;
