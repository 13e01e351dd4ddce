//! Waits for what real nodes do in their own time.

use std::time::Duration;

/// Waits for at least two minutes until `look` returns what `is_right` accepts.
#[track_caller]
#[expect(clippy::disallowed_methods, reason = "real nodes take real time")]
pub(crate) fn eventually<T: std::fmt::Debug>(
    mut look: impl FnMut() -> T,
    is_right: impl Fn(&T) -> bool,
) -> T {
    let mut seen = look();
    for _ in 0..400 {
        if is_right(&seen) {
            break;
        }
        std::thread::sleep(Duration::from_millis(300));
        seen = look();
    }
    assert!(is_right(&seen), "still {seen:?}");
    seen
}
