//! The requests of a disaster's client. Each returns `None` if it has failed as requests may. Leaders and coordinators are looked up
//! in the views of the nodes.

use super::ledger::{Values, values_of};
use super::{Disaster, Span, text};
use crate::clients::frames::{body, encode};
use crate::history::Partition;
use crate::world::network::{Direction, Piece};
use base::BrokerId;
use broker::{Booted, View};
use std::fmt::Debug;
use std::sync::Arc;
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::end_txn::EndTxnRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields, parse_batches};
use wire::{Records, Request};

const TIMEOUT_MS: i32 = 1_000;

/// The key types of FindCoordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

type Attempt<T> = Result<Option<T>, String>;

impl Disaster {
    /// The view of the node with the latest metadata.
    pub(super) fn latest_view(&self) -> Option<Arc<View>> {
        let current = self.world.nodes.iter().filter(|node| !node.is_outdated);
        current.filter_map(|node| node.booted()).map(Booted::view).max_by_key(|view| view.image.index)
    }

    pub(super) fn create_topic(&mut self) -> Attempt<()> {
        let partitions = 1 + i32::from(self.rng.chance(1, 2));
        let replicas = if self.rng.chance(1, 4) { 1 } else { self.world.layout.replicas(3) };
        let min_isr = if self.rng.chance(1, 2) { "1" } else { "2" };
        let mut configs = vec![("retention.ms", "-1"), ("min.insync.replicas", min_isr)];
        configs.extend(self.world.options.has_tier.then_some((cluster::config::TIERING_KEY, "true")));
        self.create((partitions, replicas), &configs)
    }

    pub(super) fn create(
        &mut self,
        (partitions, replicas): (i32, i16),
        configs: &[(&str, &str)],
    ) -> Attempt<()> {
        let name = format!("t{}", self.ledger.next());
        let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
            name: (*name).into(),
            value: Some((*value).into()),
            ..Default::default()
        };
        let topic = CreatableTopic {
            name: name.as_str().into(),
            num_partitions: partitions,
            replication_factor: replicas,
            configs: configs.iter().map(config).collect(),
            ..Default::default()
        };
        let request =
            CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };
        let broker = self.some_broker();
        let created = self.ask(broker, 5, &request)?.filter(|response| response.topics[0].error_code == 0);
        Ok(created.map(|_| {
            self.ledger.records.extend((0..partitions).map(|index| ((name.clone(), index), Values::new())))
        }))
    }

    /// Writes one record with a new idempotent producer, and returns its offset.
    pub(super) fn write(&mut self, partition: &Partition) -> Attempt<i64> {
        let broker = self.some_broker();
        let Some(producer) = self.init_producer(broker, None)? else { return Ok(None) };
        self.produce(partition, producer, None)
    }

    /// Commits a transaction of one record, under a new transactional id.
    pub(super) fn transact(&mut self, partition: &Partition) -> Attempt<()> {
        let id = format!("transactor-{}", self.ledger.next());
        let coordinator = self.coordinator(&id, TRANSACTION)?;
        let Some(producer) = self.init_producer(coordinator, Some(&id))? else { return Ok(None) };
        if self.produce(partition, producer, Some(&id))?.is_none() {
            return Ok(None);
        }
        let request = EndTxnRequest {
            transactional_id: id.as_str().into(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            committed: true,
            ..Default::default()
        };
        Ok(self.ask(coordinator, 5, &request)?.filter(|response| response.error_code == 0).map(drop))
    }

    /// Commits an offset for a new group.
    pub(super) fn commit_offset(&mut self, (topic, index): &Partition) -> Attempt<()> {
        let group = format!("group-{}", self.ledger.next());
        let coordinator = self.coordinator(&group, GROUP)?;
        let part = OffsetCommitRequestPartition { partition_index: *index, ..Default::default() };
        let topic = OffsetCommitRequestTopic {
            name: topic.as_str().into(),
            partitions: vec![part],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: group.as_str().into(),
            topics: vec![topic],
            ..Default::default()
        };
        let response = self.ask(coordinator, 8, &request)?;
        Ok(response.filter(|response| response.topics[0].partitions[0].error_code == 0).map(drop))
    }

    /// All records up to the offset `last`.
    pub(super) fn read(&mut self, partition: &Partition, last: i64) -> Attempt<Values> {
        let (mut found, mut next) = (Values::new(), 0);
        while next <= last {
            let part = FetchPartition {
                partition: partition.1,
                current_leader_epoch: -1,
                fetch_offset: next,
                last_fetched_epoch: -1,
                partition_max_bytes: 1 << 20,
                ..Default::default()
            };
            let topic = FetchTopic {
                topic: partition.0.as_str().into(),
                partitions: vec![part],
                ..Default::default()
            };
            let request = FetchRequest {
                replica_id: -1,
                max_bytes: 1 << 20,
                session_epoch: -1,
                max_wait_ms: if self.world.options.has_tier { 500 } else { 0 },
                min_bytes: self.world.options.has_tier.into(),
                topics: vec![topic],
                ..Default::default()
            };
            let leader = self.state_of(partition).and_then(|state| state.leader);
            let Some(response) = self.ask(leader, 10, &request)? else { return Ok(None) };
            let (part, from) = (&response.responses[0].partitions[0], next);
            let Some(Records::Bytes(records)) = &part.records else { return Ok(None) };
            for batch in parse_batches(records).map_while(Result::ok) {
                batch.check_crc().map_err(text)?;
                found.extend(values_of(&batch));
                next = batch.header().end_offset().0;
            }
            // A repair moves the start of a log whose first segment is lost.
            next = next.max(part.log_start_offset);
            if next == from {
                return Ok(None);
            }
        }
        Ok(Some(found))
    }

    fn init_producer(&mut self, broker: Option<BrokerId>, id: Option<&str>) -> Attempt<(i64, i16)> {
        let request = InitProducerIdRequest {
            transactional_id: id.map(Into::into),
            transaction_timeout_ms: 5_000,
            ..Default::default()
        };
        let Some(response) = self.ask(broker, 2, &request)?.filter(|response| response.error_code == 0)
        else {
            return Ok(None);
        };
        if !self.ledger.producers.insert(response.producer_id) {
            return Err(format!("the producer id {} is handed out again", response.producer_id));
        }
        Ok(Some((response.producer_id, response.producer_epoch)))
    }

    fn produce(&mut self, partition: &Partition, producer: (i64, i16), id: Option<&str>) -> Attempt<i64> {
        let (value, (producer_id, producer_epoch)) = (self.ledger.next(), producer);
        let meta = BatchMeta {
            transactional: id.is_some(),
            producer_id,
            producer_epoch,
            base_sequence: 0,
            ..BatchMeta::default()
        };
        let (mut batch, key) = (BatchBuilder::new(meta), value.to_be_bytes());
        batch.push(&RecordFields {
            timestamp: self.world.wall().wall.0,
            key: Some(&key),
            ..RecordFields::default()
        });
        let data = PartitionProduceData {
            index: partition.1,
            records: Some(Records::Bytes(batch.finish().into())),
            ..Default::default()
        };
        let topic = TopicProduceData {
            name: partition.0.as_str().into(),
            partition_data: vec![data],
            ..Default::default()
        };
        let request = ProduceRequest {
            transactional_id: id.map(Into::into),
            acks: -1,
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![topic],
            ..Default::default()
        };
        let leader = self.state_of(partition).and_then(|state| state.leader);
        let Some(response) = self.ask(leader, 12, &request)? else { return Ok(None) };
        let part = &response.responses[0].partition_responses[0];
        if part.error_code != 0 {
            return Ok(None);
        }
        match self.ledger.records.entry(partition.clone()).or_default().insert(part.base_offset, value) {
            Some(earlier) => Err(format!(
                "{partition:?}: offset {} had value {earlier} and now has {value}",
                part.base_offset
            )),
            None => Ok(Some(part.base_offset)),
        }
    }

    fn coordinator(&mut self, key: &str, key_type: i8) -> Attempt<BrokerId> {
        let (broker, request) =
            (self.some_broker(), FindCoordinatorRequest { key: key.into(), key_type, ..Default::default() });
        Ok(self
            .ask(broker, 3, &request)?
            .filter(|response| response.error_code == 0)
            .map(|response| BrokerId(response.node_id)))
    }

    pub(super) fn some_broker(&mut self) -> Option<BrokerId> {
        let view = self.latest_view()?;
        let serving: Vec<_> =
            view.image.brokers().filter(|broker| !broker.fenced && Some(broker.id) != self.avoided).collect();
        serving.get(self.rng.index(serving.len().max(1))).map(|broker| broker.id)
    }

    /// Sends a request over a new connection, and waits for the response.
    pub(super) fn ask<R: Request<Response: Debug>>(
        &mut self,
        broker: Option<BrokerId>,
        version: i16,
        request: &R,
    ) -> Attempt<R::Response> {
        let world = &mut self.world;
        let node = broker.and_then(|broker| usize::try_from(broker.0 - 1).ok());
        let Some(node) = node.filter(|node| world.nodes[*node].is_serving() && !world.is_unreachable(*node))
        else {
            return Ok(None);
        };
        let conn = world.open_for_visitor(node);
        world.visitors.open.insert(conn);
        world.send(conn, Direction::In, Piece::Frame(encode(1, version, request)));
        let until = world.now + Span::from_millis(1_200);
        while world.visitors.arrived.is_empty() && world.queue.next_at().is_some_and(|next| next <= until) {
            world.step()?;
        }
        if world.visitors.open.remove(&conn) {
            world.hang_up_client(conn);
        }
        let frame = std::mem::take(&mut world.visitors.arrived).into_iter().find_map(|(_, frame)| frame);
        let response = frame.map(|frame| body::<R>(&mut wire::Reader::new(frame), 1, version)).transpose()?;
        world.trace.event(world.now.as_nanos(), "reply", || {
            format!("n{}: {response:?}", node + 1).chars().take(400).collect()
        });
        Ok(response)
    }
}
