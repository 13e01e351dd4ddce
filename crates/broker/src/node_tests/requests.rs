//! The requests that probes of several components send. Those that can fail return their error code.

use super::site::{Site, pairs};
use cluster::config::ResourceKind;
use wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use wire::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use wire::delete_topics::DeleteTopicsRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use wire::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchHeader, BatchMeta, RecordFields, parse_batches};
use wire::{Records, Request};

pub(super) fn batch(meta: BatchMeta, timestamp: i64, key: &[u8], value: Option<&[u8]>) -> BatchBuilder {
    let mut builder = BatchBuilder::new(meta);
    builder.push(&RecordFields { timestamp, key: Some(key), value, ..Default::default() });
    builder
}

pub(super) fn produce_request(batch: Vec<u8>) -> ProduceRequest {
    let partition_data =
        vec![PartitionProduceData { records: Some(Records::Bytes(batch.into())), ..Default::default() }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() }
}

/// For a topic with one partition on `replicas`; without any, the controller chooses.
pub(super) fn create_request(name: &str, replicas: &[i32], settings: &str) -> CreateTopicsRequest {
    let config = |(key, value): (&str, &str)| CreatableTopicConfig {
        name: key.into(),
        value: Some(value.into()),
        ..Default::default()
    };
    let assignment = CreatableReplicaAssignment { broker_ids: replicas.to_vec(), ..Default::default() };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: if replicas.is_empty() { Vec::new() } else { vec![assignment] },
        configs: pairs(settings).into_iter().map(config).collect(),
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() }
}

impl Site {
    pub(super) fn ask<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let via = self.via;
        self.call(via, version, request)
    }

    pub(super) fn create(&mut self, name: &str, replicas: &[i32], settings: &str) -> i16 {
        let code = self.ask(7, &create_request(name, replicas, settings)).topics[0].error_code;
        self.run(50);
        code
    }

    pub(super) fn delete(&mut self, name: &str) -> i16 {
        self.ask(
            5,
            &DeleteTopicsRequest { topic_names: vec![name.into()], timeout_ms: 5_000, ..Default::default() },
        )
        .responses[0]
            .error_code
    }

    /// Asks for a topic as a producer does, which creates it.
    pub(super) fn look_up(&mut self, name: &str) -> MetadataResponse {
        let topics = Some(vec![MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]);
        let response =
            self.ask(9, &MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() });
        self.run(50);
        response
    }

    /// Has the topics of both coordinators created.
    pub(super) fn with_coordinators(mut self) -> Self {
        for key_type in [0, 1] {
            self.ask(2, &FindCoordinatorRequest { key: "g".into(), key_type, ..Default::default() });
        }
        self.run(200);
        self
    }

    pub(super) fn try_set(&mut self, kind: ResourceKind, name: &str, setting: &str) -> (i16, String) {
        let (key, value) = setting.split_once('=').unwrap();
        let configs =
            vec![AlterableConfig { name: key.into(), value: Some(value.into()), ..Default::default() }];
        let resources = vec![AlterConfigsResource {
            resource_type: kind as i8,
            resource_name: name.into(),
            configs,
            ..Default::default()
        }];
        let response = self
            .ask(1, &IncrementalAlterConfigsRequest { resources, ..Default::default() })
            .responses
            .remove(0);
        self.run(50);
        (response.error_code, response.error_message.unwrap_or_default().to_string())
    }

    pub(super) fn set(&mut self, kind: ResourceKind, name: &str, setting: &str) {
        assert_eq!(self.try_set(kind, name, setting), (0, String::new()));
    }

    pub(super) fn reassign(&mut self, replicas: &[i32]) {
        let partitions =
            vec![ReassignablePartition { replicas: Some(replicas.to_vec()), ..Default::default() }];
        let topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
        let response = self.ask(0, &AlterPartitionReassignmentsRequest { topics, ..Default::default() });
        assert_eq!(response.responses[0].partitions[0].error_code, 0);
    }

    pub(super) fn produce(&mut self, batch: Vec<u8>) -> i16 {
        self.ask(9, &produce_request(batch)).responses[0].partition_responses[0].error_code
    }

    /// Writes a record whose timestamp is `age` milliseconds in the past.
    pub(super) fn write_aged(&mut self, age: i64, key: &[u8], value: Option<&[u8]>) -> i16 {
        self.produce(batch(BatchMeta::default(), self.now() - age, key, value).finish())
    }

    /// Writes `count` batches with the same key and a value of `bytes`.
    pub(super) fn fill(&mut self, count: usize, bytes: usize) -> &mut Self {
        (0..count).for_each(|_| assert_eq!(self.write_aged(0, b"key", Some(&vec![7; bytes])), 0));
        self
    }

    pub(super) fn fetch(&mut self, fetch_offset: i64) -> FetchResponse {
        self.fetch_with(11, fetch_offset)
    }

    pub(super) fn fetch_with(&mut self, version: i16, fetch_offset: i64) -> FetchResponse {
        let partitions =
            vec![FetchPartition { fetch_offset, partition_max_bytes: 10 << 20, ..Default::default() }];
        let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
        self.ask(version, &FetchRequest { session_epoch: 0, topics, ..Default::default() })
    }

    /// The batches of one fetch.
    pub(super) fn batches(&mut self, offset: i64) -> Vec<BatchHeader> {
        let partition = self.fetch(offset).responses.remove(0).partitions.remove(0);
        assert_eq!(partition.error_code, 0);
        let Some(Records::Bytes(bytes)) = &partition.records else { return Vec::new() };
        parse_batches(bytes).map_while(Result::ok).map(|batch| *batch.header()).collect()
    }

    /// How many records a consumer of `t` gets.
    pub(super) fn count(&mut self) -> i32 {
        let (mut offset, mut count) = (self.replica(self.via).start.0, 0);
        loop {
            let batches = self.batches(offset);
            let Some(last) = batches.last() else { return count };
            offset = last.end_offset().0;
            count += batches.iter().map(|batch| batch.record_count).sum::<i32>();
        }
    }
}
