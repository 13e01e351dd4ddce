//! The only place of the command line that reads the time of day.

use std::time::SystemTime;

#[expect(clippy::disallowed_methods, reason = "a command line has no other source of time")]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}
