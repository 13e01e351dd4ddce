//! `ottla mirror failback`: a topic that clients have written to is copied from the other cluster again.

use crate::connect::Connect;
use crate::failure::Done;
use crate::output::{note, say, table};
use clap::Args;
use mirror::admin::{self, Compared, Found, Step};

/// `ottla mirror failback`
#[derive(Debug, Args)]
pub(crate) struct Failback {
    /// The topics. Default: all that both clusters have and that are not mirror topics.
    topics: Vec<String>,
    /// The link to the cluster that clients have failed over to.
    #[arg(long, value_name = "NAME")]
    link: String,
    /// Show the number of diverged records, which only this cluster has, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Delete the diverged records instead of writing them to TOPIC.diverged.
    #[arg(long)]
    discard: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Failback {
    pub(super) async fn run(self) -> Done {
        let clients = if self.dry_run { None } else { Some(self.connect.clients()?) };
        let failback = admin::Failback {
            link: self.link,
            topics: self.topics.into_iter().collect(),
            discards: self.discard,
            patience: self.connect.patience(),
        };
        let report = |step: Step| match step {
            Step::Compared(found) => {
                for ((topic, index), part) in found {
                    match part.torn {
                        Some(count @ 1..) => note(&format!(
                            "{topic}-{index}: {count} of the diverged records precede offset {}, in transactions that only this cluster has committed",
                            part.common
                        )),
                        None if part.only_here() > 0 => note(&format!(
                            "warning: {topic}-{index} may have more diverged records: its transactions could not be read"
                        )),
                        Some(_) | None => {}
                    }
                    if let Some(why) = &part.copy_again {
                        note(&format!("{topic}-{index} is copied again from its start: {why}"));
                    } else if let Some(cut) = part.tier_cut.filter(|cut| *cut < part.common) {
                        note(&format!(
                            "{topic}-{index} is copied again from offset {cut}, where an object of its tier ends"
                        ));
                    }
                }
                say(&shown(found))
            }
            Step::Aborted(id) => say(&format!("aborted the open transaction of {id}")),
            Step::SetAside(0, _) => Ok(()),
            Step::SetAside(count, topics) => {
                let topics = topics.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
                note(&format!("{count} records that only this cluster has are in {topics} now"));
                Ok(())
            }
            Step::Copied(topic) => say(&format!("{topic}: copied over {} from now on", failback.link)),
        };
        // A failed output must not interrupt the failback.
        Ok(failback.run(&self.connect.admin()?, clients, |step| drop(report(step))).await?)
    }
}

fn shown(found: &Found) -> String {
    let row = |((topic, index), part): (&(String, i32), &Compared)| {
        let common = part.common.min(part.end);
        vec![
            topic.clone(),
            index.to_string(),
            common.to_string(),
            part.end.to_string(),
            part.only_here().to_string(),
        ]
    };
    table(&["topic", "partition", "diverges at", "end offset", "diverged records"], found.iter().map(row))
}
