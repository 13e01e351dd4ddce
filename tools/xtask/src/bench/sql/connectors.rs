//! Replications and the HTTP sink. `tools/bench/connectors.py` has the servers, the loads and the checks.

use crate::bench::broker::lines;
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, ottla};
use crate::shell::command;
use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Child, Stdio};

/// How the names of these rows begin.
pub(in crate::bench) const CONNECTORS: &str = "sql-connect";
const TRANSACTIONS: u32 = 25_000;
/// Each has 1,000 bytes.
const LARGE_ROWS: u32 = 2_000_000;
const REQUESTS: u32 = 2_000;

pub(in crate::bench) fn apply(bench: &mut Bench) -> Result<Series, String> {
    compare(bench, "apply", TRANSACTIONS, &["ours", "native"])
}

pub(in crate::bench) fn capture(bench: &mut Bench) -> Result<Series, String> {
    compare(bench, "capture", TRANSACTIONS, &["ours", "debezium"])
}

pub(in crate::bench) fn http(bench: &mut Bench) -> Result<Series, String> {
    compare(bench, "http", REQUESTS, &["ours"])
}

/// It runs once, and needs about 15 GB of disk.
pub(in crate::bench) fn replication_memory(bench: &mut Bench) -> Result<Series, String> {
    let (mut script, mut series) = (Script::start(bench, "memory", LARGE_ROWS)?, Series::default());
    for side in ["tables", "transaction"] {
        series.push(vec![(side, script.measure(side)?)]);
    }
    Ok(series)
}

fn compare(bench: &mut Bench, row: &str, size: u32, sides: &[&'static str]) -> Result<Series, String> {
    let mut script = Script::start(bench, row, size)?;
    let sides = if bench.sql.is_alone { &sides[..1] } else { sides };
    rounds(bench, sides, |_| false, |_, side| script.measure(sides[side]))
}

struct Script {
    process: Child,
    lines: Box<dyn Iterator<Item = String>>,
}

impl Script {
    fn start(bench: &mut Bench, row: &str, size: u32) -> Result<Self, String> {
        bench.stop_all();
        let mut python = command("python3");
        python.args([
            "-B",
            "-m",
            "tools.bench.connectors",
            row,
            &bench.sql.events.unwrap_or(size).to_string(),
        ]);
        let process = python.env("OTTLA", ottla()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = process.map_err(|error| format!("python3 cannot be run: {error}"))?;
        Ok(Self { lines: Box::new(lines(&mut process)?), process })
    }

    fn measure(&mut self, side: &str) -> Result<Sample, String> {
        let input = self.process.stdin.as_mut().ok_or("connectors.py has no input")?;
        writeln!(input, "{side}").map_err(|error| format!("connectors.py: {error}"))?;
        let figures = self.lines.find_map(|line| serde_json::from_str::<BTreeMap<String, f64>>(&line).ok());
        let figures = figures.ok_or_else(|| format!("connectors.py has failed to measure `{side}`"))?;
        Ok(figures.into_iter().map(|(name, value)| (&*name.leak(), value)).collect())
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        // This closes its input, upon which it stops its servers. It has printed any error itself.
        let _ = self.process.wait();
    }
}
