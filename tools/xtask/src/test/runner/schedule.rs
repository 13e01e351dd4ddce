//! Runs lanes, each in a process of its own, in an order that keeps two cores busy. The lanes that compute get the CPU time
//! that those with real nodes leave.

use super::lanes::{Lane, Queue};
use crate::clock::now;
use crate::shell::{command, root, say};
use crate::test::harness::threads::{in_parallel, join};
use std::fs::File;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

/// As many lines of a lane's failures are repeated at most, each of as many characters.
const FAILURE_LINES: usize = 40;
const FAILURE_CHARS: usize = 400;

/// A lane that has ended.
pub(super) struct LaneResult {
    pub(super) lane: &'static Lane,
    /// An error repeats what the lane printed of its failures, because logs are often cut at the front.
    pub(super) outcome: Result<(), String>,
    pub(super) took: Duration,
    pub(super) cpu_minutes: Option<f64>,
}

/// Runs lanes whose stages are built.
pub(super) fn run_all(lanes: &[&'static Lane]) -> Vec<LaneResult> {
    let run = |lane: &&'static Lane| run_one(lane, &[], lanes.len() > 1);
    let of = |queue: Queue| Vec::from_iter(lanes.iter().copied().filter(|lane| lane.queue == queue));
    let run_queue = |queue: Queue| Vec::from_iter(of(queue).iter().map(run));
    std::thread::scope(|scope| {
        let mut ended = run_queue(Queue::First);
        let background =
            [Queue::Computing, Queue::Simulating].map(|queue| scope.spawn(move || run_queue(queue)));
        ended.extend(run_queue(Queue::Deadlines));
        ended.extend(in_parallel::<3, _, _>(&of(Queue::Waiting), run));
        ended.extend(background.into_iter().flat_map(join));
        ended
    })
}

/// Runs a lane whose stage is built. The output of one that runs beside others is printed when it has ended.
pub(super) fn run_one(lane: &'static Lane, variables: &[(&str, String)], is_beside: bool) -> LaneResult {
    let (start, output) = (now(), file_of(lane, "out"));
    let priority: &[&str] = match lane.queue {
        Queue::Simulating if is_beside => &["chrt", "--idle", "0"],
        Queue::Computing if is_beside => &["nice", "-n19"],
        Queue::First
        | Queue::Deadlines
        | Queue::Waiting
        | Queue::Computing
        | Queue::Simulating
        | Queue::Long => &[],
    };
    // A build may have replaced this program's file.
    let program = format!("/proc/{}/exe", std::process::id());
    let mut child = command("env");
    child.args(priority).args([&program, "lane", lane.name, "--here"]);
    child.envs(variables.iter().cloned()).stdin(Stdio::null());
    let status = std::fs::create_dir_all(root().join("target/lanes")).and_then(|()| {
        File::create(file_of(lane, "cpu"))?;
        let file = File::create(&output)?;
        if is_beside {
            child.stdout(file.try_clone()?).stderr(file);
        }
        child.status()
    });
    let printed = String::from_utf8_lossy(&std::fs::read(output).unwrap_or_default()).into_owned();
    say(&printed);
    let outcome = match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{status}; see above\n{}", failures(&printed).join("\n"))),
        Err(error) => Err(format!("it cannot be started: {error}")),
    };
    let cpu_minutes = std::fs::read_to_string(file_of(lane, "cpu")).ok().and_then(|text| text.parse().ok());
    LaneResult { lane, outcome, took: start.elapsed(), cpu_minutes }
}

/// What the process of a lane does.
pub(super) fn run_here(lane: &Lane) -> Result<(), String> {
    say(&format!("\n== {}: {}", lane.name, lane.what));
    let outcome = (lane.run)().map_err(|error| format!("lane {} failed: {error}", lane.name));
    let _unknown = cpu_minutes().map(|minutes| std::fs::write(file_of(lane, "cpu"), minutes.to_string()));
    outcome
}

/// The CPU time of this process, and of the descendants that have been waited for.
pub(super) fn cpu_minutes() -> Option<f64> {
    const TICKS_PER_MINUTE: f64 = 6_000.0;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let times = stat.rsplit(')').next()?.split_whitespace().skip(11).take(4);
    times.map(|ticks| Some(ticks.parse::<f64>().ok()? / TICKS_PER_MINUTE)).sum()
}

fn file_of(lane: &Lane, extension: &str) -> PathBuf {
    root().join(format!("target/lanes/{}.{extension}", lane.name))
}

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
