//! When each finding of the overview first appeared.

use base::{Instant, Now, Span};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// Without a look for this long, it is not known since when something is wrong.
const WATCHED_EVERY: Span = Span::from_secs(30);

/// The start times of findings, as far as pages were open at the time.
#[derive(Debug, Default)]
pub(crate) struct FirstSeen(Mutex<(Option<Instant>, Known)>);

/// What was wrong at the last look, and since when.
type Known = HashMap<String, Option<i64>>;

impl FirstSeen {
    /// Notes what is wrong now, and returns for each since when.
    pub(crate) fn note(&self, now: Now, wrong: &[String]) -> Vec<Option<i64>> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_watched = state.0.is_some_and(|last| now.mono.since(last) < WATCHED_EVERY);
        let begun = is_watched.then_some(now.wall.0);
        let known = std::mem::take(&mut state.1);
        let since = |key: &String| (key.clone(), known.get(key).copied().unwrap_or(begun));
        *state = (Some(now.mono), wrong.iter().map(since).collect());
        wrong.iter().map(|key| state.1.get(key).copied().flatten()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Timestamp;

    #[test]
    fn a_beginning_is_known_only_if_somebody_looked() {
        let since = FirstSeen::default();
        let at = |second: u64| Now {
            mono: Instant::from_nanos(second * 1_000_000_000),
            wall: Timestamp(second.cast_signed()),
        };
        let wrong = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        assert_eq!(since.note(at(1), &wrong(&["a"])), [None]);
        assert_eq!(since.note(at(5), &wrong(&["a", "b"])), [None, Some(5)]);
        assert_eq!(since.note(at(9), &wrong(&["b"])), [Some(5)]);
        assert_eq!(since.note(at(90), &wrong(&["b", "c"])), [Some(5), None]);
    }
}
