//! `ottla txn producers`

use crate::connect::{Connect, Done, Failure};
use crate::output::{Json, Output, show, table};
use clap::Args;
use client::ErrorCode;
use client::core::Target;
use std::collections::BTreeMap;
use wire::describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest};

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
        let mut leaders: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
        // The addresses of the leaders have to be known.
        admin.connect().await?;
        let described = admin.describe_topics(&[&self.topic]).await?;
        for partition in described.iter().flat_map(|topic| &topic.partitions) {
            let Some(leader) = partition.leader else { continue };
            leaders.entry(leader).or_default().push(partition.index);
        }
        let mut found: Vec<(i32, ProducerState)> = Vec::new();
        for (leader, partition_indexes) in leaders {
            let name = self.topic.as_str().into();
            let topics = vec![TopicRequest { name, partition_indexes, ..TopicRequest::default() }];
            let request = DescribeProducersRequest { topics, ..DescribeProducersRequest::default() };
            let response = admin.call(Target::Broker(leader), 0..=0, request).await?;
            for part in response.topics.into_iter().flat_map(|topic| topic.partitions) {
                let (index, code) = (part.partition_index, ErrorCode::from_code(part.error_code));
                if !code.is_none() {
                    return Err(Failure::failed(format!("{}-{index}: {}", self.topic, code.message())));
                }
                found.extend(part.active_producers.into_iter().map(|producer| (index, producer)));
            }
        }
        found.sort_by_key(|(partition, producer)| (*partition, producer.producer_id));
        show(self.output, || text(&found), || found.iter().map(json).collect())
    }
}

fn text(found: &[(i32, ProducerState)]) -> String {
    let number = |number: i64| if number < 0 { "-".to_owned() } else { number.to_string() };
    let row = |(partition, producer): &(i32, ProducerState)| {
        vec![
            partition.to_string(),
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            number(producer.last_sequence.into()),
            number(producer.last_timestamp),
            number(producer.current_txn_start_offset),
        ]
    };
    let columns = ["partition", "producer", "epoch", "last sequence", "last write (ms)", "open from offset"];
    table(&columns, found.iter().map(row))
}

fn json((partition, producer): &(i32, ProducerState)) -> Json {
    let number = |number: i64| Some(number).filter(|number| *number >= 0);
    Json::Object(vec![
        ("partition", (*partition).into()),
        ("producer_id", producer.producer_id.into()),
        ("producer_epoch", producer.producer_epoch.into()),
        ("last_sequence", number(producer.last_sequence.into()).into()),
        ("last_write_ms", number(producer.last_timestamp).into()),
        ("open_from_offset", number(producer.current_txn_start_offset).into()),
    ])
}
