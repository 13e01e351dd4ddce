//! A node, and what the tests do with it.

pub(crate) use crate::harness::eventually;
use crate::harness::{NodeProcess, OTTLA, dev, run};
use base::EndOffset;
use client::core::{Target, parse_addresses};
use client::{Admin, ClusterSettings, GroupOffset, OffsetSpec};
use std::process::Command;
use wire::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use wire::end_txn::EndTxnRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchHeader, BatchMeta, RecordFields};

/// The timestamp of all records: older than the default retention.
const LONG_AGO: i64 = 1_700_000_000_000;
const SETTINGS: [&str; 5] = [
    "log.retention.ms=-1",
    "log.retention.check.interval.ms=200",
    "log.cleaner.backoff.ms=200",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
];

/// A node that ends with the test.
pub(crate) struct Node {
    _process: NodeProcess,
    pub(crate) address: String,
    _data: tempfile::TempDir,
}

/// Whether the output has a text, with any spacing.
pub(crate) fn has(output: &str, text: &str) -> bool {
    output.split_whitespace().collect::<Vec<_>>().join(" ").contains(text)
}

impl Node {
    /// A node whose broker-level retention is unlimited.
    pub(crate) fn source(settings: &[&str]) -> Self {
        Self::start(&[&SETTINGS, settings].concat())
    }

    /// A node with the default retention and a link `east`.
    pub(crate) fn target(source: &str, options: &str) -> Self {
        let node = Self::start(&SETTINGS[1..]);
        node.ok(&format!("mirror link create east --from {source} {options}"));
        node
    }

    fn start(settings: &[&str]) -> Self {
        let (process, data, [address, _]) = dev::start(settings);
        Self { _process: process, address, _data: data }
    }

    /// Whether a command succeeds, and all that it prints.
    pub(crate) fn run(&self, command: &str, input: &str) -> (bool, String) {
        let timeout = if command.contains("--timeout") { "" } else { "--timeout 90" };
        let (code, out, err) = run(
            Command::new(OTTLA).args(format!("{command} -b {} {timeout}", self.address).split_whitespace()),
            input,
        );
        (code == 0, out + &err)
    }

    #[track_caller]
    pub(crate) fn ok(&self, command: &str) {
        self.says(command, true, &[]);
    }

    #[track_caller]
    pub(crate) fn says(&self, command: &str, succeeds: bool, texts: &[&str]) {
        let (has_succeeded, output) = self.run(command, "");
        assert!(
            has_succeeded == succeeds && texts.iter().all(|text| has(&output, text)),
            "{command}: {output}"
        );
    }

    /// Repeats a command until it prints a text.
    #[track_caller]
    pub(crate) fn shows(&self, command: &str, text: &str) {
        eventually(|| self.run(command, "").1, |output| has(output, text));
    }

    /// Writes a record for each key.
    #[track_caller]
    pub(crate) fn write(&self, topic: &str, keys: std::ops::Range<i64>) {
        let lines: Vec<String> = keys.map(|key| format!("{},{key},value\n", LONG_AGO + key)).collect();
        let (is_written, output) = self.run(&format!("produce {topic} -f %T,%k,%v"), &lines.concat());
        assert!(is_written, "{output}");
    }

    /// Waits until a topic has exactly these offsets.
    #[track_caller]
    pub(crate) fn holds(&self, topic: &str, offsets: std::ops::Range<i64>) {
        let wanted = offsets.map(|offset| format!("{offset},")).collect::<Vec<_>>().concat();
        eventually(
            || self.run(&format!("consume {topic} -e --read-uncommitted -f %o,"), ""),
            |(is_read, output)| *is_read && *output == wanted,
        );
    }

    fn admin<T>(&self, work: impl AsyncFnOnce(&Admin) -> T) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            work(&Admin::new(ClusterSettings::new(parse_addresses(&self.address).unwrap()))).await
        })
    }

    fn call<R: wire::Request + Send + Sync + 'static>(&self, version: i16, request: R) -> R::Response {
        self.admin(async |admin| admin.call(Target::Any, version..=version, request).await.unwrap())
    }

    pub(crate) fn trim(&self, topic: &str, offset: i64) {
        self.admin(async |admin| admin.delete_records(topic, 0, EndOffset(offset)).await.unwrap());
    }

    pub(crate) fn await_end(&self, topic: &str, offset: i64) {
        let end =
            || self.admin(async |admin| admin.list_offsets(topic, None, OffsetSpec::Latest).await.unwrap());
        eventually(|| end()[0].offset, |end| *end == Some(EndOffset(offset)));
    }

    /// The base offset of the batch that a fetch from `fetch_offset` begins with.
    pub(crate) fn first_batch(&self, topic: &str, fetch_offset: i64) -> i64 {
        let partitions = vec![FetchPartition { fetch_offset, partition_max_bytes: 1, ..Default::default() }];
        let topics = vec![FetchTopic { topic: topic.into(), partitions, ..Default::default() }];
        let mut response = self.call(12, FetchRequest { max_bytes: 1, topics, ..Default::default() });
        let Some(wire::Records::Bytes(records)) = response.responses[0].partitions[0].records.take() else {
            panic!("{response:?}");
        };
        BatchHeader::decode(&records).unwrap().base_offset
    }

    pub(crate) fn commit(&self, group: &str, topic: &str, offset: i64) {
        let offset = GroupOffset {
            topic: topic.into(),
            partition: 0,
            offset: EndOffset(offset),
            metadata: String::new(),
        };
        self.admin(async |admin| admin.set_group_offsets(group, &[offset]).await.unwrap());
    }

    /// The offset of a group, and its leader epoch as clients see it.
    pub(crate) fn committed(&self, group: &str) -> Option<(i64, i32)> {
        let request = wire::offset_fetch::OffsetFetchRequest {
            group_id: group.into(),
            topics: None,
            ..Default::default()
        };
        let part = self.call(7, request).topics.pop()?.partitions.pop()?;
        Some((part.committed_offset, part.committed_leader_epoch))
    }

    pub(crate) fn commit_transaction(&self, (producer_id, producer_epoch): (i64, i16)) {
        let transactional_id = "ledger".into();
        let request = EndTxnRequest {
            transactional_id,
            producer_id,
            producer_epoch,
            committed: true,
            ..Default::default()
        };
        assert_eq!(self.call(3, request).error_code, 0);
    }

    /// Leaves the transaction `ledger` open, with one record. Returns its producer.
    pub(crate) fn open_transaction(&self, topic: &str) -> (i64, i16) {
        self.call(3, FindCoordinatorRequest { key: "ledger".into(), key_type: 1, ..Default::default() });
        let transactional_id = Some("ledger".into());
        let begin =
            InitProducerIdRequest { transactional_id, transaction_timeout_ms: 900_000, ..Default::default() };
        let begun = eventually(|| self.call(4, begin.clone()), |begun| begun.error_code == 0);
        let (producer_id, producer_epoch) = (begun.producer_id, begun.producer_epoch);
        self.call(
            3,
            AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: "ledger".into(),
                v3_and_below_producer_id: producer_id,
                v3_and_below_producer_epoch: producer_epoch,
                v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                    name: topic.into(),
                    partitions: vec![0],
                    ..Default::default()
                }],
                ..Default::default()
            },
        );
        let mut batch = BatchBuilder::new(BatchMeta {
            transactional: true,
            producer_id,
            producer_epoch,
            base_sequence: 0,
            ..BatchMeta::default()
        });
        batch.push(&RecordFields {
            timestamp: LONG_AGO,
            key: Some(b"open"),
            value: Some(b"open"),
            ..RecordFields::default()
        });
        let partition_data = vec![PartitionProduceData {
            records: Some(wire::Records::Bytes(batch.finish().into())),
            ..Default::default()
        }];
        let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
        let request = ProduceRequest {
            transactional_id: begin.transactional_id,
            acks: -1,
            timeout_ms: 30_000,
            topic_data,
            ..Default::default()
        };
        assert_eq!(self.call(9, request).responses[0].partition_responses[0].error_code, 0);
        (producer_id, producer_epoch)
    }
}
