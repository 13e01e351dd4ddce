//! The state that the tasks of a link share.

use super::throttle::Throttle;
use crate::settings::Settings;
use crate::views::NewViews;
use base::{Instant, TopicId};
use client::{Admin, TopicDescription};
use cluster::config::Overrides;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Mutex, Notify};

/// The error of a link or a partition whose requests have not timed out yet.
pub(crate) const SILENT: &str = "the source cluster does not respond";

/// The topics of the other cluster that are copied, by name.
pub(crate) type SourceTopics = BTreeMap<String, TopicDescription>;

/// The overrides of each source topic that have not changed since the link first read them.
pub(crate) type Unchanged = BTreeMap<String, Overrides>;

/// A link that is connected.
pub(crate) struct Link<N> {
    pub(crate) node: N,
    pub(crate) name: Arc<str>,
    pub(crate) settings: Settings,
    /// For everything but fetches.
    pub(crate) source: Admin,
    /// Shared by all that fetch for the link on this node.
    pub(crate) throttle: Throttle,
    /// Each task that waits for views has a clone.
    pub(crate) views: NewViews,
    /// The topics of the other cluster have to be looked at again.
    pub(crate) is_outdated: Notify,
    /// The id of the source cluster.
    pub(crate) source_cluster: String,
    /// When the source cluster last responded.
    pub(crate) responded_at: Cell<Instant>,
    /// Held while topics are synchronized, so that older settings cannot overwrite newer ones.
    pub(crate) topic_sync: Mutex<Unchanged>,
    /// Held while group offsets are synchronized, for the same reason.
    pub(crate) group_sync: Mutex<Synced>,
}

/// The state of the synchronization of group offsets between two passes.
#[derive(Default)]
pub(crate) struct Synced {
    /// The source offsets that it has handled, by group.
    pub(crate) groups: BTreeMap<String, BTreeMap<(TopicId, i32), i64>>,
    /// The passes since the last renewal.
    pub(crate) passes: u32,
}
