//! Real processes: an unmodified idempotent producer writes while the broker is killed again and again. At the
//! end every line is there exactly once and in order.

pub(crate) mod cluster;
mod failing_disk;
mod full_disk;
pub(crate) mod grey;
mod grow;
mod journal;
mod leaders;
pub(crate) mod metrics;
pub(crate) mod net;
mod outage;
mod power;
mod queries;

use super::Extent;
use super::harness::node::Node;
use crate::clock::sleep;
use crate::shell::{capture, say};
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

/// How often the broker is killed under load, in an ordinary run and in a long one.
const KILLS: [usize; 2] = [25, 200];
/// Lines per interval between two kills.
const LINES: usize = 200;

pub(crate) fn run() -> Result<(), String> {
    side_by_side(&[
        &|| cluster::run(cluster::KILLS[0]).and_then(|()| grow::run()),
        &|| net::lane(Extent::Ordinary),
        &|| disks(Extent::Ordinary),
    ])?;
    grey::lane(Extent::Ordinary)?;
    hostile()?;
    metrics::run()?;
    crate::tour::take(&crate::tour::Input::choose(&[])?)
}

/// Kills, power losses, and full and failing disks.
pub(crate) fn disks(extent: Extent) -> Result<(), String> {
    kill_loop(extent.choose(KILLS[0], KILLS[1]))?;
    power::run_all(extent)?;
    journal::run()?;
    full_disk::run_all()?;
    failing_disk::run_all(extent)?;
    outage::run(extent)
}

/// The parts that mostly wait: for sessions to end, for clients to return, and for file systems.
fn side_by_side(parts: &[&(dyn Fn() -> Result<(), String> + Sync)]) -> Result<(), String> {
    std::thread::scope(|scope| {
        let parts: Vec<_> = parts.iter().map(|part| scope.spawn(part)).collect();
        let ends = parts.into_iter().map(super::harness::threads::join);
        // All of them finish before one fails the lane.
        ends.collect::<Vec<_>>().into_iter().collect()
    })
}

/// Bytes that no client sends, and thousands of idle connections.
fn hostile() -> Result<(), String> {
    let node = Node::start("hostile")?;
    let pid = node.pid()?.to_string();
    let script =
        format!("ulimit -n 20000 && exec python3 tests/interop/python/hostile.py {} {pid}", node.address);
    say(capture("sh", &["-c", &script])?.trim_end());
    Ok(())
}

fn kill_loop(kills: usize) -> Result<(), String> {
    let mut node = Node::start("kill-loop")?;
    let mut producer = Command::new("kcat")
        .args(["-P", "-E", "-b", &node.address, "-t", "survivor", "-p", "0", "-q"])
        .args([
            "-X",
            "enable.idempotence=true",
            "-X",
            "message.timeout.ms=0",
            "-X",
            "reconnect.backoff.max.ms=100",
        ])
        .stdin(Stdio::piped())
        // It reports every kill.
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| format!("kcat cannot be started: {error}"))?;
    let mut input = producer.stdin.take().ok_or("no input")?;
    let mut line = 0;
    for kill in 0..=kills {
        for _ in 0..LINES {
            writeln!(input, "line-{line}").map_err(|error| error.to_string())?;
            line += 1;
        }
        input.flush().map_err(|error| error.to_string())?;
        // From in the middle of a batch to after its acknowledgement.
        sleep(Duration::from_millis(5 + (kill as u64 * 37) % 120));
        if kill < kills {
            node.kill();
            node.restart()?;
        }
    }
    drop(input);
    let ended = producer.wait().map_err(|error| error.to_string())?;
    if !ended.success() {
        return Err(format!("the producer gave up: {ended}"));
    }
    let found = capture("kcat", &["-C", "-b", &node.address, "-t", "survivor", "-p", "0", "-e", "-q"])?;
    check(&found, line)?;
    say(&format!("{kills} kills: {line} lines acknowledged, 0 lost, 0 duplicated, 0 reordered"));
    Ok(())
}

fn check(found: &str, sent: usize) -> Result<(), String> {
    let mut expected = 0;
    for line in found.lines() {
        if line != format!("line-{expected}") {
            return Err(format!("expected line-{expected}, found {line}"));
        }
        expected += 1;
    }
    if expected == sent { Ok(()) } else { Err(format!("{expected} of {sent} acknowledged lines are there")) }
}
