//! Compares the history of a log with that of a copy, which may end with records that were never committed.
//!
//! Two replicas with the same leader epoch at an offset agree on everything before it.

use super::patch::{is_copy_of, segments_with};
use super::{StoppedDir, StoppedError, Verified};
use crate::dir::PartitionKey;
use crate::disk::{Disk, OpenMode};
use crate::scan::{HeaderScan, LocatedBatch, until_damage};
use crate::text::EpochStart;
use base::planted;

/// How far a copy has the history of a log. Between the two offsets, that is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// They agree before this offset.
    pub shared_to: i64,
    /// They differ from this offset on.
    pub diverges_at: Option<i64>,
    /// The copy has the last durable offset, with the leader epoch of the flush point.
    pub has_end: bool,
}

impl Lineage {
    /// The offset up to which batches may be taken. The unknown ones before a divergence may be part of it.
    pub(super) fn usable_to(self) -> i64 {
        self.diverges_at.filter(|_| !planted!(B32)).map_or(i64::MAX, |_| self.shared_to)
    }
}

impl StoppedDir {
    /// Reads the batch headers of `copy`, the directory of a partition.
    ///
    /// # Errors
    /// As the disks.
    pub fn lineage(&self, log: &Verified, copy: &dyn Disk) -> Result<Lineage, StoppedError> {
        let mut lineage = Lineage::default();
        if !is_copy_of(log, copy)? {
            return Ok(lineage);
        }
        let checkpoint = self.epochs_of(&log.name)?;
        let key = log.topic.map(|topic| PartitionKey { topic, partition: log.name.partition() });
        let point = key.and_then(|key| self.points.get(&key)).copied().unwrap_or_default();
        for (base, name) in segments_with(copy, &log.offsets)? {
            let file = copy.open(&name, OpenMode::Read)?;
            let mut headers = HeaderScan::new(&*file, 0, file.length()?, base);
            while let Some(LocatedBatch { header, .. }) = until_damage(headers.next())? {
                let last = header.last_offset().0;
                // The empty batches of a repair have no epoch of their own.
                if header.record_count == 0
                    || last < log.offsets.start
                    || header.base_offset >= log.offsets.end
                {
                    continue;
                }
                // The flush point only refutes: it confirms nothing about the log's own files, which may be a copy too.
                let (has_end, own) = (
                    point.ends_with(&header),
                    has_epoch(log, checkpoint.starts(), last, header.partition_leader_epoch),
                );
                lineage.has_end |= has_end == Some(true);
                if has_end == Some(false) {
                    if own == Some(true) {
                        // The epoch checkpoint is outdated, so only the remaining batches count.
                        lineage.shared_to =
                            lineage.shared_to.min(log.epochs.last().map_or(0, |(offsets, _)| offsets.end));
                    }
                    lineage.diverges_at.get_or_insert(header.base_offset);
                    return Ok(lineage);
                }
                match own {
                    Some(true) => (lineage.shared_to, lineage.diverges_at) = (last + 1, None),
                    Some(false) => _ = lineage.diverges_at.get_or_insert(header.base_offset),
                    None => {}
                }
            }
        }
        Ok(lineage)
    }
}

/// Whether the log has this epoch at an offset, or had it; `None` if that is unknown.
fn has_epoch(log: &Verified, checkpoint: &[EpochStart], offset: i64, epoch: i32) -> Option<bool> {
    let (before, rest) =
        log.epochs.split_at(log.epochs.partition_point(|(offsets, _)| offsets.end <= offset));
    if let Some((_, own)) = rest.first().filter(|(offsets, _)| offsets.contains(&offset)) {
        return Some(*own == epoch);
    }
    if before.last().is_some_and(|(_, own)| epoch < *own) || rest.first().is_some_and(|(_, own)| epoch > *own)
    {
        return Some(false);
    }
    let (before, later) = checkpoint.split_at(checkpoint.partition_point(|entry| entry.start.0 <= offset));
    let own = before.last()?.epoch.0;
    // A checkpoint that came with an older copy of the directory lacks the latest epochs.
    (epoch <= own || !later.is_empty()).then_some(own == epoch)
}
