//! The kernel's metrics of this process, which every Prometheus client library exports.

use super::descriptors;
use rustix::param::{clock_ticks_per_second, page_size};

/// A look at the process; what cannot be read is zero.
#[derive(Debug, Default)]
pub(crate) struct Process {
    /// User and system time.
    pub(crate) cpu_seconds: f64,
    /// Memory that is resident.
    pub(crate) resident_bytes: u64,
    /// Descriptors that are open.
    pub(crate) open_files: u64,
    /// How many may be.
    pub(crate) open_files_max: u64,
}

impl Process {
    pub(crate) fn read() -> Self {
        let [resident_pages] = stat([21]);
        Self {
            cpu_seconds: cpu_seconds(),
            resident_bytes: resident_pages * page_size() as u64,
            open_files: descriptors::count_open(),
            open_files_max: descriptors::open_max(),
        }
    }
}

/// User and system time.
pub(crate) fn cpu_seconds() -> f64 {
    ratio(stat([11, 12]).iter().sum(), clock_ticks_per_second())
}

/// Fields of `/proc/self/stat`, counted from the one after the name.
fn stat<const N: usize>(fields: [usize; N]) -> [u64; N] {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The name of the program, in parentheses, may hold spaces.
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    fields.map(|at| after_name.split_whitespace().nth(at).and_then(|text| text.parse().ok()).unwrap_or(0))
}

#[expect(clippy::cast_precision_loss, reason = "ticks of a process stay far below 2^52")]
fn ratio(ticks: u64, per_second: u64) -> f64 {
    ticks as f64 / per_second.max(1) as f64
}
