//! Random topic settings and operations: clients must observe the same of Ottla and of Apache Kafka. The test itself is in
//! `tests/interop/differential`.

use super::harness::kafka::Kafka;
use super::harness::node::Node;
use super::harness::packages::environment;
use super::script;
use crate::shell;

const LIVE_SEEDS: u64 = 300;
const FREQUENT_CLEANUP: [&str; 2] = ["log.cleaner.backoff.ms=200", "log.retention.check.interval.ms=200"];
/// By default, Kafka applies no retention for 30 s, and clears 128 MiB of memory for each compaction.
const ONLY_KAFKA: [&str; 2] = ["log.initial.task.delay.ms=0", "log.cleaner.dedupe.buffer.size=4194304"];
/// The histories expire records that are hours old by their timestamps, and have just arrived.
const ONLY_OTTLA: &str = "ottla.retention.arrival.time.enable=false";

/// Lane `differential`.
pub(super) fn against_recording() -> Result<(), String> {
    compare(&[])
}

/// `SEEDS=FIRST-LAST` chooses the seeds. With `UPDATE=1`, Kafka's answers to them become the recording.
pub(super) fn against_kafka() -> Result<(), String> {
    let kafka = Kafka::start("differential-kafka", &settings(&ONLY_KAFKA)?)?;
    let first = super::harness::seeds::seed()?.unwrap_or(1);
    #[expect(clippy::disallowed_methods, reason = "the user chooses the seeds")]
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| format!("{first}-{}", first + LIVE_SEEDS - 1));
    compare(&[&kafka.address, &seeds])
}

fn compare(arguments: &[&str]) -> Result<(), String> {
    let python = environment("differential")?;
    let node = Node::start_with("differential", settings(&[ONLY_OTTLA])?)?;
    let program = ["-B", "tests/interop/differential/main.py", &node.address];
    shell::run(&python.to_string_lossy(), &[&program, arguments].concat())
}

fn settings(own: &[&str]) -> Result<Vec<String>, String> {
    let more = FREQUENT_CLEANUP.iter().chain(own).map(|setting| (*setting).to_owned());
    Ok(script::settings()?.into_iter().chain(more).collect())
}
