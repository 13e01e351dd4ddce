//! Empties the folders of tiers whose topics are deleted or no longer tiered, and reports folders that the metadata do not know.
//! One broker of the cluster does that.

use crate::failure::Failure;
use crate::line::Line;
use crate::names::{parse_manifest_path, parse_tier_folder};
use crate::request::{Answer, Task};
use base::{Instant, Now, Span, Timestamp, Uuid, planted};
use cluster::tier::{Phase, TierAction, TierChange, TierId, Tiers};

const LIST_EVERY: Span = Span::from_secs(3_600);

#[derive(Debug)]
enum Stage {
    /// Without the marker, an empty listing would mean nothing.
    Marker,
    List,
    Delete(Vec<String>),
    Empty,
}

/// The machine.
#[derive(Debug, Default)]
pub struct Purger {
    line: Line,
    purge: Option<(TierId, Stage)>,
    list_at: Instant,
    folders: Vec<String>,
}

impl Purger {
    /// Adds the proposals that are due, and returns the next request. `now` has the earliest plausible time.
    pub fn step(
        &mut self,
        tiers: &Tiers,
        (now, latest): (Now, Timestamp),
        proposals: &mut Vec<TierChange>,
    ) -> Option<(TierId, Task)> {
        let mut propose = |tier, action| proposals.push(TierChange { tier, partition: None, action });
        for tier in tiers.iter() {
            match tier.phase {
                Phase::Retired(delay) => propose(tier.id, TierAction::Schedule(latest.plus(delay))),
                Phase::Scheduled(at) if at <= now.wall || planted!(T18) => {
                    propose(tier.id, TierAction::Purge(at))
                }
                // Nothing is uploaded before the marker is known.
                Phase::Purging if !tiers.has_marker => propose(tier.id, TierAction::Purged),
                Phase::Active | Phase::Scheduled(_) | Phase::Purging | Phase::Purged => {}
            }
        }
        if !self.line.is_free(now.mono) || !tiers.has_marker {
            return None;
        }
        let is_purging = |id| tiers.get(id).is_some_and(|tier| tier.phase == Phase::Purging);
        if self.purge.as_ref().is_none_or(|(id, _)| !is_purging(*id)) {
            self.purge = tiers.iter().find(|tier| is_purging(tier.id)).map(|tier| (tier.id, Stage::Marker));
        }
        let request = match &self.purge {
            Some((id, Stage::Marker)) => (*id, Task::ReadMarker),
            Some((id, Stage::List)) => (*id, Task::ListTier),
            Some((id, Stage::Delete(paths))) => (*id, Task::Delete(paths.clone())),
            Some((id, Stage::Empty)) => {
                propose(*id, TierAction::Purged);
                return None;
            }
            None if now.mono >= self.list_at => (TierId(Uuid::ZERO), Task::ListTiers),
            None => return None,
        };
        self.line.is_busy = true;
        Some(request)
    }

    /// The request has ended. `tiers` are the metadata at this time.
    pub fn answered(&mut self, result: Result<Answer, Failure>, tiers: &Tiers, now: Instant) {
        let answer = self.line.end(result, now);
        let Some((_, stage)) = &mut self.purge else {
            if let Some(Answer::Listing(folders)) = answer {
                let is_unknown =
                    |name: &String| parse_tier_folder(name).is_none_or(|id| tiers.get(id).is_none());
                self.folders = folders.into_keys().filter(is_unknown).collect();
                self.list_at = now + if self.folders.is_empty() { LIST_EVERY } else { Span::from_secs(60) };
                self.line.succeed();
            }
            return;
        };
        *stage = match (&*stage, answer) {
            (Stage::Marker, Some(Answer::Done)) => Stage::List,
            (Stage::List, Some(Answer::Listing(listed))) if listed.is_empty() => {
                self.line.succeed();
                Stage::Empty
            }
            (Stage::List, Some(Answer::Listing(listed))) => {
                let (manifests, objects): (Vec<_>, _) =
                    listed.into_keys().partition(|path| parse_manifest_path(path).is_some());
                Stage::Delete(if manifests.is_empty() { objects } else { manifests })
            }
            _ => Stage::Marker,
        };
    }

    /// Why purges or listings fail.
    #[must_use]
    pub const fn failure(&self) -> Option<&Failure> {
        self.line.failure.as_ref()
    }

    /// The folders of the cluster that belong to no tier. They are never deleted.
    #[must_use]
    pub fn unknown_folders(&self) -> &[String] {
        &self.folders
    }
}
