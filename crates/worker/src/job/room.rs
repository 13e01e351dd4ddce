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
    while let Ok(disk) = rustix::fs::statvfs(&task.directory)
        && disk.f_bavail * disk.f_frsize < (disk.f_blocks * disk.f_frsize / 20).min(RESERVE_BYTES)
    {
        reporter.send(State::Waiting, Some("the disk of its node is almost full".to_owned()))?;
        cluster.sleep(PAUSE);
    }
    Ok(())
}
