//! What data objects tell about themselves when no manifest lists them.

use crate::format::manifest::{Entry, Tail};
use base::{EndOffset, LeaderEpoch, Span, Timestamp};
use seglog::{believable, marker_of, producer};
use std::collections::BTreeMap;
use std::ops::Range;
use wire::record::{BatchHeader, parse_batches};

/// Derives the leader epochs and the producer state at the end of an object from its batches.
#[derive(Clone, Debug)]
pub struct Replay {
    pub(crate) entry: Entry,
    /// The state at its first offset.
    tail: Tail,
    now: Timestamp,
    producer_expiration: Span,
}

/// Its result.
#[derive(Clone, Debug)]
pub struct Replayed {
    pub(crate) entry: Entry,
    pub(crate) tail: Tail,
    pub(crate) last_batch: BatchHeader,
}

impl Replay {
    pub(crate) const fn new(entry: Entry, tail: Tail, now: Timestamp, producer_expiration: Span) -> Self {
        Self { entry, tail, now, producer_expiration }
    }

    /// Also completes the entry. `None` if a leader epoch goes back, so that the object is of another history.
    pub(crate) fn run(&self, batches: &[u8]) -> Option<Replayed> {
        let batches = || parse_batches(batches).map_while(Result::ok);
        let youngest = batches().map(|batch| believable(batch.header().max_timestamp, self.now)).max()?;
        let (mut producers, mut epochs) = (self.tail.producer_states(), self.tail.epoch_cache());
        let seen = youngest.min(self.now);
        producers.expire(seen, self.producer_expiration);
        for batch in batches() {
            let (header, latest) = (batch.header(), epochs.latest());
            let epoch = LeaderEpoch(header.partition_leader_epoch);
            if Some(epoch) < latest {
                return None;
            }
            epochs.assign(epoch, latest.map_or(self.entry.first, |_| EndOffset(header.base_offset)));
            producers.apply(header, marker_of(&batch), seen);
        }
        let mut tail = Tail { producers: producer::encode(&producers).into(), ..Tail::at(self.entry.end) };
        tail.set_epochs(&epochs);
        // Only the manifest had the arrival time.
        let entry = Entry { youngest: youngest.max(self.now), settled_to: tail.settled_to(), ..self.entry };
        Some(Replayed { entry, tail, last_batch: *batches().last()?.header() })
    }
}

/// Divides a range among the objects that end within it, with `None` for the offsets that none has. Where several have
/// an offset the newest wins, because it has replaced the others.
pub fn cover(
    objects: impl IntoIterator<Item = Entry>,
    Range { start: mut next, end }: Range<EndOffset>,
) -> Vec<(Range<EndOffset>, Option<Entry>)> {
    let mut waiting: Vec<_> = objects.into_iter().filter(|entry| entry.end <= end).collect();
    waiting.sort_by_key(|entry| std::cmp::Reverse(entry.first));
    let (mut begun, mut pieces) = (BTreeMap::new(), Vec::new());
    while next < end {
        while let Some(entry) = waiting.pop_if(|entry| entry.first <= next) {
            begun.insert(entry.name, entry);
        }
        begun.retain(|_, entry| entry.end > next);
        let newest = begun.pop_last().map(|(_, entry)| entry);
        let to = newest.map_or_else(|| waiting.last().map_or(end, |entry| entry.first), |entry| entry.end);
        pieces.push((next..to, newest));
        next = to;
    }
    pieces
}
