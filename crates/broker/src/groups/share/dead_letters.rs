//! Writes the records that a share group gives up to its dead-letter topic (KIP-1191).
//!
//! A record is archived once its dead letter is committed, so a crash in between repeats the letter. While the topic takes no
//! letters, the records wait.

use super::calls::Purpose;
use super::cursor::{Cursor, read_request};
use super::partition::HostedSharePartition;
use super::remote::Call;
use super::sessions::Part;
use super::{Context, Queues};
use crate::owner::effects::Level;
use base::{Instant, PartitionIndex, Span};
use cluster::config::{
    DEAD_LETTERS_ENABLE_KEY, DeadLetterConfig, MIRROR_LINK_KEY, NamedDeadLetterTopic, ResourceKind,
};
use cluster::controller::SHARE_VERSION;
use coordinator::share::Cause;
use wire::ErrorCode;
use wire::record::{BatchBuilder, BatchMeta, HEADERS_MAX, Record, RecordFields, RecordHeader};

/// The most letters in a batch.
const LETTERS_MAX: usize = 500;
/// A batch of this size gets no further letter.
const BATCH_BYTES_FULL: usize = 1 << 20;
const RETRY_AFTER: Span = Span::from_secs(1);
/// The pause while the topic is being created.
const CREATION_PAUSE: Span = Span::from_millis(50);

/// The dead letters of a share partition.
#[derive(Debug, Default)]
pub(super) struct Letters {
    /// The offsets whose letters are being written.
    writing: Vec<i64>,
    pub(super) retries_at: Option<Instant>,
    /// Why the last attempt has failed.
    pub(super) problem: Option<String>,
}

/// A record to write a letter for: its offset, its delivery count, and why.
type Doomed = (i64, i16, Cause);

impl Queues {
    pub(super) fn write_dead_letters(&mut self, number: u64, cx: &mut Context<'_>) {
        let Some(partition) = self.partitions.get_mut(&number) else { return };
        let is_free = partition.letters.writing.is_empty()
            && partition.letters.retries_at.is_none_or(|at| at <= cx.now.mono);
        let Some(queue) = partition.queue.as_ref().filter(|_| is_free) else { return };
        let doomed: Vec<Doomed> = queue.archiving().take(LETTERS_MAX).collect();
        let Some(config) = queue.config().dead_letters.clone().filter(|_| !doomed.is_empty()) else {
            partition.letters.problem = None;
            return;
        };
        match destination(&config, partition, cx) {
            Ok(None) => partition.letters.retries_at = Some(cx.now.mono + CREATION_PAUSE),
            Ok(Some((part, bytes_max))) => {
                match partition.letters_for(number, &doomed, (config.copies_record, bytes_max), cx) {
                    Ok(batch) if batch.count() == 0 => {}
                    Ok(batch) => self.calls.add(
                        Call::Append(part, batch.finish().into()),
                        Purpose::DeadLetters(number),
                        cx.now.mono,
                    ),
                    Err(code) => {
                        partition.postpone_letters(format!("the records cannot be read: {code}"), cx)
                    }
                }
            }
            Err(problem) => partition.postpone_letters(problem, cx),
        }
    }

    pub(super) fn dead_letters_written(
        &mut self,
        number: u64,
        outcome: Result<(), ErrorCode>,
        cx: &mut Context<'_>,
    ) {
        let Some(partition) = self.partitions.get_mut(&number) else { return };
        let written = core::mem::take(&mut partition.letters.writing);
        match (outcome, &mut partition.queue) {
            (Ok(()), Some(queue)) => {
                partition.letters.problem = None;
                for offset in written {
                    queue.archived(offset);
                    self.dead_letters.add(&partition.key, &(offset..offset + 1), cx.now.mono);
                }
            }
            (Ok(()), None) => {}
            (Err(code), _) => partition.postpone_letters(format!("the dead-letter topic returns {code}"), cx),
        }
        self.touched.insert(number);
    }
}

/// The partition for the letters, and its largest batch; `None` while its topic is being created.
fn destination(
    config: &DeadLetterConfig,
    partition: &HostedSharePartition,
    cx: &mut Context<'_>,
) -> Result<Option<(Part, usize)>, String> {
    let (view, source, from) = (cx.view, partition.key.topic, partition.key.partition);
    let name = &match &config.named_topic {
        Some(named) => check_named(named, cx).map(|()| named.name.clone())?,
        None => cluster::dead_letters::topic_of(&partition.replica.name),
    };
    let Some(topic) = view.image.topic(name) else {
        if config.named_topic.as_ref().is_some_and(|named| !named.is_created) {
            return Err(format!(
                "the topic {name} does not exist: create it with {DEAD_LETTERS_ENABLE_KEY}=true"
            ));
        }
        let mut topic = view.auto_created(name);
        if config.named_topic.is_some() {
            topic.configs.push((DEAD_LETTERS_ENABLE_KEY.to_owned(), Some("true".to_owned())));
        }
        let refusal = cx.creations.refusal(name);
        cx.creations.request(vec![topic], None, cx.now.mono, cx.fx);
        return refusal.map_or(Ok(None), Err);
    };
    if topic.id == source {
        return Err(format!("the topic {name} would be its own dead-letter topic: name another one"));
    }
    let settings = view.image.topic_config(name, view.node.config.node_id, &view.node.fixed);
    if !settings.takes_dead_letters {
        return Err(format!("the topic {name} needs {DEAD_LETTERS_ENABLE_KEY}=true"));
    }
    let is_mirror =
        view.image.overrides(ResourceKind::Topic, name).is_some_and(|set| set.contains_key(MIRROR_LINK_KEY));
    if settings.cleanup.compact || is_mirror {
        return Err(format!("the topic {name} is compacted or a mirror topic: name another one"));
    }
    let index = from.0 % i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX).max(1);
    let bytes_max = settings.max_message_bytes.min(settings.segment_bytes);
    Ok(Some(((topic.id, PartitionIndex(index)), bytes_max as usize)))
}

fn check_named(
    NamedDeadLetterTopic { name, prefix, .. }: &NamedDeadLetterTopic,
    cx: &Context<'_>,
) -> Result<(), String> {
    if cx.view.image.feature_level(SHARE_VERSION) < 2 {
        return Err("the cluster needs share.version=2: run `ottla cluster upgrade --finalize`".to_owned());
    }
    if !name.starts_with(prefix) || name.starts_with("__") {
        return Err(format!(
            "the name {name} does not begin with {prefix} (errors.deadletterqueue.topic.name.prefix)"
        ));
    }
    Ok(())
}

impl HostedSharePartition {
    fn postpone_letters(&mut self, problem: String, cx: &mut Context<'_>) {
        if self.letters.problem.as_ref() != Some(&problem) {
            cx.fx.log(Level::Warn, format!("{}: dead letters wait, because {problem}", self.name()));
        }
        self.letters = Letters {
            writing: Vec::new(),
            retries_at: Some(cx.now.mono + RETRY_AFTER),
            problem: Some(problem),
        };
    }

    /// The letters for the first of these records, as many as fit and can be read now.
    fn letters_for(
        &mut self,
        number: u64,
        doomed: &[Doomed],
        (copies, bytes_max): (bool, usize),
        cx: &mut Context<'_>,
    ) -> Result<BatchBuilder, ErrorCode> {
        let source = [
            self.replica.name.to_string(),
            self.key.partition.to_string(),
            self.key.group.to_string(),
            self.key.topic.0.to_string(),
        ];
        let mut envelope = Envelope {
            batch: BatchBuilder::new(BatchMeta::default()),
            bytes_max,
            timestamp: cx.now.wall.0,
            source,
        };
        let (log_start, decoded_max) =
            (self.replica.extent().0.0, self.replica.config().max_decompressed_bytes);
        let mut cursor = Cursor::new(
            &self.replica,
            &mut self.reading,
            read_request(number, self.epoch, false),
            cx.now.mono,
        );
        let mut rest = doomed;
        while let Some(first) = rest.first() {
            let found = if copies && first.0 >= log_start {
                let Some(found) = cursor.batch_at(first.0, 1, cx.fx)? else { break };
                Some(found)
            } else {
                None
            };
            let count = found
                .as_ref()
                .map_or(1, |found| rest.partition_point(|(offset, ..)| *offset < found.offsets().end));
            let mut add = |records: &[(i64, Record<'_>)]| {
                let record = |offset| {
                    records.binary_search_by_key(&offset, |(at, _)| *at).ok().map(|at| &records[at].1)
                };
                rest[..count].iter().take_while(|it| envelope.add(**it, record(it.0), copies)).count()
            };
            let added =
                found.and_then(|found| found.with_records(decoded_max, &mut add)).unwrap_or_else(|| add(&[]));
            rest = &rest[added..];
            if added < count {
                break;
            }
        }
        self.letters.writing =
            doomed[..doomed.len() - rest.len()].iter().map(|(offset, ..)| *offset).collect();
        Ok(envelope.batch)
    }
}

/// A batch of letters that is being filled.
struct Envelope {
    batch: BatchBuilder,
    bytes_max: usize,
    timestamp: i64,
    /// The topic, the partition, the group and the id of the topic.
    source: [String; 4],
}

impl Envelope {
    /// False if the letter has to wait for the next batch. A record that fits into none is left out of its letter.
    fn add(&mut self, doomed: Doomed, record: Option<&Record<'_>>, copies: bool) -> bool {
        let (offset, count, cause) = doomed;
        let why = if cause == Cause::Rejected {
            "A consumer rejected the record."
        } else {
            "The record reached the delivery limit."
        };
        let message = if copies && record.is_none() {
            format!("{why} It could not be copied.")
        } else {
            why.to_owned()
        };
        let [topic, partition, group, topic_id] = &self.source;
        let (offset, count) = (offset.to_string(), count.to_string());
        let reasons = [
            ("__dlq.errors.topic", topic),
            ("__dlq.errors.partition", partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", group),
            ("__dlq.errors.delivery.count", &count),
            ("__dlq.errors.message", &message),
        ];
        let reasons =
            reasons.map(|(key, value)| RecordHeader { key: key.as_bytes(), value: Some(value.as_bytes()) });
        // Without a copy, a redrive has to tell whether the offset still means this record.
        let id = record
            .is_none()
            .then_some(RecordHeader { key: b"__dlq.errors.topic.id", value: Some(topic_id.as_bytes()) });
        let headers: Vec<_> = record.into_iter().flat_map(Record::headers).chain(reasons).chain(id).collect();
        let (key, value) = (record.and_then(|it| it.key), record.and_then(|it| it.value));
        let fields = RecordFields { timestamp: self.timestamp, key, value, headers: &headers };
        let fits = headers.len() <= HEADERS_MAX
            && self.batch.total_bytes() < BATCH_BYTES_FULL
            && self.batch.total_bytes() + BatchBuilder::record_bytes_max(&fields) <= self.bytes_max;
        if fits || (self.batch.count() == 0 && record.is_none()) {
            self.batch.push(&fields);
            return true;
        }
        self.batch.count() == 0 && self.add(doomed, None, copies)
    }
}
