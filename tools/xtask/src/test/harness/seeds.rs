//! The seed that a slice passes to its randomized tests.

use std::hash::{BuildHasher as _, RandomState};

/// The variable that shifts the seeds of all randomized tests.
pub(crate) const SEED: &str = "TEST_SEED";

/// The first seed of this process, if the environment has one.
pub(crate) fn seed() -> Result<Option<u64>, String> {
    let parse =
        |text: std::ffi::OsString| text.to_string_lossy().parse().map_err(|_| format!("{SEED} is no number"));
    std::env::var_os(SEED).map(parse).transpose()
}

/// Leaves room for tests that compute with their seeds.
pub(crate) fn draw_seed() -> u64 {
    RandomState::new().hash_one(std::process::id()) >> 33
}
