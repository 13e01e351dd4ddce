//! The choices for a repair, and what it reports.

use super::tiered::TierAccess;
use crate::decision::Decision;
use std::path::PathBuf;

/// How to repair a directory.
#[derive(Clone, Copy, Debug)]
pub struct Repair<'a> {
    /// Whether nothing is changed.
    pub is_dry_run: bool,
    /// The partitions whose other replicas are lost for good.
    pub last_replicas: &'a [String],
    /// Other copies of the directories of damaged partitions.
    pub copies: &'a [PathBuf],
    /// The outcomes of transactions that have lost theirs.
    pub decisions: &'a [Decision],
    /// Where the outcomes of uploaded transactions come from.
    pub tier: TierAccess<'a>,
}

/// What a repair tells the operator, before it does so.
#[derive(Clone, Debug)]
pub enum Step {
    /// It repairs a log, and this is the effect.
    Repairs(String),
    /// What the operator has to look at afterwards.
    Warning(String),
    /// It leaves damage, and this is the remedy.
    Leaves(String),
}
