//! Incremental fetch sessions (KIP-227): the client names its partitions once and then only what changes.

use crate::security::caller::Caller;
use base::{Instant, Rng, Span, hit};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::ErrorCode;

/// One client's session.
#[derive(Debug)]
struct Session {
    epoch: i32,
    /// For eviction: the session used longest ago goes first.
    used: Instant,
    is_follower: bool,
    reader: u64,
    creator: Arc<Caller>,
    /// See [`Fetcher::unreadable_bytes`].
    unreadable_bytes: usize,
}

impl Session {
    /// Ids can be guessed, and a session shows which partitions its client reads.
    fn belongs_to(&self, caller: &Caller) -> bool {
        self.creator.node == caller.node && self.creator.principal.name == caller.principal.name
    }
}

/// The memory of a session for partitions that do not exist, or that its client may not read.
const UNREADABLE_BYTES_MAX: usize = 16 << 10;

/// A session is not evicted for so long after its last use, except a consumer's for a follower. As in Kafka.
const PROTECTION: Span = Span::from_secs(120);

/// The client of a fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fetcher<'a> {
    pub(crate) caller: &'a Arc<Caller>,
    pub(crate) is_follower: bool,
    /// The memory for those partitions of the request that it cannot read. With too much of it, it does without a session.
    pub(crate) unreadable_bytes: usize,
}

/// The session context of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchContext {
    /// Without a session: all partitions are in the request and in the response.
    Full,
    /// A new session: all partitions are in this response, and only changes in later ones.
    New(i32),
    /// An existing session: only changes are in the response.
    Incremental(i32),
}

impl FetchContext {
    /// True if the response contains only changes.
    pub(crate) const fn is_incremental(self) -> bool {
        matches!(self, Self::Incremental(_))
    }
}

/// The session of a request and its reader. `closed` are the readers of sessions that have ended.
#[derive(Debug)]
pub(crate) struct BegunSession {
    pub(crate) context: FetchContext,
    /// `None` for a request outside of sessions.
    pub(crate) reader: Option<u64>,
    pub(crate) closed: Vec<u64>,
}

/// The sessions of one reactor.
#[derive(Debug)]
pub(crate) struct Sessions {
    sessions: BTreeMap<i32, Session>,
    max: usize,
    reactor: u16,
    rng: Rng,
    /// All sessions are protected until then, so the requests that get none need not search.
    protected_until: Instant,
}

/// Session ids carry their reactor, so that two reactors never hand out the same.
const REACTOR_BITS: u32 = 8;

impl Sessions {
    pub(crate) fn new(reactor: u16, max: u32) -> Self {
        let rng = Rng::new(u64::from(reactor) + 1);
        Self { sessions: BTreeMap::new(), max: max as usize, reactor, rng, protected_until: Instant::ZERO }
    }

    /// Finds the session of a request; `new_reader` is called for a new session.
    pub(crate) fn begin(
        &mut self,
        now: Instant,
        (id, epoch): (i32, i32),
        Fetcher { caller, is_follower, unreadable_bytes }: Fetcher<'_>,
        new_reader: impl FnOnce() -> u64,
    ) -> Result<BegunSession, ErrorCode> {
        const FINAL_EPOCH: i32 = -1;
        const INITIAL_EPOCH: i32 = 0;
        if epoch != FINAL_EPOCH && epoch != INITIAL_EPOCH {
            return self.resume(now, (id, epoch), caller, unreadable_bytes);
        }
        let is_own = self.sessions.get(&id).is_some_and(|session| session.belongs_to(caller));
        let mut closed = Vec::from_iter(if is_own { self.end(id) } else { None });
        if epoch == FINAL_EPOCH || self.max == 0 || unreadable_bytes > UNREADABLE_BYTES_MAX {
            return Ok(BegunSession { context: FetchContext::Full, reader: None, closed });
        }
        if self.sessions.len() >= self.max {
            let Some(evicted) = self.evict(now, is_follower) else {
                return Ok(BegunSession { context: FetchContext::Full, reader: None, closed });
            };
            hit!(fetch_session_evicted);
            closed.push(evicted);
        }
        let id = self.new_id();
        let reader = new_reader();
        self.sessions.insert(
            id,
            Session { epoch: 1, used: now, is_follower, reader, creator: caller.clone(), unreadable_bytes },
        );
        Ok(BegunSession { context: FetchContext::New(id), reader: Some(reader), closed })
    }

    /// Ends a session and returns its reader.
    pub(crate) fn end(&mut self, id: i32) -> Option<u64> {
        self.sessions.remove(&id).map(|session| session.reader)
    }

    /// Ends the least recently used session that is not protected, and returns its reader.
    fn evict(&mut self, now: Instant, for_follower: bool) -> Option<u64> {
        if !for_follower && now < self.protected_until {
            return None;
        }
        self.protected_until = self.sessions.values().map(|session| session.used).min()? + PROTECTION;
        let unprotected = self.sessions.iter().filter(|(_, session)| {
            now.since(session.used) >= PROTECTION || (for_follower && !session.is_follower)
        });
        let (id, _) = unprotected.min_by_key(|(_, session)| session.used)?;
        self.end(*id)
    }

    fn new_id(&mut self) -> i32 {
        loop {
            let random = self.rng.between(1, (1 << (31 - REACTOR_BITS)) - 1);
            let id = (random << REACTOR_BITS) | u64::from(self.reactor & 0xff);
            let id = i32::try_from(id).unwrap_or(1);
            if !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }

    fn resume(
        &mut self,
        now: Instant,
        (id, epoch): (i32, i32),
        caller: &Caller,
        unreadable_bytes: usize,
    ) -> Result<BegunSession, ErrorCode> {
        let session = self.sessions.get_mut(&id).filter(|session| {
            session.belongs_to(caller) && session.unreadable_bytes + unreadable_bytes <= UNREADABLE_BYTES_MAX
        });
        let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
        session.unreadable_bytes += unreadable_bytes;
        if session.epoch != epoch {
            hit!(fetch_session_epoch_refused);
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        session.epoch = if epoch == i32::MAX { 1 } else { epoch + 1 };
        session.used = now;
        Ok(BegunSession {
            context: FetchContext::Incremental(id),
            reader: Some(session.reader),
            closed: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests;
