//! The operators of SQL queries. They process changes to tables as Arrow batches, and use no clock and no I/O.
//!
//! A [`Dataflow`] is a tree with the sources at its leaves. A batch first passes the stateless operators
//! ([`Dataflow::evaluate`]), where a bad row fails it without a trace, so that the caller can try its halves. Only then does it
//! change state ([`Dataflow::apply`]). After a [`Dataflow::flush`], all that the operators remember is in their [`State`].
//!
//! Event times and watermarks are milliseconds since 1970.
#![forbid(unsafe_code)]

mod changes;
pub mod encoding;
mod graph;
mod operator;
mod operators;
mod state;
#[cfg(test)]
mod tests;
mod time;
mod timers;

pub use changes::Changes;
pub use graph::{Cursor, Dataflow, Edge, Evaluated, NodeId, Operator, Output};
pub use operator::{Context, Stateful};
pub use operators::accumulator::{Function, divide_half_up};
pub use operators::aggregate::{Aggregate, Call};
pub use operators::first::First;
pub use operators::join::{Expiry, Join};
pub use operators::over::{Analytic, Frame, Over, OverShape};
pub use operators::pairs::{JoinKind, JoinShape};
pub use operators::pattern;
pub use operators::rank::{Rank, Ranking};
pub use operators::session::Session;
pub use operators::sort::{Limit, Sort};
pub use operators::stateless::{Stateless, Times};
pub use operators::temporal::Temporal;
pub use state::{Entry, Space, State, Store};
pub use time::barrier::{Barrier, Promise};
pub use time::timeline::Timeline;
pub use time::watermarks::{Idleness, Lane, Observed, Watermarks};
pub use time::window::Windows;
pub use time::zone::Zone;
pub use timers::{Timer, Timers};

/// The watermark before the first record.
pub const START: i64 = i64::MIN;
/// The watermark at the end of the input.
pub const END: i64 = i64::MAX;

/// The most rows in a batch that an operator emits from its state.
const BATCH_ROWS: usize = 4_096;
