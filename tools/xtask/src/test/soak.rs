//! The soak test: one node of the release build with a low limit of open files, thousands of partitions whose segments
//! roll and expire, groups whose members join and leave, and clients that connect and disconnect. It fails if a client
//! fails, if the node comes close to that limit, or if its memory, descriptors or threads grow after the warm-up.

use super::harness::node::{Node, Program};
use super::harness::packages::environment;
use crate::clock::{now, sleep};
use crate::shell::{root, run as run_command, say};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The variable in which the lane gets the value of `--soak`.
pub(super) const MINUTES: &str = "SOAK_MINUTES";
pub(super) const FULL_MINUTES: u32 = 60;
/// Open files that the node may have. It has three times as many partitions.
const OPEN_FILES: u32 = 1_024;
/// The part of them that may be in use at any time. Beyond it, the node warns.
const OPEN_FILES_PART: f64 = 0.8;
/// Segments roll every five seconds and live for half a minute, so that their number is constant after a minute.
const SETTINGS: [&str; 5] = [
    "log.roll.ms=5000",
    "log.retention.ms=30000",
    "log.retention.check.interval.ms=5000",
    "log.segment.delete.delay.ms=1000",
    "ottla.durability=replicated",
];
/// Samples of the whole run. Those of the first quarter, in which the node warms up, do not count.
const SAMPLES: u32 = 240;
/// What the client may take beyond its time: to create topics, and to end.
const TIMEOUT: Duration = Duration::from_secs(300);

/// What is watched.
struct Watched {
    name: &'static str,
    measure: fn(u32) -> Result<f64, String>,
    /// Growth from the end of the warm-up to the end that is allowed, in its unit and as a part of its median.
    grows: f64,
    grows_part: f64,
}

const WATCHED: [Watched; 3] = [
    Watched { name: "memory, MiB", measure: memory, grows: 8.0, grows_part: 0.05 },
    Watched { name: "open files", measure: open_files, grows: 16.0, grows_part: 0.02 },
    Watched { name: "threads", measure: threads, grows: 2.0, grows_part: 0.0 },
];

pub(super) fn run() -> Result<(), String> {
    let minutes = std::env::var_os(MINUTES).and_then(|text| text.to_str()?.parse().ok());
    let time = Duration::from_mins(minutes.unwrap_or(FULL_MINUTES.into()));
    run_command("cargo", &["build", "--quiet", "--locked", "--release", "--package", "ottla-cli"])?;
    let settings = SETTINGS.map(str::to_owned).to_vec();
    let node = Node::start_as(Program::Release { open_files: OPEN_FILES }, "soak", settings)?;
    let mut client = Load(start_client(&node, time)?);
    let samples = watch(&node, &mut client, time)?;
    client.end()?;
    let warm = &samples[samples.len() / 4..];
    say("\n| | median | growth after the warm-up | allowed |\n|---|---:|---:|---:|");
    let verdicts = WATCHED.iter().enumerate().map(|(at, watched)| {
        let values: Vec<f64> = warm.iter().map(|sample| sample[at]).collect();
        watched.judge(&values)
    });
    let grown: Vec<String> = verdicts.filter_map(Result::err).collect();
    let peak = samples.iter().map(|[_, open_files, _]| *open_files).fold(0.0, f64::max);
    say(&format!("\nAt most {peak} of {OPEN_FILES} files were open."));
    if peak > f64::from(OPEN_FILES) * OPEN_FILES_PART {
        return Err("the node runs out of file descriptors".into());
    }
    if grown.is_empty() { Ok(()) } else { Err(format!("the node grows: {}", grown.join(", "))) }
}

fn start_client(node: &Node, time: Duration) -> Result<Child, String> {
    let seconds = time.as_secs().to_string();
    let mut command = Command::new(environment("confluent")?);
    command.args(["tests/interop/python/soak.py", &node.address, &seconds]).current_dir(root());
    command.stdin(Stdio::null()).spawn().map_err(|error| format!("the load cannot be started: {error}"))
}

/// The process that puts the load on the node.
struct Load(Child);

impl Load {
    fn has_ended(&mut self) -> Result<bool, String> {
        self.0.try_wait().map(|status| status.is_some()).map_err(|error| error.to_string())
    }

    /// Waits until it ends by itself.
    fn end(&mut self) -> Result<(), String> {
        let start = now();
        while !self.has_ended()? {
            if start.elapsed() > TIMEOUT {
                return Err("the load does not end".into());
            }
            sleep(Duration::from_secs(1));
        }
        let status = self.0.wait().map_err(|error| error.to_string())?;
        if status.success() { Ok(()) } else { Err(format!("a client has failed: {status}")) }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Samples what is watched until the time is over or the load has ended.
fn watch(node: &Node, client: &mut Load, time: Duration) -> Result<Vec<[f64; 3]>, String> {
    let (start, pid) = (now(), node.pid()?);
    let mut samples = Vec::new();
    while start.elapsed() < time && !client.has_ended()? {
        sleep(time / SAMPLES);
        let mut sample = [0.0; 3];
        for (value, watched) in sample.iter_mut().zip(&WATCHED) {
            *value = (watched.measure)(pid)
                .map_err(|_| "the node has ended; its log in target/lanes says why".to_owned())?;
        }
        samples.push(sample);
    }
    Ok(samples)
}

impl Watched {
    fn judge(&self, values: &[f64]) -> Result<(), String> {
        let (median, growth) = (median(values.to_vec()), growth(values));
        let allowed = self.grows.max(median * self.grows_part);
        let name = self.name;
        say(&format!("| {name} | {median:.0} | {growth:+.1} | {allowed:.0} |"));
        if growth <= allowed { Ok(()) } else { Err(format!("{name} by {growth:.0}")) }
    }
}

/// The median of the slopes between any two values (Theil and Sen), times the number of values: a few outliers do not count.
fn growth(values: &[f64]) -> f64 {
    let numbered = || (0_u32..).zip(values);
    let slopes = numbered().flat_map(|(i, earlier)| {
        let later = numbered().skip(i as usize + 1);
        later.map(move |(j, later)| (later - earlier) / f64::from(j - i))
    });
    median(slopes.collect()) * values.len() as f64
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(0.0)
}

fn memory(pid: u32) -> Result<f64, String> {
    crate::bench::memory_of(pid, "VmRSS")
}

fn open_files(pid: u32) -> Result<f64, String> {
    std::fs::read_dir(format!("/proc/{pid}/fd")).map(|files| files.count() as f64).map_err(|e| e.to_string())
}

fn threads(pid: u32) -> Result<f64, String> {
    std::fs::read_dir(format!("/proc/{pid}/task"))
        .map(|tasks| tasks.count() as f64)
        .map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: Watched = Watched { name: "files", measure: open_files, grows: 16.0, grows_part: 0.02 };

    #[test]
    fn what_leaks_slowly_is_found_and_what_only_varies_is_not() {
        let noise = |at: u32| f64::from(at * 7_919 % 41);
        let steady: Vec<f64> = (0..180).map(|at| 500.0 + noise(at)).collect();
        assert!(FILES.judge(&steady).is_ok());
        let leaks: Vec<f64> = (0..180).map(|at| 500.0 + noise(at) + f64::from(at) / 5.0).collect();
        assert!(FILES.judge(&leaks).is_err());
    }

    #[test]
    fn one_burst_is_no_growth() {
        let mut values = vec![100.0; 100];
        values[90..95].fill(900.0);
        assert!(growth(&values).abs() < 1.0);
    }
}
