//! What is wrong with a node, for `ottla doctor`, `ottla cluster info`, the console and the metrics.

pub(crate) mod status;

pub use cluster::health::{Check, Finding, NodeFinding};
pub use status::{Standing, Status, StatusBoard};

use base::BrokerId;
use cluster::tier::Coverage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

/// The latest findings of each check.
#[derive(Debug, Default)]
pub struct Health {
    /// By check and by the part of the node that has made it.
    findings: Mutex<BTreeMap<(Check, &'static str), Vec<Finding>>>,
    /// Losses that are not saved yet, by check and subject, such as a group.
    losses: Mutex<BTreeMap<(Check, String), Option<Finding>>>,
    is_store_failing: AtomicBool,
    tier_coverage: Mutex<Option<Coverage>>,
    /// The measurements behind them.
    pub board: StatusBoard,
}

impl Health {
    /// Replaces the findings of a check.
    pub fn set(&self, check: Check, findings: impl IntoIterator<Item = Finding>) {
        self.set_part(check, "", findings);
    }

    /// The same for a check that several parts of the node make.
    pub fn set_part(&self, check: Check, part: &'static str, findings: impl IntoIterator<Item = Finding>) {
        let findings = findings.into_iter().collect();
        self.findings.lock().unwrap_or_else(PoisonError::into_inner).insert((check, part), findings);
    }

    pub(crate) fn set_store_failing(&self, is_failing: bool) {
        self.is_store_failing.store(is_failing, Ordering::Relaxed);
    }

    /// Whether a finding about tiered storage may keep records on the disks.
    #[must_use]
    pub fn is_store_failing(&self) -> bool {
        self.is_store_failing.load(Ordering::Relaxed)
    }

    pub(crate) fn set_tier_coverage(&self, coverage: Option<Coverage>) {
        *self.tier_coverage.lock().unwrap_or_else(PoisonError::into_inner) = coverage;
    }

    /// The worst among the partitions with uploaded records that this node leads.
    #[must_use]
    pub fn tier_coverage(&self) -> Option<Coverage> {
        *self.tier_coverage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a loss reported after its check no longer sees it. It replaces the last one of its subject, and `None` withdraws that.
    pub fn note_loss(&self, check: Check, subject: String, finding: impl Into<Option<Finding>>) {
        self.losses.lock().unwrap_or_else(PoisonError::into_inner).insert((check, subject), finding.into());
    }

    /// The losses since the last call.
    pub fn take_losses(&self) -> BTreeMap<(Check, String), Option<Finding>> {
        std::mem::take(&mut self.losses.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The findings of this node, which has the id `own`.
    pub(crate) fn findings_of(&self, own: BrokerId) -> Vec<NodeFinding> {
        self.findings().into_iter().map(|(check, finding)| finding.about(own, check)).collect()
    }

    /// The same, followed by the findings about the other nodes.
    #[must_use]
    pub fn findings_of_cluster(&self, own: BrokerId) -> Vec<NodeFinding> {
        [self.findings_of(own), self.board.status().of_others.clone()].concat()
    }

    /// The findings of all checks, deduplicated by text. The part whose name sorts first wins.
    #[must_use]
    pub fn findings(&self) -> Vec<(Check, Finding)> {
        let (parts, mut seen) =
            (self.findings.lock().unwrap_or_else(PoisonError::into_inner), BTreeSet::new());
        let all = parts.iter().flat_map(|((check, _), own)| own.iter().map(|finding| (*check, finding)));
        all.filter(|(_, it)| seen.insert(&it.what)).map(|(check, it)| (check, it.clone())).collect()
    }
}

/// A path as one argument of a command that the operator pastes into a shell.
#[must_use]
pub fn shell_word(text: &str) -> std::borrow::Cow<'_, str> {
    shlex::try_quote(text).unwrap_or(text.into())
}
