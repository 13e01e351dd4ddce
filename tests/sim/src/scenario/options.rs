//! The parameters of one run.

use crate::scenario::omissions::Omissions;
use base::{Rng, Span, plant};

/// What one run is like.
#[derive(Clone, Debug)]
pub struct Options {
    /// Everything follows from it.
    pub seed: u64,
    /// How many nodes there are.
    pub nodes: usize,
    /// Replicas that a partition has at most.
    pub replicas: i16,
    /// Requests that clients send before the final checks.
    pub operations: u32,
    /// How long the run lasts at least before the final checks, in its own time.
    pub lasts: Span,
    /// A bug to plant.
    pub bug: Option<plant::Bug>,
    /// Reactors of each node.
    pub reactors: u16,
    /// Events to keep for a failure's trace.
    pub keep_trace: usize,
    /// The files that there are in the end are kept.
    pub keeps_files: bool,
    /// Only what befalls nodes is kept, not each of their inputs.
    pub is_story: bool,
    /// A share group runs, too, and no disk is lost or damaged.
    pub has_queue: bool,
    /// The topics of the clients are tiered.
    pub has_tier: bool,
    /// What is left out.
    pub omissions: Omissions,
}

impl Options {
    /// Whether the nodes may begin with the files of an earlier build, and so with the defaults of its level.
    pub(crate) fn may_inherit(&self) -> bool {
        Rng::new(self.seed).fork(8).chance(1, 8)
    }

    /// The same run with less in it.
    #[must_use]
    pub fn with(self, omissions: Omissions) -> Self {
        let lasts = omissions.millis.map_or(self.lasts, Span::from_millis);
        Self { operations: omissions.operations.unwrap_or(self.operations), lasts, omissions, ..self }
    }

    /// The run of a seed as CI does it, with so many nodes.
    #[must_use]
    pub const fn new(seed: u64, nodes: usize) -> Self {
        let (operations, seconds) = if nodes == 1 { (2_000, 0) } else { (0, 30) };
        let lasts = Span::from_secs(seconds);
        Self {
            seed,
            nodes,
            replicas: 3,
            operations,
            lasts,
            bug: None,
            reactors: 2,
            keep_trace: 0,
            keeps_files: false,
            is_story: false,
            has_queue: false,
            has_tier: false,
            omissions: Omissions::NOTHING,
        }
    }
}
