//! `ottla topic move`

use crate::commands::moves;
use crate::connect::Connect;
use crate::failure::Done;
use crate::output::say;
use admin::reassignment::{Layout, Plan, cancel_topic};
use clap::Args;
use std::collections::BTreeSet;

/// `ottla topic move`
#[derive(Debug, Args)]
pub(crate) struct Relocate {
    /// The topic.
    name: String,
    /// The target brokers. Replicas that are already on one of them stay.
    #[arg(long, value_name = "IDS", value_delimiter = ',', required_unless_present = "cancel")]
    to: Vec<i32>,
    /// Only these partitions.
    #[arg(long, value_name = "NUMBERS", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Wait until the reassignment is complete.
    #[arg(long)]
    wait: bool,
    /// Throttle replication from and to each broker to this many bytes per second, such as 10M.
    #[arg(long, value_name = "BYTES", value_parser = input::rate)]
    throttle: Option<u64>,
    /// Cancel reassignments in progress, and keep the original replicas.
    #[arg(long, conflicts_with_all = ["to", "throttle", "wait"])]
    cancel: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Relocate {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let partitions = Some(BTreeSet::from_iter(self.partitions)).filter(|some| !some.is_empty());
        if self.cancel {
            let count = cancel_topic(&admin, &self.name, partitions.as_ref()).await?;
            return say(&format!("cancelled the reassignment of {count} partitions of {}", self.name));
        }
        let layout = Layout::describe(&admin).await?;
        let plan = Plan::to_brokers(&layout, &self.name, partitions.as_ref(), &BTreeSet::from_iter(self.to))?;
        moves::warn_of_losses(&layout, &plan);
        moves::apply(&admin, &plan, self.wait, self.throttle).await?;
        let state = if self.wait { "are reassigned" } else { "are being reassigned" };
        say(&format!("{} partitions of {} {state}", plan.moves.len(), self.name))
    }
}
