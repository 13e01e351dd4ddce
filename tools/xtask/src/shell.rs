//! Running other programs, and saying so.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The repository's root: the chores run from wherever they are called.
pub(crate) fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).unwrap_or(here).to_path_buf()
}

/// Runs a program in the repository's root and fails with its name when it fails.
pub(crate) fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    say(&format!("$ {program} {}", arguments.join(" ")));
    run_quietly(program, arguments)
}

/// The same without saying so.
pub(crate) fn run_quietly(program: &str, arguments: &[&str]) -> Result<(), String> {
    let status = command(program).args(arguments).status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{program} {} failed: {status}", arguments.join(" "))),
        Err(error) => Err(format!("{program} cannot be run: {error}")),
    }
}

/// Runs a program and returns what it prints.
pub(crate) fn capture(program: &str, arguments: &[&str]) -> Result<String, String> {
    let output = command(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("{program} cannot be run: {error}"))?;
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{program} {} failed: {}: {error}", arguments.join(" "), output.status));
    }
    String::from_utf8(output.stdout).map_err(|_| format!("{program} prints what is no text"))
}

/// True when a program of this name is there.
pub(crate) fn has(program: &str) -> bool {
    locate(program).is_some()
}

/// Where a program is.
pub(crate) fn locate(program: &str) -> Option<PathBuf> {
    search_path().into_iter().map(|folder| folder.join(program)).find(|file| file.is_file())
}

/// Whether a shell command succeeds. Its output is dropped.
pub(crate) fn succeeds(line: &str) -> bool {
    capture("sh", &["-c", line]).is_ok()
}

/// A program that runs in the repository's root, and finds the installed tools.
pub(crate) fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root()).envs(std::env::join_paths(search_path()).map(|path| ("PATH", path)));
    command
}

/// The tools in `target/tools` come first. Servers are in `/usr/sbin`, which only root has in its path.
fn search_path() -> Vec<PathBuf> {
    let tools = std::fs::read_dir(root().join("target/tools")).into_iter().flatten().flatten();
    let mut folders: Vec<_> = std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect();
    let added =
        Vec::from_iter(tools.map(|tool| tool.path().join("bin")).filter(|folder| !folders.contains(folder)));
    folders.extend(Some(PathBuf::from("/usr/sbin")).filter(|folder| !folders.contains(folder)));
    [added, folders].concat()
}

/// Prints a message to the user.
#[expect(clippy::print_stdout, reason = "a command-line tool talks on stdout")]
pub(crate) fn say(text: &str) {
    println!("{text}");
}
