//! Runs the protocol scripts over sockets, grouped by their settings. They have the answers of both Ottla and Apache Kafka.

use super::harness::kafka::Kafka;
use super::harness::node::Node;
use super::harness::threads::in_parallel;
use crate::shell::{capture, root, run};

/// Lane `script`.
pub(super) fn on_ottla() -> Result<(), String> {
    for_each_group("--list-settings", |name, own, settings| {
        let node = Node::start_with(name, [&WITHOUT_DEV_DEFAULTS.map(str::to_owned), settings].concat())?;
        run(SCRIPT, &["--server", &node.address, "--settings", own])
    })
}

/// Scripts with versions that Kafka 4 has removed run against Kafka 3.9.
pub(super) fn on_kafka() -> Result<(), String> {
    let current = for_each_group("--list-settings", |name, own, settings| {
        let kafka = Kafka::start(&format!("{name}-kafka"), settings)?;
        run(SCRIPT, &["--kafka", &kafka.address, "--settings", own])
    });
    let old = for_each_group("--list-old-settings", |name, own, settings| {
        let kafka = Kafka::start_old(&format!("{name}-old-kafka"), settings)?;
        run(SCRIPT, &["--old-kafka", &kafka.address, "--settings", own])
    });
    current.and(old)
}

/// Calls `play` with a name for the node, the group's own settings, and all settings. Scripts mostly wait, so two groups run at a time.
fn for_each_group(
    list_flag: &str,
    play: impl Fn(&str, &str, &[String]) -> Result<(), String> + Sync,
) -> Result<(), String> {
    let (listed, common) = (capture(SCRIPT, &[list_flag])?, settings()?);
    let outcomes = in_parallel::<2, _, _>(&Vec::from_iter(listed.lines().enumerate()), |(number, own)| {
        let settings =
            Vec::from_iter(common.iter().cloned().chain(own.split_whitespace().map(str::to_owned)));
        play(&format!("script-{number}"), own, &settings)
    });
    outcomes.into_iter().collect()
}

const SCRIPT: &str = "target/debug/ottla-script";
/// The scripts expect the defaults of `ottla server`.
const WITHOUT_DEV_DEFAULTS: [&str; 3] =
    ["ottla.secrets.key.file=", "ottla.sql.allowed.targets=", "ottla.remote.storage.url="];

/// The settings that all nodes have.
pub(super) fn settings() -> Result<Vec<String>, String> {
    let path = root().join("crates/broker/tests/scripts/node.properties");
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect())
}
