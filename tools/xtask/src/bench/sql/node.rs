//! The node of a row: its jobs, their workers, and their inputs and results.

use super::Cost;
use crate::bench::broker::{Broker, On, children, cpu_of_children, memory_of};
use crate::bench::{Bench, load, ottla, program};
use crate::clock::{now, sleep};
use crate::shell::capture;
use std::time::Duration;

/// The columns of the records that `load sql clicks` writes.
pub(super) const CLICKS: &str = "page STRING, visitor BIGINT, note STRING";
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How long a worker may take to end.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Node {
    pub(super) broker: Broker,
}

impl Node {
    /// Starts a node on an empty directory. That deletes the data of the row before.
    pub(super) fn start(bench: &mut Bench) -> Result<Self, String> {
        bench.stop_all();
        // Event times are fixed, and older than the default retention.
        Ok(Self { broker: Broker::start(On::Ours, &bench.fresh_dir("sql")?, &["log.retention.ms=-1"])? })
    }

    /// Runs `load sql COMMAND` on a topic.
    pub(super) fn load(&self, command: &str, topic: &str, rest: &[&str]) -> Result<String, String> {
        let arguments = [&["sql", command, &self.broker.address, topic], rest].concat();
        capture(&program("load").to_string_lossy(), &arguments)
    }

    /// Appends clicks to a topic.
    pub(super) fn click(&self, topic: &str, events: u32, pages: u32, note_bytes: u32) -> Result<(), String> {
        let numbers = [events, pages, note_bytes].map(|number| number.to_string());
        self.load("clicks", topic, &numbers.each_ref().map(String::as_str)).map(drop)
    }

    /// Runs our command line.
    pub(super) fn ottla(&self, arguments: &[&str]) -> Result<String, String> {
        capture(&ottla().to_string_lossy(), &[arguments, &["-b", &self.broker.address]].concat())
    }

    /// Runs a script, and waits until its jobs have committed the present input.
    pub(super) fn run(&self, script: &str) -> Result<(), String> {
        let file = self.broker.data.with_extension("sql");
        std::fs::write(&file, script).map_err(|error| format!("{}: {error}", file.display()))?;
        self.ottla(&["sql", "--wait", "-f", &file.to_string_lossy()]).map(drop)
    }

    /// Runs a script with one job on bounded input. The cost is that of its worker's whole life, with start and planning.
    pub(super) fn measure(&self, script: &str) -> Result<Cost, String> {
        let pid = self.broker.pid();
        let (cpu, broker_cpu, start, mut peak_mib) =
            (cpu_of_children(pid)?, self.broker.cpu()?, now(), 0.0_f64);
        std::thread::scope(|scope| {
            let (job, mut workers) = (scope.spawn(|| self.run(script)), Vec::new());
            while !job.is_finished() {
                match workers.first().map(|worker| memory_of(*worker, "VmHWM")) {
                    Some(Ok(mib)) => peak_mib = peak_mib.max(mib),
                    Some(Err(_)) | None => workers = children(pid),
                }
                sleep(LOOK_EVERY);
            }
            job.join().map_err(|_| "the thread of a job has panicked")?
        })?;
        let seconds = start.elapsed().as_secs_f64();
        self.wait_for_workers()?;
        let (cpu, broker_cpu) = (cpu_of_children(pid)? - cpu, self.broker.cpu()? - broker_cpu);
        Ok(Cost { cpu, broker_cpu, peak_mib, seconds })
    }

    /// The process of the only job.
    pub(super) fn worker(&self) -> Result<u32, String> {
        match children(self.broker.pid())[..] {
            [worker] => Ok(worker),
            ref workers => Err(format!("the node has {} workers instead of one", workers.len())),
        }
    }

    /// A figure of `ottla job describe`.
    pub(super) fn status(&self, job: &str, field: &str) -> Result<f64, String> {
        load::after(&self.ottla(&["job", "describe", job, "--output", "json"])?, &format!("\"{field}\":"))
    }

    /// Fails unless a result equals the first one.
    pub(super) fn check_digest(
        &self,
        topic: &str,
        encoding: &str,
        first: &mut Option<String>,
    ) -> Result<(), String> {
        let digest = self.load("digest", topic, &[encoding])?;
        match first.get_or_insert_with(|| digest.clone()) {
            first if *first == digest => Ok(()),
            first => Err(format!("the results differ:\n{first}{digest}")),
        }
    }

    /// Fails unless a job has written a row per page, without a restart.
    pub(super) fn check_rows(&self, job: &str, encoding: &str, pages: u32) -> Result<(), String> {
        let rows = load::after(&self.load("digest", job, &[encoding])?, "rows=")?;
        let restarts = self.status(job, "restarts")?;
        if rows != f64::from(pages) || restarts > 0.0 {
            return Err(format!("the job has {rows} rows for {pages} pages, after {restarts} restarts"));
        }
        Ok(())
    }

    /// Deletes the only job.
    pub(super) fn delete(&self, job: &str) -> Result<(), String> {
        self.ottla(&["job", "delete", job])?;
        self.wait_for_workers()
    }

    /// Waits until all workers have ended.
    pub(super) fn wait_for_workers(&self) -> Result<(), String> {
        let start = now();
        while !children(self.broker.pid()).is_empty() {
            if start.elapsed() > TIMEOUT {
                return Err("a worker does not end".into());
            }
            sleep(LOOK_EVERY);
        }
        Ok(())
    }
}

/// Declares the table `clicks` on a topic.
pub(super) fn clicks(topic: &str, is_bounded: bool) -> String {
    let mode = if is_bounded { "latest-offset" } else { "unbounded" };
    format!("CREATE TABLE clicks ({CLICKS}) WITH ('topic' = '{topic}', 'scan.bounded.mode' = '{mode}');")
}

/// The job that counts the clicks of each page.
pub(super) fn totals(input: &str, job: &str) -> String {
    format!(
        "{} CREATE TABLE `{job}` AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page",
        clicks(input, false)
    )
}
