//! Each record counts exactly once, whatever is killed or lost.

use super::node::Node;
use crate::eventually::eventually;
use std::process::Command;

const JOBS: &str = "CREATE TABLE numbers (n BIGINT);
    CREATE TABLE doubled AS SELECT n * 2 AS n FROM numbers;
    CREATE TABLE sums AS SELECT MOD(n, 100) AS k, COUNT(*) AS c, SUM(n) AS s FROM doubled GROUP BY MOD(n, 100)";
const ROUND: i64 = 3_000;

/// The children of a node.
fn workers(node: &Node) -> Vec<String> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", node.process.id())).unwrap().flatten();
    let children =
        threads.map(|thread| std::fs::read_to_string(thread.path().join("children")).unwrap_or_default());
    children.collect::<String>().split_whitespace().map(str::to_owned).collect()
}

#[test]
fn results_are_exact_after_crashes_and_the_loss_of_the_local_state() {
    let mut node = Node::new(&[]);
    node.say("topic create numbers -p 3", "");
    node.start(JOBS);
    for round in 0..9 {
        let lines: Vec<_> =
            (round * ROUND..(round + 1) * ROUND).map(|n| format!("{n}:{{\"n\":{n}}}\n")).collect();
        node.say("produce numbers -K : --timeout 90", &lines.concat());
        // The second job has begun this round, and at least one of them is likely to be within a transaction.
        eventually(|| node.job("sums")["records_in"].as_i64(), |read| *read > Some((round - 1) * ROUND));
        match round % 3 {
            0 => {
                let both = eventually(|| workers(&node), |all| all.len() == 2);
                assert!(Command::new("kill").arg("-9").args(both).status().unwrap().success());
            }
            1 => node.restart(|_| {}),
            _ => node.restart(|node| {
                eventually(|| std::fs::remove_dir_all(node.data.path().join("sql")), Result::is_ok).unwrap();
            }),
        }
    }
    let (count, sum) = (9 * ROUND, 9 * ROUND * (9 * ROUND - 1));
    node.shows("SELECT SUM(c), SUM(s) FROM sums", &format!("{count},{sum}"));
    assert_eq!(node.query("SELECT COUNT(*), SUM(n) FROM doubled"), format!("{count},{sum}"));
    eventually(|| node.job("sums")["records_in"].clone(), |read| *read == count);
}
