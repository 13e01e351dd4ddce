//! `ottla sql` on a real node and on files. The lane `sql` builds the program `ottla-sql` that it needs.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

mod addresses;
#[expect(dead_code, reason = "these nodes restart, so they choose their addresses")]
mod dev;
mod eventually;
mod with_worker {
    mod backups;
    mod connectors;
    mod driven;
    mod faults;
    mod files;
    mod http;
    mod jobs;
    mod lookups;
    mod node;
    mod postgres;
    mod postgres_cdc;
    mod recovery;
    mod topics;
}

use std::io::Write as _;
use std::process::{Command, Stdio};

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

/// The exit code, the standard output and the standard error of a command.
fn run(command: &mut Command, input: &str) -> (i32, String, String) {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8(output.stdout).unwrap(),
        String::from_utf8(output.stderr).unwrap(),
    )
}
