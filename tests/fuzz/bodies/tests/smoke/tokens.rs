//! The fuzz target for tokens, fed from a fixed generator: what CI runs of `tests/fuzz`.

use crate::damage;
use ottla_fuzz_bodies::tokens as body;

#[test]
fn the_fuzz_target_passes_with_damaged_seeds() {
    damage::feed(body::tokens, &body::seeds());
}
