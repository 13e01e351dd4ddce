//! A job moves with the leader of its state topic.

use crate::harness::{OTTLA, eventually, signal};
use crate::nodes::Nodes;
use serde_json::Value;
use std::process::Command;

const ROUND: i64 = 2_000;

#[test]
fn a_job_continues_exactly_when_its_node_is_killed_or_frozen() {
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
