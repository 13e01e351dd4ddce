//! The records with which a job writes its result to a topic, and the keys that a rebuild leaves over.

use super::avro::Avro;
use super::checkpoint::STALE;
use super::log::RECORD_BYTES_MAX;
use super::output::Row;
use crate::cluster::Cluster;
use crate::parent::Parent;
use crate::source::Record;
use crate::stop::Stop;
use base::Timestamp;
use bytes::Bytes;
use client::ProducerRecord;
use client::core::partitioner::partition_of_key;
use dataflow::State;
use dataflow::encoding::{Reader, bounded, put_int};
use serde::{Deserialize, Serialize};
use sql::{Format, Job, Key};
use std::time::Duration;

/// The `max.message.bytes` of a topic whose settings the owner may not see.
const MESSAGE_BYTES: usize = 1 << 20;
/// What a batch needs besides the key and the value of its only record.
const OVERHEAD_BYTES: usize = 100;
/// The statement that creates a job creates its topic a moment later.
const ATTEMPTS: usize = 40;
const PAUSE: Duration = Duration::from_millis(25);

/// Which partition a key goes to. It is part of the checkpoint, because a key that moved would leave its old row behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Placement {
    partitions: i32,
    /// Whether a row goes to the partition of its record.
    keeps_partitions: bool,
}

pub(super) struct TopicTarget {
    pub(super) name: client::Str,
    /// `None` if rows have no key: then the topic may be deleted to discard them.
    id: Option<String>,
    partitions: i32,
    pub(super) message_bytes_max: usize,
    placement: Placement,
    /// Whether rows have no key, and yet their order matters.
    is_ordered: bool,
    keeps_records: bool,
    keeps_timestamps: bool,
    avro: Option<Avro>,
}

impl TopicTarget {
    pub(super) fn open(
        job: &Job,
        inputs: &[String],
        cluster: &Cluster,
        parent: &Parent,
    ) -> Result<Self, Stop> {
        let name = &job.target.topic;
        let found = (0..ATTEMPTS).find_map(|_| {
            cluster.find(name).transpose().or_else(|| {
                cluster.sleep(PAUSE);
                None
            })
        });
        let found = found.ok_or_else(|| Stop::Retry(format!("the topic {name} does not exist")))??;
        let partitions = found.partitions.len();
        let keeps_records = !matches!(job.key, Key::Columns(_));
        let keeps_partitions = match inputs {
            [only]
                if keeps_records
                    && !job.is_stateful()
                    && job.inputs().all(|table| table.connector.is_topic()) =>
            {
                cluster.find(only)?.is_some_and(|input| input.partitions.len() == partitions)
            }
            _ => false,
        };
        let limit = cluster.config(name, "max.message.bytes")?.and_then(|limit| limit.parse().ok());
        let partitions = i32::try_from(partitions).unwrap_or(1).max(1);
        Ok(Self {
            name: name.as_str().into(),
            id: (job.key != Key::None).then(|| found.id.to_string()),
            partitions,
            message_bytes_max: limit.unwrap_or(MESSAGE_BYTES).min(RECORD_BYTES_MAX),
            placement: Placement { partitions, keeps_partitions },
            is_ordered: job.target.format == Format::Debezium && job.key == Key::None,
            keeps_records,
            keeps_timestamps: !job.is_stateful(),
            avro: (job.target.format == Format::Avro)
                .then(|| Avro::register(&job.target, parent))
                .transpose()?,
        })
    }

    /// Fails unless this is the topic that earlier commits have written, and returns its id.
    pub(super) fn continuing(&self, earlier: Option<&str>) -> Result<Option<String>, Stop> {
        if earlier.zip(self.id.as_deref()).is_some_and(|(earlier, id)| earlier != id) {
            return Err(Stop::fail(format!(
                "the topic {} was deleted, with the rows that the job had written",
                self.name
            )));
        }
        Ok(self.id.clone())
    }

    /// Fails if the topic has been created again.
    pub(super) fn watch(&self, cluster: &Cluster) -> Result<(), Stop> {
        let present = self.id.as_ref().and_then(|_| cluster.describe(&self.name).ok());
        self.continuing(present.map(|topic| topic.id.to_string()).as_deref()).map(drop)
    }

    /// Keeps the placement of earlier commits, and returns the one that applies.
    pub(super) fn place_as(&mut self, earlier: Option<Placement>) -> Placement {
        self.placement =
            earlier.filter(|earlier| earlier.partitions <= self.partitions).unwrap_or(self.placement);
        self.placement
    }

    /// The value of the record for a row, or why the topic cannot have it.
    pub(super) fn value(&self, row: &Row) -> Result<Option<Bytes>, String> {
        let value = match (&self.avro, &row.value) {
            (Some(avro), Some(json)) => Some(avro.encode(json).map_err(|error| error.message)?),
            (_, value) => value.clone(),
        };
        let bytes = [&row.key, &value].into_iter().flatten().map(Bytes::len).sum::<usize>() + OVERHEAD_BYTES;
        if bytes > self.message_bytes_max {
            return Err(format!("it is larger than the max.message.bytes of {}", self.name));
        }
        Ok(value)
    }

    pub(super) fn record(&self, Row { key, value, origin }: Row) -> ProducerRecord {
        let origin = origin.filter(|_| self.keeps_records);
        let Placement { partitions, keeps_partitions } = self.placement;
        let partition = match (&origin, &key) {
            _ if self.is_ordered => Some(0),
            (Some(origin), None) => Some(origin.partition % self.partitions),
            (Some(origin), Some(_)) if keeps_partitions => Some(origin.partition % partitions),
            (_, key) => key.as_ref().map(|key| partition_of_key(key, partitions)),
        };
        let timestamp =
            origin.and_then(|origin| origin.timestamp).filter(|_| self.keeps_timestamps).map(Timestamp);
        ProducerRecord { topic: self.name.clone(), partition, key, value, timestamp, headers: Vec::new() }
    }

    /// Removes some of the stale keys from the state, and returns their tombstones.
    pub(super) fn take_stale(&self, state: &mut State, count: usize) -> Result<Vec<ProducerRecord>, Stop> {
        let entries: Vec<_> = state.prefixed(&STALE.key(&[])).take(count).collect::<Result<_, _>>()?;
        let tombstone = |(entry, value): (Vec<u8>, Vec<u8>)| {
            let mut reader = Reader(&value);
            state.delete(entry);
            let (partition, key) = (Some(reader.int()?), Some(Bytes::copy_from_slice(reader.0)));
            Ok(ProducerRecord { topic: self.name.clone(), partition, key, ..ProducerRecord::default() })
        };
        entries.into_iter().map(tombstone).collect()
    }
}

/// Notes a record that the target had before a rebuild. Its key is deleted afterwards, unless it is written again.
pub(super) fn mark_stale(record: &Record, state: &mut State) {
    let Some(key) = &record.key else { return };
    let mut value = Vec::new();
    put_int(&mut value, record.partition);
    value.extend_from_slice(key);
    if record.value.is_some() {
        state.put(stale_key(key, record.partition), value)
    } else {
        state.delete(stale_key(key, record.partition))
    }
}

pub(super) fn mark_fresh(record: &ProducerRecord, state: &mut State) {
    if let (Some(key), Some(partition)) = (&record.key, record.partition) {
        state.delete(stale_key(key, partition));
    }
}

fn stale_key(key: &[u8], partition: i32) -> Vec<u8> {
    STALE.key(&[&partition.to_be_bytes(), &bounded(key)])
}
