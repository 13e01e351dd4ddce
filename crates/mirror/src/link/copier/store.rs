//! Stores fetched records in the partitions here.

use super::{Copier, Fetched, LONG_PAUSE, PARTITION_BYTES_MAX, PAUSE, rest};
use crate::node::{Node, TIMEOUT};
use base::{PartitionIndex, Span};
use client::Transport as _;
use client::core::Target;
use client::{ErrorCode, TopicPartition};
use std::collections::BTreeMap;
use wire::Records;
use wire::produce::{PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData};

/// The pause before records are sent again to a reactor that lacks the node's latest view.
const VIEW_PAUSE: Span = Span::from_millis(10);

impl<N: Node> Copier<N> {
    /// Stores records, and waits until they are committed.
    ///
    /// The copier may see a new leadership before the reactor that takes its request. Records that are refused for this
    /// reason are sent again, because fetching them twice would count twice against the throttle and the source's quota.
    pub(super) async fn store(&mut self, mut fetched: Vec<Fetched>) -> Result<(), String> {
        let deadline = self.link.node.now() + TIMEOUT;
        loop {
            let mut early = Vec::new();
            for (fetched, result) in self.produce(fetched).await? {
                if self.is_early(&fetched.part, &result) && self.link.node.now() < deadline {
                    early.push(fetched);
                } else {
                    self.stored(&fetched, &result);
                }
            }
            if early.is_empty() {
                return Ok(());
            }
            fetched = early;
            rest(VIEW_PAUSE).await;
        }
    }

    /// Sends records in one request, and returns them with their results.
    async fn produce(
        &self,
        fetched: Vec<Fetched>,
    ) -> Result<Vec<(Fetched, PartitionProduceResponse)>, String> {
        let mut topics: Vec<TopicProduceData> = Vec::new();
        let mut sent = BTreeMap::new();
        for fetched in fetched {
            let Some(known) = self.parts.get(&fetched.part) else { continue };
            let (topic_id, index) = (known.topic.id.0, fetched.part.partition);
            let data = PartitionProduceData {
                index,
                records: Some(Records::Bytes(fetched.records.clone())),
                ..PartitionProduceData::default()
            };
            match topics.iter_mut().find(|topic| topic.topic_id == topic_id) {
                Some(topic) => topic.partition_data.push(data),
                None => topics.push(TopicProduceData {
                    topic_id,
                    partition_data: vec![data],
                    ..TopicProduceData::default()
                }),
            }
            sent.insert((topic_id, index), fetched);
        }
        let timeout_ms = i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX);
        let request =
            ProduceRequest { acks: -1, timeout_ms, topic_data: topics, ..ProduceRequest::default() };
        let response = self.link.node.gateway().call(Target::Any, request, TIMEOUT + TIMEOUT).await;
        let mut results = Vec::new();
        for topic in response.map_err(|error| error.to_string())?.responses {
            for result in topic.partition_responses {
                results.extend(sent.remove(&(topic.topic_id, result.index)).map(|fetched| (fetched, result)));
            }
        }
        Ok(results)
    }

    /// Whether a result denies a leadership that the node's latest view has.
    fn is_early(&self, part: &TopicPartition, result: &PartitionProduceResponse) -> bool {
        let code = ErrorCode::from_code(result.error_code);
        matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicOrPartition)
            && self.parts.get(part).is_some_and(|known| {
                self.link.node.view().led_replica(known.topic.id, PartitionIndex(part.partition)).is_some()
            })
    }

    fn stored(&mut self, Fetched { part, source_end, records }: &Fetched, result: &PartitionProduceResponse) {
        let Some(known) = self.parts.get_mut(part) else { return };
        let code = ErrorCode::from_code(result.error_code);
        if code.is_none() {
            known.next = Some(result.base_offset);
            (known.bytes_max, known.is_matched) = (PARTITION_BYTES_MAX, true);
            return self.note(part, result.base_offset, *source_end, records.len() as u64);
        }
        // The log has to be asked where it ends.
        known.next = None;
        let pause = if code.is_retriable() { PAUSE } else { LONG_PAUSE };
        let reason = result.error_message.as_ref().map_or_else(|| code.to_string(), ToString::to_string);
        self.note_source_end(part, *source_end);
        self.fail(part, reason, pause);
    }
}
