//! What needs nothing but the compiler: lints, unit tests, and the smoke tests of parsers for longer.

use super::Extent;
use crate::shell::run;

/// What the tests have beyond the usual binary.
pub(super) const FEATURES: &str = "--features=ottla-cli/gssapi";

/// Compiles every program, test and example of the workspace in the form that all lanes share: other selections of crates
/// would have other features, and be compiled again.
pub(super) fn compile() -> Result<(), String> {
    run("cargo", &["build", "--quiet", "--locked", "--workspace", FEATURES, "--all-targets"])
}

/// Lane `build`.
pub(super) fn build(extent: Extent) -> Result<(), String> {
    run("cargo", &["fmt", "--all", "--check"])?;
    crate::codegen::check()?;
    crate::tidy::check()?;
    run(
        "cargo",
        &["clippy", "--quiet", "--locked", "--workspace", FEATURES, "--all-targets", "--", "-D", "warnings"],
    )?;
    compile()?;
    super::sql::build()?;
    crate::compat::check()?;
    // It compiles the dependencies once more, with the features that each package has alone.
    if extent.is_long { package() } else { Ok(()) }
}

fn cargo_test(selection: &[&str]) -> Result<(), String> {
    run("cargo", &[&["test", "--quiet", "--locked", "--workspace", FEATURES], selection].concat())
}

/// Lane `unit`.
pub(super) fn tests(_: Extent) -> Result<(), String> {
    cargo_test(&["--", "--skip", "with_deadlines::", "--skip", "with_worker::"])
}

/// The tests that the lane `unit` leaves to the lane `clients`, because they cannot wait for the processor.
pub(super) fn with_deadlines() -> Result<(), String> {
    cargo_test(&["--test", "secure", "--test", "deployments"])
}

/// Those that it leaves to the lane `sql`, because they need the program `ottla-sql`.
pub(super) fn with_worker() -> Result<(), String> {
    cargo_test(&["--test", "sql", "--test", "nodes", "--test", "upgrade", "with_worker::"])
}

/// Those that it leaves to the lane `mirrors`. They mostly wait, so several run at once.
pub(super) fn mirrors() -> Result<(), String> {
    cargo_test(&["--test", "mirrors", "--test", "backups", "--", "--test-threads=4"])
}

/// Runs the tests of the Rust client that match a filter, or all, against another broker.
pub(super) fn rust_client(broker: &str, filters: &[&str]) -> Result<(), String> {
    let broker = format!("CLIENT_TEST_BROKER={broker}");
    let cargo =
        [&broker, "cargo", "test", "--quiet", "--locked", "--workspace", FEATURES, "--test", "rust_client"];
    run("env", &[&cargo[..], &["--", "--test-threads=4"], filters].concat())
}

/// Runs the simulator's repairs, recoveries and lasting faults with other seeds than the lane `unit`.
pub(super) fn disasters(seeds: std::ops::RangeInclusive<u64>) -> Result<(), String> {
    let seeds = format!("SEEDS={}-{}", seeds.start(), seeds.end());
    run(
        "env",
        &[&seeds, "cargo", "test", "--quiet", "--locked", "--workspace", FEATURES, "--test", "disasters"],
    )
}

/// The public crates, and the one that they have in common.
const PUBLIC: [&str; 9] = [
    "ottla-base",
    "ottla-input",
    "ottla-wire",
    "ottla-codec",
    "ottla-auth",
    "ottla-tls",
    "ottla-oauth",
    "ottla-kerberos",
    "ottla-client",
];

/// Packs the public crates as for their registry and builds each from what was packed, and from nothing else of this
/// repository. With the profile and the target directory of the workspace, what they depend on is there already.
fn package() -> Result<(), String> {
    let cargo = ["CARGO_TARGET_DIR=target", "cargo", "--config", "Cargo.toml"];
    let package = ["package", "--quiet", "--locked", "--offline", "--allow-dirty"];
    let crates = PUBLIC.iter().flat_map(|name| ["-p", name]);
    run("env", &cargo.into_iter().chain(package).chain(crates).collect::<Vec<_>>())
}

/// Lane `fuzz`: the unit tests run the same less often; `cargo xtask fuzz` lets a fuzzer look for more.
pub(super) fn fuzz(extent: Extent) -> Result<(), String> {
    let factor = format!("FUZZ_FACTOR={}", extent.choose(20, 400));
    let cargo = [&factor, "cargo", "test", "--quiet", "--locked", "--workspace", FEATURES];
    let tests: [&[&str]; 3] = [&["--test", "smoke"], &["--lib", "damage"], &["--lib", "garbled"]];
    tests.iter().try_for_each(|tests| run("env", &[&cargo[..], tests].concat()))?;
    if extent.is_long { compare_formats() } else { Ok(()) }
}

/// The schema formats against their usual libraries, which only this compiles.
fn compare_formats() -> Result<(), String> {
    run(
        "cargo",
        &["test", "--quiet", "--manifest-path=tests/formats/Cargo.toml", "--target-dir=target/formats"],
    )
}
