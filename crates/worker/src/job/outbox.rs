//! The rows for a connector. They are committed to the state, and removed once the other system has them: so it gets only
//! committed rows, at least once, and with the same ids each time.

use super::checkpoint::OUTBOX;
use super::held::{put_message, read_message};
use crate::clock;
use crate::output::{Origin, Row};
use crate::stop::Stop;
use bytes::Bytes;
use dataflow::encoding::Reader;
use dataflow::{END, State, Timer, Timers};
use std::collections::{HashMap, VecDeque};
use std::time::Instant;
use worker_base::sink::Message;

/// About the most rows and bytes in one entry.
const ENTRY_ROWS: usize = 1_000;
const ENTRY_BYTES: usize = 1 << 20;
/// Saving the progress in an entry writes its rest to the state topic again, at no more than this rate.
const SAVED_BYTES_PER_SECOND: u128 = 128 << 10;

pub(super) struct Outbox {
    /// By the version of their rows.
    entries: Timers,
    /// The version of the entry that is being sent, and the number of its stored rows.
    sending: Option<(i64, usize)>,
    /// What is left of it.
    pub(super) rest: VecDeque<Message>,
    /// When it was loaded or saved.
    saved_at: Instant,
    /// The rows of the other entries.
    queued: u64,
    /// What the ids of rows begin with: for each input topic, and then for rows that come from state.
    topic_ids: Vec<String>,
}

impl Outbox {
    pub(super) fn open(topic_ids: Vec<String>, state: &State) -> Result<Self, Stop> {
        let (entries, queued) = (Timers::new(OUTBOX), Self::stored_rows(state)?);
        Ok(Self { rest: VecDeque::new(), entries, sending: None, saved_at: clock::now(), queued, topic_ids })
    }

    pub(super) fn stored_rows(state: &State) -> Result<u64, Stop> {
        state.prefixed(&OUTBOX.key(&[])).map(|entry| Ok(messages(&entry?.1, 0)?.len() as u64)).sum()
    }

    /// That of the rows that a restart would send first.
    pub(super) fn lowest_version(state: &State) -> Result<Option<i64>, Stop> {
        Ok(Timers::new(OUTBOX).due(state, END, 1)?.pop().map(|entry| entry.time))
    }

    /// The rows that are left to send.
    pub(super) fn rows(&self) -> u64 {
        self.queued + self.rest.len() as u64
    }

    /// Versions follow the clock, so that those of a job that is created again are higher too.
    pub(super) fn add(&mut self, rows: Vec<Row>, version: &mut i64, state: &mut State) {
        self.queued += rows.len() as u64;
        let (mut rows, mut counts) = (rows.into_iter().peekable(), HashMap::new());
        while rows.peek().is_some() {
            *version = (*version + 1).max(clock::now_millis() * 1_000);
            let (mut entry, mut numbers) = (Vec::new(), 0..ENTRY_ROWS);
            while let Some(number) = numbers.next()
                && let Some(Row { key, value, origin, .. }) = rows.next_if(|row| {
                    number == 0 || entry.len() + row.value.as_ref().map_or(0, Bytes::len) < ENTRY_BYTES
                })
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
                put_message(
                    &mut entry,
                    &Message { id, key: key.unwrap_or_default(), value, ..Message::default() },
                );
            }
            self.entries.set(state, self.entries.key(*version, &[]), entry, false);
        }
    }

    /// Loads the next rows once the last ones are sent. The state has no uncommitted rows.
    pub(super) fn advance(&mut self, state: &mut State) -> Result<(), Stop> {
        if let Some((version, _)) = self.sending.take_if(|_| self.rest.is_empty()) {
            state.delete(self.entries.key(version, &[]));
        }
        if self.sending.is_none()
            && let Some(Timer { time, value, .. }) = self.entries.due(state, END, 1)?.pop()
        {
            (self.rest, self.saved_at) = (messages(&value, time)?, clock::now());
            self.queued = self.queued.saturating_sub(self.rest.len() as u64);
            self.sending = Some((time, self.rest.len()));
        }
        Ok(())
    }

    /// Saves an entry that a slow target is working through.
    pub(super) fn save_when_due(&mut self, state: &mut State) {
        let size = |it: &Message| it.id.len() + it.key.len() + it.value.as_ref().map_or(0, Bytes::len);
        let bytes = self.rest.iter().map(size).sum::<usize>() as u128;
        if (clock::now() - self.saved_at).as_millis() * SAVED_BYTES_PER_SECOND >= bytes * 1_000 {
            self.save(state);
        }
    }

    /// Removes the rows that are sent from their entry, so that a restart does not repeat them.
    pub(super) fn save(&mut self, state: &mut State) {
        match self.sending.take_if(|(_, stored)| *stored > self.rest.len()) {
            Some((version, _)) if self.rest.is_empty() => state.delete(self.entries.key(version, &[])),
            Some((version, _)) => {
                let mut entry = Vec::new();
                self.rest.iter().for_each(|message| put_message(&mut entry, message));
                state.put(self.entries.key(version, &[]), entry);
                (self.sending, self.saved_at) = (Some((version, self.rest.len())), clock::now());
            }
            None => {}
        }
    }
}

fn messages(entry: &[u8], version: i64) -> Result<VecDeque<Message>, Stop> {
    let (mut reader, mut messages) = (Reader(entry), VecDeque::new());
    while !reader.0.is_empty() {
        messages.push_back(read_message(&mut reader, version)?);
    }
    Ok(messages)
}
