//! Responses about all topics or groups. Open pages repeat their requests more often than the figures of a large cluster change,
//! and get the same response until then.

use base::Instant;
use broker::{Caller, Principal};
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

/// How many responses are kept, their bytes together, and those of one. The oldest are dropped first.
const COUNT_MAX: usize = 200;
const BYTES_MAX: usize = 2 << 20;
const ONE_BYTES_MAX: usize = BYTES_MAX / 8;

/// Everything that a response depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    /// When the figures were taken, and the index of the metadata, which includes the ACLs.
    state: (Instant, u64),
    address: String,
    principal: Principal,
    host: IpAddr,
}

impl Key {
    pub(crate) fn new(state: (Instant, u64), address: String, caller: &Caller) -> Self {
        Self { state, address, principal: caller.principal.clone(), host: caller.host }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Responses(Mutex<VecDeque<(Key, String)>>);

impl Responses {
    pub(crate) fn get(&self, key: &Key) -> Option<String> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().find(|(own, _)| own == key).map(|(_, body)| body.clone())
    }

    pub(crate) fn add(&self, key: Key, body: &str) {
        if body.len() > ONE_BYTES_MAX {
            return;
        }
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(own, _)| own.state == key.state);
        all.push_back((key, body.to_owned()));
        let size = |(key, body): &(Key, String)| key.address.len() + body.len();
        while all.len() > COUNT_MAX || all.iter().map(size).sum::<usize>() > BYTES_MAX {
            all.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::caller;

    fn key(index: u64, page: usize, user: &'static str) -> Key {
        Key::new((Instant::ZERO, index), format!("topics?after={page}"), &caller(user))
    }

    #[test]
    fn a_response_is_only_for_its_user_its_address_and_its_metadata() {
        let responses = Responses::default();
        responses.add(key(1, 0, "a"), "{}");
        let keys = [key(1, 0, "a"), key(1, 0, "b"), key(1, 1, "a"), key(2, 0, "a")];
        assert_eq!(keys.map(|key| responses.get(&key).is_some()), [true, false, false, false]);
    }

    #[test]
    fn the_oldest_responses_make_room() {
        let responses = Responses::default();
        (0..9).for_each(|page| responses.add(key(1, page, "a"), &" ".repeat(ONE_BYTES_MAX)));
        assert_eq!([0, 8].map(|page| responses.get(&key(1, page, "a")).is_some()), [false, true]);
    }
}
