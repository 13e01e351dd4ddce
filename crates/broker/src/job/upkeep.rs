//! The periodic jobs of the storage owner, which run in the background lane.

use super::inventory::Inventoried;
use super::leftovers::{FindLeftovers, Leftovers};
use super::purge::Purged;
use super::relocate::{Relocated, Relocation};
use super::scrub::{Pass, Scrub, Scrubbed};
use super::survey::{Survey, Surveyed};
use crate::node::shared::Shared;
use crate::node::view::Replicas;
use base::Now;

/// What to do.
#[derive(Debug)]
pub enum Upkeep {
    /// Read the progress of the scrubber.
    ResumeScrub,
    /// Check some batches.
    Scrub(Scrub),
    /// Look for missing segments.
    Inventory(Replicas),
    /// List the directories that no partition has open.
    FindStrays(FindLeftovers),
    /// Remove deleted files whose time has come.
    Purge(Now),
    /// Forget idle producers, because the node has too many.
    EvictProducers(Replicas, Now),
    /// Look at the log directories.
    Survey(Survey),
    /// Copy about so many bytes of a replica to another log directory.
    Relocate(Relocation, u64, Now),
}

/// The result of an [`Upkeep`].
#[derive(Debug)]
pub enum UpkeepDone {
    /// The last pass, if there was one.
    ScrubResumed(Option<Pass>),
    /// Of [`Upkeep::Scrub`].
    Scrubbed(Scrubbed),
    /// Of [`Upkeep::Inventory`].
    Inventoried(Inventoried),
    /// Of [`Upkeep::FindStrays`], unless a disk has failed.
    StraysFound(Option<Leftovers>),
    /// Of [`Upkeep::Purge`].
    Purged(Purged),
    /// Of [`Upkeep::EvictProducers`].
    ProducersEvicted,
    /// Of [`Upkeep::Survey`].
    Surveyed(Surveyed),
    /// Of [`Upkeep::Relocate`].
    Relocated(Relocated),
}

impl Upkeep {
    pub(crate) fn run(self, shared: &Shared) -> UpkeepDone {
        let directories = &shared.directories;
        match self {
            Self::ResumeScrub => UpkeepDone::ScrubResumed(Pass::load(&**directories.first().disk())),
            Self::Scrub(scrub) => UpkeepDone::Scrubbed(scrub.run(&**directories.first().disk())),
            Self::Inventory(replicas) => UpkeepDone::Inventoried(super::inventory::run(
                &replicas,
                shared.raft_store.as_deref(),
                &shared.health,
            )),
            Self::FindStrays(find) => UpkeepDone::StraysFound(find.run(directories).ok()),
            Self::Purge(now) => UpkeepDone::Purged(super::purge::run(directories, now)),
            Self::EvictProducers(replicas, now) => {
                shared.evict_producers(&replicas, now);
                UpkeepDone::ProducersEvicted
            }
            Self::Survey(survey) => UpkeepDone::Surveyed(survey.run(directories)),
            Self::Relocate(relocation, bytes, now) => {
                UpkeepDone::Relocated(relocation.step(directories, (bytes, now)))
            }
        }
    }
}

impl From<Upkeep> for super::Job {
    fn from(upkeep: Upkeep) -> Self {
        Self::Upkeep(Box::new(upkeep))
    }
}
