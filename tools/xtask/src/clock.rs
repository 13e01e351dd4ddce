//! Real time: the chores start processes, and wait for them.
#![expect(clippy::disallowed_methods, reason = "the chores work with real processes, not in the simulator")]

use std::time::{Duration, Instant};

pub(crate) fn now() -> Instant {
    Instant::now()
}

pub(crate) fn sleep(time: Duration) {
    std::thread::sleep(time);
}
