//! The gateway of the cluster in memory, with the responses that follow from its metadata.

use super::{Fake, encoded};
use crate::node::Cluster as _;
use admin::GatewayFailure;
use base::{BrokerId, Instant, Span};
use broker::{Caller, GatewayError};
use bytes::Bytes;
use client::Transport;
use client::core::Target;
use std::any::Any;
use std::ops::RangeInclusive;
use std::sync::Arc;
use wire::incremental_alter_configs::{
    AlterConfigsResourceResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use wire::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, OngoingPartitionReassignment,
    OngoingTopicReassignment,
};
use wire::metadata::{MetadataRequest, MetadataResponse, MetadataResponsePartition, MetadataResponseTopic};
use wire::offset_fetch::{OffsetFetchResponse, OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use wire::{ApiKey, Message, Reader, Request, Writer};

pub(crate) struct FakeGateway {
    pub(super) fake: Fake,
    pub(super) caller: Arc<Caller>,
}

impl Transport for FakeGateway {
    type Error = GatewayFailure;

    async fn send<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        versions: RangeInclusive<i16>,
        request: R,
        _timeout: Span,
    ) -> Result<R::Response, GatewayFailure> {
        let (fake, to) = (&self.fake, BrokerId(if let Target::Broker(id) = target { id } else { 1 }));
        fake.state.lock().unwrap().callers.push((self.caller.principal.name.to_string(), R::KEY));
        let failure = |error| GatewayFailure { error, api: R::KEY, versions: versions.clone() };
        if to == BrokerId(2) && fake.state.lock().unwrap().is_silent {
            return Err(failure(GatewayError::Unavailable(to)));
        }
        // The responses have types that this function does not know, so they come encoded.
        let (response, version) = if R::KEY == ApiKey::OffsetFetch && *versions.end() <= 7 {
            (Some(fake.offsets_of_one_group()), 7)
        } else {
            let response = fake
                .prepared(&request)
                .or_else(|| fake.describe(&request))
                .or_else(|| fake.respond(to, &request));
            (response, *R::VERSIONS.end())
        };
        let response = response.ok_or_else(|| failure(GatewayError::Unavailable(to)))?;
        Message::decode(&mut Reader::new(response), version).map_err(|_| failure(GatewayError::Malformed(to)))
    }

    fn now(&self) -> Instant {
        self.fake.now().mono
    }

    fn sleep(&self, span: Span) -> impl Future<Output = ()> + Send {
        self.fake.sleep(span)
    }

    fn brokers(&self) -> Option<Vec<i32>> {
        Some(self.fake.image().brokers().filter(|broker| !broker.fenced).map(|broker| broker.id.0).collect())
    }

    fn group_coordinator(&self, _group: &str) -> Option<i32> {
        Some(1)
    }
}

impl Fake {
    /// Every change of one resource's configs succeeds from now on.
    pub(crate) fn accept_configs(&self) {
        let responses = vec![AlterConfigsResourceResponse::default()];
        self.prepare::<IncrementalAlterConfigsRequest>(&IncrementalAlterConfigsResponse {
            responses,
            ..Default::default()
        });
    }

    pub(crate) fn silence_broker_2(&self) {
        self.state.lock().unwrap().is_silent = true;
    }

    /// The APIs of the requests that had the permissions of another principal.
    pub(crate) fn sent_by_others_than(&self, user: &str) -> Vec<ApiKey> {
        let state = self.state.lock().unwrap();
        let mut apis: Vec<ApiKey> =
            state.callers.iter().filter(|(name, _)| name != user).map(|(_, api)| *api).collect();
        apis.dedup();
        apis
    }

    /// OffsetFetch in version 7.
    fn offsets_of_one_group(&self) -> Bytes {
        let partition = |partition_index| OffsetFetchResponsePartition {
            partition_index,
            committed_offset: self.state.lock().unwrap().committed,
            metadata: Some(format!("checkpoint {partition_index}").into()),
            ..Default::default()
        };
        let partitions = vec![partition(0), partition(1)];
        let topics =
            vec![OffsetFetchResponseTopic { name: "orders".into(), partitions, ..Default::default() }];
        let response = OffsetFetchResponse { topics, ..Default::default() };
        let mut writer = Writer::default();
        response.encode(&mut writer, 7);
        writer.finish().unwrap().bytes
    }

    /// Metadata and reassignments of `orders`.
    fn describe(&self, request: &dyn Any) -> Option<Bytes> {
        let image = self.image();
        let states = (0..).zip(&image.topic("orders")?.partitions);
        let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0).collect();
        if request.is::<MetadataRequest>() {
            let partitions = states.map(|(partition_index, state)| MetadataResponsePartition {
                partition_index,
                leader_id: state.leader.map_or(-1, |id| id.0),
                ..Default::default()
            });
            let topic = MetadataResponseTopic {
                name: Some("orders".into()),
                partitions: partitions.collect(),
                ..Default::default()
            };
            return encoded::<MetadataRequest>(&MetadataResponse {
                topics: vec![topic],
                ..Default::default()
            });
        }
        request.downcast_ref::<ListPartitionReassignmentsRequest>()?;
        let partitions = states.filter(|(_, state)| state.is_moving()).map(|(partition_index, state)| {
            OngoingPartitionReassignment {
                partition_index,
                adding_replicas: ids(&state.adding),
                removing_replicas: ids(&state.removing),
                ..Default::default()
            }
        });
        let topic = OngoingTopicReassignment {
            name: "orders".into(),
            partitions: partitions.collect(),
            ..Default::default()
        };
        let response = ListPartitionReassignmentsResponse { topics: vec![topic], ..Default::default() };
        encoded::<ListPartitionReassignmentsRequest>(&response)
    }
}
