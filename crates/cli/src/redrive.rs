//! `ottla redrive`: dead letters go back to the topic that they were sent to.

mod originals;

use crate::connect::{Connect, Done, Failure, block_on};
use crate::output::{note, say, table};
use crate::place::Place;
use base::EndOffset;
use clap::Args;
use client::{
    Admin, ConfigResource, ConsumerRecord, GroupOffset, Header, Producer, ProducerRecord, Seek,
    TopicPartition,
};
use cluster::config::{DEAD_LETTER_TOPIC_KEY, SqlJob};
use std::collections::BTreeMap;
use std::time::Duration;

/// Resend records from a dead letter queue to their original topic.
///
/// Reads the topic dlq.TOPIC from where the last redrive ended to its present end. Records that are still not accepted
/// return there.
#[derive(Debug, Args)]
pub(crate) struct Redrive {
    /// The topic that the records were first sent to.
    topic: String,
    /// Resend the records that this share group has given up, from its dead-letter topic. Every group that reads TOPIC gets
    /// them again.
    #[arg(short = 'G', long, value_name = "NAME")]
    group: Option<String>,
    /// Only show the records and why they were rejected.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Begins the names of topics with dead letters.
const PREFIX: &str = "dlq.";
/// Begins the keys of the headers that were added to dead letters.
const HEADERS: &[u8] = b"__dlq.";
/// The group whose offsets say what was sent again.
const GROUP: &str = "ottla-redrive";
/// Records per poll.
const POLL_MAX: usize = 1_000;
/// How long to wait for records that are there.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

impl Redrive {
    pub(crate) fn run(self) -> Done {
        block_on(self.redrive())
    }

    async fn redrive(self) -> Done {
        let admin = self.connect.admin()?;
        let from = self.find_dead_letters(&admin).await?;
        // A share group's topic may also have the letters of other groups and topics.
        let progress = self
            .group
            .as_ref()
            .map_or_else(|| GROUP.to_owned(), |group| format!("{GROUP}:{group}:{}", self.topic));
        let mut open = ranges(&admin, &from, &progress).await?;
        let (consumer, producer) = self.connect.clients()?;
        let name = |partition: i32| TopicPartition { topic: from.as_str().into(), partition };
        let starts: Vec<_> =
            open.iter().map(|(index, range)| (name(*index), Seek::Offset(EndOffset(range.start)))).collect();
        consumer.assign(&starts);
        let (mut rows, mut count) = (Vec::new(), 0);
        let (mut of_groups, mut gone) = (0, 0);
        while !open.is_empty() {
            let polled = tokio::time::timeout(READ_TIMEOUT, consumer.poll(POLL_MAX)).await;
            let polled =
                polled.map_err(|_| Failure::unhealthy(format!("{from} cannot be read at the moment")))?;
            let is_wanted = |record: &ConsumerRecord| {
                open.get(&record.partition).is_some_and(|range| range.contains(&record.offset.0))
            };
            let mut records: Vec<ConsumerRecord> = polled.records.into_iter().filter(is_wanted).collect();
            of_groups +=
                records.iter().filter(|it| self.group.is_none() && header(it, "group").is_some()).count();
            records.retain(|letter| self.is_meant(letter));
            if self.dry_run {
                count += records.len();
                rows.extend(records.iter().map(row));
            } else {
                gone += originals::fill_in(&self.connect, &self.topic, &mut records).await?;
                count += records.len();
                self.send(&producer, records).await?;
                let read = |(index, range): (&i32, &core::ops::Range<i64>)| GroupOffset {
                    topic: from.clone(),
                    partition: *index,
                    offset: EndOffset(
                        consumer.position(&name(*index)).map_or(range.start, |at| at.0.min(range.end)),
                    ),
                    metadata: String::new(),
                };
                let offsets: Vec<GroupOffset> = open.iter().map(read).collect();
                admin.set_group_offsets(&progress, &offsets).await?;
            }
            open.retain(|index, range| consumer.position(&name(*index)).is_none_or(|at| at.0 < range.end));
        }
        if self.dry_run {
            say(table(&["PARTITION", "OFFSET", "SENT TO", "REASON"], rows).trim_end())?;
        }
        let done = if self.dry_run { "to send again" } else { "sent again" };
        say(&format!("{count} records of {from} {done}"))?;
        if of_groups > 0 {
            note(&format!(
                "{of_groups} records of share groups were left out: name their group with --group"
            ));
        }
        match gone {
            0 => Ok(()),
            _ => Err(Failure::failed(format!(
                "{gone} dead letters have no copy of their record, which {} no longer has; errors.deadletterqueue.copy.record.enable=true keeps one",
                self.topic
            ))),
        }
    }

    fn is_meant(&self, letter: &ConsumerRecord) -> bool {
        header(letter, "group") == self.group
            && (self.group.is_none() || header(letter, "topic").as_ref() == Some(&self.topic))
    }

    /// The topic with the dead letters. Fails if there is none, and says how one comes to be.
    async fn find_dead_letters(&self, admin: &Admin) -> Done<String> {
        if let Some(group) = &self.group {
            admin.describe_topics(&[&self.topic]).await?;
            let configs = admin
                .describe_configs(&ConfigResource::Group(group.clone()), Some(&[DEAD_LETTER_TOPIC_KEY]))
                .await?;
            let name = configs.into_iter().find_map(|config| config.value).filter(|name| !name.is_empty());
            return name.ok_or_else(|| {
                Failure::not_found(format!("the group {group} has no {DEAD_LETTER_TOPIC_KEY}"))
            });
        }
        let from = format!("{PREFIX}{}", self.topic);
        match admin.describe_topics(&[&from]).await {
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
            Ok(_) => return Ok(from),
        }
        let topic = &self.topic;
        admin.describe_topics(&[topic]).await?;
        Err(Failure::not_found(format!(
            "{topic} has no dead letters: the topic {from} does not exist. The broker creates it when {topic} has \
             ottla.schema.dead.letters.enable=true and a record fails schema validation. For those of a share group, add --group"
        )))
    }

    /// Sends records to the partitions that they were first sent to, and waits until they are stored.
    async fn send(&self, producer: &Producer, records: Vec<ConsumerRecord>) -> Done {
        let mut sent = Vec::with_capacity(records.len());
        for record in records {
            let partition = header(&record, "partition").and_then(|index| index.parse().ok());
            // A job may have several inputs, and rejects rows of its result too, which come from none.
            let topic = match header(&record, "job") {
                Some(job) => header(&record, "topic").filter(|input| SqlJob::is_topic(input)).ok_or_else(|| {
                    Failure::failed(format!(
                        "offset {} is a result of the job {job} or a row of its database, not a record that can be sent again",
                        record.offset
                    ))
                })?,
                None => self.topic.clone(),
            };
            let record = ProducerRecord {
                topic: topic.into(),
                partition,
                key: record.key,
                value: record.value,
                headers: record.headers.into_iter().filter(is_own).collect(),
                timestamp: Some(record.timestamp),
            };
            sent.push(producer.send(record).await.map_err(|error| Failure::failed(error.to_string()))?);
        }
        for delivery in sent {
            delivery.await?;
        }
        Ok(())
    }
}

/// What was not sent again yet, by partition.
async fn ranges(admin: &Admin, topic: &str, progress: &str) -> Done<BTreeMap<i32, core::ops::Range<i64>>> {
    let described = admin.describe_topics(&[topic]).await?;
    let indexes: Vec<i32> = described.iter().flat_map(|topic| &topic.partitions).map(|p| p.index).collect();
    let starts = Place::Beginning.offsets(admin, topic, &indexes).await?;
    let ends = Place::End.offsets(admin, topic, &indexes).await?;
    let mut ranges: BTreeMap<i32, core::ops::Range<i64>> =
        starts.iter().zip(ends.values()).map(|((index, start), end)| (*index, *start..*end)).collect();
    for committed in admin.group_offsets(progress).await? {
        if committed.topic == topic
            && let Some(range) = ranges.get_mut(&committed.partition)
        {
            range.start = range.start.max(committed.offset.0);
        }
    }
    ranges.retain(|_, range| !range.is_empty());
    Ok(ranges)
}

fn row(record: &ConsumerRecord) -> Vec<String> {
    let shown = |name: &str| header(record, name).unwrap_or_default();
    let sent_to = format!("{}-{}", shown("topic"), shown("partition"));
    vec![record.partition.to_string(), record.offset.0.to_string(), sent_to, shown("message")]
}

/// The value of the header `__dlq.errors.NAME`.
fn header(record: &ConsumerRecord, name: &str) -> Option<String> {
    let key = format!("__dlq.errors.{name}");
    // The broker adds its headers last.
    let header = record.headers.iter().rfind(|header| header.key == key.as_bytes())?;
    header.value.as_deref().map(|value| String::from_utf8_lossy(value).into_owned())
}

/// False for headers that were added to the dead letter.
fn is_own(header: &Header) -> bool {
    !header.key.starts_with(HEADERS)
}
