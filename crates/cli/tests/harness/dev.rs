//! A node of `ottla dev` for tests of the program.

use super::{NodeProcess, OTTLA};
use std::path::Path;
use std::process::Command;

/// Starts a node on free ports, with settings. Returns it with its directory, and where Kafka clients and HTTP clients connect.
pub(crate) fn start(settings: &[&str]) -> (NodeProcess, tempfile::TempDir, [String; 2]) {
    let data = tempfile::tempdir().unwrap();
    let (process, addresses) = start_in(data.path(), ["127.0.0.1:0"; 2], settings);
    (process, data, addresses)
}

/// Starts a node in a directory, on a Kafka and an HTTP address.
pub(crate) fn start_in(
    data: &Path,
    [kafka, http]: [&str; 2],
    settings: &[&str],
) -> (NodeProcess, [String; 2]) {
    let mut command = Command::new(OTTLA);
    command.args(["dev", "--listen", kafka, "--http", http, "--data-dir"]).arg(data);
    let mut process =
        NodeProcess::start(command.args(settings.iter().flat_map(|setting| ["--set", setting])));
    let addresses = ["kafka=", "http="].map(|name| process.printed(name));
    (process, addresses)
}
