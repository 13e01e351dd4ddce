//! Calls as requests to other nodes.

use super::sessions::Part;
use crate::owner::effects::Effects;
use crate::peer::Links;
use base::BrokerId;
use bytes::Bytes;
use coordinator::share::{Deliveries, ShareKey, ShareState, StateOperation};
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic};
use wire::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use wire::{
    DecodeError, ErrorCode, Message as _, Reader, Records, delete_share_group_state as delete,
    initialize_share_group_state as initialize, read_share_group_state as read,
    read_share_group_state_summary as summary, write_share_group_state as write,
};

/// What is asked of the leader of a partition.
#[derive(Debug)]
pub(super) enum Call {
    /// An operation of the share coordinator.
    State(ShareKey, StateOperation),
    /// The high watermark.
    EndOffset(Part),
    /// To append and commit a batch.
    Append(Part, Bytes),
}

/// The result of a call of each kind.
#[derive(Debug)]
pub(super) enum Answer {
    State(ShareState),
    Offset(i64),
    Appended,
}

/// A request to the share coordinator for one partition, with further fields of that partition.
macro_rules! state_request {
    ($key:expr, $api:ident::{$request:ident, $topic:ident} { $($field:ident: $value:expr),* }) => {{
        let partitions = vec![$api::PartitionData { partition: $key.partition.0, $($field: $value,)* ..Default::default() }];
        let topics = vec![$api::$topic { topic_id: $key.topic.0, partitions, ..Default::default() }];
        $api::$request { group_id: $key.group.as_str().into(), topics, ..Default::default() }
    }};
}

/// The error code of the only partition in a response, and what follows from that partition.
macro_rules! only_partition {
    ($response:expr, $topics:ident.$partitions:ident, $answer:expr) => {
        $response
            .$topics
            .first()
            .and_then(|topic| topic.$partitions.first())
            .map(|it| (it.error_code, $answer(it)))
    };
}

impl Call {
    /// The error while the leader cannot be reached.
    pub(super) const fn unavailable(&self) -> ErrorCode {
        match self {
            Self::State(..) => ErrorCode::CoordinatorNotAvailable,
            Self::EndOffset(_) | Self::Append(..) => ErrorCode::LeaderNotAvailable,
        }
    }

    /// Sends it to the leader of a partition of `topic`, and returns its correlation id. `None` if the link is not up.
    pub(super) fn send(
        &self,
        topic: &str,
        to: BrokerId,
        links: &mut Links<BrokerId>,
        fx: &mut Effects,
    ) -> Option<i32> {
        match self {
            Self::State(key, operation) => send_state(key, operation, to, links, fx),
            Self::EndOffset((_, index)) => {
                let partitions = vec![ListOffsetsPartition {
                    partition_index: index.0,
                    timestamp: -1,
                    ..Default::default()
                }];
                let topics = vec![ListOffsetsTopic { name: topic.into(), partitions, ..Default::default() }];
                links.send_request(
                    to,
                    &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() },
                    fx,
                )
            }
            Self::Append((id, index), batch) => {
                let records = Some(Records::Bytes(batch.clone()));
                let partition_data =
                    vec![PartitionProduceData { index: index.0, records, ..Default::default() }];
                let topic = TopicProduceData {
                    name: topic.into(),
                    topic_id: id.0,
                    partition_data,
                    ..Default::default()
                };
                let request = ProduceRequest {
                    acks: -1,
                    timeout_ms: 2_000,
                    topic_data: vec![topic],
                    ..Default::default()
                };
                links.send_request(to, &request, fx)
            }
        }
    }

    /// Reads the response.
    pub(super) fn answer(
        &self,
        body: &mut Reader,
        version: i16,
    ) -> Result<Result<Answer, ErrorCode>, DecodeError> {
        let found = match self {
            Self::State(_, operation) => {
                state_answer(operation, body, version)?.map(|(code, it)| (code, Answer::State(it)))
            }
            Self::EndOffset(_) => {
                let offset =
                    |it: &wire::list_offsets::ListOffsetsPartitionResponse| Answer::Offset(it.offset);
                only_partition!(ListOffsetsResponse::decode(body, version)?, topics.partitions, offset)
            }
            Self::Append(..) => {
                only_partition!(
                    ProduceResponse::decode(body, version)?,
                    responses.partition_responses,
                    |_| Answer::Appended
                )
            }
        };
        Ok(match found {
            Some((0, answer)) => Ok(answer),
            Some((code, _)) => Err(ErrorCode::from_code(code)),
            None => Err(self.unavailable()),
        })
    }
}

fn send_state(
    key: &ShareKey,
    operation: &StateOperation,
    to: BrokerId,
    links: &mut Links<BrokerId>,
    fx: &mut Effects,
) -> Option<i32> {
    match operation {
        StateOperation::Initialize { state_epoch, start } => {
            let request = state_request!(key, initialize::{InitializeShareGroupStateRequest, InitializeStateData} {
                state_epoch: *state_epoch, start_offset: *start
            });
            links.send_request(to, &request, fx)
        }
        StateOperation::Read(epoch) => {
            let request = state_request!(key, read::{ReadShareGroupStateRequest, ReadStateData} { leader_epoch: epoch.0 });
            links.send_request(to, &request, fx)
        }
        StateOperation::Write { state_epoch, leader_epoch, changes } => {
            let batches =
                changes.batches().map(|(first_offset, last_offset, delivery_state, delivery_count)| {
                    write::StateBatch {
                        first_offset,
                        last_offset,
                        delivery_state,
                        delivery_count,
                        ..Default::default()
                    }
                });
            let request = state_request!(key, write::{WriteShareGroupStateRequest, WriteStateData} {
                state_epoch: *state_epoch, leader_epoch: leader_epoch.0, start_offset: changes.start(),
                state_batches: batches.collect()
            });
            links.send_request(to, &request, fx)
        }
        StateOperation::Delete => links.send_request(
            to,
            &state_request!(key, delete::{DeleteShareGroupStateRequest, DeleteStateData} {}),
            fx,
        ),
        StateOperation::Summarize => {
            let request =
                state_request!(key, summary::{ReadShareGroupStateSummaryRequest, ReadStateSummaryData} {});
            links.send_request(to, &request, fx)
        }
    }
}

fn state_answer(
    operation: &StateOperation,
    body: &mut Reader,
    version: i16,
) -> Result<Option<(i16, ShareState)>, DecodeError> {
    let whole = |it: &read::PartitionResult| {
        let batches = it
            .state_batches
            .iter()
            .map(|it| (it.first_offset, it.last_offset, it.delivery_state, it.delivery_count));
        let deliveries = Deliveries::from_batches(it.start_offset, batches);
        ShareState { state_epoch: it.state_epoch, deliveries, ..ShareState::default() }
    };
    let brief = |it: &summary::PartitionResult| ShareState {
        state_epoch: it.state_epoch,
        leader_epoch: it.leader_epoch,
        finished: u64::try_from(it.delivery_complete_count).unwrap_or(0),
        deliveries: Deliveries::starting_at(it.start_offset),
    };
    Ok(match operation {
        StateOperation::Initialize { .. } => {
            let response = initialize::InitializeShareGroupStateResponse::decode(body, version)?;
            only_partition!(response, results.partitions, |_| ShareState::default())
        }
        StateOperation::Read(_) => {
            only_partition!(
                read::ReadShareGroupStateResponse::decode(body, version)?,
                results.partitions,
                whole
            )
        }
        StateOperation::Write { .. } => {
            let response = write::WriteShareGroupStateResponse::decode(body, version)?;
            only_partition!(response, results.partitions, |_| ShareState::default())
        }
        StateOperation::Delete => {
            let response = delete::DeleteShareGroupStateResponse::decode(body, version)?;
            only_partition!(response, results.partitions, |_| ShareState::default())
        }
        StateOperation::Summarize => {
            only_partition!(
                summary::ReadShareGroupStateSummaryResponse::decode(body, version)?,
                results.partitions,
                brief
            )
        }
    })
}
