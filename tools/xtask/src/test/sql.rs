//! Lane `sql`: the SQL engine, which is a workspace of its own, and `ottla sql` with it.

use super::{Extent, packages, unit};
use crate::shell::run;

/// The worker is built beside `ottla`, where `ottla sql` expects it.
const WORKSPACE: [&str; 6] = [
    "--quiet",
    "--locked",
    "--workspace",
    "--manifest-path=crates/worker/Cargo.toml",
    "--target-dir=target",
    "--features=ottla-sql/planted",
];

pub(super) fn lane(extent: Extent) -> Result<(), String> {
    run("cargo", &[&["test"], &WORKSPACE[..]].concat())?;
    unit::with_worker()?;
    with_postgres(&["--quiet", "--locked", "--workspace", unit::FEATURES, "--test=sql"])?;
    if extent.is_long { ask_flink().and_then(|()| with_postgres(&WORKSPACE)) } else { Ok(()) }
}

/// Formats, lints and compiles the engine, for the lane `build`.
pub(super) fn build() -> Result<(), String> {
    let packages = ["--package=ottla-dataflow", "--package=ottla-planner", "--package=ottla-sql"];
    run("cargo", &[&["fmt", "--check", WORKSPACE[3]], &packages[..]].concat())?;
    run("cargo", &[&["clippy"], &WORKSPACE[..], &["--all-targets", "--", "-D", "warnings"]].concat())?;
    compile()
}

/// Compiles the worker and its tests.
pub(super) fn compile() -> Result<(), String> {
    run("cargo", &[&["build"], &WORKSPACE[..], &["--all-targets"]].concat())
}

/// Checks that the recorded answers are still Flink's.
fn ask_flink() -> Result<(), String> {
    let jars = packages::jars("flink.xml", "flink")?;
    run(
        "java",
        &["-cp", &jars, "tests/interop/flink/FlinkOracle.java", "--check", "crates/worker/tests/flink"],
    )
}

/// Runs those of some tests that need PostgreSQL.
fn with_postgres(cargo: &[&str]) -> Result<(), String> {
    let arguments = [&["cargo", "test"], cargo, &["--", "--ignored", "postgres"]].concat();
    run("tests/interop/postgres/with-postgres", &arguments)
}
