//! `ottla mirror promote` and `failover`.

use super::list::partition_table;
use super::selection::Selection;
use crate::connect::{Connect, Done};
use crate::output::{note, say};
use clap::Args;
use mirror::admin::{self, SourceProducers, Status};

/// What both commands take.
#[derive(Debug, Args)]
pub(crate) struct Chosen {
    #[command(flatten)]
    selection: Selection,
    /// Only show what is not copied yet.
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
    /// The producers of the other cluster are stopped. Needed if it is not Ottla, which stops the topics itself. Records that
    /// they write from now on are not copied.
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
        let promoted = admin::promote(&admin, &topics, (producers, connect.patience()), report).await;
        let covered = selection.check_covered(&admin, &topics).await;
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
        for risk in admin::failover_risks(&admin, &status, &topics).await {
            note(&risk);
        }
        if dry_run {
            return show_plan(&status);
        }
        Ok(admin::fail_over(&admin, &topics, connect.patience(), report).await?)
    }
}

fn show_plan(status: &Status) -> Done {
    for topic in status.topics.keys() {
        note_all(topic, status.differences(topic));
    }
    say(&partition_table(status))
}

fn report(topic: &str, differences: Vec<String>) {
    // A closed output (`| head`) must not interrupt the promotion.
    drop(say(&format!("{topic}: clients can write to it now")));
    note_all(topic, differences);
}

fn note_all(topic: &str, differences: Vec<String>) {
    for difference in differences {
        note(&format!("{topic}: {difference}"));
    }
}
