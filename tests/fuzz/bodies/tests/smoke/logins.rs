//! The fuzz target for logins, fed from a fixed generator: what CI runs of `tests/fuzz`.

use crate::damage;
use ottla_fuzz_bodies::logins as body;

#[test]
fn the_fuzz_target_passes_with_damaged_seeds() {
    damage::feed(body::logins, &body::seeds());
}
