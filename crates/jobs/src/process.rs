//! The process `ottla-sql`, as its parent sees it.

use crate::protocol::Request;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};

/// The name of the program.
pub const PROGRAM: &str = "ottla-sql";
/// The longest line of a worker, and of one that a node has started, which holds it in its own memory.
const LINE_BYTES_MAX: u64 = 64 << 20;
const NODE_LINE_BYTES_MAX: u64 = 8 << 20;
/// The most that is kept of what a worker prints when it crashes.
const CRASH_BYTES_MAX: usize = 2_000;

/// A running worker. It is killed when this is dropped.
pub struct Worker {
    child: Child,
    requests: ChildStdin,
    events: BufReader<ChildStdout>,
    errors: ChildStderr,
    crash: Vec<u8>,
    line: Vec<u8>,
    line_bytes_max: u64,
}

/// Why a worker has ended without an error event.
#[derive(Debug)]
pub enum Crash {
    /// It has exceeded its memory limit.
    Memory,
    /// Anything else, for people.
    Other(String),
}

/// The program beside this one.
///
/// # Errors
/// Says how to get it.
pub fn program() -> Result<PathBuf, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?.with_file_name(PROGRAM);
    if program.is_file() {
        return Ok(program);
    }
    let remedy = remedy(program.parent().unwrap_or(&program));
    Err(format!(
        "SQL needs the program {PROGRAM} beside ottla, at {}. In the checkout, run {remedy}",
        program.display()
    ))
}

/// The command that puts the worker into a directory of Cargo's builds or of an installation.
fn remedy(directory: &Path) -> String {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    if directory.join("deps").is_dir() {
        let profile = if name == "debug" { "dev" } else { &name };
        return format!("`cargo build --profile {profile} -p {PROGRAM}`");
    }
    let is_shell_word = |path: &&str| path.chars().all(|it| it.is_alphanumeric() || "/._-".contains(it));
    match directory.parent().and_then(Path::to_str).filter(is_shell_word) {
        Some(root) if name == "bin" => format!("`cargo install --locked --path crates/worker --root {root}`"),
        _ => format!("`cargo build --release -p {PROGRAM}`, and copy target/release/{PROGRAM} there"),
    }
}

impl Worker {
    /// Starts a worker. That of a node gets only the variables that name certificate authorities, because others may be secrets.
    ///
    /// # Errors
    /// If the program is missing, or cannot be started.
    pub async fn start(request: &Request) -> Result<Self, String> {
        let program = program()?;
        let mut command = Command::new(&program);
        let is_of_node = request.cluster.as_ref().is_some_and(|cluster| cluster.socket.is_some());
        if is_of_node {
            let kept = ["SSL_CERT_FILE", "SSL_CERT_DIR", "LD_LIBRARY_PATH"]
                .map(|name| Some((name, std::env::var_os(name)?)));
            command.env_clear().envs(kept.into_iter().flatten());
        }
        // A commit frees many small blocks at once, and glibc's fast bins would merge them at each large allocation.
        command.env("GLIBC_TUNABLES", "glibc.malloc.mxfast=0");
        // In a process group of its own, it does not get the terminal's Ctrl-C before its parent has handled that.
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| format!("{}: {error}", program.display()))?;
        let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
        let ((requests, events), errors) = pipes.ok_or("the worker has no pipes")?;
        let events = BufReader::with_capacity(64 << 10, events);
        let line_bytes_max = if is_of_node { NODE_LINE_BYTES_MAX } else { LINE_BYTES_MAX };
        let mut worker =
            Self { child, requests, events, errors, crash: Vec::new(), line: Vec::new(), line_bytes_max };
        worker.send(request).await;
        Ok(worker)
    }

    /// Its process id, while it runs.
    #[must_use]
    pub fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Whether it has not ended yet.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Sends a line. A worker that has ended is noticed when its output ends.
    pub async fn send(&mut self, message: &impl Serialize) {
        let line = serde_json::to_string(message).unwrap_or_default() + "\n";
        let _ended = self.requests.write_all(line.as_bytes()).await;
    }

    /// The next line with its line end, or `None` when the worker has ended. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Option<Vec<u8>> {
        let (mut buffer, mut is_open) = ([0; 512], true);
        loop {
            let mut events =
                (&mut self.events).take(self.line_bytes_max.saturating_sub(self.line.len() as u64));
            tokio::select! {
                // A worker that crashes may leave half a line.
                _ = events.read_until(b'\n', &mut self.line) => return self.line.ends_with(b"\n").then(|| std::mem::take(&mut self.line)),
                read = self.errors.read(&mut buffer), if is_open => {
                    let read = &buffer[..read.unwrap_or(0)];
                    self.crash.extend(read.iter().take(CRASH_BYTES_MAX.saturating_sub(self.crash.len())));
                    is_open = !read.is_empty();
                }
            }
        }
    }

    /// Whether the next line has arrived, at least in part.
    #[must_use]
    pub fn has_more(&self) -> bool {
        !self.events.buffer().is_empty()
    }

    /// Waits for the end of a worker whose lines have ended.
    ///
    /// # Errors
    /// If it has not succeeded.
    pub async fn finish(mut self) -> Result<(), Crash> {
        if self.line.len() as u64 >= self.line_bytes_max {
            return Err(Crash::Other(format!(
                "a row of the result has more than {} MiB",
                self.line_bytes_max >> 20
            )));
        }
        let _closed = self.errors.take(CRASH_BYTES_MAX as u64).read_to_end(&mut self.crash).await;
        let status = self.child.wait().await.map_err(|error| Crash::Other(error.to_string()))?;
        let output = String::from_utf8_lossy(&self.crash);
        match status.success() {
            true => Ok(()),
            false
                if ["memory allocation of", "capacity overflow"].iter().any(|text| output.contains(text)) =>
            {
                Err(Crash::Memory)
            }
            false => Err(Crash::Other(
                format!("{PROGRAM} has ended unexpectedly ({status}) {}", output.trim())
                    .trim_end()
                    .to_owned(),
            )),
        }
    }
}
