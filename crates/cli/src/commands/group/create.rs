//! `ottla group create`: gives a new group its offsets, so that it gets all records that are written from then on.

use crate::arguments::position::LogPosition;
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use base::EndOffset;
use clap::Args;
use client::{Admin, GroupOffset};

/// `ottla group create`
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The group.
    name: String,
    /// The topics that it will read.
    #[arg(required = true)]
    topics: Vec<String>,
    /// Create a share group (a queue) instead of a consumer group.
    #[arg(long)]
    share: bool,
    /// Where it starts: beginning, end, -N for the last N of each partition, or @TIME.
    #[arg(short, long, allow_hyphen_values = true, value_name = "WHERE", default_value = "end")]
    offset: LogPosition,
    /// Do not fail if the group exists. It keeps its offsets.
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Create {
    pub(super) async fn run(self) -> Done {
        let (admin, name) = (self.connect.admin()?, &self.name);
        if matches!(self.offset, LogPosition::At(_)) {
            return Err(Failure::usage(
                "--offset is beginning, end, -N or @TIME. `ottla group reset` sets exact offsets",
            ));
        }
        match admin.describe_group(name).await {
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
            Ok(_) if self.if_not_exists => {
                note(&format!("{name} exists already"));
                return Ok(());
            }
            Ok(_) => {
                return Err(Failure::failed(format!(
                    "the group {name} exists already; `ottla group reset` changes its offsets"
                )));
            }
        }
        let offsets = self.start_offsets(&admin).await?;
        if self.share {
            admin.set_share_offsets(name, &offsets).await?;
        } else {
            admin.set_group_offsets(name, &offsets).await?;
        }
        say(&format!("created {name}"))
    }

    async fn start_offsets(&self, admin: &Admin) -> Done<Vec<GroupOffset>> {
        let names: Vec<_> = self.topics.iter().map(String::as_str).collect();
        let mut all = Vec::new();
        for topic in admin.describe_topics(&names).await? {
            let indexes: Vec<_> = topic.partitions.iter().map(|it| it.index).collect();
            let mut offsets = self.offset.offsets(admin, &topic.name, &indexes).await?;
            // The records of an open transaction are yet to be committed, so the group must not start behind them.
            for stable in admin.last_stable_offsets(&topic.name).await? {
                if let Some((offset, EndOffset(stable))) =
                    offsets.get_mut(&stable.partition).zip(stable.offset)
                {
                    *offset = stable.min(*offset);
                }
            }
            all.extend(offsets.into_iter().map(|(partition, offset)| GroupOffset {
                topic: topic.name.clone(),
                partition,
                offset: EndOffset(offset),
                metadata: String::new(),
            }));
        }
        Ok(all)
    }
}
