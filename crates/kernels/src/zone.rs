//! The time zone of the statement that is being planned.
//!
//! Any typing rule may insert a cast that depends on it, also inside DataFusion's callbacks, so it is scoped to the
//! thread. A kernel captures it when it is planned, and never reads it while it runs.

use dataflow::Zone;
use std::cell::Cell;

thread_local! {
    static CURRENT: Cell<Zone> = const { Cell::new(Zone::UTC) };
}

/// Plans in a zone.
pub fn within<T>(zone: Zone, plan: impl FnOnce() -> T) -> T {
    let outer = CURRENT.replace(zone);
    let planned = plan();
    CURRENT.set(outer);
    planned
}

/// The zone of the innermost [`within`], or UTC.
#[must_use]
pub fn current() -> Zone {
    CURRENT.get()
}
