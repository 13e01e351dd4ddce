//! Lane `console`: the pages of three real nodes in Chromium and Firefox, used by keyboard, and compared with what Kafka clients
//! see. The scripts start the nodes themselves, because they also kill them.

use super::harness::packages;
use crate::shell::{root, say};
use std::path::Path;
use std::process::Command;

/// Gets the logs of the nodes and pictures of all pages.
const RESULTS: &str = "target/lanes/console";

pub(super) fn run() -> Result<(), String> {
    crate::shell::run("node", &["--test", "crates/console/tests/units.mjs"])?;
    let (tests, results) = (packages::console()?, root().join(RESULTS));
    let failed = |error: std::io::Error| format!("{RESULTS}: {error}");
    if results.exists() {
        std::fs::remove_dir_all(&results).map_err(failed)?;
    }
    std::fs::create_dir_all(&results).map_err(failed)?;
    ["logins.mjs", "real.mjs", "sql.mjs"].iter().try_for_each(|name| run_script(&tests.join(name), &results))
}

fn run_script(script: &Path, results: &Path) -> Result<(), String> {
    let mut node = Command::new("node");
    node.arg(script).arg(results).env("OTTLA", root().join("target/debug/ottla"));
    let output = node.output().map_err(|error| format!("node cannot be run: {error}"))?;
    say(&String::from_utf8_lossy(&output.stdout));
    if output.status.success() {
        return Ok(());
    }
    Err(format!("the console failed, see {RESULTS}: {}", String::from_utf8_lossy(&output.stderr)))
}
