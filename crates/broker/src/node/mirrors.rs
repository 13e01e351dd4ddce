//! How far this node has copied partitions from other clusters: written by what copies them, read by requests and metrics.

pub use cluster::mirror_link::{Compared, CopyState, LinkNote, LinkState};
pub use coordinator::group::MIRRORED_OFFSET_EPOCH;

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

/// The links on this node, by name.
#[derive(Default)]
pub struct MirrorLinks {
    links: Mutex<BTreeMap<String, LinkState>>,
    /// Wakes the thread that copies. It is not an owner, so it gets no mail.
    on_new_view: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl core::fmt::Debug for MirrorLinks {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("MirrorLinks").field("links", &self.links).finish_non_exhaustive()
    }
}

impl MirrorLinks {
    /// Has `notify` called whenever the node has a new view. It must not block. Only the first call has an effect.
    pub fn on_new_view(&self, notify: impl Fn() + Send + Sync + 'static) {
        self.on_new_view.get_or_init(|| Box::new(notify));
    }

    /// The node has a new view.
    pub(crate) fn view_changed(&self) {
        if let Some(notify) = self.on_new_view.get() {
            notify();
        }
    }

    /// Changes what is known of a link.
    pub fn update(&self, link: &str, change: impl FnOnce(&mut LinkState)) {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        change(links.entry(link.to_owned()).or_default());
    }

    /// Forgets a link that was deleted.
    pub fn remove(&self, link: &str) {
        self.links.lock().unwrap_or_else(PoisonError::into_inner).remove(link);
    }

    /// All links.
    #[must_use]
    pub fn snapshot(&self) -> BTreeMap<String, LinkState> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
