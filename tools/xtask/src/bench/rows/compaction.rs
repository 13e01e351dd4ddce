//! The cost of compacting a partition with one million and with ten million keys.

use crate::bench::broker::{Broker, On};
use crate::bench::rounds::brief;
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, empty, ottla, program};
use crate::clock::{now, sleep};
use crate::shell::{capture, run_quietly, say};
use std::time::Duration;

const MILLION: u32 = 1_000_000;
/// The labels of a side with one million and with ten million keys.
const SIDES: [(On, [&str; 2]); 2] = [(On::Ours, ["ours", "ours ×10"]), (On::Kafka, ["kafka", "kafka ×10"])];
const SETTINGS: [&str; 1] = ["log.cleaner.backoff.ms=50"];
/// `load keys` closes the last segment by its age. The ratio lets a broker that needs several passes make all of them.
const CONFIGS: [&str; 2] = ["segment.ms=3600000", "min.cleanable.dirty.ratio=0"];
/// Compactions of a million keys that do not count, for the JIT compiler.
const WARM_RUNS: usize = 3;
/// The CPU time that shows that a compaction has begun. Ours inspects a partition only five seconds after a change.
const BEGUN_CPU: f64 = 0.05;
const TIMEOUT: Duration = Duration::from_secs(600);

/// Every key is in the log twice, so compaction removes half of the records.
pub(super) fn by_keys(bench: &mut Bench) -> Result<Series, String> {
    bench.stop_all();
    let mut brokers = Vec::new();
    for (on, labels) in SIDES {
        let broker = Broker::start(on, &bench.fresh_dir(&format!("compaction-{on:?}"))?, &SETTINGS)?;
        (0..WARM_RUNS).try_for_each(|_| measure(bench, &broker, MILLION).map(drop))?;
        brokers.push((broker, labels));
    }
    let mut series = Series::default();
    for _ in 0..bench.blocks {
        let mut block = Vec::new();
        for (size, keys) in [MILLION, 10 * MILLION].into_iter().enumerate() {
            for (broker, labels) in &brokers {
                let sample = measure(bench, broker, keys)?;
                say(&format!("  {} {}", labels[size], brief(&sample)));
                block.push((labels[size], sample));
            }
        }
        series.push(block);
    }
    for (broker, _) in brokers {
        let dir = broker.data.clone();
        drop(broker);
        empty(&dir)?;
    }
    Ok(series)
}

/// Changes `cleanup.policy`, and measures until all closed segments are compacted.
fn measure(bench: &mut Bench, broker: &Broker, keys: u32) -> Result<Sample, String> {
    let topic = bench.topic_name(1);
    broker.create(&topic, 1, &CONFIGS)?;
    capture(&program("load").to_string_lossy(), &["keys", &broker.address, &topic, &keys.to_string()])?;
    run_quietly("sync", &[])?;
    bench.settle()?;
    let (bytes, cpu, start) = (log_bytes(broker, &topic)?, broker.cpu()?, now());
    let set = ["config", "set", "--topic", &topic, "cleanup.policy=compact", "-b", &broker.address];
    capture(&ottla().to_string_lossy(), &set)?;
    let mut begin = now();
    while cleaned_to(broker, &topic) < Some(2 * keys) {
        if broker.cpu()? - cpu < BEGUN_CPU {
            begin = now();
        }
        if start.elapsed() > TIMEOUT {
            return Err(format!("{topic} is not compacted; see {}.log", broker.data.display()));
        }
        sleep(Duration::from_millis(10));
    }
    let (seconds, cpu) = (begin.elapsed().as_secs_f64(), broker.cpu()? - cpu);
    let left = log_bytes(broker, &topic)? / bytes;
    if !(0.49..0.51).contains(&left) {
        return Err(format!("the compaction of {topic} left {left:.3} of its bytes instead of half"));
    }
    broker.delete(&topic)?;
    let per_million = seconds * f64::from(MILLION) / f64::from(keys);
    Ok(Sample::from([("mb_per_cpu_s", bytes / 1e6 / cpu), ("s_per_million", per_million)]))
}

fn log_dir(broker: &Broker) -> std::path::PathBuf {
    let of_kafka = broker.data.join("logs");
    if of_kafka.is_dir() { of_kafka } else { broker.data.clone() }
}

fn log_bytes(broker: &Broker, topic: &str) -> Result<f64, String> {
    let dir = log_dir(broker).join(format!("{topic}-0"));
    let files = std::fs::read_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?.flatten();
    let segments = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "log"));
    Ok(segments.filter_map(|file| file.metadata().ok()).map(|file| file.len() as f64).sum())
}

/// Both brokers write `cleaner-offset-checkpoint` after the new segments have replaced the old ones.
fn cleaned_to(broker: &Broker, topic: &str) -> Option<u32> {
    let text = std::fs::read_to_string(log_dir(broker).join("cleaner-offset-checkpoint")).ok()?;
    text.lines().find_map(|line| line.strip_prefix(topic)?.strip_prefix(" 0 ")?.parse().ok())
}
