//! Flags the objects that this node cannot read, so that their present and later leaders check them.

use super::Storage;
use super::marker::Marker;
use super::requests::Purpose;
use base::{Instant, Span};
use cluster::tier::{ObjectName, Phase};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use tier::{Task, TierPartition};

const RETRY_AFTER: Span = Span::from_secs(10);
/// A leader that can read the object deletes its flag.
const REPEAT_AFTER: Span = Span::from_secs(600);
const WRITES_PER_SURVEY_MAX: usize = 8;

/// When the flag of each suspect may be written again.
pub(super) type Flags = BTreeMap<(TierPartition, ObjectName), Instant>;

impl Storage {
    pub(super) fn flag_suspects(&mut self, now: Instant) {
        let tiers = &mut self.tiers;
        let mut suspects: BTreeSet<_> =
            self.shared.downloads.lock().unwrap_or_else(PoisonError::into_inner).suspects().collect();
        suspects.extend(tiers.retained.iter().filter_map(|((key, _), retained)| retained.suspect(key.1)));
        for part in tiers.parts.values() {
            let Some((place, facts)) = part.place.zip(part.facts.as_ref()) else { continue };
            suspects.extend(part.machine.suspects(facts).map(|name| (place, name)));
        }
        tiers.flags.retain(|suspect, _| suspects.contains(suspect));
        // A write would create folders in the mount point of a share.
        if tiers.requests.marker.found == Marker::Missing || tiers.requests.marker.failure.is_some() {
            return;
        }
        suspects.retain(|suspect| {
            tiers.flags.get(suspect).is_none_or(|at| *at <= now)
                && self.image.tiers.get(suspect.0.tier).is_some_and(|tier| tier.phase == Phase::Active)
        });
        for (place, name) in suspects.into_iter().take(WRITES_PER_SURVEY_MAX) {
            tiers.flags.insert((place, name), now + REPEAT_AFTER);
            tiers.requests.queue(Purpose::Flag(place, name), place, Task::WriteFlag(name));
        }
    }

    pub(super) fn flag_failed(&mut self, suspect: (TierPartition, ObjectName), now: Instant) {
        self.tiers.flags.entry(suspect).and_modify(|at| *at = now + RETRY_AFTER);
    }
}
