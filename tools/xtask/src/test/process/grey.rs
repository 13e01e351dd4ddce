//! Half-broken nodes under Java and librdkafka clients, by `tests/interop/grey`. Needs root.

use crate::shell::{self, capture, say};
use crate::test::Extent;
use crate::test::harness::packages;
use crate::test::harness::releases::build_release;

/// The nodes, `min.insync.replicas`, and the faults in turn.
const ORDINARY: &str = "5 2 hung-controller isolated clock-ahead";
/// Each starts a new cluster, because a node's probation doubles with each of its faults.
const LONG: [&str; 4] = [
    "3 1 hung-disk isolated cut-port",
    "3 2 slow-disk clock-behind rejected cut-port",
    "3 2 pauses frozen hung-controller",
    "5 1 very-slow-disk small-mtu cut-pair",
];

pub(crate) fn lane(extent: Extent) -> Result<(), String> {
    let mut runs = [ORDINARY].into_iter().chain(LONG.into_iter().filter(|_| extent == Extent::Long));
    runs.try_for_each(|arguments| run(&arguments.split(' ').collect::<Vec<_>>()))
}

/// With `target/debug/ottla` as it is. Without arguments, all runs.
pub(crate) fn alone(arguments: &[&str]) -> Result<(), String> {
    if arguments.is_empty() { lane(Extent::Long) } else { run(arguments) }
}

/// Ten times as much history as a disk holds, on the release build.
pub(crate) fn long_history() -> Result<(), String> {
    for package in ["ottla-cli", "ottla-sql"] {
        shell::run("cargo", &["build", "--quiet", "--locked", "--release", "--package", package])?;
    }
    run_script("python3", ["tests/interop/grey/long_history.py", "target/release/ottla"], &[])
}

/// Three nodes from the manual's file, under the faults of ordinary operation.
pub(crate) fn defaults() -> Result<(), String> {
    let python = packages::environment("confluent")?;
    run_script(&python.to_string_lossy(), ["tests/interop/grey/defaults.py", "target/debug/ottla"], &[])
}

/// A rolling upgrade from the previous release, and its rollback.
pub(crate) fn upgrade() -> Result<(), String> {
    let (python, earlier) = (packages::environment("confluent")?, build_release("d4fe6076", "cli", "ottla")?);
    run_script(
        &python.to_string_lossy(),
        ["tests/interop/grey/upgrade.py", "target/debug/ottla"],
        &[&earlier],
    )
}

fn run(arguments: &[&str]) -> Result<(), String> {
    let python = packages::environment("confluent")?;
    run_script(&python.to_string_lossy(), ["tests/interop/grey/main.py", "target/debug/ottla"], arguments)
}

fn run_script(python: &str, [script, ottla]: [&str; 2], arguments: &[&str]) -> Result<(), String> {
    let jars = packages::jars("pom.xml", "java")?;
    let namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    say(capture("unshare", &[&namespaces, &[python, "-B", script, ottla, &jars], arguments].concat())?
        .trim_end());
    Ok(())
}
