//! The claims of idempotency keys, and the table of the first one of each key.

use base::planted;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, VecDeque};

/// The table has the claims among this many of the latest offsets. A request has two.
pub(super) const CLAIMS_MAX: i64 = 1_000_000;

/// The first half of a SHA-256 hash, so that the size of a claim does not depend on the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::api::records) struct Digest([u64; 2]);

/// How the records of a request are written. It is stored as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::api::records) struct Claim {
    /// The body and the key field of the request.
    pub(in crate::api::records) request: Digest,
    pub(in crate::api::records) producer: Producer,
    pub(in crate::api::records) layout: Layout,
    /// Whether all records are acknowledged. The claim is appended again to say so.
    pub(in crate::api::records) is_complete: bool,
}

/// An idempotent producer. The sequence numbers of a request begin at zero in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::api::records) struct Producer {
    pub(in crate::api::records) id: i64,
    pub(in crate::api::records) epoch: i16,
}

/// What divides a request into batches. It must not change between repetitions, although the topic can.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::api::records) struct Layout {
    pub(in crate::api::records) partitions: usize,
    /// Selects the partition of records without a key.
    pub(in crate::api::records) spread: i64,
    pub(in crate::api::records) batch_bytes_max: u32,
}

/// The first claim of each key in a range of the log.
#[derive(Debug, Default)]
pub(super) struct Claims {
    first: BTreeMap<Digest, Claim>,
    /// Each key of `first` once, with the offset of its claim, the oldest first.
    offsets: VecDeque<(i64, Digest)>,
}

impl Digest {
    pub(in crate::api::records) fn of(parts: &[&[u8]]) -> Self {
        let mut hash = Sha256::new();
        for part in parts {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        let hash: [u8; 32] = hash.finalize().into();
        let (words, _) = hash.as_chunks();
        Self([words[0], words[1]].map(u64::from_be_bytes))
    }
}

impl Claims {
    pub(super) fn get(&self, key: Digest) -> Option<Claim> {
        self.first.get(&key).copied()
    }

    /// Takes the next claim of the log.
    pub(super) fn replay(&mut self, offset: i64, key: Digest, claim: Claim) {
        self.forget_before(offset + 1 - CLAIMS_MAX);
        if let Some(first) = self.first.get_mut(&key).filter(|_| !planted!(C22)) {
            first.is_complete |= claim.is_complete && claim.producer == first.producer;
        } else {
            self.first.insert(key, claim);
            self.offsets.push_back((offset, key));
        }
    }

    pub(super) fn forget_before(&mut self, start: i64) {
        while let Some((_, key)) = self.offsets.pop_front_if(|(offset, _)| *offset < start) {
            self.first.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(id: i64) -> Claim {
        let layout = Layout { partitions: 1, spread: 0, batch_bytes_max: 1_000 };
        Claim {
            request: Digest::of(&[b"body"]),
            producer: Producer { id, epoch: 0 },
            layout,
            is_complete: false,
        }
    }

    #[test]
    fn the_first_claim_of_a_key_counts_until_it_is_forgotten() {
        let (mut claims, key) = (Claims::default(), Digest::of(&[b"key"]));
        claims.replay(0, key, claim(1));
        claims.replay(CLAIMS_MAX - 1, key, claim(2));
        assert_eq!(claims.get(key), Some(claim(1)));
        claims.replay(CLAIMS_MAX, key, claim(3));
        assert_eq!(claims.get(key), Some(claim(3)));
        claims.forget_before(CLAIMS_MAX + 1);
        assert_eq!(claims.get(key), None);
    }

    #[test]
    fn without_the_rule_two_nodes_would_write_the_same_request() {
        base::plant::assert_caught(
            base::plant::Bug::C22,
            the_first_claim_of_a_key_counts_until_it_is_forgotten,
        );
    }
}
