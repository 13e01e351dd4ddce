//! The state of a mirror link on one node: how far its partitions are copied, and why some things are not.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Instant;
use wire::describe_mirror_links::{DescribedMirrorLink, MirrorConflict};

/// The progress and the errors of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkState {
    /// Why nothing is copied.
    pub error: Option<String>,
    /// The other cluster.
    pub source_cluster: Option<String>,
    /// The partitions that this node leads, by topic and number.
    pub partitions: BTreeMap<(Arc<str>, i32), CopyState>,
    /// Where topics end in the other cluster that are stopped there, by the name here and the number of the partition. Only one node
    /// asks for it.
    pub source_ends: BTreeMap<(Arc<str>, i32), i64>,
    /// The partitions that this node leads and that are compared with the other cluster's, by topic and number.
    pub compared: BTreeMap<(Arc<str>, i32), Compared>,
    /// Topics that the other cluster does not stop, with the reason.
    pub not_stopped: BTreeMap<String, String>,
    /// Users that are not copied, with the reason. Only the node that copies them knows it.
    pub not_copied_users: BTreeMap<String, String>,
    /// Why the offsets of groups are not copied, likewise.
    pub groups_error: Option<String>,
    /// Topics that are not copied, with the reason. Only the node that creates the topics of the link has them.
    pub conflicts: BTreeMap<String, String>,
    /// What else an operator should know, by kind and topic.
    pub notes: BTreeMap<LinkNote, BTreeMap<String, String>>,
}

/// Facts about a link's topics that are not failures. Each kind is a field of `DescribedMirrorLink`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkNote {
    /// The source topic is not mirrored, on purpose.
    Omitted,
    /// Settings differ from those of the source topic.
    Settings,
    /// Groups have other offsets here than in the source cluster.
    Groups,
    /// The source cluster throttles the fetches.
    Throttled,
    /// A failback has to copy the partition from its start. The subject is `TOPIC-PARTITION`.
    CopyAgain,
    /// A failback has to cut a tiered partition at this offset, and copy the common records after it again. The same subject.
    CutAt,
}

impl LinkNote {
    /// All kinds.
    pub const ALL: [Self; 6] =
        [Self::Omitted, Self::Settings, Self::Groups, Self::Throttled, Self::CopyAgain, Self::CutAt];

    /// The notes of this kind in a response.
    pub fn field(self, link: &mut DescribedMirrorLink) -> &mut Vec<MirrorConflict> {
        match self {
            Self::Omitted => &mut link.omitted_notes,
            Self::Settings => &mut link.settings_notes,
            Self::Groups => &mut link.groups_notes,
            Self::Throttled => &mut link.throttled_notes,
            Self::CopyAgain => &mut link.copy_again_notes,
            Self::CutAt => &mut link.cut_at_notes,
        }
    }
}

/// How far a partition is copied. Negative numbers mean unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyState {
    /// The offset after the last record that was copied.
    pub end: i64,
    /// The high watermark in the other cluster.
    pub source_end: i64,
    /// For how many milliseconds records have been missing here.
    pub lag_ms: i64,
    /// Why it is not copied.
    pub error: Option<String>,
    /// Which offsets were deleted here although the source has them. Copying goes on.
    pub deleted: Option<String>,
    /// Bytes copied since this node leads the partition.
    pub bytes: u64,
    /// Since when the partition lags, or may lag.
    pub behind_since: Option<Instant>,
}

impl Default for CopyState {
    fn default() -> Self {
        Self { end: -1, source_end: -1, lag_ms: -1, error: None, deleted: None, bytes: 0, behind_since: None }
    }
}

impl CopyState {
    /// The lag in records, if it is known. After an error the source may have grown: a number is then a lower bound, and
    /// zero says nothing.
    #[must_use]
    pub fn missing(&self) -> Option<i64> {
        let missing = (self.source_end >= 0 && self.end >= 0).then(|| (self.source_end - self.end).max(0));
        missing.filter(|missing| *missing > 0 || self.error.is_none())
    }

    /// Brings the lag in time up to date.
    pub fn age(&mut self, now: Instant) {
        if let Some(since) = self.behind_since {
            self.lag_ms = i64::try_from(now.since(since).as_millis()).unwrap_or(i64::MAX);
        }
    }
}

/// What both clusters have of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compared {
    /// The end of the log here.
    pub end: i64,
    /// Before it, both clusters have the same records. The error says why that is not known.
    pub common_end: Result<i64, String>,
    /// Clients cannot write to the partition here.
    pub is_stopped: bool,
}
