//! The Rust client against a real broker: a node of `ottla dev`, or the one in `CLIENT_TEST_BROKER`. The lane `differential`
//! runs these tests against Apache Kafka.

mod flaky;
mod groups;
mod transactions;

use crate::harness::{NodeProcess, dev};
use client::core::parse_addresses;
use client::{
    Admin, ClusterSettings, Consumer, ConsumerEvent, ConsumerSettings, Isolation, NewTopic, OffsetReset,
    Producer, ProducerRecord, ProducerSettings, Seek, TopicPartition,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// Short intervals, which the lane gives Kafka too.
const SETTINGS: &str = include_str!("broker.properties");

struct Broker {
    _own: Option<(NodeProcess, tempfile::TempDir)>,
    cluster: ClusterSettings,
}

/// Runs a test with a broker. Tests may share one, so each has its own topics, groups and transactional ids.
fn with_broker(test: impl AsyncFnOnce(&Broker)) {
    #[expect(clippy::disallowed_methods, reason = "the lane chooses the broker")]
    let (own, address) =
        std::env::var("CLIENT_TEST_BROKER").map(|address| (None, address)).unwrap_or_else(|_| {
            let (process, data, [kafka, _]) = dev::start(&SETTINGS.lines().collect::<Vec<_>>());
            (Some((process, data)), kafka)
        });
    let cluster = ClusterSettings::new(parse_addresses(&address).unwrap());
    let broker = Broker { _own: own, cluster: ClusterSettings { allow_auto_create: false, ..cluster } };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(Duration::from_secs(300), test(&broker)).await }).unwrap();
}

impl Broker {
    fn admin(&self) -> Admin {
        Admin::new(self.cluster.clone())
    }

    async fn create(&self, topic: &str, partitions: i32, configs: &[(&str, &str)]) {
        let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let topic = NewTopic { partitions: Some(partitions), configs, ..NewTopic::named(topic) };
        self.admin().create_topic(topic).await.unwrap();
    }

    fn producer(&self) -> ProducerSettings {
        ProducerSettings { cluster: self.cluster.clone(), ..ProducerSettings::new(Vec::new()) }
    }

    fn consumer(&self) -> ConsumerSettings {
        ConsumerSettings {
            cluster: self.cluster.clone(),
            isolation: Isolation::ReadCommitted,
            offset_reset: OffsetReset::Earliest,
            ..ConsumerSettings::new(Vec::new())
        }
    }

    /// Writes numbers without a transaction, each to the partition of its remainder.
    async fn produce(&self, topic: &str, partitions: i32, numbers: std::ops::Range<i32>) {
        let producer = Producer::new(self.producer());
        let mut deliveries = Vec::new();
        for number in numbers {
            deliveries.push(producer.send(record(topic, number % partitions, number)).await.unwrap());
        }
        for delivery in deliveries {
            delivery.await.unwrap();
        }
    }

    /// The committed numbers of a topic, sorted. It reads up to a new last record, so it waits for open transactions.
    async fn committed(&self, topic: &str, partitions: i32) -> Vec<i32> {
        let (producer, consumer) = (Producer::new(self.producer()), Consumer::new(self.consumer()));
        let mut ends = BTreeSet::new();
        for partition in 0..partitions {
            let last = producer.send(record(topic, partition, -1)).await.unwrap().await.unwrap();
            ends.insert((partition, last.offset.unwrap().0));
        }
        let all = (0..partitions)
            .map(|partition| (TopicPartition { topic: topic.into(), partition }, Seek::Beginning));
        consumer.assign(&all.collect::<Vec<_>>());
        let mut numbers = Vec::new();
        while !ends.is_empty() {
            let polled = consumer.poll(500).await;
            assert!(!polled.events.iter().any(is_final_error), "{:?}", polled.events);
            for record in polled.records {
                ends.remove(&(record.partition, record.offset.0));
                numbers.extend(Some(number(&record)).filter(|number| *number >= 0));
            }
        }
        numbers.sort_unstable();
        numbers
    }

    /// The committed offsets of a group, by partition.
    async fn offsets(&self, group: &str) -> Vec<i64> {
        let mut offsets = self.admin().stable_group_offsets(group).await;
        while offsets.as_ref().is_err_and(|error| error.code().is_retriable()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
            offsets = self.admin().stable_group_offsets(group).await;
        }
        let mut offsets = offsets.unwrap();
        offsets.sort_by_key(|one| one.partition);
        offsets.iter().map(|one| one.offset.0).collect()
    }
}

fn record(topic: &str, partition: i32, number: i32) -> ProducerRecord {
    let value = Some(number.to_string().into());
    ProducerRecord { topic: topic.into(), partition: Some(partition), value, ..Default::default() }
}

fn number(record: &client::ConsumerRecord) -> i32 {
    std::str::from_utf8(record.value.as_ref().unwrap()).unwrap().parse().unwrap()
}

fn is_final_error(event: &ConsumerEvent) -> bool {
    matches!(event, ConsumerEvent::Refused(_))
        || matches!(event, ConsumerEvent::Partition { error, .. } if !error.is_retriable())
}
