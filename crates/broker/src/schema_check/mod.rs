//! Checks the records of one batch against the schemas that this node has, on a reactor or in a job.

pub(crate) mod known_schemas;

use base::Instant;
use bytes::Bytes;
use cluster::config::TopicConfig;
use known_schemas::{KnownSchemas, Problem, SchemaRef};
use replica::plain_records;
use std::collections::BTreeSet;
use wire::record::{Record, Records, parse_batches};

/// What the batches of one request are checked with.
pub(crate) struct SchemaChecker<'a> {
    pub(crate) known: &'a KnownSchemas,
    /// The schemas that were looked up for this request.
    pub(crate) looked_up: &'a BTreeSet<SchemaRef>,
    pub(crate) now: Instant,
}

/// The records of a batch that are not accepted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Violations {
    pub(crate) invalid: Vec<(i32, String)>,
    pub(crate) letters: Vec<DeadLetter>,
    pub(crate) missing: BTreeSet<SchemaRef>,
    pub(crate) is_unavailable: bool,
}

/// A record that is not accepted.
#[derive(Clone, Debug)]
pub(crate) struct DeadLetter {
    /// Its partition in the topic that it was sent to.
    pub(crate) partition: i32,
    pub(crate) timestamp: i64,
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<(Bytes, Option<Bytes>)>,
    /// Why it is not accepted.
    pub(crate) reason: String,
}

impl SchemaChecker<'_> {
    pub(crate) fn check(
        &self,
        topic: &str,
        partition: i32,
        records: &[u8],
        config: &TopicConfig,
    ) -> Violations {
        let mut found = Violations::default();
        // A batch that cannot be read is refused when it is appended. There is only one.
        let Some(Ok(batch)) = parse_batches(records).next() else { return found };
        let header = batch.header();
        let payload = &match plain_records(&batch, config) {
            Ok(plain) => plain,
            Err(error) => {
                // The settings have changed since its validation, and the append would store it unchecked.
                found.invalid.push((0, error.message.unwrap_or_default()));
                return found;
            }
        };
        let walk = Records::new(payload, header.record_count).map_while(Result::ok);
        for (index, record) in (0..).zip(walk) {
            match self.known.check(topic, &config.schemas, &record, self.now) {
                Ok(()) => {}
                Err(Problem::NotKnown(schema)) => drop(found.missing.insert(schema)),
                Err(Problem::Unregistered(schema, _)) if !self.looked_up.contains(&schema) => {
                    found.missing.insert(schema);
                }
                Err(Problem::Unavailable) => found.is_unavailable = true,
                Err(Problem::Invalid(reason) | Problem::Unregistered(_, reason)) => {
                    if config.schemas.has_dead_letters {
                        let timestamp = header.base_timestamp + record.timestamp_delta;
                        found.letters.push(dead_letter(partition, timestamp, &record, reason.clone()));
                    }
                    found.invalid.push((index, reason));
                }
            }
        }
        found
    }
}

fn dead_letter(partition: i32, timestamp: i64, record: &Record<'_>, reason: String) -> DeadLetter {
    let copy = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
    let headers = record.headers().map(|header| (Bytes::copy_from_slice(header.key), copy(header.value)));
    let headers = headers.collect();
    DeadLetter { partition, timestamp, key: copy(record.key), value: copy(record.value), headers, reason }
}
