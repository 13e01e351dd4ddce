//! Lane `sql`: `ottla sql` on real nodes. Its slices compare the engine with Flink and PostgreSQL.

use super::{packages, unit};
use crate::cargo::TestBinary;
use crate::shell::{root, run};

pub(super) fn lane() -> Result<(), String> {
    unit::with_worker()?;
    with_postgres("cli")
}

/// Checks that the recorded answers are still Flink's.
pub(super) fn ask_flink() -> Result<(), String> {
    let jars = packages::jars("flink.xml", "flink")?;
    run(
        "java",
        &["-cp", &jars, "tests/interop/flink/FlinkOracle.java", "--check", "crates/worker/tests/flink"],
    )
}

/// Runs those tests of a binary that need PostgreSQL.
pub(super) fn with_postgres(binary: &str) -> Result<(), String> {
    let wrapper = root().join("tests/interop/postgres/with-postgres");
    TestBinary::named(binary)?.run(&[&wrapper.to_string_lossy()], &["--ignored", "postgres"])
}
