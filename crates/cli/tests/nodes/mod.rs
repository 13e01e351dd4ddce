//! `ottla dev --brokers 3`: real processes that form a cluster, survive one of them, and end together.

mod health;
mod sharing;
mod with_worker;

use crate::harness::{NodeProcess, OTTLA, free_ranges, signal};
use std::process::Command;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster that ends with the test.
struct Nodes {
    process: NodeProcess,
    brokers: String,
    pids: Vec<u32>,
    data: tempfile::TempDir,
}

impl Nodes {
    fn start() -> Self {
        let (data, [kafka, http]) = (tempfile::tempdir().unwrap(), free_ranges());
        let mut command = Command::new(OTTLA);
        command.args(["dev", "--brokers", "3", "--listen", &kafka, "--http", &http, "--data-dir"]);
        let mut process = NodeProcess::start(command.arg(data.path()));
        let (brokers, pids) = (process.printed("kafka="), process.broker_pids(3));
        Self { process, brokers, pids, data }
    }

    /// What a command prints that must succeed.
    fn say(&self, args: &[&str]) -> String {
        let output = Command::new(OTTLA).args(args).args(["-b", &self.brokers]).output().unwrap();
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Waits until people are told so.
    fn hear(&self, what: &str) {
        self.process.log_until(what);
    }
}

fn is_there(pid: u32) -> bool {
    let state = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    !matches!(state.rsplit(')').next().and_then(|rest| rest.split_whitespace().next()), None | Some("Z"))
}

/// A throttle goes with the move that was waited for, or when it is taken away.
fn throttled_copies(nodes: &Nodes) {
    nodes.say(&["topic", "create", "copied", "-r", "1"]);
    nodes.say(&["topic", "alter", "copied", "-r", "3", "--throttle", "1000000", "--wait"]);
    assert!(nodes.say(&["cluster", "unthrottle"]).starts_with("0 topics and 0 brokers "));
    nodes.say(&["topic", "alter", "copied", "-r", "2", "--throttle", "1000000"]);
    let described = nodes.say(&["topic", "describe", "copied"]);
    assert!(described.contains("leader.replication.throttled.replicas=0:"), "{described}");
    let unthrottled = loop {
        let output =
            Command::new(OTTLA).args(["cluster", "unthrottle", "-b", &nodes.brokers]).output().unwrap();
        if output.status.success() {
            break String::from_utf8(output.stdout).unwrap();
        }
    };
    assert!(unthrottled.starts_with("1 topics and 3 brokers "), "{unthrottled}");
    let described = nodes.say(&["topic", "describe", "copied"]);
    assert!(!described.contains("throttled"), "{described}");
}

#[test]
fn three_nodes_survive_one_of_them_and_end_together() {
    let mut nodes = Nodes::start();
    nodes.say(&["topic", "create", "t", "-p", "3", "-r", "3", "-c", "min.insync.replicas=2"]);
    let info = nodes.say(&["cluster", "info", "--output", "json"]);
    assert_eq!(info.matches("\"fenced\":false").count(), 3, "{info}");
    assert_eq!(info.matches("\"votes\":true").count(), 3, "{info}");
    throttled_copies(&nodes);
    signal("KILL", nodes.pids[0]);
    nodes.hear("node 1 has died");
    nodes.hear("node 1 serves again");
    let described = nodes.say(&["topic", "describe", "t", "--output", "json"]);
    assert!(!described.contains("\"leader\":null"), "{described}");
    signal("TERM", nodes.process.id());
    assert!(nodes.process.wait().unwrap().success());
    assert!(nodes.process.lines().any(|line| line.contains("kill -9")));
    assert!(nodes.pids.iter().all(|pid| !is_there(*pid)), "no node is left");
}

#[test]
fn the_rust_client_processes_exactly_once_while_each_node_is_killed() {
    use client::{
        Consumer, ConsumerSettings, GroupProtocol, GroupSettings, OffsetReset, Producer, ProducerRecord,
        ProducerSettings, TransactionSettings, TransactionalProducer,
    };
    let nodes = Nodes::start();
    for topic in ["in", "out"] {
        nodes.say(&["topic", "create", topic, "-p", "3", "-r", "3", "-c", "min.insync.replicas=2"]);
    }
    let brokers = client::core::parse_addresses(&nodes.brokers).unwrap();
    let record = |topic: &str, value| ProducerRecord { topic: topic.into(), value, ..Default::default() };
    let process = async {
        let (settings, id) = (ProducerSettings::new(brokers.clone()), TransactionSettings::new("copy"));
        let input = Producer::new(settings.clone());
        let mut output = TransactionalProducer::init(settings, id).await.unwrap();
        let group = Some(GroupSettings { auto_commit: None, ..GroupSettings::new("copy") });
        let settings =
            ConsumerSettings { group, offset_reset: OffsetReset::Earliest, ..ConsumerSettings::new(brokers) };
        let consumer = Consumer::with_protocol(settings, GroupProtocol::Consumer { assignor: None });
        consumer.subscribe(&["in".into()]);
        for round in 0..4 {
            input.send(record("in", Some(round.to_string().into()))).await.unwrap().await.unwrap();
            let (mut polled, mut offsets) = consumer.poll_with_offsets(1).await;
            while polled.records.is_empty() {
                (polled, offsets) = consumer.poll_with_offsets(1).await;
            }
            output.send(record("out", polled.records.remove(0).value)).await.unwrap().await.unwrap();
            if let Some(pid) = nodes.pids.get(round) {
                signal("KILL", *pid);
                // The clients refresh their metadata meanwhile, and may lose the address of a coordinator.
                tokio::time::sleep(Duration::from_millis(300)).await;
            }
            output.send_offsets(offsets.unwrap()).await.unwrap();
            output.commit().await.unwrap();
            if round < nodes.pids.len() {
                nodes.hear(&format!("node {} serves again", round + 1));
            }
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(4 * PATIENCE, process).await }).unwrap();
    let mut copied: Vec<_> =
        nodes.say(&["consume", "out", "-n", "4", "--read-committed"]).lines().map(str::to_owned).collect();
    copied.sort();
    assert_eq!(copied, ["0", "1", "2", "3"]);
    assert_eq!(nodes.say(&["consume", "out", "--exit"]).lines().count(), 4);
}
