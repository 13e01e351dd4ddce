//! The operators of SQL queries. They process changes to tables as Arrow batches, and use no clock and no I/O.
//!
//! A [`Dataflow`] is a tree with the sources at its leaves. A batch first passes the stateless operators
//! ([`Dataflow::evaluate`]), where a bad row fails it without a trace, so that the caller can try its halves. Only then does it
//! change state ([`Dataflow::apply`]). After a [`Dataflow::flush`], all that the operators remember is in their [`State`].
//!
//! Event times and watermarks are milliseconds since 1970.
#![forbid(unsafe_code)]

mod accumulator;
mod aggregate;
mod barrier;
mod changes;
pub mod encoding;
mod first;
mod graph;
mod join;
mod key_filter;
mod operator;
mod over;
mod pairs;
pub mod pattern;
mod rank;
mod session;
mod sort;
mod state;
mod stateless;
mod temporal;
#[cfg(test)]
mod tests;
mod timeline;
mod timers;
mod watermarks;
mod window;
mod zone;

pub use accumulator::{Function, divide_half_up};
pub use aggregate::{Aggregate, Call};
pub use barrier::{Barrier, Promise};
pub use changes::Changes;
pub use first::First;
pub use graph::{Cursor, Dataflow, Edge, Evaluated, NodeId, Operator, Output};
pub use join::{Expiry, Join};
pub use operator::{Context, Stateful};
pub use over::{Analytic, Frame, Over, OverShape};
pub use pairs::{JoinKind, JoinShape};
pub use rank::{Rank, Ranking};
pub use session::Session;
pub use sort::{Limit, Sort};
pub use state::{Entry, Space, State, Store};
pub use stateless::{Stateless, Times};
pub use temporal::Temporal;
pub use timeline::Timeline;
pub use timers::{Timer, Timers};
pub use watermarks::{Idleness, Lane, Observed, Watermarks};
pub use window::Windows;
pub use zone::Zone;

/// The watermark before the first record.
pub const START: i64 = i64::MIN;
/// The watermark at the end of the input.
pub const END: i64 = i64::MAX;

/// The most rows in a batch that an operator emits from its state.
const BATCH_ROWS: usize = 4_096;
