//! A job moves with the leader of its state topic.

use crate::harness::{OTTLA, eventually, signal};
use crate::nodes::Nodes;
use serde_json::Value;
use std::process::Command;

const ROUND: i64 = 2_000;

#[test]
fn a_job_continues_exactly_when_its_node_is_killed_or_frozen() {
    crate::harness::require_worker();
    let nodes = Nodes::start();
    let sql = |sql: &str| nodes.say(&["sql", sql, "--wait", "--format", "csv", "--timeout", "90"]);
    let job = || {
        let arguments =
            ["job", "describe", "sums", "--output", "json", "--timeout", "30", "-b", &nodes.brokers];
        serde_json::from_slice(&Command::new(OTTLA).args(arguments).output().unwrap().stdout)
            .unwrap_or(Value::Null)
    };
    let directory = tempfile::tempdir().unwrap();
    let write = |round: i64| {
        let lines: Vec<_> =
            (round * ROUND..(round + 1) * ROUND).map(|n| format!("{n}:{{\"n\":{n}}}\n")).collect();
        let file = directory.path().join("numbers");
        std::fs::write(&file, lines.concat()).unwrap();
        let mut produce = Command::new(OTTLA);
        produce.args(["produce", "numbers", "-K", ":", "--timeout", "90", "-b", &nodes.brokers]);
        assert!(produce.stdin(std::fs::File::open(file).unwrap()).status().unwrap().success());
    };
    nodes.say(&["topic", "create", "numbers", "-p", "3", "-r", "3"]);
    write(0);
    sql(
        "CREATE TABLE sums AS SELECT MOD(n, 7) AS k, COUNT(*) AS c, SUM(n) AS s FROM numbers GROUP BY MOD(n, 7)",
    );
    for broker in nodes.brokers.split(',') {
        let listed = Command::new(OTTLA).args(["job", "list", "-b", broker]).output().unwrap().stdout;
        let listed = String::from_utf8(listed).unwrap();
        assert!(listed.contains("sums") && !listed.contains("the cluster has no broker"), "{listed}");
    }
    for (round, name) in [(1, "STOP"), (2, "KILL")] {
        let node = eventually(job, |job| job["state"] == "running")["node"].as_u64().unwrap();
        let pid = nodes.pids[usize::try_from(node).unwrap() - 1];
        write(round);
        signal(name, pid);
        eventually(job, |job| job["node"] != node && job["state"] == "running");
        if name == "STOP" {
            signal("CONT", pid);
            eventually(
                || nodes.say(&["topic", "describe", "__sql.sums", "--output", "json"]),
                |described| {
                    serde_json::from_str::<Value>(described).unwrap()[0]["partitions"][0]["isr"][2].is_u64()
                },
            );
        }
    }
    write(3);
    let count = 4 * ROUND;
    let expected = format!("c,s\n{count},{}\n", count * (count - 1) / 2);
    eventually(|| sql("SELECT SUM(c) AS c, SUM(s) AS s FROM sums"), |found| *found == expected);
}

#[test]
fn the_backlog_of_one_producer_does_not_make_that_of_another_late_after_a_frozen_leader() {
    crate::harness::require_worker();
    let (nodes, directory) = (Nodes::start(), tempfile::tempdir().unwrap());
    let json = |arguments: &[&str], brokers: &str| {
        let mut command = Command::new(OTTLA);
        command.args(arguments).args(["--output", "json", "--timeout", "30", "-b", brokers]);
        serde_json::from_slice(&command.output().unwrap().stdout).unwrap_or(Value::Null)
    };
    let write = |partition: usize, seconds: &[u64], brokers: &str| {
        let file = directory.path().join("records");
        let lines: Vec<_> = seconds.iter().map(|second| format!("{partition}|{second}000|{{}}\n")).collect();
        std::fs::write(&file, lines.concat()).unwrap();
        let mut produce = Command::new(OTTLA);
        produce.args(["produce", "t", "-f", r"%p|%T|%v\n", "--timeout", "90", "-b", brokers]);
        assert!(produce.stdin(std::fs::File::open(file).unwrap()).status().unwrap().success());
    };
    nodes.say(&["topic", "create", "t", "-p", "3", "-r", "3", "-c", "retention.ms=-1"]);
    (0..3).for_each(|partition| write(partition, &[10_000], &nodes.brokers));
    let count =
        "CREATE TABLE counts AS SELECT COUNT(*) AS n FROM t GROUP BY TUMBLE($rowtime, INTERVAL '1' HOUR)";
    nodes.say(&["sql", count, "--wait", "--timeout", "90"]);
    let own = json(&["job", "describe", "counts"], &nodes.brokers)["node"].as_u64().unwrap();
    let broker = nodes.brokers.split(',').nth(usize::try_from(own).unwrap() - 1).unwrap();
    let leaders = || {
        let described = json(&["topic", "describe", "t"], broker);
        [0, 1, 2].map(|partition| described[0]["partitions"][partition]["leader"].as_u64())
    };
    let (partition, frozen) =
        leaders().into_iter().enumerate().find(|(_, leader)| *leader != Some(own)).unwrap();
    let pid = nodes.pids[usize::try_from(frozen.unwrap()).unwrap() - 1];
    signal("STOP", pid);
    eventually(leaders, |all| all[partition].is_some() && all[partition] != frozen);
    write(partition, &[11_000, 19_000], broker);
    write(partition, &[11_000, 19_000], broker);
    let job = || json(&["job", "describe", "counts"], broker);
    assert_eq!(eventually(job, |job| job["records_in"] == 7)["dead_letters"], 0);
    let cause = format!("producers of t-{partition}, which has lost an unresponsive leader");
    eventually(job, |job| job["detail"].as_str().is_some_and(|detail| detail.contains(&cause)));
    // This record was late before the failover. The topic for its dead letter is created without the frozen broker.
    write(partition, &[1], broker);
    assert_eq!(eventually(job, |job| job["records_in"] == 8)["dead_letters"], 1);
    signal("CONT", pid);
}

#[test]
fn records_that_wait_for_a_frozen_follower_are_not_late() {
    crate::harness::require_worker();
    let (nodes, directory) = (Nodes::start(), tempfile::tempdir().unwrap());
    let json = |arguments: &[&str], brokers: &str| {
        let mut command = Command::new(OTTLA);
        command.args(arguments).args(["--output", "json", "--timeout", "30", "-b", brokers]);
        serde_json::from_slice(&command.output().unwrap().stdout).unwrap_or(Value::Null)
    };
    let write = |seconds: &[u64], acks: &str, brokers: &str| {
        let file = directory.path().join("records");
        std::fs::write(&file, String::from_iter(seconds.iter().map(|second| format!("{second}000|{{}}\n"))))
            .unwrap();
        let mut produce = Command::new(OTTLA);
        produce.args(["produce", "t", "-f", r"%T|%v\n", "--acks", acks, "--timeout", "90", "-b", brokers]);
        assert!(produce.stdin(std::fs::File::open(file).unwrap()).status().unwrap().success());
    };
    nodes.say(&["topic", "create", "t", "-p", "1", "-r", "3", "-c", "retention.ms=-1"]);
    write(&[10_000], "all", &nodes.brokers);
    let count = "SET 'ottla.watermark.delay' = '1 min';
        CREATE TABLE counts AS SELECT COUNT(*) AS n FROM t GROUP BY TUMBLE($rowtime, INTERVAL '1' HOUR)";
    nodes.say(&["sql", count, "--wait", "--timeout", "90"]);
    let own = json(&["job", "describe", "counts"], &nodes.brokers)["node"].as_u64().unwrap();
    let broker = nodes.brokers.split(',').nth(usize::try_from(own).unwrap() - 1).unwrap();
    let leader = json(&["topic", "describe", "t"], broker)[0]["partitions"][0]["leader"].as_u64().unwrap();
    let follower = (1..=3).find(|id| ![own, leader].contains(id)).unwrap();
    let pid = nodes.pids[usize::try_from(follower).unwrap() - 1];
    signal("STOP", pid);
    // Two producers, whose records stay above the high watermark until the follower is fenced.
    write(&[11_000, 19_000], "1", broker);
    write(&[11_000, 19_000], "1", broker);
    let job = || json(&["job", "describe", "counts"], broker);
    assert_eq!(eventually(job, |job| job["records_in"] == 5)["dead_letters"], 0);
    signal("CONT", pid);
    let total =
        || nodes.say(&["sql", "SELECT SUM(n) AS n FROM counts", "--format", "csv", "--timeout", "90"]);
    eventually(total, |found| found == "n\n3\n");
}
