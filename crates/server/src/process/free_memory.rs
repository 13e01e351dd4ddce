//! Returns free memory to the system while the node is quiet.
//!
//! The allocator keeps freed pages, so a node would stay as large as it ever was. Returning them blocks other allocations for
//! some milliseconds, and a busy node would only need them again.

use super::usage::cpu_seconds;
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_secs(5);
/// A node is quiet if it uses less CPU time between two checks: 5 % of a core.
const QUIET_CPU: Duration = Duration::from_millis(250);
/// The most checks between two trims of a quiet node: about ten minutes.
const CHECKS_MAX: u64 = 128;

/// When to trim. Timers go on freeing memory after the work has ended, so trims are repeated at growing intervals.
#[derive(Debug, Default)]
struct Schedule {
    /// The CPU time of the process at the last check.
    cpu_time: Duration,
    /// Checks since the node was last busy.
    quiet_checks: u64,
}

/// Calls `trim` whenever it is due.
pub(crate) async fn watch(trim: fn()) {
    let mut schedule = Schedule::default();
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        if schedule.is_due(cpu_time()) {
            crate::process::arenas::shrink();
            trim();
            // A long trim must not count as work, which would be followed by another.
            schedule.cpu_time = cpu_time();
        }
    }
}

impl Schedule {
    fn is_due(&mut self, cpu_time: Duration) -> bool {
        let is_quiet = cpu_time.saturating_sub(self.cpu_time) < QUIET_CPU;
        self.cpu_time = cpu_time;
        self.quiet_checks = if is_quiet { self.quiet_checks + 1 } else { 0 };
        is_quiet && (self.quiet_checks.is_power_of_two() || self.quiet_checks.is_multiple_of(CHECKS_MAX))
    }
}

fn cpu_time() -> Duration {
    Duration::from_secs_f64(cpu_seconds())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trims_become_rare_in_a_quiet_node_and_begin_again_after_work() {
        let mut schedule = Schedule::default();
        let due: Vec<_> = (1..=400).filter(|_| schedule.is_due(Duration::ZERO)).collect();
        assert_eq!(due, [1, 2, 4, 8, 16, 32, 64, 128, 256, 384]);
        assert!(!schedule.is_due(QUIET_CPU));
        assert!(!schedule.is_due(2 * QUIET_CPU));
        assert!(schedule.is_due(2 * QUIET_CPU));
    }
}
