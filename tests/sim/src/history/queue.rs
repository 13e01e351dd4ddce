//! What the clients of a share group have seen, and whether the guarantees of a queue hold.
//!
//! A leader that has been replaced may not know it yet. It can deliver what its successor has finished, but confirm nothing.

use base::{Instant, LeaderEpoch, Rng, Span, Timestamp};
use coordinator::share::Acknowledgement;
use std::collections::BTreeMap;

/// A time, and what the client's node is then.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Moment {
    pub(crate) at: Instant,
    pub(crate) wall: Timestamp,
    /// The node and its incarnation.
    pub(crate) process: (usize, u64),
    /// The leader epoch of the partition, as the node knows it.
    pub(crate) epoch: Option<LeaderEpoch>,
}

impl Moment {
    fn term(&self) -> ((usize, u64), Option<LeaderEpoch>) {
        (self.process, self.epoch)
    }

    /// True if a request that is sent now has to see what was confirmed then.
    fn follows(&self, confirmed: &Self) -> bool {
        self.at > confirmed.at && self.epoch >= confirmed.epoch
    }
}

/// A lock that lasts at least until a time, unless its worker's session ends.
#[derive(Debug)]
struct Lock {
    worker: u64,
    count: i16,
    granted: Moment,
    until: Instant,
}

#[derive(Debug, Default)]
struct Fate {
    key: u8,
    /// A worker has sent an accept.
    is_accepted: bool,
    /// A worker has sent a reject.
    is_rejected: bool,
    has_dead_letter: bool,
    /// The next record of its key was delivered before a worker had finished it, so it must have reached the limit.
    is_overtaken: bool,
    /// When a client first learned that it is finished.
    finished: Option<Moment>,
    /// The confirmed releases, with their delivery counts.
    releases: Vec<(Moment, i16)>,
    lock: Option<Lock>,
}

/// The settings of the group, and the fate of each record.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    pub(crate) lock: Span,
    pub(crate) limit: i16,
    pub(crate) backoff: Span,
    pub(crate) is_ordered: bool,
    /// Otherwise the broker creates the dead-letter topic.
    pub(crate) names_dead_letter_topic: bool,
    /// No more records are produced, and workers accept all.
    pub(crate) is_draining: bool,
    /// Of the request or response at hand.
    pub(crate) now: Moment,
    records: BTreeMap<i64, Fate>,
    /// Records that were delivered while a worker had them. That is wrong if its session lives after that time.
    taken_from: BTreeMap<u64, (Instant, i64)>,
}

impl Queue {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        Self {
            lock: Span::from_millis(rng.between(1_000, 3_000)),
            limit: i16::try_from(rng.between(2, 6)).unwrap_or(2),
            backoff: Span::from_millis(rng.below(2) * rng.between(1, 200)),
            is_ordered: rng.chance(1, 2),
            ..Self::default()
        }
    }

    /// The latest moment at which a response can have been sent. A node that has died since may have had any epoch.
    fn answered(&self, asked: Moment) -> Moment {
        let epoch = self.now.epoch.filter(|_| self.now.process == asked.process);
        Moment { epoch: epoch.or(Some(LeaderEpoch(i32::MAX))), ..self.now }
    }

    pub(crate) fn has_record(&mut self, offset: i64, key: u8) -> Result<(), String> {
        let known = self.records.entry(offset).or_insert_with(|| Fate { key, ..Fate::default() }).key;
        if known == key { Ok(()) } else { Err(format!("offset {offset} of the queue has two records")) }
    }

    pub(crate) fn delivered(
        &mut self,
        worker: u64,
        (offset, count): (i64, i16),
        asked: Moment,
    ) -> Result<(), String> {
        let now = self.answered(asked);
        let Some(fate) = self.records.get_mut(&offset) else { return Ok(()) };
        if fate.finished.is_some_and(|finished| asked.follows(&finished)) {
            return Err(format!(
                "offset {offset} is delivered after it, or a later one of its key, was confirmed as finished"
            ));
        }
        if count > self.limit
            || fate.releases.iter().any(|(at, released)| asked.follows(at) && count <= *released)
        {
            return Err(format!(
                "offset {offset} is delivered with the count {count} after {:?}",
                fate.releases
            ));
        }
        if asked.term() == now.term() && fate.lock.as_ref().is_none_or(|lock| lock.count <= count) {
            let earlier =
                fate.lock.replace(Lock { worker, count, granted: now, until: asked.at + self.lock });
            if let Some(lock) =
                earlier.filter(|lock| lock.granted.term() == now.term() && now.at < lock.until)
            {
                self.taken_from.entry(lock.worker).or_insert((now.at, offset));
            }
        }
        let key = fate.key;
        for (_, earlier) in
            self.records.range_mut(..offset).filter(|(_, it)| self.is_ordered && it.key == key)
        {
            earlier.finished.get_or_insert(now);
            earlier.is_overtaken |= !earlier.is_accepted && !earlier.is_rejected;
        }
        Ok(())
    }

    pub(crate) fn acknowledging(&mut self, worker: u64, offset: i64, what: Acknowledgement) {
        if let Some(fate) = self.records.get_mut(&offset).filter(|_| what != Acknowledgement::Renew) {
            fate.lock.take_if(|lock| lock.worker == worker);
            fate.is_accepted |= what == Acknowledgement::Accept;
            fate.is_rejected |= what == Acknowledgement::Reject;
        }
    }

    pub(crate) fn confirmed(
        &mut self,
        worker: u64,
        (offset, count): (i64, i16),
        what: Acknowledgement,
        asked: Moment,
    ) {
        let now = self.answered(asked);
        let Some(fate) = self.records.get_mut(&offset) else { return };
        match what {
            Acknowledgement::Release => fate.releases.push((now, count)),
            Acknowledgement::Renew => {
                if let Some(lock) = fate.lock.as_mut().filter(|lock| lock.worker == worker) {
                    lock.until = asked.at + self.lock;
                }
            }
            Acknowledgement::Accept | Acknowledgement::Reject | Acknowledgement::Gap => {
                fate.finished.get_or_insert(now);
            }
        }
    }

    /// A worker's session has served a request that was sent at this moment.
    pub(crate) fn session_lives(&self, worker: u64, asked: Moment) -> Result<(), String> {
        match self.taken_from.get(&worker).filter(|(at, _)| *at < asked.at) {
            Some((_, offset)) => {
                Err(format!("offset {offset} was delivered while worker {worker} had its lock"))
            }
            None => Ok(()),
        }
    }

    pub(crate) fn session_ended(&mut self, worker: u64) {
        self.taken_from.remove(&worker);
        for fate in self.records.values_mut() {
            fate.lock.take_if(|lock| lock.worker == worker);
        }
    }

    pub(crate) fn dead_letter(&mut self, offset: i64, count: i64) -> Result<(), String> {
        let Some(fate) = self.records.get_mut(&offset) else { return Ok(()) };
        fate.has_dead_letter = true;
        if fate.is_rejected || count >= self.limit.into() {
            return Ok(());
        }
        Err(format!("offset {offset} has a dead letter after {count} deliveries, and was not rejected"))
    }

    /// The records that are neither accepted in the order of their key nor in the dead-letter topic.
    pub(crate) fn unfinished(&self) -> impl Iterator<Item = i64> {
        let is_done = |fate: &Fate| fate.has_dead_letter || (fate.is_accepted && !fate.is_overtaken);
        self.records.iter().filter(move |(_, fate)| !is_done(fate)).map(|(offset, _)| *offset)
    }

    /// The number of records that clients know of.
    pub(crate) fn record_count(&self) -> usize {
        self.records.len()
    }
}
