//! `ottla consume`: records become lines.

mod queue;
mod stall;

use super::schema::{self, Schemas};
use crate::arguments::format::{Format, Shown};
use crate::arguments::position::LogPosition;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure, hint};
use crate::output::{Json, Output, base64, note};
use base::EndOffset;
use bytes::Bytes;
use clap::Args;
use client::{
    Admin, Assignor, ConsumeError, Consumer, ConsumerEvent, ConsumerRecord, ConsumerSettings, GroupSettings,
    Isolation, OffsetReset, OffsetSpec, Seek, TopicPartition,
};
use formats::schema_id;
use stall::StallWatch;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io::{self, IsTerminal as _, Write};
use std::time::Duration;

/// Consume records from topics and print them.
#[derive(Debug, Args)]
pub(crate) struct Consume {
    /// The topics.
    #[arg(required = true)]
    topics: Vec<String>,
    /// Only these partitions, separated by commas.
    #[arg(short, long, value_delimiter = ',', value_name = "N")]
    partitions: Vec<i32>,
    /// The start offset: beginning, end, an offset, -N for the last N of each partition, or @TIME: milliseconds since
    /// 1970, 2026-12-20T10:00+01:00 (UTC without a zone), or @-90m for 90 minutes ago.
    #[arg(short, long, default_value = "beginning", allow_hyphen_values = true, value_name = "WHERE")]
    offset: LogPosition,
    /// Where to stop: an offset (exclusive), end for the current log end offset, or @TIME.
    #[arg(long, allow_hyphen_values = true, value_name = "WHERE")]
    to: Option<LogPosition>,
    /// Exit at the current log end offset: the same as --to end.
    #[arg(short, long, conflicts_with = "to")]
    exit: bool,
    /// Join this consumer group, and resume from its committed offsets.
    /// --offset then applies only where there is no committed offset, like auto.offset.reset.
    #[arg(short = 'G', long, value_name = "NAME", conflicts_with_all = ["partitions", "to"])]
    group: Option<String>,
    /// Make --group a share group (KIP-932): its members take records as from a queue, and each printed record is accepted.
    /// --exit waits until the group has no lag. Where the group starts, and its isolation level, are settings of the group.
    #[arg(long, requires = "group", conflicts_with_all = ["offset", "assignor", "instance_id", "read_committed", "read_uncommitted"])]
    share: bool,
    /// The partition assignment strategy: range, roundrobin, sticky, cooperative-sticky.
    #[arg(long, value_delimiter = ',', value_parser = assignor, default_value = "range,cooperative-sticky")]
    assignor: Vec<Assignor>,
    /// The group.instance.id for static membership (KIP-345): a restart within the session timeout keeps the partitions.
    #[arg(long, value_name = "NAME", requires = "group")]
    instance_id: Option<String>,
    /// Exit after this many records.
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
    /// The output format of a record: %t topic, %p partition, %o offset, %k key, %v value, %h headers, %T
    /// timestamp.
    #[arg(short, long, default_value = "%v\\n", value_name = "FORMAT")]
    format: Format,
    /// Skip aborted transactions and wait for open ones. This is the default, unless the client's settings have an isolation.level.
    #[arg(long)]
    read_committed: bool,
    /// Also print the records of open and aborted transactions (isolation.level=read_uncommitted).
    #[arg(long, conflicts_with = "read_committed")]
    read_uncommitted: bool,
    /// Show values and keys that have a schema as JSON. The schemas come from the registry.
    #[arg(long)]
    schema: bool,
    #[command(flatten)]
    registry: schema::At,
    /// Lines in the format, or one JSON object per record.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// Records per poll.
const POLL_MAX: usize = 1_000;

impl Consume {
    pub(crate) fn run(self) -> Done {
        match &self.group {
            Some(group) if self.share => block_on(self.consume_queue(group)),
            Some(_) => block_on(self.share()),
            None => block_on(self.consume()),
        }
    }

    fn settings(&self) -> Done<ConsumerSettings> {
        let cluster = self.connect.settings()?;
        let file = self.connect.client_settings()?;
        crate::connect::client_settings::warn_of_unused(&file, &["isolation.level"]);
        let isolation = match file.get("isolation.level").map(|level| level.to_ascii_lowercase()).as_deref() {
            _ if self.read_committed => Isolation::ReadCommitted,
            _ if self.read_uncommitted => Isolation::ReadUncommitted,
            Some("read_committed") | None => Isolation::ReadCommitted,
            Some("read_uncommitted") => Isolation::ReadUncommitted,
            Some(other) => {
                return Err(Failure::usage(format!(
                    "isolation.level={other}: expected read_committed or read_uncommitted"
                )));
            }
        };
        let fresh = ConsumerSettings::new(cluster.bootstrap.clone());
        let group = self.group.as_deref().map(|id| {
            let (assignors, instance_id) = (self.assignor.clone(), self.instance_id.clone());
            GroupSettings { assignors, instance_id, ..GroupSettings::new(id) }
        });
        let offset_reset =
            if self.offset == LogPosition::End { OffsetReset::Latest } else { OffsetReset::Earliest };
        Ok(ConsumerSettings { cluster, isolation, offset_reset, group, ..fresh })
    }

    async fn share(&self) -> Done {
        if !matches!(self.offset, LogPosition::Beginning | LogPosition::End) {
            return Err(Failure::usage("with --group, --offset is beginning or end"));
        }
        // A group waits for topics that are not there yet; whoever types wants to know.
        let names: Vec<_> = self.topics.iter().map(String::as_str).collect();
        self.connect.admin()?.describe_topics(&names).await?;
        let consumer = Consumer::new(self.settings()?);
        let topics: Vec<_> = self.topics.iter().map(Into::into).collect();
        let mut schemas = self.schemas()?;
        consumer.subscribe(&topics);
        let print = |out: &mut Out, record: &ConsumerRecord| self.print(out, record, &mut schemas);
        let printed =
            print_records(&consumer, self.count, self.exit.then(|| self.connect.patience()), print).await;
        // What was printed is committed, whatever ended the printing.
        let left = leave(&consumer).await;
        printed.and(Decoder::finish(schemas)).and(left)
    }

    async fn consume(self) -> Done {
        let consumer = Consumer::new(self.settings()?);
        let admin = self.connect.admin()?;
        let partitions = self.wanted(&admin).await?;
        let mut starts = Vec::new();
        let mut open = BTreeMap::new();
        for (topic, indexes) in &partitions {
            let begin = seeks(&admin, topic, indexes, self.offset).await?;
            starts.extend(begin);
            open.extend(self.stops(&admin, topic, indexes).await?);
        }
        let stops = (self.exit || self.to.is_some()).then_some(open);
        consumer.assign(&starts);
        tokio::select! {
            printed = self.print_until(&consumer, stops) => printed,
            never = note_open_transaction(&admin, &consumer) => match never {},
        }
    }

    /// Topics with their partitions, as far as they were asked for.
    async fn wanted(&self, admin: &Admin) -> Done<Vec<(String, Vec<i32>)>> {
        let names: Vec<_> = self.topics.iter().map(String::as_str).collect();
        let mut wanted = Vec::new();
        for topic in admin.describe_topics(&names).await? {
            let all: Vec<i32> = topic.partitions.iter().map(|p| p.index).collect();
            if let Some(missing) = self.partitions.iter().find(|index| !all.contains(index)) {
                return Err(Failure::not_found(format!("{} has no partition {missing}", topic.name)));
            }
            wanted.push((topic.name, if self.partitions.is_empty() { all } else { self.partitions.clone() }));
        }
        Ok(wanted)
    }

    /// The offsets at which to stop; partitions with nothing to read are left out.
    async fn stops(
        &self,
        admin: &Admin,
        topic: &str,
        indexes: &[i32],
    ) -> Done<BTreeMap<TopicPartition, EndOffset>> {
        let mut stops = BTreeMap::new();
        let place = self.to.unwrap_or(LogPosition::End);
        if !self.exit && self.to.is_none() {
            return Ok(stops);
        }
        for (partition, seek) in seeks(admin, topic, indexes, place).await? {
            if let Seek::Offset(end) = seek {
                stops.insert(partition, end);
            }
        }
        Ok(stops)
    }

    /// Prints until every stop is reached, the count is, or the user has had enough.
    async fn print_until(
        &self,
        consumer: &Consumer,
        mut stops: Option<BTreeMap<TopicPartition, EndOffset>>,
    ) -> Done {
        let mut left = self.count.unwrap_or(u64::MAX);
        let mut schemas = self.schemas()?;
        let mut watch = StallWatch::new(stops.is_some().then(|| self.connect.patience()));
        // Buffered, but what is there is shown before waiting for more.
        let mut out = io::BufWriter::with_capacity(64 << 10, io::stdout().lock());
        loop {
            drop_reached(consumer, stops.as_mut());
            if left == 0 || stops.as_ref().is_some_and(BTreeMap::is_empty) {
                return Decoder::finish(schemas);
            }
            let polled = tokio::select! {
                polled = watch.poll(consumer, POLL_MAX) => polled?,
                _ = tokio::signal::ctrl_c() => return Decoder::finish(schemas),
            };
            for record in &polled.records {
                if left > 0 && is_wanted(record, stops.as_ref()) {
                    self.print(&mut out, record, &mut schemas)?;
                    left -= 1;
                }
            }
            out.flush()?;
            polled.events.into_iter().try_for_each(heed)?;
        }
    }

    fn schemas(&self) -> Done<Option<Decoder>> {
        let open = || Ok(Decoder { schemas: self.registry.open_with(&self.connect)?, failed_values: 0 });
        self.schema.then(open).transpose()
    }

    fn print(&self, out: &mut impl Write, record: &ConsumerRecord, schemas: &mut Option<Decoder>) -> Done {
        let decoded;
        let record = match schemas {
            Some(schemas) => {
                decoded = decode(record, schemas)?;
                &decoded
            }
            None => record,
        };
        match self.output {
            Output::Table => self.format.write(out, &Shown::from(record))?,
            Output::Json => writeln!(out, "{}", json(record))?,
        }
        Ok(())
    }
}

/// Explains a long wait for an open transaction, once. It never returns.
async fn note_open_transaction(admin: &Admin, consumer: &Consumer) -> Infallible {
    let positions = || {
        BTreeMap::from_iter(
            consumer.assignment().into_iter().filter_map(|it| Some((it.clone(), consumer.position(&it)?))),
        )
    };
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = positions();
    tokio::time::sleep(OPEN_TRANSACTION_PATIENCE).await;
    let mut stalled = positions();
    stalled.retain(|partition, position| before.get(partition) == Some(position));
    for topic in BTreeSet::from_iter(stalled.keys().map(|it| &it.topic)) {
        let both = tokio::try_join!(
            admin.list_offsets(topic, None, OffsetSpec::Latest),
            admin.last_stable_offsets(topic)
        );
        let (ends, stable) = both.unwrap_or_default();
        for (end, stable) in ends.iter().zip(stable).filter(|(end, stable)| stable.offset < end.offset) {
            let partition = TopicPartition { topic: topic.clone(), partition: end.partition };
            if stalled.get(&partition).is_some_and(|position| stable.offset == Some(*position)) {
                note(&format!(
                    "{topic}-{} waits for an open transaction (`ottla txn list`); --read-uncommitted prints its records",
                    end.partition
                ));
            }
        }
    }
    std::future::pending().await
}

/// How long a partition may make no progress before the cause is looked up.
const OPEN_TRANSACTION_PATIENCE: Duration = Duration::from_secs(10);

/// Buffered standard output.
pub(crate) type Out = io::BufWriter<io::StdoutLock<'static>>;

/// Prints up to `count` records; with `exits_at_end`, until all assigned partitions are at their ends, or a storage error has
/// lasted that long. The consumer's positions never pass a record that was not printed, even if the future is dropped.
pub(crate) async fn print_records(
    consumer: &Consumer,
    count: Option<u64>,
    exits_at_end: Option<Duration>,
    mut print: impl FnMut(&mut Out, &ConsumerRecord) -> Done,
) -> Done {
    let mut left = count.unwrap_or(u64::MAX);
    let mut ended: BTreeSet<TopicPartition> = BTreeSet::new();
    let mut out = io::BufWriter::with_capacity(64 << 10, io::stdout().lock());
    let mut watch = StallWatch::new(exits_at_end);
    while left > 0 {
        let most = usize::try_from(left).unwrap_or(POLL_MAX).min(POLL_MAX);
        let polled = tokio::select! {
            polled = watch.poll(consumer, most) => polled?,
            _ = tokio::signal::ctrl_c() => return Ok(()),
        };
        let printed = polled.records.iter().try_for_each(|record| print(&mut out, record));
        if let Err(failure) = printed.and_then(|()| Ok(out.flush()?)) {
            rewind(consumer, &polled.records);
            return Err(failure);
        }
        left -= polled.records.len() as u64;
        for event in polled.events {
            if let ConsumerEvent::End(partition) = &event {
                ended.insert(partition.clone());
            }
            heed(event)?;
        }
        let mine = consumer.assignment();
        if exits_at_end.is_some()
            && !mine.is_empty()
            && mine.iter().all(|partition| ended.contains(partition))
        {
            return Ok(());
        }
    }
    Ok(())
}

/// Leaves the group, which commits the positions.
pub(crate) async fn leave(consumer: &Consumer) -> Done {
    let left = tokio::time::timeout(Duration::from_secs(10), consumer.leave()).await;
    left.map_err(|_| Failure::unhealthy("the group coordinator does not respond"))
}

/// Goes back to before records that may not have been written out, so that they are not committed.
fn rewind(consumer: &Consumer, records: &[ConsumerRecord]) {
    let place = |record: &ConsumerRecord| {
        (
            TopicPartition { topic: record.topic.clone(), partition: record.partition },
            EndOffset(record.offset.0),
        )
    };
    let first: BTreeMap<_, _> = records.iter().rev().map(place).collect();
    for (partition, offset) in first {
        consumer.seek(&partition, Seek::Offset(offset));
    }
}

/// The schemas of `--schema`, and how many values they could not decode.
struct Decoder {
    schemas: Schemas,
    failed_values: u64,
}

impl Decoder {
    /// Keys do not count: a binary number can look like a schema id.
    fn finish(decoder: Option<Self>) -> Done {
        match decoder.map_or(0, |decoder| decoder.failed_values) {
            0 => Ok(()),
            count => Err(Failure::failed(format!(
                "{count} values could not be decoded, and were printed as bytes"
            ))),
        }
    }
}

/// The record with the JSON of its key and value. What cannot be decoded stays as it is, and a note says why.
/// An unreachable registry is an error, because another attempt can succeed.
fn decode(record: &ConsumerRecord, decoder: &mut Decoder) -> Done<ConsumerRecord> {
    let mut decode = |part: &str, payload: Option<&Bytes>| {
        let name = if part == "key" { schema_id::KEY_HEADER } else { schema_id::VALUE_HEADER };
        let hash =
            schema_id::header(name, record.headers.iter().map(|own| (&*own.key, own.value.as_deref())));
        let Some(payload) = payload else { return Ok(None) };
        match decoder.schemas.decode(payload, hash) {
            Ok(Some(text)) => Ok(Some(text.into())),
            Ok(None) => Ok(Some(payload.clone())),
            Err(failure) if failure.is_unhealthy() => Err(failure),
            Err(failure) => {
                decoder.failed_values += u64::from(part == "value");
                let (topic, partition, offset) = (&record.topic, record.partition, record.offset.0);
                note(&format!(
                    "{topic}-{partition}, offset {offset}: the {part} cannot be decoded: {failure}"
                ));
                Ok(Some(payload.clone()))
            }
        }
    };
    let (key, value) = (decode("key", record.key.as_ref())?, decode("value", record.value.as_ref())?);
    Ok(ConsumerRecord { key, value, ..record.clone() })
}

/// Where reading a partition begins (or ends) that is asked for as a place.
async fn seeks(
    admin: &Admin,
    topic: &str,
    indexes: &[i32],
    place: LogPosition,
) -> Done<Vec<(TopicPartition, Seek)>> {
    let name = |partition: &i32| TopicPartition { topic: topic.into(), partition: *partition };
    if place == LogPosition::Beginning {
        return Ok(indexes.iter().map(|index| (name(index), Seek::Beginning)).collect());
    }
    let offsets = place.offsets(admin, topic, indexes).await?;
    Ok(offsets.iter().map(|(index, offset)| (name(index), Seek::Offset(EndOffset(*offset)))).collect())
}

fn drop_reached(consumer: &Consumer, stops: Option<&mut BTreeMap<TopicPartition, EndOffset>>) {
    if let Some(stops) = stops {
        stops.retain(|partition, end| {
            // Position unknown: the beginning is still being looked up, so an empty log is not yet at its end.
            end.0 > 0 && consumer.position(partition).is_none_or(|position| position < *end)
        });
    }
}

fn is_wanted(record: &ConsumerRecord, stops: Option<&BTreeMap<TopicPartition, EndOffset>>) -> bool {
    let Some(stops) = stops else { return true };
    let partition = TopicPartition { topic: record.topic.clone(), partition: record.partition };
    stops.get(&partition).is_some_and(|end| record.offset.end() <= *end)
}

/// Tells what will pass, ends at what will not.
fn heed(event: ConsumerEvent) -> Done {
    match event {
        ConsumerEvent::End(_) => Ok(()),
        ConsumerEvent::Assigned(partitions) => tell("reading", &partitions),
        ConsumerEvent::Revoked(partitions) => tell("giving up", &partitions),
        ConsumerEvent::Lost(partitions) => tell("lost", &partitions),
        ConsumerEvent::Refused(code) => Err(Failure::failed(format!(
            "the group coordinator rejected the consumer: {} ({})",
            code.message(),
            code.name()
        ))),
        ConsumerEvent::Committed { outcome: Ok(()), .. } => Ok(()),
        ConsumerEvent::Committed { outcome: Err(code), .. } => {
            note(&format!("offsets were not committed: {}", code.name()));
            Ok(())
        }
        ConsumerEvent::Partition { partition, error } if error.is_retriable() => {
            // These errors can persist until an operator intervenes, so they are printed also if stderr is not a TTY.
            let remedy = if let ConsumeError::Refused(code) = error { hint(code) } else { None };
            match remedy {
                Some(remedy) => note(&format!("{partition}: {error} Trying again; {remedy}")),
                None if io::stderr().is_terminal() => note(&format!("{partition}: {error}; trying again")),
                None => {}
            }
            Ok(())
        }
        ConsumerEvent::Partition { partition, error } => {
            Err(Failure::failed(format!("{partition}: {error}")))
        }
    }
}

/// Tells people about a rebalance.
fn tell(what: &str, partitions: &[TopicPartition]) -> Done {
    if io::stderr().is_terminal() && !partitions.is_empty() {
        let names: Vec<_> = partitions.iter().map(ToString::to_string).collect();
        note(&format!("{what} {}", names.join(" ")));
    }
    Ok(())
}

fn assignor(name: &str) -> Result<Assignor, String> {
    Assignor::from_name(name)
        .ok_or_else(|| "expected range, roundrobin, sticky or cooperative-sticky".to_owned())
}

fn json(record: &ConsumerRecord) -> Json {
    let headers = record.headers.iter().map(|header| {
        let mut fields = text("key", "key_base64", Some(&header.key));
        fields.extend(text("value", "value_base64", header.value.as_deref()));
        Json::Object(fields)
    });
    let mut fields = vec![
        ("topic", record.topic.as_str().into()),
        ("partition", record.partition.into()),
        ("offset", record.offset.0.into()),
        ("timestamp", record.timestamp.0.into()),
    ];
    fields.extend(text("key", "key_base64", record.key.as_deref()));
    fields.extend(text("value", "value_base64", record.value.as_deref()));
    fields.push(("headers", headers.collect()));
    Json::Object(fields)
}

/// Bytes as text where they are text, else as base64 under a name that says so.
fn text(plain: &'static str, encoded: &'static str, bytes: Option<&[u8]>) -> Vec<(&'static str, Json)> {
    match bytes.map(std::str::from_utf8) {
        None => vec![(plain, Json::Null)],
        Some(Ok(text)) => vec![(plain, text.into())],
        Some(Err(_)) => vec![(encoded, base64(bytes.unwrap_or_default()).into())],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_no_text_are_base64() {
        assert_eq!(text("key", "key_base64", Some(&[0xff])), [("key_base64", "/w==".into())]);
    }
}
