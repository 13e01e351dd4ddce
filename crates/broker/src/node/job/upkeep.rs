//! The periodic jobs of the storage owner, which run in the background lane.

use super::scrub::{Pass, Scrub, Scrubbed};
use crate::node::shared::Shared;

/// What to do.
#[derive(Debug)]
pub enum Upkeep {
    /// Read the progress of the scrubber.
    ResumeScrub,
    /// Check some batches.
    Scrub(Scrub),
}

/// The result of an [`Upkeep`].
#[derive(Debug)]
pub enum UpkeepDone {
    /// The last pass, if there was one.
    ScrubResumed(Option<Pass>),
    /// Of [`Upkeep::Scrub`].
    Scrubbed(Scrubbed),
}

impl Upkeep {
    pub(crate) fn run(self, shared: &Shared) -> UpkeepDone {
        match self {
            Self::ResumeScrub => UpkeepDone::ScrubResumed(Pass::load(&*shared.disk)),
            Self::Scrub(scrub) => UpkeepDone::Scrubbed(scrub.run(&*shared.disk)),
        }
    }
}

impl From<Upkeep> for super::Job {
    fn from(upkeep: Upkeep) -> Self {
        Self::Upkeep(Box::new(upkeep))
    }
}
