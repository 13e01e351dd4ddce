//! `ottla mirror promote` and `failover`.

use super::list::partition_table;
use super::selection::Selection;
use crate::connect::Connect;
use crate::failure::Done;
use crate::output::{note, say};
use admin::promotion::{Mode, Plan, SourceProducers};
use clap::Args;
use mirror::admin::Status;

/// What both commands take.
#[derive(Debug, Args)]
pub(crate) struct Chosen {
    #[command(flatten)]
    selection: Selection,
    /// Show the lag of each partition and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla mirror promote`
#[derive(Debug, Args)]
pub(crate) struct Promote {
    #[command(flatten)]
    chosen: Chosen,
    /// Confirm that the producers of the source cluster are stopped; records that they write from now on are not mirrored.
    /// Required unless the source cluster is Ottla, which stops writes to the topics itself.
    #[arg(long)]
    producers_stopped: bool,
}

/// `ottla mirror failover`
#[derive(Debug, Args)]
pub(crate) struct Failover {
    #[command(flatten)]
    chosen: Chosen,
}

impl Promote {
    pub(super) async fn run(self) -> Done {
        let Chosen { selection, dry_run, connect } = self.chosen;
        let admin = connect.admin()?;
        let (topics, status) = selection.resolve(&admin).await?;
        if dry_run {
            selection.name_left_out(&status, &topics);
            return show_plan(&status);
        }
        let producers =
            if self.producers_stopped { SourceProducers::Stopped } else { SourceProducers::ToBeStopped };
        let plan = Plan::new(&admin, &status, topics, Mode::Planned(producers)).await;
        let promoted = plan.apply(&admin, connect.patience(), report).await;
        let covered = selection.check_covered(&admin, &plan.topics).await;
        promoted?;
        covered
    }
}

impl Failover {
    pub(super) async fn run(self) -> Done {
        let Chosen { selection, dry_run, connect } = self.chosen;
        let admin = connect.admin()?;
        let (topics, status) = selection.resolve(&admin).await?;
        selection.name_left_out(&status, &topics);
        let plan = Plan::new(&admin, &status, topics, Mode::Failover).await;
        for risk in &plan.risks {
            note(risk);
        }
        if dry_run {
            return show_plan(&status);
        }
        Ok(plan.apply(&admin, connect.patience(), report).await?)
    }
}

fn show_plan(status: &Status) -> Done {
    for topic in status.topics.keys() {
        note_all(topic, status.differences(topic));
    }
    say(&partition_table(status))
}

fn report(topic: &str, differences: Vec<String>) {
    // A failed output must not interrupt the promotion.
    drop(say(&format!("{topic}: clients can write to it now")));
    note_all(topic, differences);
}

fn note_all(topic: &str, differences: Vec<String>) {
    for difference in differences {
        note(&format!("{topic}: {difference}"));
    }
}
