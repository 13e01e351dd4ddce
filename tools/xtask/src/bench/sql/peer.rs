//! Flink or Kafka Streams in one JVM for a whole row, so that it is warm: the programs of `tools/bench/java`.

use super::Cost;
use super::node::Node;
use crate::bench::Bench;
use crate::bench::broker::{class_path, cpu_of, fetch_jars, lines, memory_of};
use crate::clock::now;
use crate::shell::capture;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

pub(super) struct Peer {
    process: Child,
    lines: Box<dyn Iterator<Item = String>>,
    log: PathBuf,
}

impl Peer {
    /// Its heap is touched at the start, so that no query pays for that.
    pub(super) fn flink(bench: &mut Bench) -> Result<Self, String> {
        Self::start(bench, "flink", "FlinkJobs", &["-Xms2g", "-Xmx2g", "-XX:+AlwaysPreTouch"])
    }

    /// With the JVM's default, a quarter of the machine's memory, its resident size would be mostly garbage.
    pub(super) fn streams(bench: &mut Bench) -> Result<Self, String> {
        Self::start(bench, "streams", "StreamsJobs", &["-Xmx256m"])
    }

    fn start(bench: &mut Bench, name: &str, class: &str, options: &[&str]) -> Result<Self, String> {
        fetch_jars(&format!("tools/bench/{name}.xml"), name)?;
        let dir = bench.fresh_dir(name)?;
        let (jars, folder, log) = (class_path(name), dir.to_string_lossy(), dir.with_extension("log"));
        capture(
            "javac",
            &["-proc:none", "-cp", &jars, "-d", &folder, &format!("tools/bench/java/{class}.java")],
        )?;
        let mut command = Command::new("java");
        command.args(options).arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn");
        // The time of a compiler thread that has ended could not be subtracted.
        command.arg("-XX:-UseDynamicNumberOfCompilerThreads");
        command.arg(format!("-Djava.io.tmpdir={folder}"));
        command.args(["-cp", &format!("{jars}:{folder}"), class, &folder]);
        let errors = File::create(&log).map_err(|error| format!("{}: {error}", log.display()))?;
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors).spawn();
        let mut process = process.map_err(|error| format!("java cannot be run: {error}"))?;
        Ok(Self { lines: Box::new(lines(&mut process)?), process, log })
    }

    /// Runs a job. The cost leaves out its planning and start.
    pub(super) fn measure(&mut self, node: &Node, job: &str) -> Result<Cost, String> {
        self.submit(job)?;
        self.wait_for("started")?;
        self.finish(node)
    }

    /// The same, with its start.
    pub(super) fn measure_with_start(&mut self, node: &Node, job: &str) -> Result<Cost, String> {
        self.submit(job)?;
        self.finish(node)
    }

    fn submit(&mut self, job: &str) -> Result<(), String> {
        self.wait_for("ready")?;
        let input = self.process.stdin.as_mut().ok_or("the peer has no input")?;
        writeln!(input, "{job}").map_err(|error| format!("{error}; see {}", self.log.display()))
    }

    fn finish(&mut self, node: &Node) -> Result<Cost, String> {
        let pid = self.process.id();
        let (cpu, broker_cpu, start) = (self.cpu()?, node.broker.cpu()?, now());
        self.wait_for("finished")?;
        let (cpu, broker_cpu) = (self.cpu()? - cpu, node.broker.cpu()? - broker_cpu);
        Ok(Cost {
            cpu,
            broker_cpu,
            peak_mib: memory_of(pid, "VmHWM")?,
            seconds: start.elapsed().as_secs_f64(),
        })
    }

    /// The CPU time of the JVM without its JIT compilers, whose work ends in a job that runs for long.
    fn cpu(&self) -> Result<f64, String> {
        let pid = self.process.id();
        let threads = std::fs::read_dir(format!("/proc/{pid}/task")).map_err(|error| error.to_string())?;
        let compiler_nanos = threads.flatten().filter_map(|thread| {
            let read = |file| std::fs::read_to_string(thread.path().join(file)).ok();
            read("comm").filter(|name| name.contains("CompilerThre"))?;
            read("schedstat")?.split(' ').next()?.parse::<f64>().ok()
        });
        Ok(cpu_of(pid)? - compiler_nanos.sum::<f64>() / 1e9)
    }

    fn wait_for(&mut self, event: &str) -> Result<(), String> {
        let found = self.lines.any(|line| line == event);
        found.then_some(()).ok_or_else(|| format!("the peer has ended; see {}", self.log.display()))
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
