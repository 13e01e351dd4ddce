//! What needs nothing but the compiler: lints, unit tests, and the smoke tests of parsers for longer.

use crate::cargo::{self, TestBinary};
use crate::shell::run;

/// Leaves out those tests of the program that the lanes `clients`, `mirrors` and `sql` run.
pub(super) const WITHOUT_PEERS: [&str; 2] = ["--skip=with_deadlines::", "--skip=with_worker::"];
/// For tests that mostly wait.
const FOUR_THREADS: &str = "--test-threads=4";

/// Lane `build`.
pub(super) fn lints() -> Result<(), String> {
    run("cargo", &["fmt", "--all", "--check"])?;
    crate::codegen::check()?;
    crate::tidy::check()?;
    run("cargo", &cargo::arguments("clippy", &["--timings", "--all-targets", "--", "-D", "warnings"]))
}

/// Lane `unit`.
pub(super) fn tests() -> Result<(), String> {
    let mut binaries = TestBinary::all()?;
    binaries.retain(|binary| binary.name != "cli");
    run_binaries(&binaries, &[], &[])?;
    run("cargo", &cargo::arguments("test", &["--doc"]))
}

/// Runs two binaries at a time, because many end with one long test. All of them run before a failure is returned.
pub(super) fn run_binaries(
    binaries: &[TestBinary],
    prefix: &[&str],
    arguments: &[&str],
) -> Result<(), String> {
    let outcomes = super::threads::two_at_a_time(binaries, |binary| binary.count(prefix, arguments));
    let passed: usize = outcomes.into_iter().sum::<Result<_, _>>()?;
    if passed > 0 { Ok(()) } else { Err(format!("no test has run for {}", arguments.join(" "))) }
}

/// Lane `cli`.
pub(super) fn cli() -> Result<(), String> {
    TestBinary::named("cli")?.run(&[], &WITHOUT_PEERS)
}

/// The tests that it leaves to the lane `clients`.
pub(super) fn with_deadlines() -> Result<(), String> {
    TestBinary::named("cli")?
        .run(&[], &["with_deadlines::", "--skip=mirrors::with_deadlines", "--skip=backups::with_deadlines"])
}

/// Those that it leaves to the lane `sql`, because they need the program `ottla-sql`.
pub(super) fn with_worker() -> Result<(), String> {
    TestBinary::named("cli")?.run(&[], &["with_worker::", FOUR_THREADS])
}

/// Those that it leaves to the lane `mirrors`.
pub(super) fn mirrors() -> Result<(), String> {
    TestBinary::named("cli")?.run(&[], &["mirrors::with_deadlines", "backups::with_deadlines", FOUR_THREADS])
}

/// Runs the tests of the Rust client that match a filter against another broker.
pub(super) fn rust_client(broker: &str, filters: &[&str]) -> Result<(), String> {
    TestBinary::named("cli")?
        .run(&[&format!("CLIENT_TEST_BROKER={broker}")], &[filters, &[FOUR_THREADS]].concat())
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

/// Lane `fuzz`: the unit tests run the same less often; `cargo xtask fuzz` lets a fuzzer look for more.
pub(super) fn fuzz(factor: usize) -> Result<(), String> {
    let factor = format!("FUZZ_FACTOR={factor}");
    TestBinary::named("smoke")?.run(&[&factor], &[])?;
    let mut binaries = TestBinary::all()?;
    binaries.retain(|binary| !binary.is_integration);
    run_binaries(&binaries, &[&factor], &["damage", "garbled"])
}

/// The schema formats against their usual libraries, which only this compiles.
pub(super) fn compare_formats() -> Result<(), String> {
    run(
        "cargo",
        &["test", "--quiet", "--manifest-path=tests/formats/Cargo.toml", "--target-dir=target/formats"],
    )
}
