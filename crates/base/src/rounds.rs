//! How long tests of generated input go on, and from which seeds.

extern crate std;

/// `least` rounds, or as many times more as `FUZZ_FACTOR` in the environment says: the slice `fuzz-seeds` runs the same
/// tests as `cargo test`, only longer.
///
/// # Panics
/// If the factor is no number.
#[must_use]
pub fn rounds(least: u64) -> u64 {
    least * number("FUZZ_FACTOR").unwrap_or(1)
}

/// The seed of a randomized test: its `usual` one, shifted by `TEST_SEED` in the environment.
///
/// # Panics
/// If the variable is no number.
#[must_use]
pub fn seed(usual: u64) -> u64 {
    usual + number("TEST_SEED").unwrap_or(0)
}

/// So many seeds, from [`seed`] 0 on.
#[must_use]
pub fn seeds(count: u64) -> core::ops::Range<u64> {
    seed(0)..seed(count)
}

fn number(name: &str) -> Option<u64> {
    let number = std::env::var_os(name)?.to_str().and_then(|text| text.parse().ok());
    assert!(number.is_some(), "{name} is no number");
    number
}
