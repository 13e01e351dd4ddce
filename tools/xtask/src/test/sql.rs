//! Lane `sql`: jobs and connectors beside PostgreSQL and DuckDB. Its slices compare the engine with Flink and PostgreSQL.

use super::harness::packages;
use crate::cargo::Tests;
use crate::shell::{root, run};

pub(super) fn lane() -> Result<(), String> {
    with_postgres("cli")?;
    python(&["lives"])?;
    python(&["differential", "--rounds=3"])
}

/// Lane `replication`.
pub(super) fn operate_replications() -> Result<(), String> {
    python(&["unittest", "test_replication", "test_cutover", "test_access"])
}

/// Compares replications with native subscriptions, and runs the scenarios that need servers of their own.
pub(super) fn replicate() -> Result<(), String> {
    let outcomes = [
        python(&["differential", "--seeds=4"]),
        python(&["differential", "--seeds=4", "--on-18"]),
        python(&["unittest", "--verbose", "test_scenarios", "test_limits", "test_drift"]),
    ];
    outcomes.into_iter().collect()
}

/// Checks that the recorded answers are still Flink's. Later releases of Java differ in `\b` and in the digits of floats.
pub(super) fn ask_flink() -> Result<(), String> {
    let jars = packages::jars("flink.xml", "flink")?;
    run(
        &root().join("target/tools/java-17/aside/bin/java").to_string_lossy(),
        &["-cp", &jars, "tests/interop/flink/FlinkOracle.java", "--check", "crates/worker/tests/flink"],
    )
}

/// Runs those tests of a binary that need PostgreSQL.
pub(super) fn with_postgres(binary: &str) -> Result<(), String> {
    let wrapper = root().join("tests/interop/postgres/with-postgres");
    Tests::Ignored(&format!("binary({binary}) & test(postgres)")).run(&[&wrapper.to_string_lossy()])
}

/// Moves running jobs to Flink.
pub(super) fn move_to_flink() -> Result<(), String> {
    let jars = format!("FLINK_JARS={}", packages::jars("flink.xml", "flink")?);
    Tests::Ignored("test(with_worker::moves)").run(&[&jars])
}

/// Builds the workers of the last releases with state formats 1 and 2 from the history, and lets their jobs continue.
pub(super) fn fail_over_between_releases() -> Result<(), String> {
    let worker = |commit| super::harness::releases::build_release(commit, "worker", "ottla-sql");
    let workers =
        [format!("WORKER_0_1_0={}", worker("36dcbf19")?), format!("WORKER_0_2_0={}", worker("d4fe6076")?)];
    Tests::Ignored("test(with_worker::releases)").run(&workers.each_ref().map(String::as_str))
}

/// Compares the tables of jobs with DuckDB, after more and longer random lives than the lane has.
pub(super) fn live_long() -> Result<(), String> {
    python(&["lives", "--seeds=12", "--steps=25"])
}

/// Runs a module with the tests of `tests/interop/postgres` in its path.
fn python(arguments: &[&str]) -> Result<(), String> {
    let python = packages::environment("postgres")?;
    let environment = [
        "OTTLA=target/debug/ottla",
        "POSTGRES_18=target/tools/postgres-18/aside/bin",
        "PYTHONPATH=tests/interop/postgres:tests/interop/uses:tests/interop/tables",
    ];
    run("env", &[&environment[..], &[&python.to_string_lossy(), "-B", "-m"], arguments].concat())
}
