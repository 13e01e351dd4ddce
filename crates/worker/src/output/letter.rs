//! A job's dead letters, and the way back from one to its record.

use crate::record::Record;
use client::Header;

const PREFIX: &str = "__dlq.errors.";

/// What was rejected, and why.
pub(crate) struct DeadLetter {
    /// Its topic, if it is a record of an input.
    pub(crate) topic: Option<String>,
    pub(crate) record: Record,
    pub(crate) cause: String,
    /// Whether the job keeps the row for a redrive.
    pub(super) is_kept: bool,
    /// The number of the input to which a redrive gives the record.
    pub(super) input: Option<usize>,
}

impl DeadLetter {
    /// Those of the record, and then those of Kafka's dead-letter queues (KIP-1191).
    pub(crate) fn headers(&self, job: &str) -> Vec<Header> {
        let Record { partition, offset, timestamp, .. } = self.record;
        let origin = self.topic.iter().flat_map(|topic| {
            [("topic", topic.clone()), ("partition", partition.to_string()), ("offset", offset.to_string())]
        });
        let way_back = self.input.iter().flat_map(|input| {
            [("timestamp", timestamp.unwrap_or(-1).to_string()), ("input", input.to_string())]
        });
        let added = origin.chain(way_back).chain([("job", job.to_owned()), ("message", self.cause.clone())]);
        let added = added.chain(self.is_kept.then(|| ("kept", "true".to_owned())));
        let added = added
            .map(|(name, value)| Header { key: format!("{PREFIX}{name}").into(), value: Some(value.into()) });
        self.record.headers.iter().cloned().chain(added).collect()
    }

    /// The number of the input that has rejected the record of a letter, and that record. `None` if it cannot be processed again.
    pub(crate) fn original(mut letter: Record) -> Option<(usize, Record)> {
        let is_named =
            |header: &Header, name: &str| header.key.strip_prefix(PREFIX.as_bytes()) == Some(name.as_bytes());
        let added =
            letter.headers.split_off(letter.headers.iter().rposition(|header| is_named(header, "topic"))?);
        let number = |name| {
            str::from_utf8(added.iter().find(|header| is_named(header, name))?.value.as_deref()?)
                .ok()?
                .parse::<i64>()
                .ok()
        };
        let record = Record {
            partition: number("partition")?.try_into().ok()?,
            offset: number("offset")?,
            timestamp: number("timestamp").filter(|millis| *millis != -1),
            ..letter
        };
        Some((number("input")?.try_into().ok()?, record))
    }
}
