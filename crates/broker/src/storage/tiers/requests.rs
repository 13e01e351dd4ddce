//! The requests of a node to its store: their limits and quotas, and who gets their answers.

use super::marker::MarkerWatch;
use super::read_backs::{ReadBack, ReadBacks};
use super::{Key, Storage};
use crate::job::Addressee;
use crate::owner::effects::{Effects, ObjectRequest};
use base::{Instant, Now, Span};
use cluster::tier::ObjectName;
use replica::{Event, Notice};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use tier::{Answer, Buffers, Failure, FailureKind, Request, Requester, Task, TierPartition};

/// The data objects that are being read from logs or written. Each is in memory.
const UPLOADS_MAX: usize = 3;
/// The requests in flight, apart from the downloads for readers.
const IN_FLIGHT_MAX: usize = 32;

#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    Machine(Addressee, Requester),
    ReadBack(Addressee, Requester),
    Scrub(Addressee),
    Flag(TierPartition, ObjectName),
    Purger,
    Catalog,
    /// Checks the marker.
    Probe,
}

/// Spreads bytes over time.
#[derive(Debug, Default)]
struct Quota {
    free_at: Instant,
    /// Bytes per second.
    rate: u64,
}

impl Quota {
    /// A new rate also applies to the bytes that are still being waited for.
    fn set_rate(&mut self, rate: u64, now: Instant) {
        let old = std::mem::replace(&mut self.rate, rate);
        if rate != old && now < self.free_at {
            let wait = u128::from(self.free_at.since(now).as_nanos()) * u128::from(old) / u128::from(rate);
            self.free_at = now + Span::from_nanos(wait.try_into().unwrap_or(u64::MAX));
        }
    }

    fn is_free(&self, now: Instant, fx: &mut Effects) -> bool {
        if now < self.free_at {
            fx.wake(self.free_at);
        }
        now >= self.free_at
    }

    fn charge(&mut self, bytes: u64, rate: u64, now: Instant) {
        self.set_rate(rate, now);
        self.free_at = self.free_at.max(now) + Span::from_nanos(bytes.saturating_mul(1_000_000_000) / rate);
    }
}

#[derive(Debug)]
pub(super) struct Requests {
    cluster: Arc<str>,
    last_ticket: u64,
    /// Bounded by the partitions: each part of a machine has one request at a time.
    queued: VecDeque<(Purpose, TierPartition, Task)>,
    /// With the time at which each was sent, and the size of its data objects.
    in_flight: BTreeMap<u64, (Purpose, Instant, u64)>,
    pub(super) uploads: usize,
    read_backs: ReadBacks,
    pub(super) buffers: Buffers,
    /// The partitions that wait for room for an upload, in their order and as a set.
    awaiting: (VecDeque<Key>, BTreeSet<Key>),
    copies: Quota,
    fetches: Quota,
    pub(super) marker: MarkerWatch,
}

impl Requests {
    pub(super) fn new(cluster_id: &str) -> Self {
        Self {
            cluster: tier::cluster_folder(cluster_id).into(),
            last_ticket: 0,
            queued: VecDeque::new(),
            in_flight: BTreeMap::new(),
            uploads: 0,
            read_backs: ReadBacks::default(),
            buffers: Buffers::default(),
            awaiting: Default::default(),
            copies: Quota::default(),
            fetches: Quota::default(),
            marker: MarkerWatch::default(),
        }
    }

    pub(super) fn cluster(&self) -> &str {
        &self.cluster
    }

    pub(super) fn queue(&mut self, purpose: Purpose, place: TierPartition, task: Task) {
        self.queued.push_back((purpose, place, task));
    }

    /// The same for the machine of a partition.
    pub(super) fn queue_for(
        &mut self,
        (addressee, asker): (Addressee, Requester),
        place: TierPartition,
        task: Task,
    ) {
        if matches!(task, Task::ReadBack(_) | Task::Replay(_) | Task::Digest(..)) {
            self.read_backs.queue(ReadBack { addressee, asker, place, task });
        } else {
            self.queue(Purpose::Machine(addressee, asker), place, task);
        }
    }

    pub(super) fn check_marker(&mut self, is_urgent: bool, now: Instant) {
        if self.marker.begin(is_urgent, now) {
            self.queue(Purpose::Probe, TierPartition::NONE, Task::Measure(vec![tier::MARKER.into()]));
        }
    }

    /// A data object takes room until its write has ended.
    pub(super) fn queue_upload(
        &mut self,
        (purpose, place, task): (Purpose, TierPartition, Task),
        rate: u64,
        now: Instant,
    ) {
        self.uploads += 1;
        self.copies.charge(task.data_bytes(), rate, now);
        self.queued.push_front((purpose, place, task));
    }

    pub(super) fn may_upload(&self, now: Instant) -> bool {
        self.uploads < UPLOADS_MAX && now >= self.copies.free_at
    }

    /// A repair has one more slot, so that a backlog of uploads does not starve it.
    pub(super) const fn may_repair(&self) -> bool {
        self.uploads <= UPLOADS_MAX
    }

    pub(super) fn await_room(&mut self, key: Key) {
        if self.awaiting.1.insert(key) {
            self.awaiting.0.push_back(key);
        }
    }

    /// The partition whose turn it is, if there is room.
    pub(super) fn next_to_upload(&mut self, now: Instant, fx: &mut Effects) -> Option<Key> {
        let has_room = !self.awaiting.0.is_empty() && self.copies.is_free(now, fx) && self.may_upload(now);
        self.awaiting.0.pop_front_if(|_| has_room).inspect(|key| _ = self.awaiting.1.remove(key))
    }

    /// When the oldest request in flight was sent.
    pub(super) fn waiting_since(&self) -> Option<Instant> {
        self.in_flight.values().next().map(|(_, sent, _)| *sent)
    }

    fn send(&mut self, place: TierPartition, task: Task, fx: &mut Effects) {
        self.last_ticket += 1;
        fx.objects.push(ObjectRequest {
            ticket: self.last_ticket,
            request: Request { cluster: self.cluster.clone(), place, task },
        });
    }
}

impl Storage {
    pub(super) fn adjust_quotas(&mut self, now: Instant) {
        self.tiers.requests.copies.set_rate(self.local.settings.tiers.copy_rate, now);
        self.tiers.requests.fetches.set_rate(self.local.settings.tiers.fetch_rate, now);
    }

    pub(super) fn send_requests(&mut self, now: Now, fx: &mut Effects) {
        let requests = &mut self.tiers.requests;
        while let Some(ReadBack { addressee, asker, place, task }) = requests.read_backs.begin() {
            requests.queued.push_front((Purpose::ReadBack(addressee, asker), place, task));
        }
        while requests.in_flight.len() < IN_FLIGHT_MAX
            && let Some((purpose, place, task)) = requests.queued.pop_front()
        {
            requests.in_flight.insert(requests.last_ticket + 1, (purpose, now.mono, task.data_bytes()));
            requests.send(place, task, fx);
        }
        let mut downloads = self.shared.downloads.lock().unwrap_or_else(PoisonError::into_inner);
        while requests.fetches.is_free(now.mono, fx)
            && let Some((place, task, bytes)) = downloads.next_download(requests.last_ticket + 1, now.mono)
        {
            let bytes = if matches!(task, Task::ReadBlocks(..)) { bytes } else { 0 };
            requests.fetches.charge(bytes, self.local.settings.tiers.fetch_rate, now.mono);
            self.shared.counters.downloaded_bytes.fetch_add(bytes, Ordering::Relaxed);
            requests.send(place, task, fx);
        }
    }

    fn machine_answered(
        &mut self,
        (addressee, asker): (Addressee, Requester),
        result: Result<Answer, Failure>,
        now: Instant,
        fx: &mut Effects,
    ) {
        if let Some(part) = self.tiers.wake(addressee) {
            part.machine.answered(asker, result, now);
        } else {
            self.retained_answered(addressee, result, now, fx);
        }
    }

    pub(in crate::storage) fn object_answered(
        &mut self,
        ticket: u64,
        result: Result<Answer, Failure>,
        now: Now,
        fx: &mut Effects,
    ) {
        let has_failed = result.as_ref().is_err_and(|failure| failure.kind == FailureKind::Store);
        self.shared.counters.failed_store_requests.fetch_add(has_failed.into(), Ordering::Relaxed);
        let kind = result.as_ref().err().map(|failure| failure.kind);
        let requests = &mut self.tiers.requests;
        let is_used = self.image.tiers.has_marker || !self.tiers.parts.is_empty();
        if is_used && matches!(kind, Some(FailureKind::Store | FailureKind::Missing | FailureKind::NoMarker))
        {
            requests.check_marker(true, now.mono);
        }
        match requests.in_flight.remove(&ticket) {
            Some((Purpose::Probe, ..)) => {
                if requests.marker.failure.is_some() && !has_failed {
                    self.shared.downloads.lock().unwrap_or_else(PoisonError::into_inner).end_outage();
                }
                if requests.marker.checked(result, now.mono) {
                    self.tiers.catalog.forget();
                    self.tiers.parts.values_mut().for_each(|part| part.machine.suspect_store());
                }
            }
            Some((Purpose::Machine(addressee, asker), _, bytes)) => {
                self.tiers.requests.uploads -= usize::from(matches!(asker, Requester::Upload(_)));
                self.shared
                    .counters
                    .uploaded_bytes
                    .fetch_add(if has_failed { 0 } else { bytes }, Ordering::Relaxed);
                self.machine_answered((addressee, asker), result, now.mono, fx);
            }
            Some((Purpose::ReadBack(addressee, asker), _, bytes)) => {
                requests.read_backs.ended(addressee.0, bytes);
                let checked = if result.is_ok() { bytes } else { 0 };
                self.shared.counters.read_back_bytes.fetch_add(checked, Ordering::Relaxed);
                self.machine_answered((addressee, asker), result, now.mono, fx);
            }
            Some((Purpose::Scrub(addressee), _, bytes)) => {
                self.tiers.scrubbing.is_reading = false;
                self.shared
                    .counters
                    .remote_scrubbed_bytes
                    .fetch_add(if has_failed { 0 } else { bytes }, Ordering::Relaxed);
                self.machine_answered((addressee, Requester::Scrubber), result, now.mono, fx);
            }
            Some((Purpose::Flag(place, name), ..)) if has_failed => self.flag_failed((place, name), now.mono),
            Some((Purpose::Flag(..), ..)) => {}
            Some((Purpose::Catalog, ..)) => {
                self.tiers.catalog.answered(result, now.mono);
                self.step_catalog(now.mono);
            }
            Some((Purpose::Purger, ..)) => {
                self.tiers.purger.answered(result, &self.image.tiers, now.mono);
                self.step_purger(now);
                if !is_used {
                    self.tiers.next_survey = now.mono;
                }
            }
            None => self.downloaded(ticket, result, now, fx),
        }
    }

    fn downloaded(&self, ticket: u64, result: Result<Answer, Failure>, now: Now, fx: &mut Effects) {
        let waiters = self
            .shared
            .downloads
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .downloaded(ticket, result, now.mono);
        let notices = waiters.into_iter().map(|waiter| Event::Notify(waiter, Notice::Readable(u64::MAX)));
        fx.with_replica(|fx| fx.events.extend(notices));
    }
}
