//! What is wrong with a store, an object or the local log.

use crate::format::manifest::Entry;
use crate::format::names::{TierPartition, parse_data_path};
use base::EndOffset;
use cluster::tier::ObjectName;
use std::fmt;
use std::ops::Range;

/// Why a task or a machine does not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// What is wrong.
    pub kind: FailureKind,
    /// The path of the object below the cluster's folder, or the store's error.
    pub detail: String,
    /// The offsets that depend on the object.
    pub offsets: Option<Range<EndOffset>>,
}

/// The kinds of [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureKind {
    /// The store has returned an error, or not responded.
    Store,
    /// It lacks the cluster's marker.
    NoMarker,
    /// An object does not exist.
    Missing,
    /// An object has another size or checksum.
    Damaged,
    /// The store has later commits than the metadata.
    Ahead,
    /// The local log begins after the tier end, because the metadata have lost commits.
    Hole,
    /// The local log cannot be used.
    Local,
}

impl Failure {
    /// One that is about no offsets.
    #[must_use]
    pub fn new(kind: FailureKind, detail: impl Into<String>) -> Self {
        Self { kind, detail: detail.into(), offsets: None }
    }

    /// A data object is missing, or corrupt if it `exists`.
    pub(crate) fn of_object(place: TierPartition, entry: &Entry, exists: bool) -> Self {
        let kind = if exists { FailureKind::Damaged } else { FailureKind::Missing };
        Self { kind, detail: place.data(entry.name), offsets: Some(entry.first..entry.end) }
    }

    /// Compares the size of a data object in the store with its entry.
    pub(crate) fn of_size(place: TierPartition, entry: &Entry, found: Option<u64>) -> Option<Self> {
        (found != Some(entry.size())).then(|| Self::of_object(place, entry, found.is_some()))
    }

    /// A listing lacks an object, against this evidence.
    pub(crate) fn unlisted(path: &str, evidence: &str) -> Self {
        let text = format!(
            "its listing lacks {path}, which {evidence}. Check that its listings are strongly consistent"
        );
        Self::new(FailureKind::Store, text)
    }

    /// Whether an object is missing or corrupt.
    #[must_use]
    pub const fn is_loss(&self) -> bool {
        matches!(self.kind, FailureKind::Missing | FailureKind::Damaged)
    }

    /// The data object that is missing or corrupt, and the affected offsets.
    #[must_use]
    pub fn lost_data(&self) -> Option<(ObjectName, &Range<EndOffset>)> {
        parse_data_path(&self.detail).filter(|_| self.is_loss()).zip(self.offsets.as_ref())
    }

    /// The data object that is corrupt. A sweep may not notice that.
    #[must_use]
    pub fn corrupt_data(&self) -> Option<ObjectName> {
        self.lost_data().filter(|_| self.kind == FailureKind::Damaged).map(|(name, _)| name)
    }

    /// No record depends on an object before its commit, so its loss is only a failure of the store.
    pub(crate) fn uncommitted(self) -> Self {
        let text = || format!("{self} right after its upload. Check the store, and the network to it");
        if self.is_loss() { Self::new(FailureKind::Store, text()) } else { self }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let detail = &self.detail;
        match self.kind {
            FailureKind::Store | FailureKind::Local => f.write_str(detail),
            FailureKind::NoMarker => f.write_str("the store lacks the marker of this cluster"),
            FailureKind::Hole => f.write_str("it has deleted records whose upload the metadata do not know"),
            FailureKind::Missing => write!(f, "the object {detail} is missing"),
            FailureKind::Damaged => write!(f, "the object {detail} is corrupt"),
            FailureKind::Ahead => {
                write!(f, "the store has the object {detail}, which is newer than the metadata")
            }
        }?;
        self.offsets
            .as_ref()
            .map_or(Ok(()), |range| write!(f, " (offsets {} to {})", range.start, range.end.0 - 1))
    }
}
