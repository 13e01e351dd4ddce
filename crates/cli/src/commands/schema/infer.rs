//! `ottla schema infer`: a schema that fits the JSON records of a topic.

use super::Format;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use base::EndOffset;
use clap::Args;
use client::{Consumer, ConsumerSettings, Seek, TopicPartition};
use schema_registry::{avro, json};
use serde_json::Value;
use std::time::Duration;

/// Infer a schema from the JSON records of a topic.
#[derive(Debug, Args)]
pub(crate) struct Infer {
    /// The topic.
    topic: String,
    /// The format of the schema: avro or json.
    #[arg(long = "type", value_enum, default_value = "avro")]
    format: Format,
    /// The number of records to sample, newest first.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 1_000)]
    count: usize,
    #[command(flatten)]
    connect: Connect,
}

impl Infer {
    pub(super) fn run(self) -> Done {
        if self.format == Format::Protobuf {
            return Err(Failure::usage(
                "--type protobuf: fields of Protobuf have numbers, which records in JSON do not show",
            ));
        }
        let (values, others) = block_on(self.read())?;
        if others > 0 {
            note(&format!("{others} records are not JSON"));
        }
        if values.is_empty() {
            return Err(Failure::not_found(format!("{} has no records with JSON", self.topic)));
        }
        let schema = match self.format {
            Format::Avro => avro::infer(&values, &self.topic),
            Format::Json | Format::Protobuf => json::infer(&values, &self.topic),
        };
        say(&super::pretty(&schema))
    }

    /// The latest records of all partitions, and how many are no JSON.
    async fn read(&self) -> Done<(Vec<Value>, usize)> {
        let admin = self.connect.admin()?;
        let described = admin.describe_topics(&[&self.topic]).await?;
        let indexes: Vec<i32> =
            described.iter().flat_map(|topic| &topic.partitions).map(|p| p.index).collect();
        let share = i64::try_from(self.count / indexes.len().max(1)).unwrap_or(i64::MAX).max(1);
        let ends =
            crate::arguments::position::LogPosition::End.offsets(&admin, &self.topic, &indexes).await?;
        let ends: Vec<_> = ends.iter().filter(|(_, end)| **end > 0).collect();
        let partition = |index: i32| TopicPartition { topic: self.topic.as_str().into(), partition: index };
        let starts: Vec<_> = ends
            .iter()
            .map(|(index, end)| (partition(**index), Seek::Offset(EndOffset((**end - share).max(0)))))
            .collect();
        let cluster = self.connect.settings()?;
        let consumer = Consumer::new(ConsumerSettings {
            cluster: cluster.clone(),
            ..ConsumerSettings::new(cluster.bootstrap)
        });
        consumer.assign(&starts);
        let (mut values, mut others) = (Vec::new(), 0);
        let is_done = |consumer: &Consumer| {
            ends.iter()
                .all(|(index, end)| consumer.position(&partition(**index)).is_some_and(|at| at.0 >= **end))
        };
        while !is_done(&consumer) {
            let polled = tokio::time::timeout(Duration::from_secs(5), consumer.poll(1_000)).await;
            let Ok(polled) = polled else { break };
            for record in polled.records {
                match record.value.as_deref().map(serde_json::from_slice::<Value>) {
                    Some(Ok(value)) => values.push(value),
                    Some(Err(_)) => others += 1,
                    None => {}
                }
            }
        }
        Ok((values, others))
    }
}
