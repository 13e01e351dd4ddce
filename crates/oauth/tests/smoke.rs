//! The fuzz target for tokens, fed from a fixed generator: what CI runs of `tests/fuzz`.

#[path = "../../../tests/fuzz/src/tokens.rs"]
mod body;
#[path = "../../../tests/fuzz/src/damage.rs"]
mod damage;

#[test]
fn the_fuzz_target_passes_with_damaged_seeds() {
    damage::feed(body::tokens, &body::seeds());
}
