//! A gateway whose Produce requests can be refused before they reach the node.

use crate::network::lock;
use admin::Gateway;
use base::{Instant, Span};
use client::core::Target;
use client::{ErrorCode, Transport};
use std::any::Any;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use wire::Request;
use wire::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceData,
    TopicProduceResponse,
};

/// The errors of the next Produce requests, last first.
pub(crate) type Refusals = Arc<Mutex<Vec<ErrorCode>>>;

#[derive(Clone)]
pub(crate) struct Refusing {
    pub(crate) gateway: Gateway,
    pub(crate) refusals: Refusals,
}

impl Refusing {
    fn refusal<R: Request + 'static>(&self, request: &R) -> Option<R::Response> {
        let request = (request as &dyn Any).downcast_ref::<ProduceRequest>()?;
        let error_code = lock(&self.refusals).pop()?.code();
        let partition = |data: &PartitionProduceData| PartitionProduceResponse {
            index: data.index,
            error_code,
            ..Default::default()
        };
        let topic = |data: &TopicProduceData| TopicProduceResponse {
            topic_id: data.topic_id,
            partition_responses: data.partition_data.iter().map(partition).collect(),
            ..Default::default()
        };
        let responses = request.topic_data.iter().map(topic).collect();
        let response: Box<dyn Any> = Box::new(ProduceResponse { responses, ..Default::default() });
        Some(*response.downcast().unwrap())
    }
}

impl Transport for Refusing {
    type Error = <Gateway as Transport>::Error;

    async fn send<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        versions: RangeInclusive<i16>,
        request: R,
        timeout: Span,
    ) -> Result<R::Response, Self::Error> {
        if let Some(response) = self.refusal(&request) {
            return Ok(response);
        }
        self.gateway.send(target, versions, request, timeout).await
    }

    fn now(&self) -> Instant {
        self.gateway.now()
    }

    async fn sleep(&self, span: Span) {
        self.gateway.sleep(span).await;
    }

    fn brokers(&self) -> Option<Vec<i32>> {
        self.gateway.brokers()
    }

    fn group_coordinator(&self, group: &str) -> Option<i32> {
        self.gateway.group_coordinator(group)
    }

    fn transaction_coordinator(&self, id: &str) -> Option<i32> {
        self.gateway.transaction_coordinator(id)
    }
}
