//! The `Idempotency-Key`s of posted records, in the memory of one node.
//!
//! A request claims its key before it writes, so duplicates that arrive together take turns. It then stores
//! which of its records were not acknowledged, and a repetition writes only those. Failure responses are not
//! stored, because a client that retries a 503 could then never succeed.

use crate::problem::Problem;
use base::{Instant, Span};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// How long a key is kept after its first write.
const KEPT_FOR: Span = Span::from_secs(24 * 3600);
/// Beyond this, the oldest keys are dropped.
const KEYS_MAX: usize = 100_000;
/// The same for the failed records of all keys.
const FAILED_MAX: usize = 2 << 20;
/// A write outlives its connection, so the limit of connections does not bound the writes.
const CLAIMS_MAX: usize = 1024;

/// A SHA-256 hash, so that the size of an entry does not depend on the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Digest([u8; 32]);

/// The keys of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdempotencyKeys(Arc<Mutex<Table>>);

/// The result of the requests with one key.
#[derive(Clone, Debug)]
pub(super) struct Outcome {
    pub(super) records: usize,
    /// The numbers of the records that were not acknowledged, in ascending order.
    pub(super) failed: Box<[u64]>,
}

/// The exclusive right to write for a key, until it is dropped.
#[derive(Debug)]
pub(super) struct Claim {
    keys: IdempotencyKeys,
    key: Digest,
    request: Digest,
    /// Dropping it wakes the waiting duplicates.
    _release: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct Table {
    /// The request and the outcome of each key.
    outcomes: BTreeMap<Digest, (Digest, Outcome)>,
    /// Each key of `outcomes` once, oldest first.
    expiries: VecDeque<(Instant, Digest)>,
    /// The number of failed records in `outcomes`.
    failed: usize,
    claims: BTreeMap<Digest, watch::Receiver<()>>,
}

impl Digest {
    pub(super) fn of(parts: &[&[u8]]) -> Self {
        let mut hash = Sha256::new();
        for part in parts {
            hash.update(part.len().to_be_bytes());
            hash.update(part);
        }
        Self(hash.finalize().into())
    }
}

impl IdempotencyKeys {
    /// Waits until no other request writes for the key.
    pub(super) async fn claim(&self, key: Digest, request: Digest) -> Result<Claim, Problem> {
        loop {
            let mut released = {
                let mut table = self.table();
                if let Some(released) = table.claims.get(&key) {
                    released.clone()
                } else if table.claims.len() >= CLAIMS_MAX {
                    let says = format!(
                        "{CLAIMS_MAX} requests with an Idempotency-Key are in progress. Nothing was written. Try again"
                    );
                    return Err(Problem::new(503, "TOO_MANY_REQUESTS", says));
                } else {
                    let (release, released) = watch::channel(());
                    table.claims.insert(key, released);
                    return Ok(Claim { keys: self.clone(), key, request, _release: release });
                }
            };
            let _closed = released.changed().await;
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Claim {
    /// The outcome of earlier requests with this key. Fails if they differ from this request.
    pub(super) fn earlier(&self, now: Instant) -> Result<Option<Outcome>, Problem> {
        let mut table = self.keys.table();
        table.trim(now);
        match table.outcomes.get(&self.key) {
            Some((request, _)) if *request != self.request => {
                let says = "This Idempotency-Key was used with another body or key field. Nothing was written. Use a new Idempotency-Key for each new request";
                Err(Problem::new(422, "IDEMPOTENCY_KEY_REUSED", says))
            }
            found => Ok(found.map(|(_, outcome)| outcome.clone())),
        }
    }

    /// Stores the outcome. The key stays unused if no record was acknowledged.
    pub(super) fn finish(self, outcome: Outcome, now: Instant) {
        if outcome.failed.len() == outcome.records {
            return;
        }
        let mut table = self.keys.table();
        table.failed += outcome.failed.len();
        match table.outcomes.insert(self.key, (self.request, outcome)) {
            Some((_, earlier)) => table.failed -= earlier.failed.len(),
            None => table.expiries.push_back((now + KEPT_FOR, self.key)),
        }
        table.trim(now);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.keys.table().claims.remove(&self.key);
    }
}

impl Table {
    fn trim(&mut self, now: Instant) {
        while let Some(&(expiry, key)) = self.expiries.front()
            && (expiry <= now || self.outcomes.len() > KEYS_MAX || self.failed > FAILED_MAX)
        {
            self.expiries.pop_front();
            self.failed -= self.outcomes.remove(&key).map_or(0, |(_, outcome)| outcome.failed.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Poll, Waker};

    const START: Instant = Instant::from_nanos(0);

    /// `None` if the request has to wait.
    fn claim(keys: &IdempotencyKeys, number: usize) -> Option<Result<Claim, Problem>> {
        let key = Digest::of(&[&number.to_be_bytes()]);
        match std::pin::pin!(keys.claim(key, key)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(claim) => Some(claim),
            Poll::Pending => None,
        }
    }

    #[test]
    fn the_oldest_keys_are_dropped_at_each_limit() {
        let keys = IdempotencyKeys::default();
        let claim = |key| claim(&keys, key).unwrap().unwrap();
        let store = |key, failed| {
            claim(key).finish(Outcome { records: failed + 1, failed: vec![0; failed].into() }, START)
        };
        let has = |key, now| claim(key).earlier(now).unwrap().is_some();
        store(0, FAILED_MAX);
        store(0, FAILED_MAX);
        assert!(has(0, START));
        store(1, 1);
        assert!(!has(0, START) && has(1, START));
        (2..KEYS_MAX + 2).for_each(|key| store(key, 0));
        assert!(!has(1, START) && has(2, START + Span::from_secs(86_399)));
        assert!(!has(2, START + KEPT_FOR));
    }

    #[test]
    fn claims_are_exclusive_and_limited() {
        let keys = IdempotencyKeys::default();
        let held: Vec<_> = (0..CLAIMS_MAX).map(|key| claim(&keys, key).unwrap().unwrap()).collect();
        assert!(claim(&keys, 0).is_none());
        assert_eq!(claim(&keys, CLAIMS_MAX).unwrap().unwrap_err().status, 503);
        drop(held);
        assert!(claim(&keys, 0).unwrap().is_ok());
    }
}
