//! Damages seeds by a fixed generator, for the tests that run a target without a fuzzer.

use base::{Rng, rounds};

/// Changes a few bytes, and sometimes cuts the end off.
pub(crate) fn damaged(bytes: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..=rng.below(3) {
        let at = rng.index(bytes.len());
        bytes[at] = rng.next_u64().to_le_bytes()[0];
    }
    if rng.below(4) == 0 {
        bytes.truncate(rng.index(bytes.len()));
    }
    bytes
}

/// Runs a target with each seed, whole and damaged.
pub(crate) fn feed(target: fn(&[u8]), seeds: &[Vec<u8>]) {
    let mut rng = Rng::new(base::seed(7));
    for seed in seeds {
        target(seed);
        (0..rounds(50)).for_each(|_| target(&damaged(seed, &mut rng)));
    }
}
