//! The clients of a share group: a feeder, workers, and a reader of the dead letters.

mod feeder;
mod worker;

use super::frames::{body, encode};
use crate::clients::route::Route;
use crate::history::queue::Queue;
use base::{Rng, Uuid};
use bytes::Bytes;
use feeder::Feeder;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::metadata::{MetadataRequest, MetadataRequestTopic};
use wire::record::{Record, parse_batches};
use wire::{Reader, Records, Request};
use worker::Worker;

pub(crate) const TOPIC: &str = "queue";
const DEAD_LETTERS: &str = "dlq.queue";
const DEFAULT_DEAD_LETTERS: &str = "__dlq.queue";
const GROUP: &str = "workers";

/// A request with its version.
type Frame = (i16, Bytes);

/// Encodes a request of the latest version.
fn frame<R: Request>(correlation: i32, request: &R) -> Frame {
    (*R::VERSIONS.end(), encode(correlation, *R::VERSIONS.end(), request))
}

#[derive(Clone, Debug)]
enum Part {
    Feeder(Feeder),
    Worker(Worker),
    /// Reads the dead letters from this offset.
    Auditor(i64),
}

/// One of the clients.
#[derive(Clone, Debug)]
pub(crate) struct QueueClient {
    part: Part,
    /// It has asked for the leader of its topic.
    is_looking: bool,
}

impl QueueClient {
    pub(crate) fn feeder(replicas: i16) -> Self {
        Self { part: Part::Feeder(Feeder::new(replicas)), is_looking: false }
    }

    pub(crate) fn worker(name: u64) -> Self {
        Self { part: Part::Worker(Worker::new(name)), is_looking: false }
    }

    pub(crate) const fn auditor() -> Self {
        Self { part: Part::Auditor(0), is_looking: false }
    }

    pub(crate) fn disconnected(&mut self, queue: &mut Queue) {
        if let Part::Worker(worker) = &mut self.part {
            worker.end_session(queue);
        }
    }

    pub(crate) fn next_request(
        &mut self,
        rng: &mut Rng,
        queue: &mut Queue,
        correlation: i32,
        route: &Route,
    ) -> Frame {
        if let Part::Feeder(feeder) = &mut self.part
            && let Some(frame) = feeder.set_up(queue, correlation, route)
        {
            return frame;
        }
        let topic_id = route.topic_id();
        self.is_looking = route.is_lost() || topic_id.is_zero();
        if self.is_looking {
            let name = match self.part {
                Part::Auditor(_) if queue.names_dead_letter_topic => DEAD_LETTERS,
                Part::Auditor(_) => DEFAULT_DEAD_LETTERS,
                Part::Feeder(_) | Part::Worker(_) => TOPIC,
            };
            let topics = Some(vec![MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]);
            return frame(
                correlation,
                &MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() },
            );
        }
        match &mut self.part {
            Part::Feeder(feeder) => feeder.produce(rng, queue, correlation, topic_id),
            Part::Worker(worker) => worker.next_request(rng, queue, correlation, topic_id),
            Part::Auditor(offset) => frame(correlation, &fetch_request(topic_id, *offset)),
        }
    }

    pub(crate) fn handle_response(
        &mut self,
        reader: &mut Reader,
        (correlation, version): (i32, i16),
        queue: &mut Queue,
        route: &mut Route,
    ) -> Result<(), String> {
        if core::mem::take(&mut self.is_looking) {
            let metadata = body::<MetadataRequest>(reader, correlation, version)?;
            route.know_id(metadata.topics[0].topic_id);
            return route.look_up(&metadata, 0);
        }
        match &mut self.part {
            Part::Feeder(feeder) => feeder.handle_response(reader, (correlation, version), queue, route),
            Part::Worker(worker) => worker.handle_response(reader, (correlation, version), queue, route),
            Part::Auditor(next) => {
                let response = body::<FetchRequest>(reader, correlation, version)?;
                let part = &response.responses[0].partitions[0];
                if part.error_code != 0 {
                    route.lose();
                }
                for (offset, letter) in records_in(part.records.as_ref())? {
                    *next = offset + 1;
                    queue.dead_letter(header(&letter, "offset")?, header(&letter, "delivery.count")?)?;
                }
                Ok(())
            }
        }
    }
}

fn fetch_request(topic_id: Uuid, fetch_offset: i64) -> FetchRequest {
    let partitions =
        vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic_id, partitions, ..Default::default() }];
    FetchRequest { max_wait_ms: 400, min_bytes: 1, topics, ..Default::default() }
}

/// The records of a response, with their offsets.
fn records_in(records: Option<&Records>) -> Result<Vec<(i64, Record<'_>)>, String> {
    let Some(Records::Bytes(bytes)) = records else { return Ok(Vec::new()) };
    let mut all = Vec::new();
    for batch in parse_batches(bytes) {
        let batch = batch
            .and_then(|batch| batch.check_crc().map(|()| batch))
            .map_err(|error| format!("{error:?}"))?;
        for record in wire::record::Records::new(batch.payload(), batch.header().record_count) {
            let record = record.map_err(|error| format!("{error:?}"))?;
            all.push((batch.header().base_offset + i64::from(record.offset_delta), record));
        }
    }
    Ok(all)
}

fn header(letter: &Record<'_>, name: &str) -> Result<i64, String> {
    let key = format!("__dlq.errors.{name}");
    let value = letter.headers().find(|header| header.key == key.as_bytes()).and_then(|header| header.value);
    value
        .and_then(|value| str::from_utf8(value).ok()?.parse().ok())
        .ok_or(format!("a dead letter lacks {key}"))
}
