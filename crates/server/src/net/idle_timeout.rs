//! The idle timeout of connections. Each connection has one timer, which is moved when it expires and not with every
//! request: most connections are busy.

use std::pin::Pin;
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};

/// The timeout within a frame (slow-loris). After this time without data a connection gives its buffers back.
const STALL_MAX: Duration = Duration::from_secs(30);
/// A new connection needs some time to send its first request.
const IDLE_MIN: Duration = Duration::from_millis(100);
/// Longer than any process runs.
const NEVER: Duration = Duration::from_secs(60 * 60 * 24 * 365 * 10);

/// The idle timeout of one connection.
pub(crate) struct IdleTimeout {
    timer: Pin<Box<Sleep>>,
    idle_max: Duration,
    /// When data was last received.
    last: Instant,
    /// True within a frame.
    in_frame: bool,
}

impl IdleTimeout {
    pub(crate) fn new(idle_max: Option<Duration>) -> Self {
        let last = Instant::now();
        let idle_max = idle_max.unwrap_or(NEVER).max(IDLE_MIN);
        let timer = Box::pin(sleep_until(last + STALL_MAX.min(idle_max)));
        Self { timer, idle_max, last, in_frame: false }
    }

    /// Notes that data was received; `in_frame` if the last frame is incomplete.
    pub(crate) fn note_activity(&mut self, in_frame: bool) {
        self.last = Instant::now();
        self.in_frame = in_frame;
        // The timer is later only if the connection was idle.
        let latest = self.last + STALL_MAX.min(self.idle_max);
        if self.timer.deadline() > latest {
            self.timer.as_mut().reset(latest);
        }
    }

    /// Notes that a response is ready: a client that has waited for it was not idle.
    pub(crate) fn note_response(&mut self) {
        if !self.in_frame {
            self.last = Instant::now();
        }
    }

    /// Waits until no data was received for a while. Returns true if the connection has timed out, and false if only
    /// its buffers are to be released.
    pub(crate) async fn wait(&mut self) -> bool {
        loop {
            self.timer.as_mut().await;
            let (last, now) = (self.last, Instant::now());
            let stalled = last + STALL_MAX;
            let expires = if self.in_frame { stalled } else { last + self.idle_max };
            if now >= expires {
                // If the caller keeps the connection, it gets the same time again.
                self.timer.as_mut().reset(now + STALL_MAX.min(self.idle_max));
                return true;
            }
            self.timer.as_mut().reset(if now < stalled { stalled.min(expires) } else { expires });
            if now >= stalled {
                return false;
            }
        }
    }
}
