//! Answers about the whole cluster, shared by all pages that a user has open.

use base::{Instant, Span};
use std::collections::HashMap;
use std::future::Future;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::OnceCell;

/// After this time without a page, everything about a user is dropped.
const UNUSED_MAX: Span = Span::from_secs(120);
/// How many users there are at most.
const USERS_MAX: usize = 100;

/// One answer per user, made anew when it is older than `age_max` and a page needs it.
#[derive(Debug)]
pub(crate) struct Kept<K, T> {
    age_max: Span,
    entries: Mutex<HashMap<K, Entry<T>>>,
}

/// An answer, and when it was made.
type Answer<T> = (Instant, Arc<T>);

#[derive(Debug)]
struct Entry<T> {
    since: Instant,
    is_outdated: bool,
    /// Pages that ask while it is made wait for the same answer.
    latest: Arc<OnceCell<Answer<T>>>,
}

impl<K: Clone + Eq + Hash, T: Send + Sync> Kept<K, T> {
    pub(crate) fn new(age_max: Span) -> Self {
        Self { age_max, entries: Mutex::default() }
    }

    /// The answer for a user.
    pub(crate) async fn get<F: Future<Output = T> + Send>(
        &self,
        user: &K,
        now: impl Fn() -> Instant + Send,
        make: impl FnOnce() -> F + Send,
    ) -> Arc<T> {
        let cell = self.entry(user, now());
        // Its age counts from its end, or slow answers would be old at once.
        let make = || async move {
            let answer = make().await;
            (now(), Arc::new(answer))
        };
        cell.get_or_init(make).await.1.clone()
    }

    /// The user has changed something: the next page gets a new answer.
    pub(crate) fn outdate(&self, user: &K) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(entry) = entries.get_mut(user) {
            entry.is_outdated = true;
        }
    }

    fn entry(&self, user: &K, now: Instant) -> Arc<OnceCell<Answer<T>>> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|_, entry| now.since(entry.since) < UNUSED_MAX);
        if entries.len() >= USERS_MAX && !entries.contains_key(user) {
            entries.clear();
        }
        let entry = entries.entry(user.clone()).or_insert_with(|| Entry {
            since: now,
            is_outdated: false,
            latest: Arc::default(),
        });
        entry.since = now;
        if entry.latest.get().is_some_and(|(at, _)| entry.is_outdated || now.since(*at) >= self.age_max) {
            entry.is_outdated = false;
            entry.latest = Arc::default();
        }
        entry.latest.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tasks::run;

    #[test]
    fn an_answer_is_made_once_in_its_time() {
        let kept = Kept::new(Span::from_secs(1));
        let at = |millis: u64| Instant::from_nanos(millis * 1_000_000);
        let ask = |user: &str, now, value: i32| *run(kept.get(&user.to_owned(), || now, || async { value }));
        assert_eq!(ask("a", at(0), 1), 1);
        assert_eq!(ask("a", at(999), 2), 1);
        assert_eq!(ask("b", at(999), 3), 3);
        assert_eq!(ask("a", at(1_000), 4), 4);
        kept.outdate(&"a".to_owned());
        assert_eq!(ask("a", at(1_001), 6), 6);
    }
}
