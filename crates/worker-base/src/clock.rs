//! The only place of the worker that reads the clock.
#![expect(clippy::disallowed_methods, reason = "the clock module")]

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The monotonic time.
pub fn now() -> Instant {
    Instant::now()
}

/// Since 1970.
pub fn now_millis() -> i64 {
    i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis())
        .unwrap_or(i64::MAX)
}

/// Blocks the thread, and so the clients too.
pub fn sleep(time: Duration) {
    std::thread::sleep(time);
}
