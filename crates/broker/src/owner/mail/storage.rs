//! What the metadata owner and the storage owner send each other.

use crate::node::departures::Departures;
use cluster::{Delta, Image};

/// Committed metadata, for the storage owner to apply to the partitions and to publish.
#[derive(Debug)]
pub struct Update {
    /// Updates are numbered from 1.
    pub(crate) number: u64,
    pub(crate) image: Image,
    pub(crate) departures: Departures,
    pub(crate) change: Change,
    /// The image is not older than this start: a topic that it lacks does not exist.
    pub(crate) is_current: bool,
    /// The image has the registration of this process.
    pub(crate) is_registered: bool,
}

/// What an update is about.
#[derive(Debug)]
pub(crate) enum Change {
    /// The difference from the image before.
    Metadata(Delta),
    /// A link to another node was lost or is back.
    Departures,
    /// All metadata have been replayed, and the node begins to serve.
    Serving,
}

/// How far the storage owner has come. It is sent after the views that it refers to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageProgress {
    /// The last update that is published.
    pub(crate) published: u64,
    /// The last update whose partitions are open, or have failed to open.
    pub(crate) opened: u64,
    /// Some job opens partitions.
    pub(crate) is_opening: bool,
    /// Directories of deleted topics may exist, so the metadata log has to keep their deletions (B11).
    pub(crate) keeps_deletions: bool,
}

/// A delta with all topics, for a start from a snapshot.
pub(crate) fn everything(image: &Image) -> Delta {
    Delta { topics: image.topics().map(|topic| topic.id).collect(), ..Delta::default() }
}
