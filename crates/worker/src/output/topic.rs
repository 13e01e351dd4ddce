//! The records with which a job writes its result to a topic.

use super::rows::Row;
use super::timestamps::Timestamps;
use crate::cluster::Cluster;
use crate::record::{RECORD_BYTES_MAX, ROWTIME_HEADER};
use crate::stop::Stop;
use base::Timestamp;
use bytes::Bytes;
use client::core::partitioner::partition_of_key;
use client::{Header, ProducerRecord};
use serde::{Deserialize, Serialize};
use sql::{Job, Key};
use std::time::Duration;

/// What a header needs besides its key and its value.
const HEADER_BYTES: usize = 10;
/// The `max.message.bytes` of a topic whose settings the owner may not see.
const MESSAGE_BYTES: usize = 1 << 20;
/// What a batch needs besides the key and the value of its only record.
const OVERHEAD_BYTES: usize = 140;
/// The statement that creates a job creates its topic a moment later.
const ATTEMPTS: usize = 40;
const PAUSE: Duration = Duration::from_millis(25);

/// Which partition a key goes to. It is part of the checkpoint, because a key that moved would leave its old row behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Placement {
    partitions: i32,
    /// Whether a row goes to the partition of its record.
    keeps_partitions: bool,
}

pub(crate) struct TopicTarget {
    pub(crate) name: client::Str,
    /// `None` if rows have no key: then the topic may be deleted to discard them.
    id: Option<String>,
    partitions: i32,
    pub(crate) message_bytes_max: usize,
    placement: Placement,
    /// Whether all rows go to the first partition.
    is_ordered: bool,
    keeps_records: bool,
    timestamps: Timestamps,
}

impl TopicTarget {
    pub(crate) fn open(job: &Job, inputs: &[String], cluster: &Cluster) -> Result<Self, Stop> {
        let name = &job.target.topic;
        let found = (0..ATTEMPTS).find_map(|_| {
            cluster.find(name).transpose().or_else(|| {
                cluster.sleep(PAUSE);
                None
            })
        });
        let found = found.ok_or_else(|| Stop::Retry(format!("the topic {name} does not exist")))??;
        let partitions = found.partitions.len();
        let keeps_records =
            job.key == Key::OfRecord || (job.key == Key::None && job.target.key_names().is_empty());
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
            is_ordered: job.target.writes_one_partition
                || (job.target.envelope().is_some() && job.target.key_names().is_empty()),
            keeps_records,
            timestamps: Timestamps::of(cluster, name)?,
        })
    }

    /// Fails unless this is the topic that earlier commits have written, and returns its id.
    pub(crate) fn continuing(&self, earlier: Option<&str>) -> Result<Option<String>, Stop> {
        if earlier.zip(self.id.as_deref()).is_some_and(|(earlier, id)| earlier != id) {
            return Err(Stop::fail(format!(
                "the topic {} was deleted, with the rows that the job had written",
                self.name
            )));
        }
        Ok(self.id.clone())
    }

    /// Fails if the topic has been created again.
    pub(crate) fn watch(&self, cluster: &Cluster) -> Result<(), Stop> {
        let present = self.id.as_ref().and_then(|_| cluster.describe(&self.name).ok());
        self.continuing(present.map(|topic| topic.id.to_string()).as_deref()).map(drop)
    }

    /// Keeps the placement of earlier commits, and returns the one that applies.
    pub(crate) fn place_as(&mut self, earlier: Option<Placement>) -> Placement {
        self.placement =
            earlier.filter(|earlier| earlier.partitions <= self.partitions).unwrap_or(self.placement);
        self.placement
    }

    /// Whether each of so many input partitions has an output partition of its own.
    pub(crate) fn keeps_partitions(&self, count: usize) -> bool {
        self.placement.keeps_partitions
            && !self.is_ordered
            && i32::try_from(count).is_ok_and(|count| count <= self.placement.partitions)
    }

    /// Takes changed settings of the topic into account, if they can be read now.
    pub(crate) fn refresh(&mut self, cluster: &Cluster) {
        self.timestamps = Timestamps::of(cluster, &self.name).unwrap_or(self.timestamps);
    }

    /// Why the topic cannot have a row, if so.
    pub(crate) fn refusal(&self, row: &Row) -> Option<String> {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize =
            row.headers.iter().map(|header| header.key.len() + length(&header.value) + HEADER_BYTES).sum();
        (length(&row.key) + length(&row.value) + headers + OVERHEAD_BYTES > self.message_bytes_max)
            .then(|| format!("it is larger than the max.message.bytes of {}", self.name))
    }

    pub(crate) fn record(
        &self,
        Row { key, value, origin, timestamp, mut headers }: Row,
        now: i64,
    ) -> ProducerRecord {
        let origin = origin.filter(|_| self.keeps_records);
        let Placement { partitions, keeps_partitions } = self.placement;
        let partition = match (&origin, &key) {
            _ if self.is_ordered => Some(0),
            (Some(origin), None) => Some(origin.partition % self.partitions),
            (Some(origin), Some(_)) if keeps_partitions => Some(origin.partition % partitions),
            (_, key) => key.as_ref().map(|key| partition_of_key(key, partitions)),
        };
        let moved = timestamp.filter(|millis| !self.timestamps.keeps(*millis, now));
        headers.extend(
            moved.map(|millis| Header { key: ROWTIME_HEADER.into(), value: Some(millis.to_string().into()) }),
        );
        let timestamp = timestamp.filter(|_| moved.is_none()).map(Timestamp);
        ProducerRecord { topic: self.name.clone(), partition, key, value, timestamp, headers }
    }
}
