//! Suspends purges whenever the metadata may be from a snapshot that precedes the restore of a deleted topic.

use super::settings::with_layers;
use super::{Outcome, Refusal, VolatileState};
use crate::config::{PURGE_SUSPENDED_KEY, ResourceKind, is_purge_suspended, suspends_purges_on_start};
use crate::image::Image;
use crate::record::{Record, Resource};
use crate::tier::{Tier, TierId};
use alloc::collections::BTreeSet;
use base::{BrokerId, Instant, Now, Span, planted};
use wire::ErrorCode;

/// A node runs every second, so a gap of this length in either clock is a pause or a step.
const JUMP_MIN: Span = Span::from_secs(10);

/// The signs that a node was resumed from a snapshot of its memory (T51). Each voter collects them, since any may be elected next.
#[derive(Clone, Debug, Default)]
pub struct TimeJumps {
    ran_at: Option<Now>,
    /// The tiers that could be restored when the time jumped, until purges are suspended.
    doubted: BTreeSet<TierId>,
}

impl TimeJumps {
    /// The monotonic time of the metadata owner's last input.
    pub(super) fn ran_at(&self) -> Instant {
        self.ran_at.map_or(Instant::ZERO, |then| then.mono)
    }
}

impl VolatileState {
    /// Checks for a pause or a clock step. It has to precede the decisions of each input.
    pub fn note_run(&mut self, committed: &Image, now: Now) {
        let has_jumped = |then: Now| now.mono.since(then.mono).max(now.wall.since(then.wall)) >= JUMP_MIN;
        if self.time_jumps.ran_at.replace(now).is_some_and(has_jumped) && !planted!(T51) {
            let restorable = committed.tiers.iter().filter(|tier| is_restorable(tier));
            self.time_jumps.doubted.extend(restorable.map(|tier| tier.id));
        }
        if !is_due(committed, self) {
            self.time_jumps.doubted.clear();
        }
    }
}

const fn is_restorable(tier: &Tier) -> bool {
    tier.awaits_purge() && !tier.is_disabled
}

fn is_enabled(image: &Image, soft: &VolatileState) -> bool {
    image.with_layers(soft.node.unwrap_or(BrokerId(-1)), &soft.fixed, suspends_purges_on_start)
}

/// Whether the time has jumped while a purge was pending, and that is not suspended yet.
pub(super) fn is_due(image: &Image, soft: &VolatileState) -> bool {
    soft.time_jumps.doubted.iter().filter_map(|id| image.tiers.get(*id)).any(is_restorable)
        && is_enabled(image, soft)
        && !with_layers(image, soft, is_purge_suspended)
}

/// What the registration of a broker adds. While no broker serves, nothing shows that the disks are not from a snapshot, and that
/// a deleted topic was not restored after it (T45).
///
/// # Errors
/// While a broker that has kept running may not have reached this controller yet.
pub(super) fn of_registration(
    image: &Image,
    soft: &mut VolatileState,
    (broker, now): (BrokerId, Instant),
) -> Outcome<Option<Record>> {
    if !soft.serves_since.is_empty() || !image.tiers.iter().any(is_restorable) || planted!(T45) {
        return Ok(None);
    }
    if !is_enabled(image, soft) {
        return Ok(None);
    }
    let others = image.brokers().filter(|other| other.id != broker && !other.fenced);
    let since = others.map(|other| *soft.sessions.entry(other.id).or_insert(now)).max();
    if since.is_some_and(|since| now.since(since) * 3 < soft.session_timeout) {
        let message = "The controller waits for the heartbeats of the other brokers.";
        return Err(Refusal::new(ErrorCode::NotController, message));
    }
    Ok(Some(record()))
}

pub(super) fn record() -> Record {
    let resource = Resource { kind: ResourceKind::Broker, name: "".into() };
    Record::Config { resource, key: PURGE_SUSPENDED_KEY.into(), value: Some("true".into()) }
}
