//! The lints, and the Rust tests that `cargo test` ignores or runs less often.

use crate::cargo::{self, Tests};
use crate::shell::run;

/// Lane `build`.
pub(super) fn lints() -> Result<(), String> {
    run("cargo", &["fmt", "--all", "--check"])?;
    crate::codegen::check()?;
    crate::tidy::check()?;
    cargo::in_workspace("clippy", "--all-targets --features=ottla-cli/gssapi -- -D warnings")
}

/// Lane `cli`: every ignored test that no other lane or slice runs.
pub(super) fn with_tools() -> Result<(), String> {
    Tests::Ignored("not test(/planted_bugs|postgres|^with_worker::(moves|releases)::/)").run(&[])
}

/// Runs the tests of the Rust client that match a filter against another broker.
pub(super) fn rust_client(broker: &str, filter: &str) -> Result<(), String> {
    Tests::Ordinary(&format!("test(/^rust_client::/) & {filter}"))
        .run(&[&format!("CLIENT_TEST_BROKER={broker}")])
}

/// The public crates, and the one that they have in common.
const PUBLIC: [&str; 10] = [
    "ottla-base",
    "ottla-input",
    "ottla-wire",
    "ottla-codec",
    "ottla-auth",
    "ottla-x509",
    "ottla-tls",
    "ottla-oauth",
    "ottla-kerberos",
    "ottla-client",
];

/// Packs the public crates as for their registry and builds each from what was packed, and from nothing else of this
/// repository. With the profile and the target directory of the workspace, what they depend on is there already.
pub(super) fn package() -> Result<(), String> {
    let cargo = ["CARGO_TARGET_DIR=target", "cargo", "--config", "Cargo.toml"];
    let package = ["package", "--quiet", "--locked", "--offline", "--allow-dirty"];
    let crates = PUBLIC.iter().flat_map(|name| ["-p", name]);
    run("env", &cargo.into_iter().chain(package).chain(crates).collect::<Vec<_>>())
}

/// Slice `fuzz-seeds`: the unit tests run the same less often; `cargo xtask fuzz` lets a fuzzer look for more.
pub(super) fn fuzz(factor: usize) -> Result<(), String> {
    Tests::Ordinary("binary(smoke) | (!kind(test) & test(/damage|garbled/))")
        .run(&[&format!("FUZZ_FACTOR={factor}")])
}

/// The schema formats against their usual libraries, which only this compiles.
pub(super) fn compare_formats() -> Result<(), String> {
    run(
        "cargo",
        &["test", "--quiet", "--manifest-path=tests/formats/Cargo.toml", "--target-dir=target/formats"],
    )
}
