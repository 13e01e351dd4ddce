//! Notices partitions whose source responds without an error and without the records that it has, as while its tiered storage hangs.

use super::{Copier, Fetched};
use crate::node::Node;
use base::{Instant, Span};
use broker::loggers::MIRRORS;
use std::collections::BTreeSet;

/// A partition is stalled after so long and so many fetches without records. One fetch may only begin a download.
const STALLED_AFTER: (Span, u32) = (Span::from_secs(10), 3);
const STALLED: &str =
    "the source broker responds without the next records. Check its tiered storage and its download quota";

/// The latest responses that had room for the records of a lagging partition, and none of them. Only records end it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stall {
    since: Instant,
    fetches: u32,
    is_reported: bool,
}

impl Stall {
    /// The source has failed to read the records. Its empty responses during the next attempt are no recovery.
    pub(super) const fn after_storage_error(now: Instant) -> Self {
        Self { since: now, fetches: 0, is_reported: true }
    }

    pub(super) fn error(self) -> Option<String> {
        self.is_reported.then(|| STALLED.to_owned())
    }
}

impl<N: Node> Copier<N> {
    /// `has_room` is false if other partitions or a quota may have displaced records.
    pub(super) fn note_stalls(&mut self, fetched: &[Fetched], has_room: bool) {
        let served: BTreeSet<_> = fetched.iter().map(|fetched| &fetched.part).collect();
        let (now, mut stalled) = (self.responded_at, Vec::new());
        for (part, known) in &mut self.parts {
            let is_asked = known.next.is_some() && known.not_before.is_none();
            if known.is_caught_up || served.contains(part) {
                known.stall = None;
            } else if has_room && is_asked {
                let stall = known.stall.get_or_insert(Stall { since: now, fetches: 0, is_reported: false });
                stall.fetches = stall.fetches.saturating_add(1);
                let is_due = now.since(stall.since) >= STALLED_AFTER.0 && stall.fetches >= STALLED_AFTER.1;
                if is_due && !std::mem::replace(&mut stall.is_reported, true) {
                    stalled.push(part.clone());
                }
            }
        }
        for part in stalled {
            tracing::warn!(target: MIRRORS, link = %self.link.name, "{}-{} is not copied: {STALLED}", part.topic, part.partition);
            self.show(&part, |copy| copy.error = Some(STALLED.to_owned()));
        }
    }
}
