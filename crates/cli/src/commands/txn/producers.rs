//! `ottla txn producers`

use crate::connect::Connect;
use crate::failure::Done;
use crate::output::{Json, Output, show, table};
use clap::Args;
use client::ActiveProducer;

/// `ottla txn producers`
#[derive(Debug, Args)]
pub(crate) struct Producers {
    /// The topic.
    topic: String,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

impl Producers {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let found = admin.describe_producers(&self.topic).await?;
        show(self.output, || text(&found), || found.iter().map(json).collect())
    }
}

fn text(found: &[ActiveProducer]) -> String {
    let number = |number: Option<i64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
    let row = |producer: &ActiveProducer| {
        vec![
            producer.partition.to_string(),
            producer.producer_id.to_string(),
            producer.epoch.to_string(),
            number(producer.last_sequence.map(i64::from)),
            number(producer.last_write.map(|at| at.0)),
            number(producer.open_from.map(|offset| offset.0)),
        ]
    };
    let columns = ["partition", "producer", "epoch", "last sequence", "last write (ms)", "open from offset"];
    table(&columns, found.iter().map(row))
}

fn json(producer: &ActiveProducer) -> Json {
    Json::Object(vec![
        ("partition", producer.partition.into()),
        ("producer_id", producer.producer_id.into()),
        ("producer_epoch", producer.epoch.into()),
        ("last_sequence", producer.last_sequence.map(i64::from).into()),
        ("last_write_ms", producer.last_write.map(|at| at.0).into()),
        ("open_from_offset", producer.open_from.map(|offset| offset.0).into()),
    ])
}
