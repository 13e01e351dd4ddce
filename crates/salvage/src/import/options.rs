//! What an import covers, and the choices that the operator has made for it.

use super::unverified::Unverified;
use crate::decision::Decision;
use backup::{Manifest, Selection, is_job_state};
use cluster::config::Overrides;
use std::path::PathBuf;

/// What to import.
#[derive(Clone, Debug, Default)]
pub struct Import {
    /// Data directories, or directories of partitions.
    pub paths: Vec<PathBuf>,
    /// The topics among them.
    pub selection: Selection,
    /// Accept offsets that no segment file has, and partitions without a directory.
    pub accepts_gaps: bool,
    /// What to do with deleted segments.
    pub deleted: DeletedSegments,
    /// What to do with records that may have been discarded or deleted.
    pub unverified: Unverified,
    /// The path of an orphan in the tier's folder. It and the orphans that continue it are imported instead of the topic.
    pub orphans: Option<String>,
    /// The topics as the cluster of their tier has them now.
    pub originals: Option<Manifest>,
    /// About the transactions whose markers are missing.
    pub decisions: Vec<Decision>,
    /// The topic gets another name, so no mirror link continues it.
    pub renames: bool,
    /// The settings that the topics get instead of their own.
    pub configs: Overrides,
}

impl Import {
    /// Whether a topic is internal.
    pub(crate) fn skips(&self, topic: &str) -> bool {
        cluster::is_internal(topic)
            || topic == "__cluster_metadata"
            || ((is_job_state(topic) || topic == "__remote_log_metadata") && self.selection.topics.is_empty())
    }
}

/// What an import does with the segments that retention or DeleteRecords has deleted, and whose files are still there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletedSegments {
    /// It fails: they may be the reason for the import, or have records that must not come back.
    #[default]
    Refuse,
    /// It imports their records.
    Include,
    /// It leaves them out.
    Skip,
}
