//! `ottla cluster recover`

use crate::commands::storage::examine;
use crate::failure::{Done, Failure};
use crate::output::say;
use base::Uuid;
use clap::Args;
use salvage::node::{self, PlannedChange, StoppedNode};
use std::path::PathBuf;

/// `ottla cluster recover`
#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// The data directory of a stopped node that has survived, or several, separated by commas (log.dirs).
    #[arg(value_name = "DIR")]
    path: PathBuf,
    /// Print what may be lost, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Confirm that all other voters are stopped or destroyed, and will not be started with their old data.
    #[arg(long)]
    voters_stopped: bool,
    /// The brokers whose data is lost. All others keep their replicas. [default: the other voters]
    #[arg(long, value_name = "ID,…", value_delimiter = ',')]
    lost: Option<Vec<i32>>,
    /// Use the metadata of another survivor, because they are newer or these are damaged: its data directory, or a copy without the
    /// directories of topics.
    #[arg(long, value_name = "OTHER_DIR", group = "other")]
    metadata_from: Option<PathBuf>,
    /// After another node was recovered: let this one join it with its replicas. That recovery has printed the id.
    #[arg(long, value_name = "QUORUM_ID", group = "other", value_parser = parse_id, allow_hyphen_values = true, conflicts_with_all = ["voters_stopped", "lost", "metadata_from"])]
    join: Option<Uuid>,
    /// Give up this node's metadata changes that the quorum of --join, or the node of --metadata-from, lacks.
    #[arg(long, requires = "other")]
    discard_newer_metadata: bool,
}

impl Recover {
    pub(super) fn run(self) -> Done {
        let mut node = StoppedNode::open(&self.path)?;
        let plan = self.plan(&node)?;
        say(&plan.effects.join("\n"))?;
        if !plan.is_empty() && self.dry_run {
            return say("nothing was changed");
        }
        if !plan.is_empty() && self.join.is_none() && !self.voters_stopped {
            return Err(Failure::usage(
                "nothing was changed: make sure that all other voters are stopped, and confirm that with --voters-stopped",
            ));
        }
        let outcome = if plan.is_empty() { "nothing was changed" } else { "done" };
        let steps = plan.next_steps.clone();
        node.apply(plan)?;
        say(&format!("{outcome}; next:\n- {}", steps.join("\n- ")))
    }

    fn plan(&self, node: &StoppedNode) -> Done<PlannedChange> {
        if let Some(quorum) = self.join {
            return Ok(node.plan_rejoin(quorum, self.discard_newer_metadata)?);
        }
        let source = self.metadata_from.as_deref().map(StoppedNode::open).transpose()?;
        let how = node::Recover {
            lost: self.lost.as_deref(),
            source: source.as_ref(),
            discards_newer: self.discard_newer_metadata,
        };
        Ok(node.plan_recovery(examine(node)?, how)?)
    }
}

fn parse_id(text: &str) -> Result<Uuid, &'static str> {
    text.parse().map_err(|_| "expected the 22 characters that the recovery has printed")
}
