//! A share consumer that accepts, releases, rejects, renews and forgets records at random.

use super::{Frame, GROUP, frame, records_in};
use crate::clients::frames::body;
use crate::clients::route::Route;
use crate::history::queue::{Moment, Queue};
use base::{Rng, Uuid};
use coordinator::share::Acknowledgement;
use std::collections::BTreeMap;
use wire::share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest};
use wire::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic, PartitionData, ShareFetchRequest};
use wire::{ErrorCode, Reader, share_acknowledge};

/// The errors of a partition that the share consumers of Java and librdkafka handle.
const FETCH_ERRORS: &[ErrorCode] = &[
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::ReplicaNotAvailable,
    ErrorCode::KafkaStorageError,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::UnknownLeaderEpoch,
    ErrorCode::OffsetNotAvailable,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::UnknownTopicId,
    ErrorCode::TopicAuthorizationFailed,
];

const OPEN: i32 = 0;
const CLOSE: i32 = -1;

#[derive(Clone, Debug)]
pub(super) struct Worker {
    name: u64,
    /// Each session has its own member id, so that a late request cannot end the next one.
    session: u64,
    epoch: i32,
    /// Offsets with their delivery counts.
    held: BTreeMap<i64, i16>,
    /// A slow worker keeps its records for longer than a lock lasts.
    is_slow: bool,
    asked: Moment,
    is_fetching: bool,
    sent: Vec<(i64, i16, Acknowledgement)>,
}

impl Worker {
    pub(super) fn new(name: u64) -> Self {
        Self {
            name,
            session: 0,
            epoch: OPEN,
            held: BTreeMap::new(),
            is_slow: name.is_multiple_of(4),
            asked: Moment::default(),
            is_fetching: false,
            sent: Vec::new(),
        }
    }

    pub(super) fn end_session(&mut self, queue: &mut Queue) {
        queue.session_ended(self.name);
        *self = Self { session: self.session + 1, ..Self::new(self.name) };
    }

    fn choose(&mut self, rng: &mut Rng, queue: &mut Queue) {
        self.sent.clear();
        for (offset, count) in core::mem::take(&mut self.held) {
            let what = match rng.below(20) {
                _ if queue.is_draining => Acknowledgement::Accept,
                _ if self.is_slow && !rng.chance(1, 30) => Acknowledgement::Renew,
                0 => continue,
                1 => Acknowledgement::Reject,
                2..=6 => Acknowledgement::Release,
                _ => Acknowledgement::Accept,
            };
            queue.acknowledging(self.name, offset, what);
            self.sent.push((offset, count, what));
        }
    }

    pub(super) fn next_request(
        &mut self,
        rng: &mut Rng,
        queue: &mut Queue,
        correlation: i32,
        topic_id: Uuid,
    ) -> Frame {
        self.choose(rng, queue);
        self.asked = queue.now;
        let is_renew_ack = self.sent.iter().any(|(.., what)| *what == Acknowledgement::Renew);
        self.is_fetching = self.sent.is_empty() || (!is_renew_ack && rng.chance(1, 2));
        let (group_id, member_id) =
            (Some(GROUP.into()), Some(format!("{}-{}", self.name, self.session).into()));
        let sent = self.sent.iter().map(|(offset, _, what)| (*offset, vec![*what as i8]));
        if self.is_fetching {
            let batches = sent.map(|(offset, acknowledge_types)| AcknowledgementBatch {
                first_offset: offset,
                last_offset: offset,
                acknowledge_types,
                ..Default::default()
            });
            let partitions =
                vec![FetchPartition { acknowledgement_batches: batches.collect(), ..Default::default() }];
            let max_records = i32::try_from(rng.between(1, 6)).unwrap_or(1);
            let request = ShareFetchRequest {
                group_id,
                member_id,
                share_session_epoch: self.epoch,
                max_wait_ms: 300,
                min_bytes: 1,
                max_records,
                batch_size: max_records,
                share_acquire_mode: rng.chance(1, 2).into(),
                topics: vec![FetchTopic { topic_id, partitions, ..Default::default() }],
                ..Default::default()
            };
            return frame(correlation, &request);
        }
        let batches = sent.map(|(offset, acknowledge_types)| share_acknowledge::AcknowledgementBatch {
            first_offset: offset,
            last_offset: offset,
            acknowledge_types,
            ..Default::default()
        });
        let partitions =
            vec![AcknowledgePartition { acknowledgement_batches: batches.collect(), ..Default::default() }];
        let topics = vec![AcknowledgeTopic { topic_id, partitions, ..Default::default() }];
        if !is_renew_ack && rng.chance(1, 20) {
            self.epoch = CLOSE;
            queue.session_ended(self.name);
        }
        frame(
            correlation,
            &ShareAcknowledgeRequest {
                group_id,
                member_id,
                share_session_epoch: self.epoch,
                is_renew_ack,
                topics,
                ..Default::default()
            },
        )
    }

    pub(super) fn handle_response(
        &mut self,
        reader: &mut Reader,
        (correlation, version): (i32, i16),
        queue: &mut Queue,
        route: &mut Route,
    ) -> Result<(), String> {
        let (code, part) = if self.is_fetching {
            let response = body::<ShareFetchRequest>(reader, correlation, version)?;
            (response.error_code, response.responses.into_iter().flat_map(|topic| topic.partitions).next())
        } else {
            let response = body::<ShareAcknowledgeRequest>(reader, correlation, version)?;
            let part = response.responses.iter().flat_map(|topic| &topic.partitions).next();
            (
                response.error_code,
                part.map(|part| PartitionData {
                    acknowledge_error_code: part.error_code,
                    ..Default::default()
                }),
            )
        };
        if code != 0 {
            return Err(format!(
                "worker {} gets {} in a session that it keeps",
                self.name,
                ErrorCode::from_code(code)
            ));
        }
        if part.is_none() && !self.sent.is_empty() {
            return Err(format!("worker {} gets no result for its acknowledgements", self.name));
        }
        queue.session_lives(self.name, self.asked)?;
        let part = part.unwrap_or_default();
        if part.error_code != 0 {
            let code = ErrorCode::from_code(part.error_code);
            if !FETCH_ERRORS.contains(&code) {
                return Err(format!("worker {} gets {code}, which Kafka's clients do not expect", self.name));
            }
            route.lose();
        }
        for (offset, count, what) in self.sent.drain(..).filter(|_| part.acknowledge_error_code == 0) {
            queue.confirmed(self.name, (offset, count), what, self.asked);
            self.held.extend((what == Acknowledgement::Renew).then_some((offset, count)));
        }
        let records = records_in(part.records.as_ref())?;
        for acquired in &part.acquired_records {
            for offset in acquired.first_offset..=acquired.last_offset {
                let key = records.iter().find(|(at, _)| *at == offset).and_then(|(_, it)| it.key?.first());
                queue.has_record(
                    offset,
                    *key.ok_or(format!("offset {offset} is acquired without its record"))?,
                )?;
                queue.delivered(self.name, (offset, acquired.delivery_count), self.asked)?;
                self.held.insert(offset, acquired.delivery_count);
            }
        }
        self.epoch += 1;
        if self.epoch == OPEN {
            self.end_session(queue);
        }
        Ok(())
    }
}
