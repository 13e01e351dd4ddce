//! What a start does about the journals of its log directories, beyond replaying each.

use broker::loggers::NODE;
use seglog::disk::RealDisk;
use seglog::stopped::{StoppedDir, StoppedError};
use std::path::Path;
use std::sync::Arc;

/// Replays the journals of several directories together, in case partitions were moved between them by hand. A directory that
/// fails here is reported when the node opens it.
pub(crate) fn replay_moved<'p>(paths: impl Iterator<Item = &'p Path>) {
    let paths: Vec<_> = paths.collect();
    if paths.len() < 2 {
        return;
    }
    let lock = |path| StoppedDir::open(Arc::new(RealDisk::open_root(path).ok()?)).ok();
    let dirs: Vec<_> = paths.into_iter().filter_map(lock).collect();
    let dirs: Vec<_> = dirs.iter().filter(|dir| dir.require_writable().is_ok()).collect();
    let owner = |dir: &StoppedDir| (dir.identity().cluster_id.clone(), dir.identity().node_id);
    if dirs.iter().any(|dir| owner(dir) != owner(dirs[0])) {
        return;
    }
    let matched = StoppedDir::match_journals(&dirs).map_err(StoppedError::from);
    if let Err(error) = matched.and_then(|()| StoppedDir::replay_journals(&dirs)) {
        tracing::warn!(target: NODE, "The journals of the log directories cannot be replayed together: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{LeaderEpoch, Now, PartitionIndex, TopicId, Uuid};
    use seglog::dir::{JournalFault, JournalPlan, LogDir};
    use seglog::text::DirIdentity;
    use seglog::{Log, LogConfig, Origin, PartitionName};
    use wire::record::{BatchBuilder, BatchMeta, CheckedBatches, RecordFields};

    const SEGMENT: &str = "t-0/00000000000000000000.log";

    fn open(path: &Path) -> Arc<LogDir> {
        let dir = LogDir::open(Arc::new(RealDisk::create_root(path).unwrap()), "boot").unwrap();
        let identity = DirIdentity { cluster_id: "c".into(), node_id: 1, directory_id: Uuid([1; 16]) };
        dir.write_identity(&identity).unwrap();
        dir
    }

    /// Two rounds, of which the second is journaled.
    fn write(dir: &Arc<LogDir>) {
        dir.use_journal(JournalPlan { sizes: seglog::dir::JournalSizes::tiny(32 << 10), stamp: 7 });
        let (name, now) = (PartitionName::new("t", PartitionIndex(0)).unwrap(), Now::default());
        let mut log = Log::create(dir, &name, TopicId(Uuid([5; 16])), LogConfig::default(), now).unwrap();
        let mut batch = BatchBuilder::new(BatchMeta::default());
        batch.push(&RecordFields { value: Some(b"value"), ..RecordFields::default() });
        let bytes = batch.finish();
        let batches = CheckedBatches::from_produce(&bytes).unwrap();
        for _ in 0..2 {
            log.append(&batches, Origin::Client { strict: false }, LeaderEpoch(0), now).unwrap();
            let outcomes = dir.flush_round(log.flush_job().into_iter().collect()).unwrap();
            log.flushed_to(&outcomes[0]);
        }
    }

    #[test]
    fn a_partition_that_was_moved_after_a_power_failure_gets_its_journaled_records() {
        let root = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| root.path().join(name));
        write(&open(&from));
        drop(open(&to));
        let whole = std::fs::read(from.join(SEGMENT)).unwrap();
        std::fs::write(from.join(SEGMENT), &whole[..whole.len() / 2]).unwrap();
        std::fs::rename(from.join("t-0"), to.join("t-0")).unwrap();
        replay_moved([&*from, &*to].into_iter());
        assert_eq!(std::fs::read(to.join(SEGMENT)).unwrap(), whole);
        assert_eq!(JournalFault::saved(&RealDisk::open_root(&from).unwrap()), Ok(Vec::new()));
    }
}
