//! The disk space that a job's store may take from its node.

use super::report::Reporter;
use super::store::Store;
use crate::cluster::Cluster;
use crate::stop::Stop;
use jobs::State;
use jobs::protocol::Task;
use std::time::Duration;

/// A job waits while less of the disk is free than this or a twentieth, whichever is lower.
const RESERVE_BYTES: u64 = 2 << 30;
const PAUSE: Duration = Duration::from_secs(1);
const FULL: &str = "the disk of its node is almost full";

/// Fails if an index is too large, or the disk is almost full.
pub(super) fn check(index: &Store, task: &Task) -> Result<(), Stop> {
    if index.bytes() > task.state_bytes_max {
        return Err(Stop::fail("it would be larger than ottla.sql.state.bytes.max"));
    }
    if is_disk_full(task) { Err(Stop::fail(FULL)) } else { Ok(()) }
}

fn is_disk_full(task: &Task) -> bool {
    rustix::fs::statvfs(&task.directory).is_ok_and(|disk| {
        disk.f_bavail * disk.f_frsize < (disk.f_blocks * disk.f_frsize / 20).min(RESERVE_BYTES)
    })
}

/// Fails if the store is too large, and waits while the disk is almost full.
pub(super) fn require(
    store: &Store,
    task: &Task,
    cluster: &Cluster,
    reporter: &mut Reporter<'_>,
) -> Result<(), Stop> {
    let (bytes, limit) = (store.bytes(), task.state_bytes_max);
    if bytes > limit {
        return Err(Stop::fail(format!(
            "its state has {bytes} bytes, and ottla.sql.state.bytes.max is {limit}: raise that, SET 'table.exec.state.ttl', or export the job"
        )));
    }
    while is_disk_full(task) {
        let directory = &task.directory;
        let detail = format!(
            "{FULL}: free space for {directory}, or move its jobs to other nodes with `ottla cluster demote`"
        );
        reporter.send(State::Waiting, Some(detail))?;
        cluster.sleep(PAUSE);
    }
    Ok(())
}
