//! The unit in which orphans are listed, imported and deleted.

use base::EndOffset;
use cluster::tier::ObjectName;
use std::ops::Range;
use tier::TierPartition;

/// What may become of orphans. The greater value takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OrphanStatus {
    /// The topic has the same records.
    Duplicate,
    /// They may be the only copy of their records.
    Unverified,
    /// They are less than a day old.
    Recent,
}

/// Orphans of one writer with consecutive offsets.
#[derive(Clone, Debug)]
pub struct OrphanRun {
    /// The topic, according to the newest manifest.
    pub topic: String,
    /// The offsets. `None` for an object that cannot be read.
    pub offsets: Option<Range<EndOffset>>,
    /// The size of all objects.
    pub bytes: u64,
    /// What may become of them.
    pub status: OrphanStatus,
    /// The tier and the partition.
    pub place: TierPartition,
    /// The objects, by offset.
    pub names: Vec<ObjectName>,
}

impl OrphanRun {
    /// The value of `--orphans`: the path of the first object in its tier's folder.
    pub(crate) fn id(&self) -> String {
        let path = self.place.data(self.names[0]);
        path.split_once('/').map_or("", |(_, rest)| rest).to_owned()
    }

    pub(crate) fn is_continued_by(&self, next: &Self) -> bool {
        let offsets = self.offsets.as_ref().zip(next.offsets.as_ref());
        self.names[0].term == next.names[0].term && offsets.is_some_and(|(own, next)| own.end == next.start)
    }
}
