//! What SQL costs the rest of a node: without jobs, with an idle one, and with one that runs away.

use super::node::{Node, clicks, totals};
use crate::bench::broker::{cpu_of, memory_of};
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, load};
use crate::clock::{now, sleep};
use std::time::Duration;

/// The time after a start before anything is measured. The row `memory` waits as long.
const SETTLE: Duration = Duration::from_secs(3);
/// The time after the last input. The node writes indexes and snapshots of its partitions some seconds later.
const QUIET: Duration = Duration::from_secs(20);
const IDLE_PAGES: u32 = 1_000;
/// The join has to test 10⁹ pairs of these.
const RUNAWAY_CLICKS: u32 = 100_000;
const RUNAWAY: &str = "SELECT COUNT(*) AS n FROM clicks a JOIN clicks b ON a.page = b.page \
                       WHERE CONCAT(a.note, b.note) LIKE '%runaway%'";
const RUNAWAY_PAGES: u32 = 10;

pub(in crate::bench) fn idle(bench: &mut Bench) -> Result<Series, String> {
    let mut series = Series::default();
    for _ in 0..bench.blocks {
        let node = Node::start(bench)?;
        sleep(SETTLE);
        let without = memory(node.broker.pid())?;
        series.push(vec![("node without jobs", without), ("ours", idle_job(&node, bench.seconds)?)]);
    }
    Ok(series)
}

/// The writes are those of the worker and the node together.
fn idle_job(node: &Node, seconds: u32) -> Result<Sample, String> {
    node.broker.create("input", 1, &[])?;
    node.click("input", IDLE_PAGES, IDLE_PAGES, 0)?;
    node.run(&totals("input", "totals"))?;
    sleep(QUIET);
    let worker = node.worker()?;
    let written = || Ok::<_, String>(written_by(worker)? + written_by(node.broker.pid())?);
    let (bytes, cpu) = (written()?, cpu_of(worker)?);
    sleep(Duration::from_secs(seconds.into()));
    let mut sample = memory(worker)?;
    sample.insert("written_bytes", written()? - bytes);
    sample.insert("core_percent", (cpu_of(worker)? - cpu) / f64::from(seconds) * 100.0);
    Ok(sample)
}

/// Private memory leaves out the pages of the program's files, which all workers share.
fn memory(pid: u32) -> Result<Sample, String> {
    Ok(Sample::from([
        ("private_mib", memory_of(pid, "RssAnon")?),
        ("resident_mib", memory_of(pid, "VmRSS")?),
    ]))
}

/// The bytes of files that a process has changed so far.
fn written_by(pid: u32) -> Result<f64, String> {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io")).map_err(|error| error.to_string())?;
    load::after(&io, "\nwrite_bytes:")
}

pub(in crate::bench) fn runaway(bench: &mut Bench) -> Result<Series, String> {
    let node = Node::start(bench)?;
    ["input", "produced"].iter().try_for_each(|topic| node.broker.create(topic, 1, &[]))?;
    node.click("input", RUNAWAY_CLICKS, RUNAWAY_PAGES, 50)?;
    let measure = |bench: &mut Bench, side| {
        if side == 0 {
            return produce(&node, bench.seconds);
        }
        let job = bench.topic_name(1);
        node.ottla(&["sql", &format!("{} CREATE TABLE `{job}` AS {RUNAWAY}", clicks("input", false))])?;
        let worker = node.worker()?;
        let (cpu, start) = (cpu_of(worker)?, now());
        let mut sample = produce(&node, bench.seconds)?;
        sample.insert("core_percent", (cpu_of(worker)? - cpu) / start.elapsed().as_secs_f64() * 100.0);
        node.delete(&job)?;
        Ok(sample)
    };
    rounds(bench, &["without", "beside"], |_| false, measure)
}

fn produce(node: &Node, seconds: u32) -> Result<Sample, String> {
    let seconds = seconds.to_string();
    let records = ["--rate", "1000", "--record-bytes", "100", "--batch-records", "1"];
    let options = [records, ["--acks", "all", "--in-flight", "50", "--duration", &seconds]].concat();
    let mut sample = load::perf(&node.broker.target(), "produce", "produced", &options)?;
    sample.retain(|name, _| ["p50", "p99"].contains(name));
    Ok(sample)
}
