//! The downloads of a node's readers, and their results in memory.
//!
//! A reader that misses something queues it and waits. One download serves all who wait for it, and outlives their requests.

use crate::format::names::TierPartition;
use crate::read::failed_reads::{FailedRead, FailedReads, Key};
use crate::store::failure::{Failure, FailureKind};
use crate::store::request::{Answer, Task};
use base::{EndOffset, Instant, Span, planted};
use cluster::tier::{ObjectName, TierId, TierPoint};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

const IN_FLIGHT_MAX: usize = 48;
/// The rest is left to other topics, in case the objects of one hang.
const IN_FLIGHT_PER_TIER_MAX: usize = 40;
/// How long readers get the error of a failed download before it is tried again.
const FAILED_FOR: Span = Span::from_secs(1);
/// How long a download is kept for its reader, although others wait for memory.
const RESERVED_FOR: Span = Span::from_secs(2);
const IDLE_MAX: Span = Span::from_secs(15);
const ACTIVE_FOR: Span = Span::from_secs(1);
/// The prefetch window that a reader can reach at any speed.
const PREFETCH_BASE: u64 = 32 << 20;
const PREFETCH_MAX: u64 = 128 << 20;
/// A fast reader's window is its rate times this many [`ACTIVE_FOR`]. With more, a saturated link would be reported as a slow store.
const PREFETCH_PERIODS: u64 = 5;
/// One request gets the prefetched blocks that begin within an aligned range of this size. A store spends more on a request than on a block.
pub(crate) const RUN_BYTES_MAX: u64 = 8 << 20;
/// What a slot counts as besides its content.
const SLOT_BYTES: u64 = 512;

/// Why a lookup has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// A download is under way, and its waiter will be notified.
    Pending,
    /// A download has failed.
    Failed,
}

#[derive(Debug)]
enum State<W> {
    /// Queued if it still has its task.
    Awaited(Option<Box<Task>>, BTreeSet<W>),
    Ready(Answer),
    Failed,
}

#[derive(Debug)]
struct Slot<W> {
    state: State<W>,
    offsets: Option<Range<EndOffset>>,
    bytes: u64,
    used_at: Instant,
    /// A reader has needed it, so it is not only prefetched.
    is_demanded: bool,
    /// A reader has reached its end.
    is_consumed: bool,
}

/// A reader that moves forward.
#[derive(Clone, Copy, Debug)]
struct Stream {
    /// The offsets of its last read.
    from: EndOffset,
    to: EndOffset,
    bytes: u64,
    /// A moving average of the bytes per [`ACTIVE_FOR`].
    rate: u64,
    used_at: Instant,
}

/// A node's download cache. `W` identifies a waiting request.
#[derive(Debug)]
pub struct Cache<W> {
    capacity: u64,
    /// The bytes of downloads that have begun.
    used: u64,
    now: Instant,
    slots: BTreeMap<Key, Slot<W>>,
    /// Bounded by the partitions of all readers.
    demanded: VecDeque<Key>,
    prefetched: VecDeque<Key>,
    /// The blocks of a run share a request.
    in_flight: BTreeMap<u64, (Vec<Key>, Instant)>,
    streams: BTreeMap<(TierPartition, W), Stream>,
    /// At least those that have read within [`ACTIVE_FOR`].
    active_streams: usize,
    pub(crate) failures: FailedReads,
    /// The driver has to call [`Cache::next_download`].
    has_news: bool,
}

/// The key of a download, and about how much memory its result takes.
fn key_of(place: TierPartition, task: &Task) -> Option<(Key, u64)> {
    Some(if let Task::ReadBlocks(entry, blocks) = task {
        ((place, entry.name, Some(blocks.first()?.position)), blocks.iter().map(|block| block.bytes).sum())
    } else if let Task::ReadFooter(entry) = task {
        ((place, entry.name, None), 2 * entry.footer_bytes)
    } else if let Task::ReadPage(entry) = task {
        ((place, entry.name, None), 80 << 10)
    } else if let Task::ReadManifest(manifest) = task {
        ((place, manifest.name, None), 80 << 10)
    } else {
        return None;
    })
}

impl<W: Copy + Ord> Cache<W> {
    /// It takes memory only while it is used.
    #[must_use]
    pub const fn new(capacity: u64) -> Self {
        Self {
            capacity,
            used: 0,
            now: Instant::ZERO,
            slots: BTreeMap::new(),
            demanded: VecDeque::new(),
            prefetched: VecDeque::new(),
            in_flight: BTreeMap::new(),
            streams: BTreeMap::new(),
            active_streams: 0,
            failures: FailedReads(BTreeMap::new()),
            has_news: false,
        }
    }

    /// The result of a download, which is queued if need be. Without `is_demanded` it is only prefetched.
    pub(crate) fn get(
        &mut self,
        place: TierPartition,
        task: Task,
        waiter: Option<W>,
        is_demanded: bool,
    ) -> Result<Answer, Stop> {
        let (key, bytes) = key_of(place, &task).ok_or(Stop::Failed)?;
        let is_new = !self.slots.contains_key(&key);
        let slot = self.slots.entry(key).or_insert_with(|| Slot {
            offsets: task.offsets(),
            state: State::Awaited(Some(Box::new(task)), BTreeSet::new()),
            bytes: bytes + SLOT_BYTES,
            used_at: self.now,
            is_demanded: false,
            is_consumed: false,
        });
        let is_promoted = is_demanded && !std::mem::replace(&mut slot.is_demanded, true);
        match &mut slot.state {
            State::Ready(answer) => {
                slot.used_at = self.now;
                Ok(answer.clone())
            }
            State::Failed => Err(Stop::Failed),
            State::Awaited(task, waiters) => {
                waiters.extend(waiter.filter(|_| is_demanded));
                if task.is_some() && (is_new || is_promoted) {
                    if is_demanded { &mut self.demanded } else { &mut self.prefetched }.push_back(key);
                    self.has_news = true;
                }
                Err(Stop::Pending)
            }
        }
    }

    /// The block is the first to make room for others.
    pub(crate) fn consumed(&mut self, place: TierPartition, object: ObjectName, position: u64) {
        if let Some(slot) = self.slots.get_mut(&(place, object, Some(position))) {
            slot.is_consumed = true;
            self.has_news |= !self.demanded.is_empty() || !self.prefetched.is_empty();
        }
    }

    /// Notes a read, and returns how many bytes to prefetch for its reader: twice what it has read in sequence, or more if it
    /// is fast, within its share.
    pub(crate) fn advance(
        &mut self,
        reader: (TierPartition, W),
        (from, to): (EndOffset, EndOffset),
        bytes: u64,
    ) -> u64 {
        let last = self.streams.get(&reader).filter(|last| (last.from..=last.to).contains(&from));
        let (before, pause) = last.map_or((0, Span::ZERO), |last| (last.bytes, self.now.since(last.used_at)));
        let weight = ACTIVE_FOR.as_millis().saturating_sub(pause.as_millis());
        let rate = last.map_or(0, |last| last.rate * weight / ACTIVE_FOR.as_millis());
        let stream = Stream { from, to, bytes: before + bytes, rate: rate + bytes, used_at: self.now };
        let last = self.streams.insert(reader, stream);
        self.active_streams +=
            usize::from(last.is_none_or(|last| self.now.since(last.used_at) >= ACTIVE_FOR));
        // Readers that have finished, or are much slower, take no share.
        let sharing = if pause < ACTIVE_FOR { self.active_streams.max(1) } else { self.streams.len() };
        let window = (2 * before).min(PREFETCH_BASE).max(PREFETCH_PERIODS * rate);
        window.min(PREFETCH_MAX).min(self.capacity / 3 * 2 / sharing as u64)
    }

    /// True once after a lookup has left work for the driver.
    pub const fn take_news(&mut self) -> bool {
        std::mem::replace(&mut self.has_news, false)
    }

    /// The next download for which there is memory, with its size. Its result is expected under `ticket`.
    pub fn next_download(&mut self, ticket: u64, now: Instant) -> Option<(TierPartition, Task, u64)> {
        self.now = now;
        let is_queued = |key: &Key| {
            self.slots.get(key).is_some_and(|slot| matches!(slot.state, State::Awaited(Some(_), _)))
        };
        for queue in [&mut self.demanded, &mut self.prefetched] {
            while queue.pop_front_if(|key| !is_queued(key)).is_some() {}
        }
        if self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        let crowding = self.crowding_tier();
        let demanded = self.demanded.iter().find(|key| Some(key.0.tier) != crowding && is_queued(key));
        let prefetched = self.prefetched.front().filter(|_| self.demanded.is_empty() && crowding.is_none());
        let key = *demanded.or(prefetched)?;
        if planted!(T11) && self.in_flight.values().any(|(others, _)| others[0].0 != key.0) {
            return None;
        }
        let (is_prefetch, mut keys) = (self.demanded.is_empty(), vec![key]);
        let (mut task, mut bytes) = self.begin(key)?;
        while let Task::ReadBlocks(_, blocks) = &mut task
            && let Some(position) = blocks.last().map(|last| last.range().end).filter(|_| is_prefetch)
            && position / RUN_BYTES_MAX == blocks[0].position / RUN_BYTES_MAX
            && let Some((Task::ReadBlocks(_, next), more)) = self.begin((key.0, key.1, Some(position)))
        {
            keys.push((key.0, key.1, Some(position)));
            blocks.extend(next);
            bytes += more;
        }
        self.in_flight.insert(ticket, (keys, now));
        Some((key.0, task, bytes))
    }

    /// The tier that has all the downloads in flight that it may have.
    fn crowding_tier(&self) -> Option<TierId> {
        let tiers = || self.in_flight.values().map(|(keys, _)| keys[0].0.tier);
        let surplus = (self.in_flight.len() + 1).saturating_sub(IN_FLIGHT_PER_TIER_MAX);
        tiers()
            .take(surplus)
            .find(|tier| tiers().filter(|other| other == tier).count() >= IN_FLIGHT_PER_TIER_MAX)
    }

    /// Takes the task of a queued slot, and its size, if there is memory for its result.
    fn begin(&mut self, key: Key) -> Option<(Task, u64)> {
        let slot = self.slots.get(&key).filter(|slot| matches!(slot.state, State::Awaited(Some(_), _)))?;
        let bytes = slot.bytes;
        if !self.make_room(bytes, slot.is_demanded) {
            return None;
        }
        let State::Awaited(task, _) = &mut self.slots.get_mut(&key)?.state else { return None };
        self.used += bytes;
        Some((*task.take()?, bytes))
    }

    /// Evicts consumed blocks, and for a reader that waits also what is only prefetched or no longer reserved.
    fn make_room(&mut self, bytes: u64, is_demanded: bool) -> bool {
        let fits = |used: u64, spare: u64| used == 0 || used + bytes + spare <= self.capacity;
        if fits(self.used, 0) {
            return true;
        }
        let may_go = |slot: &Slot<W>| {
            slot.is_consumed
                || (is_demanded && (!slot.is_demanded || self.now.since(slot.used_at) >= RESERVED_FOR))
        };
        let ready =
            self.slots.iter().filter(|(_, slot)| matches!(slot.state, State::Ready(_)) && may_go(slot));
        let mut victims: Vec<_> = ready.map(|(key, slot)| (!slot.is_consumed, slot.used_at, *key)).collect();
        victims.sort_unstable();
        for (is_unread, _, key) in victims {
            if fits(self.used, if is_unread { 0 } else { self.capacity / 8 }) {
                break;
            }
            self.used -= self.slots.remove(&key).map_or(0, |slot| slot.bytes);
        }
        // The index of an object must not keep its own block out.
        fits(self.used, 0) || (is_demanded && self.used <= self.capacity / 2)
    }

    /// Completes a download, and returns the waiters to notify.
    pub fn downloaded(&mut self, ticket: u64, result: Result<Answer, Failure>, now: Instant) -> BTreeSet<W> {
        self.now = now;
        let Some((keys, began)) = self.in_flight.remove(&ticket) else { return BTreeSet::new() };
        let results = match result {
            Ok(Answer::Blocks(blocks)) => {
                blocks.into_iter().map(|block| block.map(|own| Answer::Blocks(vec![Ok(own)]))).collect()
            }
            whole => vec![whole; keys.len()],
        };
        keys.into_iter().zip(results).flat_map(|(key, result)| self.fill(key, result, began)).collect()
    }

    fn fill(&mut self, key: Key, result: Result<Answer, Failure>, began: Instant) -> BTreeSet<W> {
        let now = self.now;
        let Some(slot) = self.slots.get_mut(&key) else { return BTreeSet::new() };
        let state = match result {
            Ok(_) if planted!(T10) && now.since(began) > Span::from_millis(500) => State::Failed,
            Ok(answer) => {
                self.failures.succeeded(key);
                State::Ready(answer)
            }
            Err(failure) => {
                self.failures.failed(key, FailedRead { failure, offsets: slot.offsets.clone(), at: now });
                State::Failed
            }
        };
        if matches!(state, State::Failed) {
            self.used -= std::mem::take(&mut slot.bytes);
        }
        slot.used_at = now;
        let State::Awaited(_, waiters) = std::mem::replace(&mut slot.state, state) else {
            return BTreeSet::new();
        };
        waiters
    }

    /// Forgets what is idle, and failures that no longer matter. `point_of` returns the point of a partition on this node.
    pub fn expire(&mut self, now: Instant, point_of: impl Fn(TierPartition) -> Option<TierPoint>) {
        self.now = now;
        let slow = self.in_flight.values().filter(|(_, began)| now.since(*began) >= RESERVED_FOR);
        let delayed: BTreeSet<TierPartition> = slow.map(|(keys, _)| keys[0].0).collect();
        let is_over = |key: &Key, slot: &mut Slot<W>| match slot.state {
            State::Awaited(..) => false,
            // Its reader may be waiting for an earlier block.
            State::Ready(_) if !slot.is_consumed && delayed.contains(&key.0) => {
                slot.used_at = now;
                false
            }
            State::Ready(_) => now.since(slot.used_at) >= IDLE_MAX,
            State::Failed => now.since(slot.used_at) >= FAILED_FOR,
        };
        self.used -= self.slots.extract_if(.., is_over).map(|(_, slot)| slot.bytes).sum::<u64>();
        self.streams.retain(|_, stream| now.since(stream.used_at) < IDLE_MAX);
        self.active_streams =
            self.streams.values().filter(|stream| now.since(stream.used_at) < ACTIVE_FOR).count();
        self.failures.expire(now, point_of);
    }

    /// The store responds again.
    pub fn end_outage(&mut self) {
        self.failures.end_outage();
    }

    /// After a failback or a recovery, the offsets of a partition may be in other objects.
    pub fn forget_failures(&mut self, place: TierPartition) {
        self.failures.0.retain(|key, _| key.0 != place);
    }

    /// The downloads that have failed.
    pub fn failures(&self) -> impl Iterator<Item = (TierPartition, &Failure)> {
        self.failures.0.iter().map(|(key, read)| (key.0, &read.failure))
    }

    /// The objects among them that exist.
    pub fn suspects(&self) -> impl Iterator<Item = (TierPartition, ObjectName)> {
        let exists = |read: &FailedRead| read.offsets.is_some() && read.failure.kind != FailureKind::Missing;
        self.failures.0.iter().filter(move |(_, read)| exists(read)).map(|(key, _)| (key.0, key.1))
    }

    /// When the oldest download in flight began.
    #[must_use]
    pub fn waiting_since(&self) -> Option<Instant> {
        self.in_flight.values().next().map(|(_, began)| *began)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_whose_downloads_hang_leaves_room_for_another() {
        let mut cache: Cache<u8> = Cache::new(64 << 20);
        let mut begun = Vec::new();
        for (tier, partitions) in [(1, 100), (2, 100)] {
            let tier = TierId(base::Uuid([tier; 16]));
            let task = Task::ReadManifest(cluster::tier::ManifestName {
                name: ObjectName::default(),
                generation: 1,
            });
            for partition in (0..partitions).map(base::PartitionIndex) {
                assert!(cache.get(TierPartition { tier, partition }, task.clone(), Some(1), true).is_err());
            }
            while let Some((place, ..)) = cache.next_download(begun.len() as u64, Instant::ZERO) {
                begun.push(place.tier.0.0[0]);
            }
        }
        assert_eq!(begun, [[1; 40].as_slice(), &[2; 8]].concat());
    }

    #[test]
    fn prefetched_data_are_kept_while_their_reader_waits_for_a_slow_download() {
        let (mut cache, place, mut now) = (Cache::<u8>::new(64 << 20), TierPartition::NONE, Instant::ZERO);
        let task = |sequence| {
            let name = ObjectName { sequence, ..ObjectName::default() };
            Task::ReadManifest(cluster::tier::ManifestName { name, generation: 1 })
        };
        for ticket in 0..2 {
            assert!(cache.get(place, task(ticket), Some(1), ticket == 0).is_err());
            assert!(cache.next_download(ticket, now).is_some());
        }
        let answer = || Ok(Answer::Manifest(std::sync::Arc::default()));
        cache.downloaded(1, answer(), now);
        now = now + IDLE_MAX + IDLE_MAX;
        cache.expire(now, |_| None);
        cache.downloaded(0, answer(), now);
        cache.expire(now + ACTIVE_FOR, |_| None);
        assert!(cache.get(place, task(1), Some(1), true).is_ok());
        cache.expire(now + IDLE_MAX + IDLE_MAX, |_| None);
        assert_eq!(cache.used, 0);
    }

    #[test]
    fn only_active_readers_share_the_prefetch_window() {
        let (mut cache, place) = (Cache::new(48 << 20), TierPartition::NONE);
        let read = |cache: &mut Cache<u8>, reader, at| {
            cache.advance((place, reader), (EndOffset(at), EndOffset(at + 1)), 16 << 20) >> 20
        };
        assert_eq!([read(&mut cache, 1, 0), read(&mut cache, 1, 1)], [0, 32]);
        assert_eq!([read(&mut cache, 2, 0), read(&mut cache, 2, 1)], [0, 16]);
        cache.expire(Instant::ZERO + ACTIVE_FOR, |_| None);
        assert_eq!([read(&mut cache, 3, 0), read(&mut cache, 3, 1)], [0, 32]);
        assert_eq!(read(&mut cache, 1, 2), 32 / 3, "a slow reader shares with all");
    }

    #[test]
    fn the_prefetch_window_follows_the_speed_of_its_reader() {
        let mut cache: Cache<u8> = Cache::new(192 << 20);
        let (mut now, mut at) = (Instant::ZERO, 0);
        let mut window_at = |mib_per_second: u64| {
            let windows = (0..10 * mib_per_second.max(4)).map(|_| {
                (now, at) = (now + Span::from_millis(1000 / mib_per_second), at + 1);
                cache.expire(now, |_| None);
                cache.advance((TierPartition::NONE, 1), (EndOffset(at), EndOffset(at + 1)), 1 << 20) >> 20
            });
            windows.fold(0, |_, window| window)
        };
        assert_eq!([1, 10, 100, 2].map(&mut window_at), [32, 44, 128, 32]);
    }
}
