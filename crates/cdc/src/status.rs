//! The status that a job reports for its slot.

use jobs::Slot;
use postgres::slot::is_recent;
use worker_base::clock;

/// A job is current if it has all changes up to this long ago.
const CURRENT_MILLIS: i64 = 3_000;

/// Whether a job that has all changes before `complete_ms` is current.
pub(crate) fn is_current(complete_ms: Option<i64>) -> bool {
    complete_ms.is_some_and(|at| clock::now_millis() - at < CURRENT_MILLIS)
}

/// Removes the retained bytes if the probe that measured them is too old.
pub(crate) fn without_stale_size(slot: Slot) -> Slot {
    Slot { retained_bytes: slot.retained_bytes.filter(|_| is_recent(slot.checked_ms)), ..slot }
}
