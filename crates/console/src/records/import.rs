//! Writes the records of a file. The browser sends it in pieces, which end where a record does, first all of them to be checked.
//! Nothing of a piece is written if one of its lines is no record.

use super::export::format;
use super::produce::{partition_of, request};
use crate::node::Cluster;
use crate::problem::Problem;
use crate::schemas::Found;
use crate::session::Session;
use crate::tasks;
use base::{BrokerId, PartitionIndex};
use broker::{Operation, ResourceType, Target};
use cluster::Topic;
use formats::files::{FileRecord, RecordFile};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, VecDeque};
use wire::produce::PartitionProduceResponse;
use wire::record::{BatchBuilder, BatchMeta, RecordFields, RecordHeader};

/// How many lines that are wrong are named. The others are counted.
const WRONG_MAX: usize = 20;

/// Lines that are no records, or were not written.
#[derive(Debug, Default)]
struct WrongLines {
    first: Vec<(u64, String)>,
    count: u64,
}

impl WrongLines {
    fn add(&mut self, line: u64, why: impl Into<String>) {
        self.count += 1;
        self.first.push((line, why.into()));
        self.first.sort_unstable();
        self.first.truncate(WRONG_MAX);
    }

    fn respond(&self, file: &RecordFile, records: u64) -> Value {
        let remarks: Vec<_> =
            file.remarks().counts().map(|(says, count)| json!({ "says": says, "count": count })).collect();
        let wrong = self.first.iter().map(|(line, why)| json!({ "line": line, "says": why }));
        json!({ "records": records, "wrong": wrong.collect::<Vec<_>>(), "wrong_lines": self.count, "remarks": remarks })
    }
}

/// Records for one partition, with the numbers of their lines.
struct Batch {
    lines: Vec<u64>,
    builder: BatchBuilder,
}

/// `POST topics/T/import`.
pub(crate) async fn import<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    session.require(Operation::Write, ResourceType::Topic, name)?;
    let format = format(body["format"].as_str().unwrap_or_default())?;
    let file = RecordFile::open(format, body["head"].as_str().unwrap_or_default());
    let keeps = |what: &str| body["keep"].as_array().is_some_and(|all| all.iter().any(|one| one == what));
    let mut file =
        file.map_err(|why| Problem::invalid(format!("Header: {why}")))?.with_timestamps(keeps("timestamps"));
    let text = body["text"].as_str().ok_or_else(|| Problem::invalid("text: expected lines of the file"))?;
    let mut wrong = WrongLines::default();
    let records = read(&mut file, text, body["line"].as_u64().unwrap_or(1), &mut wrong);
    let records = encode(session, records, &mut wrong).await;
    let (now, bytes_max) =
        (session.cluster.now().wall.0, session.cluster.topic_config(&image, name).max_message_bytes);
    let mut batches = BTreeMap::new();
    let mut count = 0;
    for (line, mut record) in records {
        record.timestamp = record.timestamp.or(Some(now));
        let kept = record.partition.filter(|_| keeps("partitions"));
        match kept.or_else(|| partition_of(&topic, record.key.as_deref(), now)) {
            Some(index) if topic.partition(PartitionIndex(index)).is_some() => {
                add(batches.entry(index).or_default(), (line, &record), bytes_max as usize);
                count += 1;
            }
            index => wrong.add(line, format!("{name} has no partition {}", index.unwrap_or_default())),
        }
    }
    if body["dry_run"] == true || wrong.count > 0 {
        return Ok(wrong.respond(&file, if body["dry_run"] == true { count } else { 0 }));
    }
    write(session, &topic, batches, &mut wrong).await;
    Ok(wrong.respond(&file, count - wrong.count))
}

/// The records of a text with the numbers of their lines.
fn read(
    file: &mut RecordFile,
    text: &str,
    first_line: u64,
    wrong: &mut WrongLines,
) -> Vec<(u64, FileRecord)> {
    let (mut records, mut line, mut rest) = (Vec::new(), first_line, text);
    while !rest.is_empty() {
        let (mut end, mut lines, mut goes_on) = (0, 0, true);
        while goes_on && end < rest.len() {
            let next = rest[end..].find('\n').map_or(rest.len(), |at| end + at + 1);
            goes_on = file.goes_on(lines > 0, &rest.as_bytes()[end..next]);
            (end, lines) = (next, lines + 1);
        }
        match file.read(&rest[..end]) {
            Ok(record) => records.extend(record.map(|record| (line, record))),
            Err(why) => wrong.add(line, why),
        }
        (line, rest) = (line + lines, &rest[end..]);
    }
    records
}

/// Encodes what has a schema with the latest one of its subject.
async fn encode<C: Cluster>(
    session: &Session<C>,
    records: Vec<(u64, FileRecord)>,
    wrong: &mut WrongLines,
) -> Vec<(u64, FileRecord)> {
    let mut schemas: HashMap<String, Found> = HashMap::new();
    let mut encoded = Vec::with_capacity(records.len());
    for (line, mut record) in records {
        let mut failed = None;
        let parts = [(&record.key_schema, &mut record.key), (&record.value_schema, &mut record.value)];
        for (subject, content) in parts {
            let Some((subject, bytes)) = subject.as_ref().zip(content.as_mut()) else { continue };
            if !schemas.contains_key(subject) {
                schemas.insert(subject.clone(), session.find_schema(&json!(subject)).await);
            }
            let payload = schemas[subject].clone().and_then(|schema| schema.encode(bytes));
            match payload {
                Ok(payload) => *bytes = payload,
                Err(why) => {
                    failed = Some(format!("it cannot be encoded with the schema of {subject}: {why}"))
                }
            }
        }
        match failed {
            None => encoded.push((line, record)),
            Some(why) => wrong.add(line, why),
        }
    }
    encoded
}

fn add(batches: &mut VecDeque<Batch>, (line, record): (u64, &FileRecord), bytes_max: usize) {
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
        batches.push_back(Batch { lines: Vec::new(), builder: BatchBuilder::new(BatchMeta::default()) });
    }
    if let Some(batch) = batches.back_mut() {
        batch.builder.push(&fields);
        batch.lines.push(line);
    }
}

/// Writes the batches of each partition in order: one at a time, because a request may have only one.
async fn write<C: Cluster>(
    session: &Session<C>,
    topic: &Topic,
    mut batches: BTreeMap<i32, VecDeque<Batch>>,
    wrong: &mut WrongLines,
) {
    while !batches.is_empty() {
        let mut of_leaders: BTreeMap<BrokerId, Vec<(i32, Batch)>> = BTreeMap::new();
        for (index, waiting) in &mut batches {
            let Some(batch) = waiting.pop_front() else { continue };
            match topic.partition(PartitionIndex(*index)).and_then(|state| state.leader) {
                Some(leader) => of_leaders.entry(leader).or_default().push((*index, batch)),
                None => {
                    batch
                        .lines
                        .iter()
                        .for_each(|line| wrong.add(*line, format!("partition {index} has no leader")));
                }
            }
        }
        batches.retain(|_, waiting| !waiting.is_empty());
        let send = |(leader, batches)| {
            Box::pin(write_to(session, topic, leader, batches)) as tasks::Boxed<'_, Vec<(u64, String)>>
        };
        let failed = tasks::all(of_leaders.into_iter().map(send).collect()).await;
        failed.into_iter().flatten().for_each(|(line, why)| wrong.add(line, why));
    }
}

/// Writes a batch to each of several partitions of a broker. Returns the lines that were not written.
async fn write_to<C: Cluster>(
    session: &Session<C>,
    topic: &Topic,
    leader: BrokerId,
    batches: Vec<(i32, Batch)>,
) -> Vec<(u64, String)> {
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
            return lines.into_values().flatten().map(|line| (line, why.clone())).collect();
        }
    };
    let written = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
    let failed = written.filter(|partition| partition.error_code != 0);
    failed
        .flat_map(|partition| reasons(&partition, lines.get(&partition.index).map_or(&[], Vec::as_slice)))
        .collect()
}

/// Why the lines of a batch were not written. Some errors concern single records.
fn reasons(partition: &PartitionProduceResponse, lines: &[u64]) -> Vec<(u64, String)> {
    let Err(problem) = Problem::check(partition.error_code, partition.error_message.as_deref()) else {
        return Vec::new();
    };
    let own = |at: usize| {
        let errors = &partition.record_errors;
        let error = errors.iter().find(|error| usize::try_from(error.batch_index) == Ok(at))?;
        error.batch_index_error_message.as_deref().map(str::to_owned)
    };
    let reason = |(at, line): (usize, &u64)| (*line, own(at).unwrap_or_else(|| problem.says().to_owned()));
    lines.iter().enumerate().map(reason).collect()
}
