//! What an operator with state does, and what it may ask of its dataflow.

use crate::changes::Changes;
use crate::state::State;
use crate::timers::{Timer, Timers};
use arrow::array::BooleanArray;
use datafusion_common::Result;
use datafusion_physical_expr::PhysicalExprRef;

/// An operator that remembers something.
pub trait Stateful: std::any::Any {
    /// Processes changes of its first or second input.
    ///
    /// # Errors
    /// If it cannot continue.
    fn push(&mut self, side: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()>;

    /// Emits what it has held back and what the watermark completes, and writes its caches to the state.
    ///
    /// # Errors
    /// If it cannot continue.
    fn flush(&mut self, cx: &mut dyn Context) -> Result<()>;

    /// After a flush, whether a later watermark would make it emit or forget something.
    fn waits_for_watermark(&self) -> bool {
        false
    }

    /// About the size of what its next flush writes to the state.
    fn cached_bytes(&self) -> usize {
        0
    }

    /// Whether more input cannot change its output.
    fn is_satisfied(&self) -> bool {
        false
    }
}

/// The dataflow around an operator.
pub trait Context {
    /// The state of all operators.
    fn state(&mut self) -> &mut State;

    /// Passes changes on.
    ///
    /// # Errors
    /// If an operator above fails.
    fn emit(&mut self, changes: Changes) -> Result<()>;

    /// Removes and returns the next entries that the watermark has reached. None may mean that this flush has done its share.
    ///
    /// # Errors
    /// If the store fails.
    fn take_due(&mut self, timers: &mut Timers) -> Result<Vec<Timer>>;

    /// Counts state that has closed with a timer towards the share of this flush. False if that is used up.
    fn count_closed(&mut self, bytes: usize) -> bool;

    /// Whether nothing follows this flush, so that caches need not be written to the state.
    fn is_last_flush(&self) -> bool;

    /// The watermark at the arrival of a row.
    fn watermark_of(&self, changes: &Changes, row: usize) -> i64;

    /// The watermark of the last flush. Operators have discarded the state that it has passed.
    fn flushed(&self) -> i64;

    /// For a deletion that comes from a source: the time between the deleted record and its tombstone.
    fn lifetime_of(&self, changes: &Changes, row: usize) -> i64;

    /// Reports a late row that is processed, although rows that it would have matched may be discarded.
    ///
    /// # Errors
    /// If the caller does not accept that.
    fn admit_late(&mut self, row: Changes) -> Result<()>;

    /// Reports a row that is left out because it is late.
    ///
    /// # Errors
    /// If the caller does not accept that.
    fn reject_late(&mut self, row: Changes) -> Result<()>;

    /// Evaluates a predicate. Where errors are tolerated, a row that fails is reported, and the predicate is false for it.
    ///
    /// # Errors
    /// If it fails and errors are not tolerated.
    fn test(&mut self, predicate: &PhysicalExprRef, changes: &Changes) -> Result<BooleanArray>;
}
