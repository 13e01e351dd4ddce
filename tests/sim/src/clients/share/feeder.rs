//! Sets up the share group and its topics, and then produces records with few keys.

use super::{DEAD_LETTERS, Frame, GROUP, TOPIC, frame};
use crate::clients::frames::body;
use crate::clients::route::Route;
use crate::history::queue::Queue;
use base::{Rng, Uuid};
use cluster::config::ResourceKind;
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use wire::metadata::MetadataRequest;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};
use wire::share_group_heartbeat::ShareGroupHeartbeatRequest;
use wire::{ErrorCode, Reader, Records};

const KEYS: u64 = 12;
/// It produces nothing while so many records are unfinished.
const BACKLOG_MAX: usize = 40;

/// In this order, so that a node that knows the topic knows the settings, too.
#[derive(Clone, Debug)]
enum Step {
    Configure,
    Create(&'static str),
    FindCoordinator,
    /// Until the group has a state in the partition.
    Heartbeat(i32),
    /// Records with these keys.
    Produce(Vec<u8>),
    Idle,
}

#[derive(Clone, Debug)]
pub(super) struct Feeder {
    replicas: i16,
    step: Step,
}

impl Feeder {
    pub(super) const fn new(replicas: i16) -> Self {
        Self { replicas, step: Step::Configure }
    }

    /// The next request of the setup, unless that is complete.
    pub(super) fn set_up(&mut self, queue: &Queue, correlation: i32, route: &Route) -> Option<Frame> {
        if matches!(self.step, Step::Heartbeat(_)) && route.is_lost() {
            self.step = Step::FindCoordinator;
        }
        Some(match self.step {
            Step::Configure => frame(correlation, &configure(queue)),
            Step::Create(name) => {
                let configs = vec![CreatableTopicConfig {
                    name: "errors.deadletterqueue.group.enable".into(),
                    value: Some("true".into()),
                    ..Default::default()
                }];
                let topic = CreatableTopic {
                    name: name.into(),
                    num_partitions: 1,
                    replication_factor: self.replicas,
                    configs,
                    ..Default::default()
                };
                frame(
                    correlation,
                    &CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() },
                )
            }
            Step::FindCoordinator => frame(
                correlation,
                &FindCoordinatorRequest { coordinator_keys: vec![GROUP.into()], ..Default::default() },
            ),
            Step::Heartbeat(member_epoch) => {
                let subscribed_topic_names = Some(vec![TOPIC.into()]);
                frame(
                    correlation,
                    &ShareGroupHeartbeatRequest {
                        group_id: GROUP.into(),
                        member_id: "feeder".into(),
                        member_epoch,
                        subscribed_topic_names,
                        ..Default::default()
                    },
                )
            }
            Step::Produce(_) | Step::Idle => return None,
        })
    }

    pub(super) fn produce(
        &mut self,
        rng: &mut Rng,
        queue: &Queue,
        correlation: i32,
        topic_id: Uuid,
    ) -> Frame {
        if queue.is_draining || queue.unfinished().count() >= BACKLOG_MAX {
            self.step = Step::Idle;
            return frame(correlation, &MetadataRequest { topics: Some(Vec::new()), ..Default::default() });
        }
        let keys: Vec<u8> = (0..rng.between(1, 6)).map(|_| rng.below(KEYS).to_le_bytes()[0]).collect();
        let mut batch = BatchBuilder::new(BatchMeta::default());
        for key in &keys {
            batch.push(&RecordFields {
                timestamp: queue.now.wall.0,
                key: Some(&[*key]),
                ..Default::default()
            });
        }
        self.step = Step::Produce(keys);
        let partition_data = vec![PartitionProduceData {
            records: Some(Records::Bytes(batch.finish().into())),
            ..Default::default()
        }];
        let topic_data = vec![TopicProduceData { topic_id, partition_data, ..Default::default() }];
        frame(correlation, &ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() })
    }

    pub(super) fn handle_response(
        &mut self,
        reader: &mut Reader,
        (correlation, version): (i32, i16),
        queue: &mut Queue,
        route: &mut Route,
    ) -> Result<(), String> {
        match &self.step {
            Step::Configure => {
                if body::<IncrementalAlterConfigsRequest>(reader, correlation, version)?.responses[0]
                    .error_code
                    == 0
                {
                    self.step =
                        Step::Create(if queue.names_dead_letter_topic { DEAD_LETTERS } else { TOPIC });
                }
            }
            Step::Create(name) => {
                let code = body::<CreateTopicsRequest>(reader, correlation, version)?.topics[0].error_code;
                if code == 0 || code == ErrorCode::TopicAlreadyExists as i16 {
                    self.step = if *name == TOPIC { Step::FindCoordinator } else { Step::Create(TOPIC) };
                }
            }
            Step::FindCoordinator => {
                let found = &body::<FindCoordinatorRequest>(reader, correlation, version)?.coordinators[0];
                if found.error_code == 0 {
                    self.step = Step::Heartbeat(0);
                    route.found(found.node_id, &found.host, found.port)?;
                }
            }
            Step::Heartbeat(_) => {
                let response = body::<ShareGroupHeartbeatRequest>(reader, correlation, version)?;
                self.step = if response.error_code != 0 {
                    Step::FindCoordinator
                } else if response.assignment.is_some_and(|it| !it.topic_partitions.is_empty()) {
                    route.lose();
                    Step::Idle
                } else {
                    Step::Heartbeat(response.member_epoch)
                };
            }
            Step::Produce(keys) => {
                let response = body::<ProduceRequest>(reader, correlation, version)?;
                let part = &response.responses[0].partition_responses[0];
                if part.error_code == 0 {
                    (part.base_offset..)
                        .zip(keys)
                        .try_for_each(|(offset, key)| queue.has_record(offset, *key))?;
                } else {
                    route.lose();
                }
            }
            Step::Idle => {}
        }
        Ok(())
    }
}

fn configure(queue: &Queue) -> IncrementalAlterConfigsRequest {
    let settings = [
        ("share.auto.offset.reset", "earliest".to_owned()),
        (
            "errors.deadletterqueue.topic.name",
            if queue.names_dead_letter_topic { DEAD_LETTERS } else { "" }.to_owned(),
        ),
        ("share.record.lock.duration.ms", queue.lock.as_millis().to_string()),
        ("share.delivery.count.limit", queue.limit.to_string()),
        ("ottla.share.retry.backoff.ms", queue.backoff.as_millis().to_string()),
        ("ottla.share.ordering", if queue.is_ordered { "key" } else { "none" }.to_owned()),
    ];
    let config = |(name, value): (&str, String)| AlterableConfig {
        name: name.into(),
        value: Some(value.into()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: ResourceKind::Group as i8,
        resource_name: GROUP.into(),
        configs: settings.map(config).into(),
        ..Default::default()
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
}
