//! Records that the sources of an import have, and that their topic may have discarded or deleted. Taking them and
//! leaving them out can both be wrong, so the operator decides.

use backup::{BackupError, Outcome};
use std::path::Path;

/// What an import does with them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Unverified {
    /// It fails, and names them.
    #[default]
    Refuse,
    /// It imports them.
    Include,
    /// It leaves them out, or fails if they cannot be told from the others.
    Skip,
}

/// Such records, in words.
#[derive(Clone, Debug)]
pub(crate) struct Doubt {
    text: String,
    is_separable: bool,
}

impl Doubt {
    pub(crate) const fn separable(text: String) -> Self {
        Self { text, is_separable: true }
    }

    pub(crate) const fn inseparable(text: String) -> Self {
        Self { text, is_separable: false }
    }

    pub(crate) fn of_election(loser: &Path, winner: &Path) -> Self {
        Self::separable(format!(
            "the last records of {}: {} lacks them and was in sync later, so an election has probably discarded them. If the latter is an outdated copy instead, leave it out",
            loser.display(),
            winner.display()
        ))
    }

    pub(crate) fn of_deletion(records: &str, witness: &Path) -> Self {
        Self::separable(format!(
            "{records}: they precede the leader epochs of {}, so DeleteRecords has removed them or they are left over from an earlier copy, unless its leader-epoch-checkpoint is outdated or was once lost",
            witness.display()
        ))
    }

    pub(crate) fn of_emptied(behind: &Path, emptied: &Path) -> Self {
        Self::separable(format!(
            "the records of {}: {} is empty, and ends later or was in sync later, so they are probably deleted, discarded or moved to a tier",
            behind.display(),
            emptied.display()
        ))
    }

    pub(crate) fn of_divergence(latest: &Path, other: &Path, offset: i64) -> Self {
        Self::inseparable(format!(
            "the records of {} from offset {offset} on: {} has other records there, and may have won a later election without writing. Name all data directories of their brokers, or only the replica that was the leader last",
            latest.display(),
            other.display()
        ))
    }

    pub(crate) fn of_conflict(chosen: &Path, other: &Path, offset: i64) -> Self {
        Self::inseparable(format!(
            "the records of {}: {} has another record at offset {offset} in the same leader epoch, as after a return to a snapshot or in another topic of that name. Import them separately, under different names",
            chosen.display(),
            other.display()
        ))
    }

    pub(crate) fn of_partition(&self, name: &str) -> Self {
        Self { text: format!("{name}: {}", self.text), ..*self }
    }
}

impl Unverified {
    /// The notes about the doubts, unless one is undecided.
    pub(crate) fn decide(self, doubts: &[Doubt]) -> Outcome<Vec<String>> {
        let is_separable = doubts.iter().all(|doubt| doubt.is_separable);
        let texts = doubts.iter().map(|doubt| doubt.text.as_str());
        if doubts.is_empty() || self == Self::Include || (self == Self::Skip && is_separable) {
            let verb = if self == Self::Include { "imported" } else { "left out" };
            return Ok(texts.map(|text| format!("unverified, and {verb}: {text}")).collect());
        }
        Err(BackupError::Refused(format!(
            "nothing was imported, because these records cannot be verified:\n  {}\nAdd --include-unverified to import them, as you should before you delete their source{}",
            texts.collect::<Vec<_>>().join("\n  "),
            if is_separable { ", or --skip-unverified to leave them out" } else { "" }
        )))
    }
}
