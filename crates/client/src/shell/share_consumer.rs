//! A member of a share group (KIP-932).

use super::admin::{Admin, AdminError, GROUP, Transport as _};
use super::clock::seed;
use crate::core::consumer::{ConsumerRecord, TopicPartition, read_all};
use crate::core::{ClusterSettings, Target};
use base::{Instant, Rng, Span, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use wire::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use wire::share_fetch::{FetchPartition, FetchTopic, ForgottenTopic, PartitionData, ShareFetchRequest};
use wire::share_group_heartbeat::ShareGroupHeartbeatRequest;
use wire::{ErrorCode, Records, Str};

/// How long a poll waits for records. The brokers share this time.
const WAIT_MS: usize = 300;
const PAUSE: Span = Span::from_millis(100);
/// The acknowledgement for offsets without a record, and the epoch that ends a session or a membership.
const GAP: i8 = 0;
const LAST_EPOCH: i32 = -1;
/// The time that another replica gets to take over from one with a corrupt batch.
const STORAGE_PATIENCE: base::Span = base::Span::from_secs(30);

/// A topic's id, and a partition.
type Part = (Uuid, i32);

/// What becomes of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Acknowledgement {
    /// It is processed.
    Accept = 1,
    /// It is delivered again.
    Release = 2,
    /// It cannot be processed.
    Reject = 3,
}

/// A record that is locked for this member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SharedRecord {
    /// The record.
    pub record: ConsumerRecord,
    /// 1 for its first delivery.
    pub delivery_count: i16,
    broker: i32,
    topic_id: Uuid,
}

/// What this member has at a broker.
#[derive(Default)]
struct Session {
    /// The epoch of the next request; 0 without a session.
    epoch: i32,
    partitions: BTreeSet<Part>,
    /// Acknowledgements that are not sent yet, by first offset: the last offset and the type.
    unsent: BTreeMap<Part, BTreeMap<i64, (i64, i8)>>,
}

/// Takes records from topics as from a queue. It sends its heartbeats while it is polled, and has to be polled within the
/// group's session timeout.
pub struct ShareConsumer {
    admin: Admin,
    group: Str,
    member: Str,
    topics: Vec<Str>,
    epoch: i32,
    heartbeat_at: Instant,
    assigned: BTreeSet<Part>,
    /// The name and the leader of each assigned partition; empty if they have to be looked up.
    places: BTreeMap<Part, (Str, i32)>,
    sessions: BTreeMap<i32, Session>,
    polls: usize,
    /// When the polls began to fail with a storage error.
    storage_fails_since: Option<Instant>,
}

impl ShareConsumer {
    /// A member that joins at its first poll.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn new(settings: ClusterSettings, group: &str, topics: &[&str]) -> Self {
        Self {
            member: Rng::new(seed(&settings)).uuid().to_string().into(),
            admin: Admin::new(settings),
            group: group.into(),
            topics: topics.iter().map(|name| (*name).into()).collect(),
            epoch: 0,
            heartbeat_at: Instant::ZERO,
            assigned: BTreeSet::new(),
            places: BTreeMap::new(),
            sessions: BTreeMap::new(),
            polls: 0,
            storage_fails_since: None,
        }
    }

    /// Acquires up to `max` records, or returns none after a short wait.
    ///
    /// # Errors
    /// What another poll will not cure, such as a missing permission, a group of another type, or a lasting storage error.
    pub async fn poll(&mut self, max: usize) -> Result<Vec<SharedRecord>, AdminError> {
        let (outcome, now) = (self.try_poll(max).await, self.admin.transport().now());
        let is_storage_error = outcome.as_ref().is_err_and(|it| it.code() == ErrorCode::KafkaStorageError);
        self.storage_fails_since = is_storage_error.then(|| self.storage_fails_since.unwrap_or(now));
        let is_lasting = self.storage_fails_since.is_some_and(|since| now.since(since) > STORAGE_PATIENCE);
        match outcome {
            Err(error) if is_temporary(error.code()) && !is_lasting => {
                self.places.clear();
                self.admin.transport().refresh();
                self.admin.transport().sleep(PAUSE).await;
                Ok(Vec::new())
            }
            outcome => outcome,
        }
    }

    async fn try_poll(&mut self, max: usize) -> Result<Vec<SharedRecord>, AdminError> {
        if self.heartbeat_at <= self.admin.transport().now() {
            self.heartbeat().await?;
        }
        if self.places.len() < self.assigned.len() {
            self.find_leaders().await?;
        }
        let brokers: BTreeSet<i32> = self.places.values().map(|(_, leader)| *leader).collect();
        if brokers.is_empty() {
            self.admin.transport().sleep(PAUSE).await;
        }
        self.polls += 1;
        // Only the second round waits, so that a broker without records does not delay the others.
        for wait in [0, WAIT_MS / brokers.len().max(1)].into_iter().skip(usize::from(brokers.len() == 1)) {
            for broker in brokers.iter().cycle().skip(self.polls % brokers.len().max(1)).take(brokers.len()) {
                let records = self.fetch(*broker, max, wait).await?;
                if !records.is_empty() {
                    return Ok(records);
                }
            }
        }
        Ok(Vec::new())
    }

    /// Notes what becomes of a record. [`Self::commit`] sends that.
    pub fn acknowledge(&mut self, record: &SharedRecord, acknowledgement: Acknowledgement) {
        let (part, offset) = ((record.topic_id, record.record.partition), record.record.offset.0);
        self.sessions.entry(record.broker).or_default().add(part, (offset, offset), acknowledgement as i8);
    }

    /// Sends the acknowledgements, and waits until they are stored.
    ///
    /// # Errors
    /// When some may not have taken effect, for instance after their locks have expired. Those records are delivered again.
    pub async fn commit(&mut self) -> Result<(), AdminError> {
        let brokers =
            self.sessions.iter().filter(|(_, session)| !session.unsent.is_empty()).map(|(broker, _)| *broker);
        let mut outcome = Ok(());
        for broker in brokers.collect::<Vec<_>>() {
            outcome = outcome.and(self.send_acknowledgements(broker, false).await);
        }
        outcome
    }

    /// Commits, releases the records without an acknowledgement, and leaves the group.
    ///
    /// # Errors
    /// As [`Self::commit`], or when the coordinator cannot be reached.
    pub async fn close(mut self) -> Result<(), AdminError> {
        let outcome = self.commit().await;
        for broker in self.sessions.keys().copied().collect::<Vec<_>>() {
            // The end of the connection would close the session, too.
            let _closed = self.send_acknowledgements(broker, true).await;
        }
        if self.epoch == 0 {
            return outcome;
        }
        self.epoch = LAST_EPOCH;
        outcome.and(self.heartbeat().await)
    }

    async fn heartbeat(&mut self) -> Result<(), AdminError> {
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.member.clone(),
            member_epoch: self.epoch,
            subscribed_topic_names: (self.epoch == 0).then(|| self.topics.clone()),
            ..Default::default()
        };
        let coordinator = self.admin.coordinator(GROUP, &self.group).await?;
        let response = self.admin.call(Target::Broker(coordinator), 1..=1, request).await;
        // After any failure the member joins again, which also brings its whole assignment.
        self.epoch = 0;
        let response = response?;
        if matches!(
            ErrorCode::from_code(response.error_code),
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch
        ) {
            return Ok(());
        }
        AdminError::check(response.error_code, &self.group, response.error_message.as_ref())?;
        self.epoch = response.member_epoch;
        self.heartbeat_at =
            self.admin.transport().now() + Span::from_wire_millis(response.heartbeat_interval_ms.into());
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.iter();
            self.assigned =
                topics.flat_map(|topic| topic.partitions.iter().map(|at| (topic.topic_id, *at))).collect();
            self.places.clear();
        }
        Ok(())
    }

    async fn find_leaders(&mut self) -> Result<(), AdminError> {
        let names: Vec<&str> = self.topics.iter().map(Str::as_str).collect();
        for topic in self.admin.describe_topics(&names).await? {
            for at in topic.partitions.iter().filter(|at| self.assigned.contains(&(topic.id, at.index))) {
                self.places
                    .extend(at.leader.map(|leader| ((topic.id, at.index), (Str::from(&topic.name), leader))));
            }
        }
        Ok(())
    }

    async fn fetch(
        &mut self,
        broker: i32,
        max: usize,
        wait_ms: usize,
    ) -> Result<Vec<SharedRecord>, AdminError> {
        let wanted: BTreeSet<Part> =
            self.places.iter().filter(|(_, (_, it))| *it == broker).map(|(part, _)| *part).collect();
        let session = self.sessions.entry(broker).or_default();
        let known = std::mem::replace(&mut session.partitions, wanted.clone());
        // Without a response, the epoch of the session is unknown.
        let epoch = std::mem::take(&mut session.epoch);
        let added =
            wanted.iter().filter(|part| epoch == 0 || !known.contains(part)).map(|(id, index)| FetchTopic {
                topic_id: *id,
                partitions: vec![FetchPartition { partition_index: *index, ..Default::default() }],
                ..Default::default()
            });
        let forgotten = known.difference(&wanted).filter(|_| epoch != 0);
        let max_records = i32::try_from(max).unwrap_or(i32::MAX);
        let request = ShareFetchRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            share_session_epoch: epoch,
            max_wait_ms: i32::try_from(wait_ms).unwrap_or(0),
            min_bytes: 1,
            max_records,
            batch_size: max_records,
            share_acquire_mode: 1,
            topics: added.collect(),
            forgotten_topics_data: forgotten
                .map(|(id, at)| ForgottenTopic { topic_id: *id, partitions: vec![*at], ..Default::default() })
                .collect(),
            ..Default::default()
        };
        let response = self.admin.call(Target::Broker(broker), 1..=2, request).await?;
        AdminError::check(response.error_code, &self.group, response.error_message.as_ref())?;
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        let (mut records, mut outcome) = (Vec::new(), Ok(()));
        for topic in response.responses {
            for data in topic.partitions {
                let Some((name, _)) = self.places.get(&(topic.topic_id, data.partition_index)) else {
                    continue;
                };
                let partition = TopicPartition { topic: name.clone(), partition: data.partition_index };
                outcome = outcome.and(session.take((broker, topic.topic_id), &partition, data, &mut records));
            }
        }
        if records.is_empty() {
            // Offsets without records would stay locked.
            outcome = outcome.and(self.commit().await.or(Ok(())));
            outcome?;
        } else if outcome.is_err() {
            self.places.clear();
        }
        Ok(records)
    }

    async fn send_acknowledgements(&mut self, broker: i32, is_last: bool) -> Result<(), AdminError> {
        let session = self.sessions.entry(broker).or_default();
        let topics =
            std::mem::take(&mut session.unsent).into_iter().map(|((topic_id, partition_index), ranges)| {
                let batches =
                    ranges.into_iter().map(|(first_offset, (last_offset, kind))| AcknowledgementBatch {
                        first_offset,
                        last_offset,
                        acknowledge_types: vec![kind],
                        ..Default::default()
                    });
                let partition = AcknowledgePartition {
                    partition_index,
                    acknowledgement_batches: batches.collect(),
                    ..Default::default()
                };
                AcknowledgeTopic { topic_id, partitions: vec![partition], ..Default::default() }
            });
        let epoch = std::mem::take(&mut session.epoch);
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            share_session_epoch: if is_last { LAST_EPOCH } else { epoch },
            topics: topics.collect(),
            ..Default::default()
        };
        let response = self.admin.call(Target::Broker(broker), 1..=2, request).await?;
        AdminError::check(response.error_code, &self.group, response.error_message.as_ref())?;
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        let mut results = response.responses.iter().flat_map(|topic| &topic.partitions);
        results.try_for_each(|it| AdminError::check(it.error_code, &self.group, it.error_message.as_ref()))
    }
}

impl Session {
    fn add(&mut self, part: Part, (first, last): (i64, i64), kind: i8) {
        let ranges = self.unsent.entry(part).or_default();
        match ranges.range_mut(..=first).next_back() {
            Some((_, (end, _))) if *end >= first => {}
            Some((_, (end, same))) if *end + 1 == first && *same == kind => *end = last,
            Some(_) | None => drop(ranges.insert(first, (last, kind))),
        }
    }

    /// Adds the acquired records of a partition to `all`, and acknowledges the acquired offsets that have none.
    fn take(
        &mut self,
        (broker, topic_id): (i32, Uuid),
        partition: &TopicPartition,
        data: PartitionData,
        all: &mut Vec<SharedRecord>,
    ) -> Result<(), AdminError> {
        let subject = partition.to_string();
        AdminError::check(data.error_code, &subject, data.error_message.as_ref())?;
        let bytes = if let Some(Records::Bytes(bytes)) = data.records { bytes } else { bytes::Bytes::new() };
        let invalid =
            |why| AdminError::Refused { code: ErrorCode::InvalidRecord, subject, message: Some(why) };
        let mut records = read_all(bytes, partition).map_err(invalid)?.into_iter().peekable();
        for acquired in data.acquired_records {
            let mut next = acquired.first_offset;
            while let Some(record) = records.next_if(|record| record.offset.0 <= acquired.last_offset) {
                if record.offset.0 > next {
                    self.add((topic_id, partition.partition), (next, record.offset.0 - 1), GAP);
                }
                if record.offset.0 >= next {
                    next = record.offset.0 + 1;
                    all.push(SharedRecord {
                        record,
                        delivery_count: acquired.delivery_count,
                        broker,
                        topic_id,
                    });
                }
            }
            if next <= acquired.last_offset {
                self.add((topic_id, partition.partition), (next, acquired.last_offset), GAP);
            }
        }
        Ok(())
    }
}

/// A batch that the broker cannot read stays where it is.
fn is_temporary(code: ErrorCode) -> bool {
    code.is_retriable() && code != ErrorCode::CorruptMessage
}
