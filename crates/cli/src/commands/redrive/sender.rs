//! Sends the records of dead letters, in their order. One that its topic refuses does not hold back the others.

use super::progress::{FAILED_MAX, Progress, REMEDY};
use super::{header, is_own};
use crate::failure::{Done, Failure};
use crate::output::note;
use base::Timestamp;
use client::{Admin, ConfigResource, ConsumerRecord, ErrorCode, ProduceError, Producer, ProducerRecord};
use std::time::UNIX_EPOCH;

/// The bytes that are sent together. They fit into one batch, so that no later batch overtakes a refused one.
const ROUND_BYTES: usize = 15 << 10;
/// What a record or a header needs besides its content, at most.
const OVERHEAD: usize = 24;

/// A producer, and what became of the letters so far.
pub(super) struct Sender<'a> {
    admin: &'a Admin,
    producer: Producer,
    /// For records that are too large without compression, which their first producer may have used.
    compressing: Producer,
    topic: &'a str,
    /// The oldest timestamp that is kept, once that is known.
    oldest: Option<Timestamp>,
    pub(super) sent: usize,
    pub(super) refused: usize,
    pub(super) restamped: usize,
    /// Only their job can process these again.
    pub(super) of_jobs: usize,
}

enum Unsent {
    /// The cause is in the record, or in another one of its batch.
    Refused(String),
    /// The batch exceeds the topic's limit.
    TooLarge(String),
    Failed(Failure),
}

impl<'a> Sender<'a> {
    pub(super) const fn new(
        admin: &'a Admin,
        producer: Producer,
        compressing: Producer,
        topic: &'a str,
    ) -> Self {
        Self {
            admin,
            producer,
            compressing,
            topic,
            oldest: None,
            sent: 0,
            refused: 0,
            restamped: 0,
            of_jobs: 0,
        }
    }

    /// `progress` has the outcome of every letter that was tried, also after an error.
    pub(super) async fn send(&mut self, letters: Vec<ConsumerRecord>, progress: &mut Progress) -> Done {
        let (mut round, mut bytes) = (Vec::new(), 0);
        for letter in letters {
            if round.len() == FAILED_MAX
                || bytes + size(&letter) > ROUND_BYTES
                || !progress.has_room_for(&letter)
            {
                self.send_round(std::mem::take(&mut round), progress).await?;
                bytes = 0;
            }
            if !progress.has_room_for(&letter) {
                return Err(Failure::failed(format!("too many records were refused to continue. {REMEDY}")));
            }
            bytes += size(&letter);
            let at = (letter.partition, letter.offset.0);
            round.extend(self.record_of(letter).await?.map(|record| (at, record)));
        }
        self.send_round(round, progress).await
    }

    async fn send_round(
        &mut self,
        round: Vec<((i32, i64), ProducerRecord)>,
        progress: &mut Progress,
    ) -> Done {
        let mut deliveries = Vec::with_capacity(round.len());
        for (_, record) in &round {
            deliveries.push(begin(&self.producer, record.clone()).await);
        }
        self.producer.flush().await;
        let mut result = Ok(());
        for ((at, record), delivery) in round.into_iter().zip(deliveries) {
            let (topic, mut outcome) = (record.topic.clone(), delivery.await);
            if matches!(outcome, Err(Unsent::Refused(_) | Unsent::TooLarge(_))) && result.is_ok() {
                outcome = begin(&self.producer, record.clone()).await.await;
            }
            if matches!(outcome, Err(Unsent::TooLarge(_))) && result.is_ok() {
                outcome = begin(&self.compressing, record).await.await;
            }
            progress.tried(at, outcome.is_err());
            match outcome {
                Ok(()) => self.sent += 1,
                Err(_) if result.is_err() => {}
                Err(Unsent::Refused(why) | Unsent::TooLarge(why)) => {
                    self.refused += 1;
                    note(&format!(
                        "{topic} refuses the dead letter at partition {}, offset {}: {why}",
                        at.0, at.1
                    ));
                }
                Err(Unsent::Failed(failure)) => result = Err(failure),
            }
        }
        result
    }

    /// The record for the partition that it was first sent to.
    async fn record_of(&mut self, letter: ConsumerRecord) -> Done<Option<ProducerRecord>> {
        if header(&letter, "job").is_some() {
            self.of_jobs += 1;
            return Ok(None);
        }
        // The letter of a share group has the time of its failure. Others have the event time of their record.
        let has_event_time = header(&letter, "group").is_none();
        let keeps_time = has_event_time && letter.timestamp >= self.oldest_kept().await?;
        self.restamped += usize::from(has_event_time && !keeps_time);
        Ok(Some(ProducerRecord {
            topic: self.topic.into(),
            partition: header(&letter, "partition").and_then(|index| index.parse().ok()),
            key: letter.key,
            value: letter.value,
            headers: letter.headers.into_iter().filter(is_own).collect(),
            timestamp: keeps_time.then_some(letter.timestamp),
        }))
    }

    /// A timestamp is kept if it leaves consumers half of the retention time. If that is unknown, none is.
    async fn oldest_kept(&mut self) -> Done<Timestamp> {
        if let Some(known) = self.oldest {
            return Ok(known);
        }
        let topic = self.topic;
        let keys = ["cleanup.policy", "retention.ms", "message.timestamp.before.max.ms"];
        let configs =
            match self.admin.describe_configs(&ConfigResource::Topic(topic.to_owned()), Some(&keys)).await {
                Err(client::AdminError::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }) => {
                    note(&format!(
                        "the retention of {topic} is unknown without the permission DescribeConfigs"
                    ));
                    return Ok(*self.oldest.insert(Timestamp(i64::MAX)));
                }
                other => other?,
            };
        let [policy, retention, before] =
            keys.map(|key| configs.iter().find(|it| it.name == key).and_then(|it| it.value.as_deref()));
        let limits = [retention.filter(|_| policy != Some("compact")), before];
        let limit = limits.into_iter().filter_map(|it| it?.parse::<u64>().ok()).min().unwrap_or(u64::MAX);
        let now = crate::clock::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let oldest = Timestamp(i64::try_from(now).unwrap_or(i64::MAX).saturating_sub_unsigned(limit / 2));
        Ok(*self.oldest.insert(oldest))
    }
}

/// Queues a record, and returns the wait for its outcome.
async fn begin(
    producer: &Producer,
    record: ProducerRecord,
) -> impl Future<Output = Result<(), Unsent>> + use<> {
    outcome(producer.send(record).await)
}

async fn outcome(queued: Result<client::Deliver, client::SendError>) -> Result<(), Unsent> {
    use ErrorCode::{CorruptMessage, InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge};
    match queued.map_err(|error| Unsent::Refused(error.to_string()))?.await {
        Ok(_) => Ok(()),
        Err(error @ ProduceError::Refused { code: MessageTooLarge, .. }) => Err(Unsent::TooLarge(format!(
            "{}. Raise the topic's max.message.bytes",
            error.to_string().trim_end_matches('.')
        ))),
        Err(
            error @ (ProduceError::UnknownPartition { .. }
            | ProduceError::Refused {
                code: CorruptMessage | InvalidRecord | InvalidTimestamp | RecordListTooLarge,
                ..
            }),
        ) => Err(Unsent::Refused(error.to_string())),
        Err(error) => Err(Unsent::Failed(error.into())),
    }
}

fn size(letter: &ConsumerRecord) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers = letter
        .headers
        .iter()
        .filter(|it| is_own(it))
        .map(|it| OVERHEAD + it.key.len() + length(it.value.as_deref()));
    OVERHEAD + length(letter.key.as_deref()) + length(letter.value.as_deref()) + headers.sum::<usize>()
}
