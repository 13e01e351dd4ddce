//! The process of a node, with its output and its log.

use std::io::{BufRead as _, BufReader, Lines};
use std::ops::{Deref, DerefMut};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Mutex;
use tempfile::NamedTempFile;

/// How many lines of each node's log a failed test shows.
const LOG_LINES: usize = 60;

/// A process of `ottla server` or `ottla dev`. Dropping it kills the process.
pub(crate) struct NodeProcess {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
    log: NamedTempFile,
    /// The bytes of the log that [`Self::log_until`] has returned.
    position: Mutex<usize>,
}

impl NodeProcess {
    pub(crate) fn start(command: &mut Command) -> Self {
        let log = NamedTempFile::new().unwrap();
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log.reopen().unwrap());
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, output, log, position: Mutex::new(0) }
    }

    /// The remaining lines of its standard output.
    pub(crate) fn lines(&mut self) -> impl Iterator<Item = String> {
        self.output.by_ref().map_while(Result::ok)
    }

    /// The rest of the next output line with this prefix. A node prints `kafka=` once it serves.
    #[track_caller]
    pub(crate) fn printed(&mut self, prefix: &str) -> String {
        self.lines()
            .find_map(|line| Some(line.strip_prefix(prefix)?.to_owned()))
            .expect("the node has exited")
    }

    /// The process ids in the table that `ottla dev --brokers` prints.
    pub(crate) fn broker_pids(&mut self, count: usize) -> Vec<u32> {
        self.printed("NODE");
        (0..count).map(|_| self.printed("").split_whitespace().nth(1).unwrap().parse().unwrap()).collect()
    }

    pub(crate) fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap()).into_owned()
    }

    /// Gives its log a second name in a temporary directory, which outlasts the process.
    pub(crate) fn link_log(&self, path: &std::path::Path) {
        let _absent = std::fs::remove_file(path);
        std::fs::hard_link(&self.log, path).unwrap();
    }

    /// Waits for the next log line with this text. Returns the lines since the previous call, up to that one.
    #[track_caller]
    pub(crate) fn log_until(&self, text: &str) -> String {
        let mut position = self.position.lock().unwrap();
        let end = |log: &str| log.find(text).and_then(|at| Some(at + log[at..].find('\n')? + 1));
        let mut log = super::eventually(|| self.log().split_off(*position), |log| end(log).is_some());
        log.truncate(end(&log).unwrap());
        *position += log.len();
        log
    }

    /// Shuts it down cleanly.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        super::signal("TERM", self.id());
        assert!(self.wait().unwrap().success());
    }
}

impl Deref for NodeProcess {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.child
    }
}

impl DerefMut for NodeProcess {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.child
    }
}

impl Drop for NodeProcess {
    #[expect(clippy::print_stderr, reason = "the test runner shows it if the test fails")]
    fn drop(&mut self) {
        let _gone = (self.kill(), self.wait());
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        eprintln!(
            "--- log of process {}\n{}",
            self.id(),
            lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
        );
    }
}
