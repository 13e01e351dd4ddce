//! Each record counts exactly once, whatever is killed or lost.

use super::node::Node;
use crate::harness::eventually;

const JOBS: &str = "CREATE TABLE numbers (n BIGINT);
    CREATE TABLE doubled AS SELECT n * 2 AS n FROM numbers;
    CREATE TABLE sums AS SELECT MOD(n, 100) AS k, COUNT(*) AS c, SUM(n) AS s FROM doubled GROUP BY MOD(n, 100)";
const ROUND: i64 = 3_000;

/// The children of a node.
pub(super) fn workers(node: &Node) -> Vec<String> {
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
                crate::harness::signal_all("KILL", both);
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

const TOTALS: &str = "CREATE TABLE clicks (page STRING);
    CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page";

fn counting() -> Node {
    let node = Node::new(&[]);
    node.say("topic create clicks -p 2", "");
    node.say("produce clicks -p 0", &"{\"page\":\"pricing\"}\n".repeat(2));
    node.start(TOTALS);
    node
}

#[test]
fn a_job_whose_state_has_a_gap_fails_until_it_is_rebuilt() {
    let mut node = counting();
    node.say("produce clicks", "{\"page\":\"other\"}\n");
    node.shows("SELECT SUM(n) FROM totals", "3");
    node.restart(|node| {
        // This replays the journal, which would otherwise undo the damage.
        node.say("storage repair .", "");
        let file = node.data.path().join("__sql.totals-0/00000000000000000000.log");
        let mut bytes = std::fs::read(&file).unwrap();
        let at = bytes.windows(7).position(|window| window == b"pricing").unwrap();
        bytes[at] ^= 1;
        std::fs::write(file, bytes).unwrap();
        node.say("storage repair .", "");
    });
    node.say("produce clicks", "{\"page\":\"pricing\"}\n");
    node.becomes("totals", "failed", "has lost records");
    assert_eq!(node.script(TOTALS, &["--rebuild", "--wait"]).0, 0);
    node.restart(|_| {});
    node.say("produce clicks", "{\"page\":\"pricing\"}\n");
    node.shows("SELECT page, n FROM totals ORDER BY page", "other,1 pricing,4");
}

#[test]
fn a_job_continues_with_its_state_when_its_deleted_input_is_restored() {
    let node = counting();
    node.say("topic delete clicks", "");
    node.becomes("totals", "failed", "clicks");
    node.say("topic restore clicks", "");
    node.say("produce clicks -p 0", "{\"page\":\"pricing\"}\n");
    node.say("job resume totals", "");
    node.shows("SELECT n FROM totals", "3");
    eventually(|| node.job("totals")["records_in"].clone(), |read| *read == 3);
}

#[test]
fn a_job_whose_state_partition_is_lost_fails_until_it_is_rebuilt() {
    let mut node = counting();
    let metadata = node.data.path().join("__cluster_metadata-0/00000000000000000001.log");
    let is_recorded =
        || String::from_utf8_lossy(&std::fs::read(&metadata).unwrap()).contains("committed.generation");
    eventually(is_recorded, |is_recorded| *is_recorded);
    node.restart(|node| {
        node.say("storage repair .", "");
        std::fs::remove_dir_all(node.data.path().join("__sql.totals-0")).unwrap();
        node.say("storage repair . --last-replica __sql.totals-0", "");
    });
    node.becomes("totals", "failed", "has lost records");
    assert_eq!(node.script(TOTALS, &["--rebuild", "--wait"]).0, 0);
    node.say("produce clicks", "{\"page\":\"pricing\"}\n");
    node.shows("SELECT n FROM totals", "3");
}

#[test]
fn a_job_whose_first_state_segment_is_lost_fails_until_it_is_rebuilt() {
    let mut node = counting();
    node.restart(|node| {
        node.say("storage repair .", "");
        std::fs::remove_file(node.data.path().join("__sql.totals-0/00000000000000000000.log")).unwrap();
        node.say("storage repair .", "");
    });
    node.becomes("totals", "failed", "has lost records");
    assert_eq!(node.script(TOTALS, &["--rebuild", "--wait"]).0, 0);
    node.restart(|_| {});
    node.say("produce clicks", "{\"page\":\"pricing\"}\n");
    node.shows("SELECT n FROM totals", "3");
}

#[test]
fn a_job_continues_when_its_deleted_state_topic_is_restored() {
    let node = counting();
    node.say("job pause totals", "");
    node.becomes("totals", "paused", "");
    let (exit, _, error) = crate::harness::run(&mut node.command(&["topic", "delete", "__sql.totals"]), "");
    assert!(exit == 1 && error.contains("holds the state of the job totals"), "{error}");
    assert_eq!(crate::harness::run(&mut node.command(&["produce", "__sql.totals", "-K", "="]), "a=b\n").0, 1);
    node.say("config set --topic __sql.totals ottla.state.protection.enable=false", "");
    node.say("topic delete __sql.totals", "");
    node.becomes("totals", "failed", "ottla topic restore");
    assert_eq!(node.script(TOTALS, &["--rebuild"]).0, 1);
    node.say("topic restore __sql.totals", "");
    node.say("produce clicks -p 0", "{\"page\":\"pricing\"}\n");
    node.say("job resume totals", "");
    node.shows("SELECT n FROM totals", "3");
}
