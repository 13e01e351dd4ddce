//! Runs lanes: a single one, or all in an order that keeps two cores busy. Lanes that mostly wait run beside lanes that
//! compute, which get the remaining processor time.

use super::{Extent, packages};
use crate::clock::now;
use crate::shell::{root, say};
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// One lane.
pub(super) struct Lane {
    pub(super) name: &'static str,
    pub(super) what: &'static str,
    /// Debian packages it needs, each with a program that shows that it is there.
    pub(super) needs: &'static [(&'static str, &'static str)],
    /// How long it may take in a run of all lanes on two cores.
    pub(super) minutes: u32,
    pub(super) schedule: Schedule,
    pub(super) run: fn(Extent) -> Result<(), String>,
}

/// When a lane runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Schedule {
    /// Before all others, alone.
    First,
    /// It waits for sessions, clients and file systems most of the time.
    Waiting,
    /// It takes all processor time that it gets.
    Computing,
    /// In a long run, after all others, alone.
    OnlyLong,
}

/// A lane that has ended.
pub(super) struct LaneResult {
    pub(super) lane: &'static Lane,
    pub(super) outcome: Result<(), String>,
    took: Duration,
}

impl LaneResult {
    /// Why it failed, and what it printed of its failures, for the end of a run: logs of such runs are often cut at the
    /// front.
    pub(super) fn failure(&self) -> Option<String> {
        let error = self.outcome.as_ref().err()?;
        let printed = match self.lane.schedule {
            Schedule::First | Schedule::OnlyLong => Vec::new(),
            Schedule::Waiting | Schedule::Computing => self.lane.failures(),
        };
        Some(format!("{}\n{}", error, printed.join("\n")))
    }

    pub(super) fn minutes(&self) -> f64 {
        self.took.as_secs_f64() / 60.0
    }
}

impl Lane {
    /// Runs it in this process.
    pub(super) fn run_here(&'static self, extent: Extent) -> LaneResult {
        say(&format!("\n== {}: {}", self.name, self.what));
        self.timed(|| (self.run)(extent))
    }

    /// Runs it in a process of its own and prints the output once it has ended.
    fn run_beside(&'static self, program: &Path, extent: Extent) -> LaneResult {
        self.timed(|| {
            let outcome = self.spawn(program, extent);
            say(&std::fs::read_to_string(root().join(self.output())).unwrap_or_default());
            outcome
        })
    }

    fn timed(&'static self, work: impl FnOnce() -> Result<(), String>) -> LaneResult {
        let start = now();
        let outcome = work();
        if let Err(error) = &outcome {
            say(&format!("lane {} failed: {error}", self.name));
        }
        LaneResult { lane: self, outcome, took: start.elapsed() }
    }

    /// What it printed of its failures, where it ran in a process of its own.
    fn failures(&self) -> Vec<String> {
        let printed = std::fs::read_to_string(root().join(self.output())).unwrap_or_default();
        failures(&printed)
    }

    fn output(&self) -> String {
        format!("target/lanes/{}.out", self.name)
    }

    fn spawn(&self, program: &Path, extent: Extent) -> Result<(), String> {
        let failed = |error: std::io::Error| format!("{}: {error}", self.output());
        // A fresh clone has no such folder.
        std::fs::create_dir_all(root().join("target/lanes")).map_err(failed)?;
        let output = File::create(root().join(self.output())).map_err(failed)?;
        let errors = output.try_clone().map_err(failed)?;
        let priority = if self.schedule == Schedule::Computing { "19" } else { "0" };
        let mut command = Command::new("nice");
        command.args(["-n", priority]).arg(program).args(["test", "--lane", self.name]);
        if extent.is_long {
            command.arg("--long");
        }
        let status = command.stdin(Stdio::null()).stdout(output).stderr(errors).status().map_err(failed)?;
        if status.success() { Ok(()) } else { Err(format!("{status}; see above")) }
    }
}

/// As many lines of a lane's failures are repeated at most, each of as many characters.
const FAILURE_LINES: usize = 40;
const FAILURE_CHARS: usize = 400;

/// The lines that name a failure, and those of what differs from what was expected.
fn failures(printed: &str) -> Vec<String> {
    let names_one = |line: &str| {
        let is_count = line.contains(" 0 failed") || line.trim_start().starts_with("mark ");
        ["FAILED", "failed", "panicked at", "error", "expected (-)"].iter().any(|word| line.contains(word))
            && !is_count
    };
    let differs = |line: &str| line.trim_start().starts_with(['-', '+']);
    let lines = printed.lines().filter(|line| names_one(line) || differs(line));
    lines.take(FAILURE_LINES).map(|line| line.chars().take(FAILURE_CHARS).collect()).collect()
}

/// Runs all of them; how each ended, in their order.
pub(super) fn run_all(lanes: &[&'static Lane], extent: Extent) -> Result<Vec<LaneResult>, String> {
    // The lane `build` may replace this program, whose path then reads as deleted.
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let of = |schedule: Schedule| lanes.iter().copied().filter(move |lane| lane.schedule == schedule);
    let here = |schedule: Schedule| of(schedule).map(|lane| lane.run_here(extent)).collect::<Vec<_>>();
    let beside =
        |schedule: Schedule| of(schedule).map(|lane| lane.run_beside(&program, extent)).collect::<Vec<_>>();
    let mut ended = std::thread::scope(|scope| {
        // Compilers leave the network idle.
        scope.spawn(packages::fetch_all);
        here(Schedule::First)
    });
    ended.extend(std::thread::scope(|scope| {
        let waiting = scope.spawn(|| beside(Schedule::Waiting));
        let computing = beside(Schedule::Computing);
        let waiting = waiting.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        waiting.into_iter().chain(computing)
    }));
    ended.extend(here(Schedule::OnlyLong));
    Ok(ended)
}

#[cfg(test)]
mod tests {
    use super::failures;

    #[test]
    fn failures_are_found_among_what_a_lane_prints() {
        let printed = "seed 7 failed: node 4 does not serve\n  mark truncation_failed 1\n1 passed, 0 failed\n\
            x.txt: expected (-) and found (+)\n     - a\n     + b\ntest one ... ok\n";
        let expected = [
            "seed 7 failed: node 4 does not serve",
            "x.txt: expected (-) and found (+)",
            "     - a",
            "     + b",
        ];
        assert_eq!(failures(printed), expected);
    }
}
