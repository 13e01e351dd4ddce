//! What an operator asks of a job's worker, which alone has the job's state and secrets.

use serde::{Deserialize, Serialize};

/// It is stored with the job, so it survives a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Differs from that of the previous command.
    pub id: String,
    /// What to do.
    pub operation: Operation,
}

/// The content of a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Skips the row with an [id](crate::Blocked::id).
    Skip(String),
    /// Skips all deferred rows.
    SkipDeferred,
    /// Processes the rejected records again, and sends the rejected rows to the target again.
    Redrive,
    /// Gives up the records and rows that the job has left out.
    Dismiss,
    /// Compares the source of a replication with its destinations.
    Verify,
    /// Copies the tables that match a pattern again.
    Recopy(String),
    /// Checks that the target of a replication can take the place of its source, and sets its sequences. From
    /// [`REVISION_LEVEL`](crate::REVISION_LEVEL) on.
    Cutover {
        /// Whether it only checks.
        is_dry_run: bool,
        /// Whether the target may lack objects that no replicated table uses directly.
        allows_missing: bool,
    },
}

/// The outcome of a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// That of the command.
    pub id: String,
    /// What was done.
    pub summary: String,
    /// Empty if it has succeeded in full.
    pub problems: Vec<String>,
    /// SQL that would make a target equal to its source. A status has it for as long as the worker runs.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub script: String,
}

impl Command {
    /// Shortens the problems, so that they fit into a status.
    #[must_use]
    pub fn receipt(&self, summary: String, all: &[String]) -> Receipt {
        const PROBLEMS_MAX: usize = 30;
        let shown =
            all.iter().take(PROBLEMS_MAX).map(|text| text[..text.floor_char_boundary(400)].to_owned());
        let rest = (all.len() > PROBLEMS_MAX).then(|| format!("and {} more", all.len() - PROBLEMS_MAX));
        Receipt { id: self.id.clone(), summary, problems: shown.chain(rest).collect(), script: String::new() }
    }
}
