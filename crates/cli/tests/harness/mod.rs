//! Starts nodes and runs commands for all tests of the program.

mod addresses;
pub(crate) mod dev;
mod eventually;
mod process;

pub(crate) use addresses::{HOST, free_address, free_port, free_ranges};
pub(crate) use eventually::eventually;
pub(crate) use process::NodeProcess;

use std::io::Write as _;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

pub(crate) const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

/// The exit code, the standard output and the standard error of a command.
pub(crate) fn run(command: &mut Command, input: &str) -> (i32, String, String) {
    finish(
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap(),
        input,
    )
}

/// The same for a command that is running. The exit code is -1 after a signal.
pub(crate) fn finish(mut child: Child, input: &str) -> (i32, String, String) {
    let _has_failed_early = child.stdin.take().unwrap().write_all(input.as_bytes());
    let output = child.wait_with_output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    (output.status.code().unwrap_or(-1), out, err)
}

pub(crate) fn signal(name: &str, pid: impl ToString) {
    signal_all(name, [pid]);
}

/// Uses the shell's `kill`, because a minimal system has no such program.
pub(crate) fn signal_all(name: &str, pids: impl IntoIterator<Item = impl ToString>) {
    let pids = pids.into_iter().map(|pid| pid.to_string());
    assert!(
        Command::new("sh").args(["-c", r#"kill -s "$0" "$@""#, name]).args(pids).status().unwrap().success()
    );
}

/// Builds `ottla-sql` if Cargo has not, as with `cargo test -p ottla-cli`.
pub(crate) fn require_worker() {
    static IS_BUILT: LazyLock<bool> = LazyLock::new(|| {
        let build = ["build", "--package=ottla-sql", "--features=base/sim,features/worker-tests"];
        features::TESTS_WORKER || Command::new(env!("CARGO")).args(build).status().unwrap().success()
    });
    assert!(*IS_BUILT, "ottla-sql cannot be built");
}
