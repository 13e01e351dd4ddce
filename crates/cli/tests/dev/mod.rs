//! A node of `ottla dev` for tests of the program.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Starts a node on free ports, with settings. Returns it with its directory, and where Kafka clients and HTTP clients connect.
pub(crate) fn start(settings: &[&str]) -> (Child, tempfile::TempDir, [String; 2]) {
    let data = tempfile::tempdir().unwrap();
    let (process, addresses) = start_in(data.path(), ["127.0.0.1:0"; 2], settings);
    (process, data, addresses)
}

/// Starts a node in a directory, on a Kafka and an HTTP address.
pub(crate) fn start_in(data: &Path, [kafka, http]: [&str; 2], settings: &[&str]) -> (Child, [String; 2]) {
    let mut process = Command::new(env!("CARGO_BIN_EXE_ottla"))
        .args(["dev", "--listen", kafka, "--http", http, "--data-dir"])
        .arg(data)
        .args(settings.iter().flat_map(|setting| ["--set", setting]))
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines().map_while(Result::ok);
    let addresses = ["kafka=", "http="].map(|name| {
        let address = lines.find_map(|line| Some(line.strip_prefix(name)?.to_owned()));
        address.expect("the node says where it listens")
    });
    (process, addresses)
}
