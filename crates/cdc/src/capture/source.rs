//! What a job gets from a captured table: whole rows, its progress, and warnings.

use super::feed::{Obsolete, Phase};
use super::row::{self, Change};
use super::{Capture, Captured, Position, StoredRows};
use crate::status::{is_current, without_stale_size};
use bytes::Bytes;
use client::Header;
use jobs::{Slot, Warning, WarningKind};
use std::collections::{HashMap, VecDeque};
use worker_base::clock;
use worker_base::finding::Finding;
use worker_base::record::{BATCH_BYTES, REJECTED_HEADER, Record};
use worker_base::stop::Stop;

impl Capture {
    /// The next records, without waiting for any. Advances the position and the offset. `None` if nothing has arrived.
    pub fn poll(
        &mut self,
        (captured, offset): (&mut Captured, &mut i64),
        stored: &impl StoredRows,
    ) -> Result<Option<Vec<Record>>, Stop> {
        let mut records = Vec::new();
        if let Some(below) = captured.obsolete_below {
            let (latest, timestamp) = (stored.latest_from(&self.swept)?, Some(clock::now_millis()));
            self.swept = latest.last().map(|(place, _)| [place, &[0][..]].concat()).unwrap_or_default();
            captured.obsolete_below.take_if(|_| latest.is_empty());
            let obsolete = latest.into_iter().filter(|(_, record)| record.offset < below);
            records.extend(obsolete.map(|(_, old)| Record { key: old.key, timestamp, ..Record::default() }));
        } else {
            let Some(mut message) =
                self.rest.take().map_or_else(|| self.feed.next(), |rest| Ok(Some(rest)))?
            else {
                return Ok(None);
            };
            self.rounded.extend(message.changes.iter_mut().filter_map(|(change, _)| change.rounded.take()));
            self.note_storage(captured);
            records = resolve(&mut message.changes, &mut captured.position, stored)?;
            if message.changes.is_empty() {
                let below = message.obsolete.map(|obsolete| match obsolete {
                    Obsolete::BeforeSnapshot => self.first_offset,
                    Obsolete::All => offset.saturating_add_unsigned(records.len() as u64),
                });
                (captured.position, captured.obsolete_below) =
                    (message.position, below.filter(|below| *below > 0));
                self.complete_ms = message.complete_ms.or(self.complete_ms);
            } else {
                self.rest = Some(message);
            }
        }
        for record in &mut records {
            (record.offset, record.is_insert) = (*offset, true);
            *offset += 1;
        }
        Ok(Some(records))
    }

    /// The columns that were rounded or left out since the last call.
    pub fn take_findings(&mut self, table: &str) -> Vec<Finding> {
        let rounded = std::mem::take(&mut self.rounded).into_iter().map(|column| {
            (
                format!("values of {column} in {table} are rounded to their declared type"),
                "Declare a wider type, and run the job's statement with --rebuild",
            )
        });
        let added = std::mem::take(&mut self.added).into_iter().map(|column| {
            (
                format!("{table} has the new column {column}, which the job leaves out"),
                "To include it, declare it and replace the job",
            )
        });
        let finding = |(cause, remedy): (String, &str)| {
            (
                cause.clone(),
                Some(Warning { kind: WarningKind::DroppedFields, cause, remedy: remedy.to_owned() }),
            )
        };
        rounded.chain(added).map(finding).collect()
    }

    /// How the job can harm the source at the moment.
    pub fn risks(&self) -> Vec<Warning> {
        self.feed.facts().risks.warnings("'ottla.source.guard'").collect()
    }

    /// Why no changes arrive, if that has lasted for a while.
    pub fn outage(&self) -> Option<String> {
        self.feed.outage()
    }

    /// Lets the slot discard the changes before a committed position.
    pub fn confirm(&self, committed: &Captured) {
        committed.position.into_iter().for_each(|position| self.feed.confirm(position.at.lsn));
    }

    /// Whether all but the latest changes are read at a position.
    pub fn is_current(&self, captured: &Captured) -> bool {
        captured.is_loaded() && self.feed.is_empty() && self.rest.is_none() && is_current(self.complete_ms)
    }

    /// The step that precedes streaming, and whether that step yields rows.
    pub fn activity(&self) -> Option<(&'static str, bool)> {
        match self.feed.facts().phase {
            Phase::Connecting => Some(("connecting", false)),
            Phase::CreatingSlot => Some(("creating its slot, which waits for open transactions", false)),
            Phase::Snapshot => Some(("reading a snapshot", true)),
            Phase::Streaming => None,
        }
    }

    /// The status of its slot.
    pub fn slot(&self) -> Slot {
        let facts = self.feed.facts();
        without_stale_size(Slot {
            name: self.slot.clone(),
            retained_bytes: facts.retained_bytes,
            checked_ms: facts.end.map(|end| end.millis),
            complete_ms: self.complete_ms,
        })
    }
}

/// A batch of whole rows and tombstones. The state has the changes before these.
fn resolve(
    changes: &mut VecDeque<(Change, Option<Position>)>,
    position: &mut Option<Position>,
    rows: &impl StoredRows,
) -> Result<Vec<Record>, Stop> {
    let (mut records, mut bytes) = (Vec::with_capacity(changes.len()), 0);
    let mut written: HashMap<Bytes, Bytes> = HashMap::new();
    let has_partial = changes.iter().any(|(change, _)| !change.unchanged.is_empty());
    while bytes < 2 * BATCH_BYTES
        && let Some((Change { key, old_key, mut row, unchanged, millis, .. }, after)) = changes.pop_front()
    {
        *position = after;
        // The dataflow also gets the row that it replaces.
        let stored = after
            .and_then(|_| rows.latest(old_key.as_ref().unwrap_or(&key)).transpose())
            .transpose()?
            .and_then(|record| record.value);
        if let Some(partial) = row.as_mut().filter(|_| !unchanged.is_empty()) {
            let previous = written.get(old_key.as_ref().unwrap_or(&key)).or(stored.as_ref()).cloned();
            *partial = row::completed(partial, &unchanged, previous.as_deref()).ok_or_else(|| {
                Stop::fail("an update leaves out a value of a row that the job lacks: run it with --rebuild")
            })?;
        }
        let lacked = row.as_mut().and_then(|row| row::shrink(row, !unchanged.is_empty()));
        let rejection = lacked.map(|column| {
            format!(
                "with {column}, the row {} is larger than 16 MiB: leave that column out",
                String::from_utf8_lossy(&key)
            )
        });
        let headers = Vec::from_iter(
            rejection.map(|cause| Header { key: REJECTED_HEADER.into(), value: Some(cause.into()) }),
        );
        bytes += row.iter().chain(&stored).map(Bytes::len).sum::<usize>();
        written.extend(row.as_ref().filter(|_| has_partial).map(|row| (key.clone(), row.clone())));
        let record =
            |key, value| Record { key: Some(key), value, timestamp: Some(millis), ..Record::default() };
        records.extend(old_key.map(|old| record(old, None)));
        records.push(Record { headers, ..record(key, row) });
    }
    Ok(records)
}
