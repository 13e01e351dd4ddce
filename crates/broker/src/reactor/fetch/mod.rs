//! Fetch requests that wait for records.
//!
//! As in Kafka, a connection has one fetch in progress; later ones are queued.

mod reader;
mod reading;
pub(crate) mod session;

use super::Reactor;
use crate::job::{Job, Prefetch};
use crate::limits::Limit;
use crate::node::request::{ConnId, RawRequest};
use crate::owner::effects::{Effects, Level};
use crate::protocol::fetch::{refusal as fetch_refusal, throttled as fetch_throttled, unreadable_bytes};
use base::{Instant, Now, hit};
use cluster::partition::Incarnation;
use reader::{Reader, ReaderKind, TopicChange};
use reading::{FetchResult, read_partitions, response as fetch_response};
use replica::Isolation;
use seglog::{ReadError, ReadSlice};
use session::{BegunSession, FetchContext, Fetcher, Sessions};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use wire::ErrorCode;
use wire::fetch::FetchRequest;

/// A job checks the records of a larger response, so that the reactor's other connections do not wait.
const REACTOR_CHECK_BYTES_MAX: u64 = 2 << 20;
/// So many jobs share that check if the records are cached, because the consumer waits for it.
const CHECK_JOBS: usize = 2;

/// A fetch that waits until there are enough bytes.
#[derive(Debug)]
pub(crate) struct DelayedFetch {
    pub(crate) raw: RawRequest,
    pub(crate) context: FetchContext,
    reader: u64,
    /// The partitions that are always in the response; others are if they have changed.
    pub(crate) named: Vec<u32>,
    pub(crate) isolation: Isolation,
    /// The follower, if the request is not from a consumer.
    pub(crate) follower: Option<Incarnation>,
    pub(crate) consumer: Consumer,
    /// The fetch waits until there are this many bytes,
    bytes_min: u64,
    pub(crate) bytes_max: u32,
    /// of which these have been found,
    bytes: u64,
    /// or until this time.
    deadline: Instant,
    /// The index entries for its offsets are in memory now.
    pub(crate) has_looked_up: bool,
}

/// What a consumer can read, and from which replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Consumer {
    /// It can read from followers (KIP-392).
    pub(crate) may_follow: bool,
    /// It gets no batches without records.
    pub(crate) skips_empty: bool,
    /// It gets no promotion markers.
    pub(crate) hides_promotion: bool,
    /// Its rack, or empty.
    pub(crate) rack: String,
}

/// The parameters of a request besides its partitions.
#[derive(Clone, Debug)]
pub(crate) struct FetchParams {
    pub(crate) isolation: Isolation,
    pub(crate) bytes_min: u64,
    pub(crate) bytes_max: u32,
    pub(crate) wait_max: base::Span,
    pub(crate) follower: Option<Incarnation>,
    pub(crate) consumer: Consumer,
}

/// The fetches of a connection.
#[derive(Debug, Default)]
struct FetchQueue {
    /// The reader of the current fetch, which waits or is being prefetched.
    reader: Option<u64>,
    /// Later fetches. Bounded by the requests that a connection may have in flight.
    next: VecDeque<(RawRequest, FetchRequest, FetchParams)>,
}

/// A fetch whose records are being read into the page cache.
#[derive(Debug)]
struct Prefetching {
    waiting: DelayedFetch,
    /// The result to send; `None` if the partitions have to be read again.
    found: Option<FetchResult>,
    /// By their numbers, with the results of those that have ended.
    jobs: BTreeMap<u64, Option<Vec<Result<u64, ReadError>>>>,
}

/// All readers and fetches of a reactor.
#[derive(Debug)]
pub(crate) struct Fetches {
    sessions: Sessions,
    readers: BTreeMap<u64, Reader>,
    /// Readers of connections without a session.
    plain: BTreeMap<ConnId, u64>,
    queues: BTreeMap<ConnId, FetchQueue>,
    /// By reader.
    waiting: BTreeMap<u64, DelayedFetch>,
    prefetching: BTreeMap<u64, Prefetching>,
    deadlines: BTreeSet<(Instant, u64)>,
    /// Numbers of readers and of jobs.
    next: u64,
}

impl Fetches {
    pub(crate) fn new(sessions: Sessions) -> Self {
        Self {
            sessions,
            readers: BTreeMap::new(),
            plain: BTreeMap::new(),
            queues: BTreeMap::new(),
            waiting: BTreeMap::new(),
            prefetching: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            next: 0,
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    const fn next_number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    fn take_waiting(&mut self, reader: u64) -> Option<DelayedFetch> {
        let waiting = self.waiting.remove(&reader)?;
        self.deadlines.remove(&(waiting.deadline, reader));
        Some(waiting)
    }

    fn delay(&mut self, waiting: DelayedFetch) {
        self.deadlines.insert((waiting.deadline, waiting.reader));
        self.waiting.insert(waiting.reader, waiting);
    }

    /// The session that continues after a response without partitions. A new one ends, because the client does not know
    /// it and begins another.
    fn unanswered_session(&mut self, context: FetchContext) -> i32 {
        match context {
            FetchContext::Full => 0,
            FetchContext::Incremental(id) => id,
            FetchContext::New(id) => {
                let reader = self.sessions.end(id);
                reader.into_iter().for_each(|reader| self.drop_reader(reader));
                0
            }
        }
    }

    fn drop_reader(&mut self, reader: u64) {
        if let Some(reader) = self.readers.remove(&reader) {
            reader.close();
        }
    }
}

impl Reactor {
    /// Handles a fetch, or queues it behind the current one of its connection.
    pub(crate) fn fetch(
        &mut self,
        now: Now,
        raw: RawRequest,
        request: FetchRequest,
        params: FetchParams,
        fx: &mut Effects,
    ) {
        let conn = raw.token.conn;
        if let Some(queue) = self.fetches.queues.get_mut(&conn) {
            hit!(fetch_queued);
            let is_follower = params.follower.is_some();
            queue.next.push_back((raw, request, params));
            // A follower sends another fetch only if it is urgent.
            let waiting =
                queue.reader.filter(|reader| is_follower && self.fetches.waiting.contains_key(reader));
            if let Some(reader) = waiting {
                self.complete_empty(now, reader, fx);
            }
            return;
        }
        self.fetches.queues.insert(conn, FetchQueue::default());
        self.begin_fetch(now, raw, request, params, fx);
        self.fetch_next(now, conn, fx);
    }

    /// Starts queued fetches until one has to wait.
    fn fetch_next(&mut self, now: Now, conn: ConnId, fx: &mut Effects) {
        while let Some(queue) = self.fetches.queues.get_mut(&conn)
            && queue.reader.is_none()
        {
            let Some((raw, request, params)) = queue.next.pop_front() else {
                self.fetches.queues.remove(&conn);
                return;
            };
            self.begin_fetch(now, raw, request, params, fx);
        }
    }

    fn begin_fetch(
        &mut self,
        now: Now,
        raw: RawRequest,
        mut request: FetchRequest,
        params: FetchParams,
        fx: &mut Effects,
    ) {
        let is_follower = params.follower.is_some();
        let (begun, reader) = match self.reader_of(now, &raw, &request, is_follower, fx) {
            Ok(known) => known,
            Err(code) => return self.refuse_fetch(&raw, code, fx),
        };
        let Some(known) = self.fetches.readers.get_mut(&reader) else { return };
        known.forget(core::mem::take(&mut request.forgotten_topics_data));
        let named = known.set_wanted(core::mem::take(&mut request.topics));
        let waiting = DelayedFetch {
            raw,
            context: begun.context,
            reader,
            named: if begun.context.is_incremental() { Vec::new() } else { named },
            isolation: params.isolation,
            follower: params.follower,
            consumer: params.consumer,
            bytes_min: params.bytes_min,
            bytes_max: params.bytes_max,
            bytes: 0,
            deadline: now.mono + params.wait_max,
            has_looked_up: false,
        };
        if let Some(queue) = self.fetches.queues.get_mut(&waiting.raw.token.conn) {
            queue.reader = Some(reader);
        }
        self.try_fetch(now, waiting, fx);
    }

    /// The reader of a request. Removes the readers of sessions that have ended.
    fn reader_of(
        &mut self,
        now: Now,
        raw: &RawRequest,
        request: &FetchRequest,
        is_follower: bool,
        fx: &mut Effects,
    ) -> Result<(BegunSession, u64), ErrorCode> {
        let owner = self.owner();
        let is_consumers_session = !is_follower && request.session_epoch != -1;
        let unreadable = if is_consumers_session { unreadable_bytes(&self.view, raw, request) } else { 0 };
        let fetches = &mut self.fetches;
        let number = fetches.next_number();
        let begun = fetches.sessions.begin(
            now.mono,
            (request.session_id, request.session_epoch),
            Fetcher { caller: &raw.caller, is_follower, unreadable_bytes: unreadable },
            || number,
        )?;
        if request.session_epoch == 0 && begun.reader.is_none() {
            self.shared.limits.note(Limit::FetchSessions);
        }
        let reader = match begun.reader {
            Some(reader) => reader,
            None => *fetches.plain.entry(raw.token.conn).or_insert(number),
        };
        let kind = ReaderKind { is_session: begun.reader.is_some(), is_follower };
        fetches.readers.entry(reader).or_insert_with(|| Reader::new(reader, owner, kind));
        for gone in begun.closed.iter().chain(&[reader]) {
            // The client has sent the next fetch over another connection.
            self.complete_empty(now, *gone, fx);
        }
        begun.closed.iter().for_each(|gone| self.fetches.drop_reader(*gone));
        Ok((begun, reader))
    }

    fn refuse_fetch(&mut self, raw: &RawRequest, code: ErrorCode, fx: &mut Effects) {
        match fetch_refusal(raw, code) {
            Ok(response) => self.complete(raw.token, response, fx),
            Err(error) => fx.log(Level::Error, format!("a Fetch response cannot be encoded: {error:?}")),
        }
    }

    /// Answers the current fetch of a reader without records.
    fn complete_empty(&mut self, now: Now, reader: u64, fx: &mut Effects) {
        let waiting = self.fetches.take_waiting(reader);
        let prefetching = || self.fetches.prefetching.remove(&reader).map(|prefetching| prefetching.waiting);
        if let Some(mut waiting) = waiting.or_else(prefetching) {
            hit!(fetch_completed_empty);
            waiting.named.clear();
            self.answer_fetch(now, &waiting, FetchResult::default(), fx);
        }
    }

    /// Answers a fetch if there is enough to send; otherwise it waits.
    fn try_fetch(&mut self, now: Now, mut waiting: DelayedFetch, fx: &mut Effects) {
        let Some(reader) = self.fetches.readers.get_mut(&waiting.reader) else { return };
        let is_held =
            waiting.follower.is_some() && self.shared.throttles.leader.held_until(now.mono).is_some();
        let found = read_partitions(&self.view, reader, &waiting, (now, is_held), fx);
        if !found.look_ups.is_empty() {
            let job = Prefetch { look_ups: found.look_ups, ..self.new_prefetch(&waiting) };
            return self.prefetch(waiting, None, vec![job], fx);
        }
        let enough = found.available >= waiting.bytes_min || found.urgent;
        // There is no reason to wait without partitions or without time.
        if enough || reader.is_empty() || waiting.deadline <= now.mono {
            return self.send_fetch(now, waiting, found, fx);
        }
        (waiting.bytes, waiting.has_looked_up) = (found.available, false);
        for part in found.with_records() {
            waiting.bytes = waiting.bytes.saturating_add(reader.watch(part));
        }
        let (id, enough) = (waiting.reader, waiting.bytes >= waiting.bytes_min);
        self.fetches.delay(waiting);
        if enough {
            self.retry_fetch(now, id, fx);
        }
    }

    fn retry_fetch(&mut self, now: Now, reader: u64, fx: &mut Effects) {
        if let Some(waiting) = self.fetches.take_waiting(reader) {
            self.try_fetch(now, waiting, fx);
        }
    }

    /// A partition has new records for a reader.
    pub(crate) fn fetch_readable(
        &mut self,
        now: Now,
        reader: u64,
        (part, bytes): (u32, u64),
        fx: &mut Effects,
    ) {
        let Some(known) = self.fetches.readers.get_mut(&reader) else { return };
        known.became_readable(part, bytes);
        let Some(waiting) = self.fetches.waiting.get_mut(&reader) else { return };
        waiting.bytes = waiting.bytes.saturating_add(bytes);
        if waiting.bytes < waiting.bytes_min {
            waiting.bytes = waiting.bytes.saturating_add(known.watch(part));
        }
        if waiting.bytes >= waiting.bytes_min {
            self.retry_fetch(now, reader, fx);
        }
    }

    /// The metadata have changed: reads the changed partitions again, because a fetch has to fail if a partition was
    /// moved or deleted.
    pub(crate) fn recheck_fetches(&mut self, now: Now, fx: &mut Effects) {
        // A new broker may be nearer to a consumer than this one.
        let is_about_all = self.view.node.config.fetch.is_rack_aware && self.view.changes.brokers_changed;
        let changes = TopicChange::all_in(&self.view);
        if changes.is_empty() && !is_about_all {
            return;
        }
        let mut touched = Vec::new();
        for (id, reader) in &mut self.fetches.readers {
            if is_about_all {
                reader.invalidate_all();
                touched.push(*id);
            } else if reader.invalidate_changed(&changes) {
                touched.push(*id);
            }
        }
        for reader in touched {
            self.retry_fetch(now, reader, fx);
        }
    }

    /// Answers the fetches whose time is over with the records that there are.
    pub(crate) fn expire_fetches(&mut self, now: Now, fx: &mut Effects) {
        while let Some((at, reader)) = self.fetches.deadlines.first().copied()
            && at <= now.mono
        {
            self.retry_fetch(now, reader, fx);
        }
    }

    /// Sends a response once its records are in the page cache and checked. The reactor never waits for the disk.
    fn send_fetch(&mut self, now: Now, waiting: DelayedFetch, mut found: FetchResult, fx: &mut Effects) {
        let is_cached = |slice: &ReadSlice| slice.file.is_cached(slice.position, slice.length);
        let unchecked_bytes: u64 = found.unchecked().map(|slice| slice.length).sum();
        let are_all_cached = found.slices().all(is_cached);
        if are_all_cached && unchecked_bytes <= REACTOR_CHECK_BYTES_MAX {
            let checked = found.unchecked().map(ReadSlice::checked_length).collect();
            found.keep_checked(checked, &waiting, now, fx);
            return self.answer_fetch(now, &waiting, found, fx);
        }
        hit!(fetch_prefetched);
        let unchecked = Vec::from_iter(found.unchecked().cloned());
        let jobs = if are_all_cached {
            let shares = unchecked.chunks(unchecked.len().div_ceil(CHECK_JOBS));
            shares
                .map(|share| Prefetch { unchecked: share.to_vec(), ..self.new_prefetch(&waiting) })
                .collect()
        } else {
            let cold = found.slices().filter(|slice| slice.unchecked.is_none() && !is_cached(slice));
            let ranges = cold.map(|slice| (slice.file.clone(), slice.position, slice.length)).collect();
            vec![Prefetch { ranges, unchecked, ..self.new_prefetch(&waiting) }]
        };
        self.prefetch(waiting, Some(found), jobs, fx);
    }

    /// A job for a fetch that has nothing to read yet.
    const fn new_prefetch(&mut self, waiting: &DelayedFetch) -> Prefetch {
        let (reader, number) = (waiting.reader, self.fetches.next_number());
        Prefetch { reader, number, ranges: Vec::new(), unchecked: Vec::new(), look_ups: Vec::new() }
    }

    /// Starts the jobs that read bytes into the page cache.
    fn prefetch(
        &mut self,
        waiting: DelayedFetch,
        found: Option<FetchResult>,
        jobs: Vec<Prefetch>,
        fx: &mut Effects,
    ) {
        let running = jobs.iter().map(|job| (job.number, None)).collect();
        self.fetches.prefetching.insert(waiting.reader, Prefetching { waiting, found, jobs: running });
        fx.jobs.extend(jobs.into_iter().map(Job::Prefetch));
    }

    /// One of those jobs has ended. After the last, the records of the response are in the page cache, and checked.
    pub(crate) fn fetch_prefetched(
        &mut self,
        now: Now,
        reader: u64,
        number: u64,
        checked: Vec<Result<u64, ReadError>>,
        fx: &mut Effects,
    ) {
        let Some(Prefetching { jobs, .. }) = self.fetches.prefetching.get_mut(&reader) else { return };
        jobs.entry(number).and_modify(|result| *result = Some(checked));
        if jobs.values().any(Option::is_none) {
            return;
        }
        match self.fetches.prefetching.remove(&reader) {
            Some(Prefetching { waiting, found: Some(mut found), jobs }) => {
                found.keep_checked(jobs.into_values().flatten().flatten().collect(), &waiting, now, fx);
                self.answer_fetch(now, &waiting, found, fx);
            }
            Some(Prefetching { waiting, found: None, .. }) => {
                self.try_fetch(now, DelayedFetch { has_looked_up: true, ..waiting }, fx);
            }
            None => {}
        }
    }

    fn answer_fetch(&mut self, now: Now, waiting: &DelayedFetch, found: FetchResult, fx: &mut Effects) {
        let token = waiting.raw.token;
        let excess = self.throttle_fetch(waiting, found.bytes);
        if excess.is_none() && waiting.raw.caller.node.is_none() {
            self.shared.counters.fetched(found.bytes, found.error_codes());
            if waiting.follower.is_none() {
                found.note_read(&self.view, now.mono);
            }
        }
        self.shared.throttles.leader.record(now.mono, found.throttled_bytes());
        let response = match (excess, self.fetches.readers.get_mut(&waiting.reader)) {
            (_, None) => return,
            (None, Some(reader)) => fetch_response(&self.view, reader, waiting, found),
            (Some(excess), Some(_)) => {
                let session = self.fetches.unanswered_session(waiting.context);
                fetch_throttled(&waiting.raw, session, excess)
            }
        };
        match response {
            Ok(response) => self.complete(token, response, fx),
            Err(error) => fx.log(Level::Error, format!("a Fetch response cannot be encoded: {error:?}")),
        }
        if let Some(queue) = self.fetches.queues.get_mut(&token.conn) {
            queue.reader = None;
        }
        self.fetch_next(now, token.conn, fx);
    }

    /// Removes the fetches of a closed connection. Its session can continue over another one.
    pub(crate) fn fetches_closed(&mut self, conn: ConnId) {
        let fetches = &mut self.fetches;
        if let Some(reader) = fetches.queues.remove(&conn).and_then(|queue| queue.reader) {
            let _unanswered = fetches.take_waiting(reader);
            fetches.prefetching.remove(&reader);
        }
        if let Some(reader) = fetches.plain.remove(&conn) {
            fetches.drop_reader(reader);
        }
    }
}

#[cfg(test)]
mod tests;
