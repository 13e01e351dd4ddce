//! Writes the lines of a request as batches, and says which of them were not written.

use super::idempotency::Producer;
use super::produce::request;
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use crate::tasks;
use base::{BrokerId, PartitionIndex};
use broker::Target;
use cluster::Topic;
use formats::files::FileRecord;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use wire::ErrorCode;
use wire::produce::PartitionProduceResponse;
use wire::record::{BatchBuilder, BatchMeta, RecordFields, RecordHeader};

/// A line that was not written, why, and the HTTP status for that.
type Failed = (u64, String, u16);

/// How many lines that are wrong are named. The others are counted.
const WRONG_MAX: usize = 20;

/// Lines that are no records, or were not written.
#[derive(Debug, Default)]
pub(super) struct WrongLines {
    pub(super) first: Vec<(u64, String)>,
    pub(super) count: u64,
    /// The highest HTTP status among the failed writes.
    pub(super) status: u16,
}

impl WrongLines {
    pub(super) fn add(&mut self, line: u64, why: impl Into<String>) {
        self.count += 1;
        self.first.push((line, why.into()));
        self.first.sort_unstable();
        self.first.truncate(WRONG_MAX);
    }
}

/// Records for one partition, with the numbers of their lines.
pub(super) struct Batch {
    lines: Vec<u64>,
    /// The number of the request's earlier records for the partition.
    sequence: i32,
    builder: BatchBuilder,
}

/// Whether batches have sequence numbers, and may have been sent before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// They have none.
    Plain,
    /// This request has claimed their idempotency key.
    First,
    /// An earlier request has.
    Repetition,
}

impl Attempt {
    /// Whether an error code says that the batch is committed already.
    fn is_written(self, code: ErrorCode) -> bool {
        // A later batch, or one of a later epoch, is only sent after this one was acknowledged.
        let is_superseded =
            [ErrorCode::OutOfOrderSequenceNumber, ErrorCode::InvalidProducerEpoch].contains(&code);
        code == ErrorCode::DuplicateSequenceNumber || (self == Self::Repetition && is_superseded)
    }
}

pub(super) fn add(
    batches: &mut VecDeque<Batch>,
    (line, record): (u64, &FileRecord),
    bytes_max: usize,
    producer: Option<Producer>,
) {
    let headers: Vec<RecordHeader<'_>> =
        record.headers.iter().map(|(key, value)| RecordHeader { key, value: value.as_deref() }).collect();
    let fields = RecordFields {
        timestamp: record.timestamp.unwrap_or_default(),
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
    };
    let room = bytes_max.saturating_sub(BatchBuilder::record_bytes_max(&fields));
    if batches.back().is_none_or(|batch| batch.builder.total_bytes() > room) {
        let sequence =
            batches.back().map_or(0, |last| last.sequence + i32::try_from(last.lines.len()).unwrap_or(0));
        let meta = producer.map_or_else(BatchMeta::default, |Producer { id, epoch }| BatchMeta {
            producer_id: id,
            producer_epoch: epoch,
            base_sequence: sequence,
            ..BatchMeta::default()
        });
        batches.push_back(Batch { lines: Vec::new(), sequence, builder: BatchBuilder::new(meta) });
    }
    if let Some(batch) = batches.back_mut() {
        batch.builder.push(&fields);
        batch.lines.push(line);
    }
}

/// Writes the batches of each partition in order: one at a time, because a request may have only one. Sequence numbers allow no
/// gaps, so with them a partition gets no batch after a failed one.
pub(super) async fn write<C: Cluster>(
    session: &Session<C>,
    topic: &Topic,
    mut batches: BTreeMap<i32, VecDeque<Batch>>,
    attempt: Attempt,
    wrong: &mut WrongLines,
) {
    while !batches.is_empty() {
        let mut of_leaders: BTreeMap<BrokerId, Vec<(i32, Batch)>> = BTreeMap::new();
        let (mut failed, mut first_lines) = (Vec::new(), Vec::new());
        for (index, waiting) in &mut batches {
            let Some(batch) = waiting.pop_front() else { continue };
            first_lines.push((*index, batch.lines[0]));
            match topic.partition(PartitionIndex(*index)).and_then(|state| state.leader) {
                Some(leader) => of_leaders.entry(leader).or_default().push((*index, batch)),
                None => failed.extend(
                    batch.lines.iter().map(|line| (*line, format!("partition {index} has no leader"), 503)),
                ),
            }
        }
        let send = |(leader, batches)| {
            Box::pin(write_to(session, topic, leader, batches, attempt)) as tasks::Boxed<'_, Vec<Failed>>
        };
        failed.extend(tasks::all(of_leaders.into_iter().map(send).collect()).await.into_iter().flatten());
        let failed_lines: BTreeSet<u64> = failed.iter().map(|(line, ..)| *line).collect();
        for (line, why, status) in failed {
            wrong.add(line, why);
            wrong.status = wrong.status.max(status);
        }
        first_lines.retain(|(_, line)| attempt != Attempt::Plain && failed_lines.contains(line));
        for batch in first_lines.iter().filter_map(|(index, _)| batches.remove(index)).flatten() {
            batch
                .lines
                .iter()
                .for_each(|line| wrong.add(*line, "An earlier record of its partition has failed"));
        }
        batches.retain(|_, waiting| !waiting.is_empty());
    }
}

/// Writes a batch to each of several partitions of a broker. Returns the lines that were not written.
async fn write_to<C: Cluster>(
    session: &Session<C>,
    topic: &Topic,
    leader: BrokerId,
    batches: Vec<(i32, Batch)>,
    attempt: Attempt,
) -> Vec<Failed> {
    let (mut lines, mut builders) = (BTreeMap::new(), Vec::new());
    for (index, batch) in batches {
        lines.insert(index, batch.lines);
        builders.push((index, batch.builder));
    }
    let response = match session.change(Target::Broker(leader), request(topic, builders)).await {
        Ok(response) => {
            session.wait_for_quota(response.throttle_time_ms).await;
            response
        }
        Err(problem) => {
            let why = format!("{}. It may have been written or not", problem.says());
            return lines.into_values().flatten().map(|line| (line, why.clone(), problem.status)).collect();
        }
    };
    let written = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
    let failed = written.filter(|partition| !attempt.is_written(ErrorCode::from_code(partition.error_code)));
    failed
        .flat_map(|partition| reasons(&partition, lines.get(&partition.index).map_or(&[], Vec::as_slice)))
        .collect()
}

/// Why the lines of a batch were not written. Some errors concern single records.
fn reasons(partition: &PartitionProduceResponse, lines: &[u64]) -> Vec<Failed> {
    let Err(problem) = Problem::check(partition.error_code, partition.error_message.as_deref()) else {
        return Vec::new();
    };
    let own = |at: usize| {
        let errors = &partition.record_errors;
        let error = errors.iter().find(|error| usize::try_from(error.batch_index) == Ok(at))?;
        error.batch_index_error_message.as_deref().map(str::to_owned)
    };
    let reason = |(at, line): (usize, &u64)| {
        (*line, own(at).unwrap_or_else(|| problem.says().to_owned()), problem.status)
    };
    lines.iter().enumerate().map(reason).collect()
}
