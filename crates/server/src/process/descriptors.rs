//! Open files: how many this process may have, how they are divided, and a warning before they run out.

use broker::Shared;
use broker::health::{Check, Finding};
use broker::loggers::NODE;
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Descriptors that are neither files of logs nor connections of clients: listeners, threads, links to other nodes.
const OTHERS: u64 = 64;
/// More files than these are not kept open: each takes memory of the kernel's, and opening one takes microseconds.
const FILES_MAX: u64 = 32_768;
const FILES_MIN: u64 = 16;
/// The bounds for the connections of an HTTP listener.
const HTTP_MAX: usize = 1_000;
const HTTP_MIN: usize = 32;
/// How often the open files are counted.
const COUNT_EVERY: Duration = Duration::from_secs(10);

/// How the descriptors of the process are divided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Descriptors {
    /// Files of logs that are open at a time.
    pub(crate) files: usize,
    /// Connections of clients.
    pub(crate) connections: u32,
}

impl Descriptors {
    /// Raises the limit as far as the system allows and divides what there is then.
    pub(crate) fn of_process() -> Self {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        if current == maximum {
            return Self::within(current);
        }
        match setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
            Ok(()) => Self::within(maximum),
            Err(error) => {
                tracing::warn!(target: NODE, %error, "the limit of open files cannot be raised");
                Self::within(current)
            }
        }
    }

    /// The connections of one HTTP listener. They are taken from what [`Self::within`] leaves over.
    pub(crate) fn http_connections(self) -> usize {
        (self.connections as usize / 8).clamp(HTTP_MIN, HTTP_MAX)
    }

    /// Half for files, half for connections.
    fn within(limit: Option<u64>) -> Self {
        let limit = limit.unwrap_or(u64::MAX);
        let shared = limit.saturating_sub(OTHERS + limit / 16);
        let files = (shared / 2).clamp(FILES_MIN, FILES_MAX);
        let connections = shared.saturating_sub(files).max(1);
        Self {
            files: usize::try_from(files).unwrap_or(usize::MAX),
            connections: u32::try_from(connections).unwrap_or(u32::MAX),
        }
    }
}

/// Descriptors that are open in this process.
pub(crate) fn count_open() -> u64 {
    count(std::fs::read_dir("/proc/self/fd"))
}

/// The listing needs a descriptor itself.
fn count(listing: io::Result<impl Iterator>) -> u64 {
    match listing {
        Ok(entries) => entries.count() as u64,
        Err(error) if Errno::from_io_error(&error) == Some(Errno::MFILE) => open_max(),
        Err(_) => 0,
    }
}

/// The most that may be open; zero if there is no limit.
pub(crate) fn open_max() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(0)
}

/// Warns when four fifths of the descriptors are in use, once until it is less than two thirds.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut is_high = false;
    loop {
        let (open, max) = (count_open(), open_max());
        let was_high = is_high;
        is_high = is_close(open, max, was_high);
        let finding = is_high.then(|| {
            let remedy = "Raise the limit (LimitNOFILE= in the systemd unit, ulimit -n)";
            Finding::warning(format!("{open} of {max} possible files are open"), remedy)
        });
        finding.iter().filter(|_| !was_high).for_each(|finding| tracing::warn!(target: NODE, "{finding}"));
        shared.health.set(Check::Files, finding);
        tokio::time::sleep(COUNT_EVERY).await;
    }
}

const fn is_close(open: u64, max: u64, was: bool) -> bool {
    if was { open * 3 >= max * 2 && max > 0 } else { open * 5 >= max * 4 && max > 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_connections_share_the_descriptors() {
        let within = |limit| Descriptors::within(Some(limit));
        assert_eq!(within(1_024), Descriptors { files: 448, connections: 448 });
        assert_eq!(within(65_536), Descriptors { files: 30_688, connections: 30_688 });
        assert_eq!(within(1 << 20).files, 32_768);
        assert_eq!(within(20), Descriptors { files: 16, connections: 1 });
        assert_eq!(Descriptors::within(None).connections, u32::MAX);
    }

    #[test]
    fn a_process_that_cannot_list_its_descriptors_uses_all_of_them() {
        assert_eq!(count(Err::<std::fs::ReadDir, _>(Errno::MFILE.into())), open_max());
    }

    #[test]
    fn a_warning_comes_at_four_fifths_and_not_again_before_it_was_less() {
        assert!(!is_close(799, 1_000, false) && is_close(800, 1_000, false));
        assert!(is_close(667, 1_000, true) && !is_close(666, 1_000, true));
        assert!(!is_close(7, 0, false), "no limit");
    }
}
