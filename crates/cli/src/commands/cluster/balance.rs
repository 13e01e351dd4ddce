//! `ottla cluster balance`: moves leaders to brokers with less traffic.

use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, show, table};
use clap::Args;
use cluster::traffic::{LeaderMove, Options, Plan};

/// `ottla cluster balance`
#[derive(Debug, Args)]
pub(crate) struct Balance {
    /// Show the moves, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Also move the leaders of partitions whose replicas were assigned manually.
    #[arg(long)]
    include_manual: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

impl Balance {
    pub(crate) async fn run(self) -> Done {
        let options = Options { is_dry_run: self.dry_run, includes_manual: self.include_manual };
        let plan = admin::traffic::balance(&self.connect.admin()?, options).await.map_err(Failure::failed)?;
        show(self.output, || self.text(&plan), || self.json(&plan))
    }

    fn text(&self, Plan { moves, brokers, manual, immovable }: &Plan) -> String {
        let kib = |rate: &u64| rate.div_ceil(1 << 10).to_string();
        let of_moves = moves.iter().map(|LeaderMove { topic, index, from, to, rate }| {
            vec![format!("{topic}-{index}"), kib(rate), from.to_string(), to.to_string()]
        });
        let of_brokers =
            brokers.iter().map(|(id, [before, after])| vec![id.to_string(), kib(before), kib(after)]);
        let parts = [
            (!moves.is_empty()).then(|| table(&["PARTITION", "KiB/s", "FROM", "TO"], of_moves) + "\n"),
            (!brokers.is_empty()).then(|| table(&["BROKER", "KiB/s BEFORE", "KiB/s AFTER"], of_brokers) + "\n"),
            (*manual > 0).then(|| format!("{manual} busy partitions stay as they were assigned; --include-manual moves them too")),
            (*immovable > 0).then(|| {
                format!("{immovable} busy partitions cannot move: they have one replica, an incomplete ISR, a reassignment or a demoted preferred leader")
            }),
            Some(match moves.len() {
                0 => "no leader change improves the balance enough".to_owned(),
                count if self.dry_run => format!("{count} leaders would move"),
                count => format!("{count} leaders have moved"),
            }),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join("\n")
    }

    fn json(&self, plan: &Plan) -> Json {
        let moves = plan.moves.iter().map(|one| {
            Json::Object(vec![
                ("topic", one.topic.as_str().into()),
                ("partition", one.index.0.into()),
                ("from", one.from.0.into()),
                ("to", one.to.0.into()),
                ("bytes_per_second", one.rate.into()),
            ])
        });
        let brokers = plan.brokers.iter().map(|&(id, [before, after])| {
            Json::Object(vec![("id", id.0.into()), ("before", before.into()), ("after", after.into())])
        });
        Json::Object(vec![
            ("dry_run", self.dry_run.into()),
            ("moves", moves.collect()),
            ("brokers", brokers.collect()),
            ("manual", u64::from(plan.manual).into()),
            ("immovable", u64::from(plan.immovable).into()),
        ])
    }
}
