//! The rows for a connector. They are committed to the state, and removed once the other system has them: so it gets only
//! committed rows, at least once, and with the same ids each time.

use super::checkpoint::OUTBOX;
use crate::clock;
use crate::connector::{Message, Sink};
use crate::output::{Origin, Row};
use crate::stop::Stop;
use bytes::Bytes;
use dataflow::encoding::{Reader, put_bytes, put_int};
use dataflow::{END, State, Timer, Timers};
use std::collections::{HashMap, VecDeque};

/// About the most rows and bytes in one entry, which is sent again as a whole after a crash.
const ENTRY_ROWS: usize = 1_000;
const ENTRY_BYTES: usize = 1 << 20;

/// Rows, and their version.
pub(super) type Entry = (i64, VecDeque<Message>);

pub(super) struct Outbox {
    sink: Box<dyn Sink>,
    /// By the version of their rows.
    entries: Timers,
    /// What is left of the entry that is being sent.
    sending: Option<Entry>,
    /// What the ids of rows begin with: for each input topic, and then for rows that come from state.
    topic_ids: Vec<String>,
}

impl Outbox {
    pub(super) fn new(sink: Box<dyn Sink>, topic_ids: Vec<String>) -> Self {
        Self { sink, entries: Timers::new(OUTBOX), sending: None, topic_ids }
    }

    /// Versions follow the clock, so that those of a job that is created again are higher too.
    pub(super) fn add(&mut self, rows: Vec<Row>, version: &mut i64, state: &mut State) {
        let (mut rows, mut counts) = (rows.into_iter().peekable(), HashMap::new());
        while rows.peek().is_some() {
            *version = (*version + 1).max(clock::now_millis() * 1_000);
            let (mut entry, mut numbers) = (Vec::new(), 0..ENTRY_ROWS);
            while entry.len() < ENTRY_BYTES
                && let Some(number) = numbers.next()
                && let Some(Row { key, value, origin, .. }) = rows.next()
            {
                let id = match origin {
                    Some(Origin { topic, partition, offset, .. }) => {
                        // All rows of one record are in one commit.
                        let earlier =
                            counts.entry((topic, partition, offset)).and_modify(|n| *n += 1).or_insert(0);
                        let suffix = if *earlier == 0 { String::new() } else { format!("-{earlier}") };
                        format!("{}-{partition}-{offset}{suffix}", self.topic_ids[topic])
                    }
                    None => format!("{}-{version}-{number}", self.topic_ids[self.topic_ids.len() - 1]),
                };
                put_int(&mut entry, value.is_some());
                [id.as_bytes(), &key.unwrap_or_default(), &value.unwrap_or_default()]
                    .into_iter()
                    .for_each(|part| put_bytes(&mut entry, part));
            }
            self.entries.set(state, self.entries.key(*version, &[]), entry, false);
        }
    }

    /// The next rows to send. The state has no uncommitted rows.
    pub(super) fn next(&mut self, state: &mut State) -> Result<Option<(&mut Entry, &mut dyn Sink)>, Stop> {
        if let Some((version, _)) = self.sending.take_if(|(_, rest)| rest.is_empty()) {
            state.delete(self.entries.key(version, &[]));
        }
        if self.sending.is_none() {
            self.sending = self.entries.due(state, END, 1)?.pop().map(decode).transpose()?;
        }
        Ok(self.sending.as_mut().map(|entry| (entry, &mut *self.sink as &mut dyn Sink)))
    }
}

fn decode(Timer { time, value, .. }: Timer) -> Result<Entry, Stop> {
    let (mut reader, mut messages) = (Reader(&value), VecDeque::new());
    while !reader.0.is_empty() {
        let has_value = reader.int::<u8>()? == 1;
        let (id, key, value) =
            (String::from_utf8_lossy(reader.bytes()?).into_owned(), reader.bytes()?, reader.bytes()?);
        messages.push_back(Message {
            id,
            key: Bytes::copy_from_slice(key),
            value: has_value.then(|| Bytes::copy_from_slice(value)),
        });
    }
    Ok((time, messages))
}
