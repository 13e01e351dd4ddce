//! The only place of this crate that reads the clock.
#![expect(clippy::disallowed_methods, reason = "the clock module")]

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Since 1970.
pub(crate) fn now_millis() -> i64 {
    i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis())
        .unwrap_or(i64::MAX)
}

/// Unlike [`Cluster::sleep`](crate::cluster::Cluster::sleep), it stops the clients too.
pub(crate) fn sleep(time: Duration) {
    std::thread::sleep(time);
}
