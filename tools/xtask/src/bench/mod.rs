//! `cargo xtask bench`: this broker, Apache Kafka and the floor broker on this machine, interleaved.
//!
//! Results are only compared within one run: machines, and one machine at two times, differ by a factor of three. The
//! method is described in `docs/internals/testing.md`; the rows and their goals are in [`rows`].

mod broker;
mod chart;
mod cluster;
mod figures;
mod goals;
mod load;
mod pages;
mod report;
mod rounds;
mod row;
mod rows;
mod series;
mod sql;
mod tiers;

use crate::clock::sleep;
use crate::shell::{capture, root, run, say};
use broker::Broker;
pub(crate) use broker::memory_of;
use cluster::Nodes;
use row::Row;
use rows::{ROWS, backup};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask bench [cluster | sql | sql-connect | ROW]... [--blocks N] [--seconds S] [--kills N] [--rest S] \
                     [--now PROGRAM] [--before PROGRAM] [--data DIR] [--report] \
                     [--queries Q,...] [--events N] [--alone]";
/// A build of `ottla` that is measured instead of a new one.
static NOW: OnceLock<PathBuf> = OnceLock::new();
/// An earlier build of `ottla` that is measured in Kafka's place.
static BEFORE: OnceLock<PathBuf> = OnceLock::new();
/// What the rows of clusters are called together; their names begin so.
const CLUSTER: &str = "cluster";
/// The same for the rows of SQL jobs.
const SQL: &str = "sql";
/// Default number of measured blocks.
const BLOCKS: usize = 3;
/// The longest that one load is measured.
const SECONDS: u32 = 8;
/// Kills of ours in the row that counts them.
const KILLS: usize = 100;
/// Seconds that a node has been up again before it leads and may be killed again.
const REST: u32 = 10;
/// The reservoir has settled once less memory is free.
const FREE_SETTLED_KIB: u64 = 640 << 10;
/// The time limit; much less if no other process needs memory.
const SETTLE_TURNS: u32 = 1_200;

/// Everything that rows need.
pub(crate) struct Bench {
    /// Blocks that count.
    pub(crate) blocks: usize,
    /// The longest that one load is measured.
    pub(crate) seconds: u32,
    /// Nodes of ours that are killed, in all.
    pub(crate) kills: usize,
    /// How long a node that was killed has been up before it leads again.
    pub(crate) rest: Duration,
    /// Where brokers keep their data; emptied at the beginning and the end.
    pub(crate) data: PathBuf,
    sql: sql::Options,
    ours: Option<Broker>,
    kafka: Option<Broker>,
    floor: Option<Broker>,
    our_nodes: Option<Nodes>,
    kafka_nodes: Option<Nodes>,
    topics: u32,
    /// It ends when its input is closed. The rows of SQL jobs have none: they do not measure the page cache.
    reservoir: Option<Child>,
}

pub(crate) fn main(args: &[&str]) -> Result<(), String> {
    let selection = Selection::parse(args)?;
    if selection.report {
        return pages::write();
    }
    build(&selection)?;
    let is_kept = BEFORE.get().is_none() && selection.sql == sql::Options::default();
    let mut bench = Bench::start(&selection)?;
    for row in selection.rows {
        say(&format!("\n## {}", row.title));
        if let Some(before) = BEFORE.get() {
            say(&format!("`kafka` is {} in this run", before.display()));
        }
        let finding = row.measure(&mut bench)?;
        if is_kept {
            report::keep(&finding)?;
        }
        say(&report::row(&finding));
    }
    bench.end();
    if is_kept { pages::write() } else { Ok(()) }
}

struct Selection {
    rows: Vec<&'static Row>,
    blocks: usize,
    seconds: u32,
    kills: usize,
    rest: u32,
    report: bool,
    /// The folder in which `data` is made.
    parent: PathBuf,
    sql: sql::Options,
}

impl Selection {
    fn parse(args: &[&str]) -> Result<Self, String> {
        let (rows, blocks, seconds, kills, rest, report) = (Vec::new(), BLOCKS, SECONDS, KILLS, REST, false);
        let (parent, sql) = (root().join("target/bench"), sql::Options::default());
        let mut selection = Self { rows, blocks, seconds, kills, rest, report, parent, sql };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            if let Some((_, program)) =
                [("--now", &NOW), ("--before", &BEFORE)].iter().find(|(name, _)| name == arg)
            {
                let path = args.next().ok_or(USAGE)?;
                program.get_or_init(|| PathBuf::from(path));
                continue;
            }
            let mut number = || args.next().and_then(|n| n.parse::<u32>().ok()).ok_or(USAGE);
            match *arg {
                "--blocks" => selection.blocks = number()?.max(1) as usize,
                "--seconds" => selection.seconds = number()?.max(1),
                "--kills" => selection.kills = number()?.max(1) as usize,
                "--rest" => selection.rest = number()?,
                "--events" => selection.sql.events = Some(number()?.max(1)),
                "--queries" => selection.sql.queries = Some((*args.next().ok_or(USAGE)?).to_owned()),
                "--alone" => selection.sql.is_alone = true,
                "--data" => selection.parent = root().join(args.next().ok_or(USAGE)?),
                CLUSTER | SQL | sql::CONNECTORS => {
                    selection.rows.extend(ROWS.iter().filter(|row| row.name.starts_with(arg)))
                }
                "--report" => selection.report = true,
                name => selection.rows.push(rows::find(name).ok_or_else(|| {
                    let names: Vec<_> = ROWS.iter().map(|row| row.name).collect();
                    format!("{USAGE}\nrows: {}", names.join(" "))
                })?),
            }
        }
        if selection.rows.is_empty() {
            let is_grouped = |row: &Row| [CLUSTER, SQL].iter().any(|group| row.name.starts_with(group));
            selection.rows = ROWS.iter().filter(|row| !is_grouped(row)).collect();
        }
        Ok(selection)
    }

    fn has_sql_rows(&self) -> bool {
        self.rows.iter().any(|row| row.name.starts_with(SQL))
    }

    fn has_broker_rows(&self) -> bool {
        self.rows.iter().any(|row| !row.name.starts_with(SQL) && row.name != backup::NAME)
    }
}

/// Builds what is measured and what measures, and fetches Kafka.
fn build(selection: &Selection) -> Result<(), String> {
    if NOW.get().is_none() {
        let worker = selection.has_sql_rows().then_some("--package=ottla-sql");
        run(
            "cargo",
            &[&["build", "--quiet", "--locked", "--profile=dist", "--package=ottla-cli"], worker.as_slice()]
                .concat(),
        )?;
    }
    if selection.rows.iter().all(|row| row.name == backup::NAME || row.name.starts_with(sql::CONNECTORS)) {
        return Ok(());
    }
    run(
        "cargo",
        &["build", "--quiet", "--locked", "--release", "--manifest-path", "tools/bench/Cargo.toml"],
    )?;
    if selection.has_broker_rows() { broker::fetch() } else { Ok(()) }
}

/// A program of `tools/bench`.
fn program(name: &str) -> PathBuf {
    root().join("tools/bench/target/release").join(name)
}

fn ottla() -> PathBuf {
    NOW.get().cloned().unwrap_or_else(|| root().join("target/dist/ottla"))
}

impl Bench {
    fn start(selection: &Selection) -> Result<Self, String> {
        let data = selection.parent.join("data");
        empty(&data)?;
        let reservoir = selection.has_broker_rows().then(reservoir).transpose()?;
        Ok(Self {
            blocks: selection.blocks,
            seconds: selection.seconds,
            kills: selection.kills,
            rest: Duration::from_secs(selection.rest.into()),
            data,
            sql: selection.sql.clone(),
            ours: None,
            kafka: None,
            floor: None,
            our_nodes: None,
            kafka_nodes: None,
            topics: 0,
            reservoir,
        })
    }

    /// Waits until all free memory has been touched.
    pub(crate) fn settle(&self) -> Result<(), String> {
        for _ in 0..SETTLE_TURNS {
            if free_kib()? < FREE_SETTLED_KIB {
                return Ok(());
            }
            sleep(Duration::from_millis(50));
        }
        Err("memory does not settle: is another program using it?".into())
    }

    /// A name for a topic of so many partitions that was never used before.
    pub(crate) fn topic_name(&mut self, partitions: u32) -> String {
        self.topics += 1;
        format!("bench-{}-{partitions}", self.topics)
    }

    /// Ends brokers and removes what they wrote.
    fn end(mut self) {
        self.stop_all();
        if let Some(reservoir) = &mut self.reservoir {
            // Both fail only if it has ended already.
            let _ = reservoir.kill();
            let _ = reservoir.wait();
        }
        // What is left lies in a folder for such things.
        let _ = empty(&self.data);
    }

    /// Ends the long-lived brokers and clusters, for rows that start their own.
    pub(crate) fn stop_all(&mut self) {
        (self.ours, self.kafka, self.floor) = (None, None, None);
        (self.our_nodes, self.kafka_nodes) = (None, None);
    }
}

fn reservoir() -> Result<Child, String> {
    say("$ load reservoir");
    let child = Command::new(program("load")).arg("reservoir").stdin(Stdio::piped()).spawn();
    child.map_err(|error| format!("the reservoir cannot be started: {error}"))
}

fn empty(dir: &std::path::Path) -> Result<(), String> {
    if dir.exists() {
        std::fs::remove_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    }
    std::fs::create_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))
}

fn free_kib() -> Result<u64, String> {
    let text = std::fs::read_to_string("/proc/meminfo").map_err(|error| error.to_string())?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemFree:"));
    let value = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    value.ok_or_else(|| "a meminfo without MemFree".to_owned())
}

/// What a benchmark of this moment was made on.
fn machine() -> String {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let cpu = read("/proc/cpuinfo");
    let cpu = cpu.lines().find_map(|line| line.strip_prefix("model name\t: ")).unwrap_or("unknown CPU");
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let kernel = read("/proc/sys/kernel/osrelease");
    let memory = read("/proc/meminfo");
    let memory = memory.lines().next().and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    let memory: u64 = memory.unwrap_or(0);
    let commit = capture("git", &["rev-parse", "--short", "HEAD"]).unwrap_or_default();
    let steal = read("/proc/stat");
    let steal: Vec<u64> =
        steal.lines().next().unwrap_or("").split_whitespace().filter_map(|n| n.parse().ok()).collect();
    let stolen = 100.0 * steal.get(7).copied().unwrap_or(0) as f64 / steal.iter().sum::<u64>().max(1) as f64;
    format!(
        "{cores} × {cpu}, {} MiB, Linux {}, {stolen:.1} % stolen since boot, commit {}",
        memory >> 10,
        kernel.trim(),
        commit.trim()
    )
}
