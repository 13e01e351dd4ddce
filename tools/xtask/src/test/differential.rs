//! Random topic settings and operations against our server and Apache Kafka: clients must observe the same. The test itself
//! is in `tests/interop/differential`. `SEEDS=FIRST-LAST` chooses other seeds.
//!
//! The lane also runs the tests of our Rust client against Kafka.

use super::kafka::Kafka;
use super::node::Node;
use super::packages::environment;
use super::{script, unit};
use crate::shell;

const FREQUENT_CLEANUP: [&str; 2] = ["log.cleaner.backoff.ms=200", "log.retention.check.interval.ms=200"];
/// By default, Kafka applies no retention for 30 s, and clears 128 MiB of memory for each compaction.
const ONLY_KAFKA: [&str; 2] = ["log.initial.task.delay.ms=0", "log.cleaner.dedupe.buffer.size=4194304"];
/// The histories expire records that are hours old by their timestamps, and have just arrived.
const ONLY_OTTLA: &str = "ottla.retention.arrival.time.enable=false";
const CLIENT_SETTINGS: &str = include_str!("../../../../crates/cli/tests/rust_client/broker.properties");

pub(super) fn run() -> Result<(), String> {
    histories(12)?;
    rust_client()
}

pub(super) fn histories(count: u64) -> Result<(), String> {
    let python = environment("differential")?;
    let mut settings = script::settings()?;
    settings.extend(FREQUENT_CLEANUP.map(str::to_owned));
    let node = Node::start_with("differential", [&settings[..], &[ONLY_OTTLA.to_owned()]].concat())?;
    settings.extend(ONLY_KAFKA.map(str::to_owned));
    let kafka = Kafka::start("differential-kafka", &settings)?;
    let first = super::seeds::seed()?.unwrap_or(1);
    #[expect(clippy::disallowed_methods, reason = "the user chooses the seeds")]
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| format!("{first}-{}", first + count - 1));
    shell::run(
        &python.to_string_lossy(),
        &["tests/interop/differential/main.py", &node.address, &kafka.address, &seeds],
    )
}

/// Kafka 3.9 has the transaction protocol without KIP-890, and no stable consumer protocol.
fn rust_client() -> Result<(), String> {
    let mut settings = script::settings()?;
    settings.extend(CLIENT_SETTINGS.lines().map(str::to_owned));
    unit::rust_client(&Kafka::start("client-kafka", &settings)?.address, &["rust_client::"])?;
    unit::rust_client(
        &Kafka::start_old("client-old-kafka", &settings)?.address,
        &["rust_client::transactions::", "classic"],
    )
}
