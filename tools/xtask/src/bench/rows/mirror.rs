//! Copying a topic of an Apache Kafka broker: over a link of ours, and with MirrorMaker 2 to another Kafka broker.

use super::produce::{REPLICATED, warm};
use crate::bench::Bench;
use crate::bench::broker::{Broker, On, class_path, cpu_of};
use crate::bench::load::{self, Shape};
use crate::bench::ottla;
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::clock::{now, sleep};
use crate::shell::{capture, run_quietly};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const LABELS: [&str; 2] = ["ours", "mirrormaker"];
/// What is copied each time.
const STORED: Shape =
    Shape { partitions: 6, record: 1024, batch: 128 << 10, codec: "none", conf: &[], bytes: 1_000_000_000 };
/// How long a copy may take.
const TIMEOUT: Duration = Duration::from_secs(300);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// MirrorMaker 2 with the broker that it copies to. It runs for the whole row, so that its JVM is warm.
struct MirrorMaker {
    process: Child,
    target: Broker,
}

impl Drop for MirrorMaker {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl MirrorMaker {
    fn start(source: &str, dir: &Path) -> Result<Self, String> {
        let target = Broker::start(On::Kafka, &dir.join("target"), &[])?;
        let storage = ["config", "offset", "status"];
        let storage = storage.map(|topic| format!("{topic}.storage.replication.factor=1\n")).concat();
        let topics = ["checkpoints", "heartbeats", "offset-syncs"];
        let topics = topics.map(|topic| format!("{topic}.topic.replication.factor=1\n")).concat();
        let text = format!(
            "clusters=source,target\nsource.bootstrap.servers={source}\ntarget.bootstrap.servers={}\n\
             source->target.enabled=true\ntarget->source.enabled=false\ntopics=mirrormaker-.*\ntasks.max=6\n\
             refresh.topics.interval.seconds=1\nreplication.factor=1\nsession.timeout.ms=120000\n\
             target.producer.batch.size=131072\ntarget.producer.linger.ms=5\n{storage}{topics}",
            target.address
        );
        let file = dir.join("mirror-maker.properties");
        std::fs::write(&file, text).map_err(|error| error.to_string())?;
        let mut command = Command::new("java");
        command.args(["-Xmx1g", "-cp", &class_path("mirror-maker")]);
        command.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(file);
        let process = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let process = process.map_err(|error| format!("MirrorMaker cannot be started: {error}"))?;
        Ok(Self { process, target })
    }

    fn signal(&self, signal: &str) -> Result<(), String> {
        run_quietly("kill", &[signal, &self.process.id().to_string()])
    }
}

/// Throughput and CPU time of all processes that copy, from the creation of the copy to its last record.
pub(super) fn copy(bench: &mut Bench) -> Result<Series, String> {
    warm(bench, On::Kafka)?;
    let source = bench.broker(On::Kafka)?.address.clone();
    let dir = bench.fresh_dir("mirror")?;
    let maker = MirrorMaker::start(&source, &dir)?;
    rounds(
        bench,
        &LABELS,
        |_| false,
        |bench, at| {
            // MirrorMaker copies every topic that matches its pattern, also while the link is measured.
            let topic = format!("{}-{}", LABELS[at], bench.topic_name(STORED.partitions));
            // Otherwise it would copy the records while they are written.
            maker.signal("-STOP")?;
            let from = bench.broker(On::Kafka)?;
            from.create(&topic, STORED.partitions, REPLICATED)?;
            load::librdkafka(&from.target(), &topic, STORED, 60)?;
            let count = end(&from.address, &topic).unwrap_or(0);
            // Kafka does not flush, and its writeback would share the disk with the copy.
            run_quietly("sync", &[])?;
            bench.settle()?;
            maker.signal("-CONT")?;
            let sample = if at == 0 {
                over_link(bench.broker(On::Ours)?, &source, &topic, count)?
            } else {
                let pids = [maker.process.id(), maker.target.pid()];
                let name = format!("source.{topic}");
                let sample = watch(&maker.target.address, &name, count, &pids)?;
                maker.target.delete(&name)?;
                sample
            };
            bench.broker(On::Kafka)?.delete(&topic)?;
            Ok(sample)
        },
    )
}

fn over_link(ours: &Broker, source: &str, topic: &str, count: u64) -> Result<Sample, String> {
    let link = |arguments: &[&str]| {
        let arguments = [&["mirror", "link"], arguments, &["-b", &ours.address]].concat();
        capture(&ottla().to_string_lossy(), &arguments)
    };
    link(&["create", topic, "--from", source, "--topics", topic])?;
    let sample = watch(&ours.address, topic, count, &[ours.pid()])?;
    link(&["delete", topic])?;
    ours.delete(topic)?;
    Ok(sample)
}

/// How many records a topic has, if it exists.
fn end(servers: &str, topic: &str) -> Option<u64> {
    let arguments = ["topic", "describe", topic, "-b", servers, "--output", "json"];
    let described = capture(&ottla().to_string_lossy(), &arguments).ok()?;
    let ends = described.split("\"end_offset\":").skip(1);
    Some(ends.filter_map(|rest| rest.split([',', '}']).next()?.parse::<u64>().ok()).sum())
}

fn watch(servers: &str, topic: &str, count: u64, pids: &[u32]) -> Result<Sample, String> {
    let cpu = || -> Result<f64, String> { pids.iter().copied().map(cpu_of).sum() };
    let begun = now();
    let mut first: Option<(Instant, u64, f64)> = None;
    loop {
        let copied = end(servers, topic);
        if let (Some(copied), Some((at, before, used))) = (copied, first)
            && copied >= count
            && copied > before
        {
            let bytes = (copied - before) as f64 * STORED.record as f64;
            let seconds = at.elapsed().as_secs_f64();
            return Ok(Sample::from([
                ("mb_per_s", bytes / seconds / 1e6),
                ("cpu_per_gb", (cpu()? - used) / bytes * 1e9),
            ]));
        }
        if first.is_none()
            && let Some(copied) = copied
        {
            first = Some((now(), copied, cpu()?));
        }
        if begun.elapsed() > TIMEOUT {
            return Err(format!("{topic} has {copied:?} of {count} records after {TIMEOUT:?}"));
        }
        sleep(LOOK_EVERY);
    }
}
