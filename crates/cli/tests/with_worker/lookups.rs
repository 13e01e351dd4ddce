//! Queries that name primary keys of a job's result.

use super::node::Node;
use crate::harness::{eventually, run};

const JOB: &str = "CREATE TABLE totals AS SELECT page, id, COUNT(*) AS n FROM clicks GROUP BY page, id";
const SCANS: &str = "the lookup reads all of totals";
/// Any query that reads this row fails.
const POISON: &str = r#"{"page":"poison","id":0}|{"n":"many"}"#;

fn node(settings: &[&str]) -> Node {
    let node = Node::new(settings);
    let click = |n: usize| format!("{{\"page\":\"{}\",\"id\":{}}}\n", ["a", "é\\\"", "c"][n % 3], n % 2);
    node.say("topic create totals -p 3 --config cleanup.policy=compact", "");
    node.say("produce clicks", &(0..13).map(click).collect::<Vec<_>>().concat());
    node.start(JOB);
    node
}

/// The rows and the warnings.
fn look_up(node: &Node, condition: &str) -> String {
    let sql = format!("SELECT page, id, n FROM totals t WHERE {condition} ORDER BY page, id, n");
    let said = node.script(&sql, &["--format", "csv"]).1;
    said.lines().filter(|line| *line != "page,id,n").collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn finds(node: &Node, condition: &str, rows: &str) {
    assert_eq!(eventually(|| look_up(node, condition), |said| !said.contains(SCANS)), rows, "{condition}");
}

#[test]
fn a_lookup_reads_only_its_keys_and_has_all_that_is_committed() {
    let node = node(&[]);
    node.say("produce totals -K |", POISON);
    assert!(look_up(&node, "page = 'a'").contains("many"));
    for (condition, rows) in [
        ("page = 'a' AND id = 0", "a,0,3"),
        ("1 = t.id AND n > 0 AND page = 'é\"'", r#""é""",1,2"#),
        ("page IN ('a', 'c', 'a', NULL) AND (id = 0 OR id = 1 + 1)", "a,0,3 c,0,2"),
        ("page = 'a' AND id = 0 AND n = 1", ""),
        ("page = 'none' AND id = 0", ""),
    ] {
        finds(&node, condition, rows);
    }
    node.say("produce clicks", r#"{"page":"a","id":0}"#);
    node.start(&JOB.replace("TABLE", "TABLE IF NOT EXISTS"));
    finds(&node, "page = 'a' AND id = 0", "a,0,4");
    node.say("job pause totals", "");
    finds(&node, "page = 'a' AND id = 0", "a,0,4");
    node.say("produce totals -K | -Z", r#"{"page":"a","id":0}|"#);
    finds(&node, "page = 'a' AND id = 0", "");
}

#[test]
fn other_conditions_are_no_lookups() {
    let node = node(&[]);
    for (condition, rows) in [
        ("page = 'a' AND id <> 0", "a,1,2"),
        ("page = 'a' AND id NOT IN (0)", "a,1,2"),
        ("page = 'a' AND (id = 1 OR n = 3)", "a,0,3 a,1,2"),
        ("page = 'a' AND id = n - 1", "a,1,2"),
        ("UPPER(page) = 'A' AND id = 1.0", "a,1,2"),
    ] {
        assert_eq!(look_up(&node, condition), rows, "{condition}");
    }
    let renamed = "SELECT n FROM (SELECT page, n AS id, n FROM totals) WHERE page = 'a' AND id = 3";
    assert_eq!(node.query(renamed), "3");
    let joined = "SELECT a.n, b.n FROM (SELECT * FROM totals WHERE page = 'a' AND id = 0) a
        JOIN totals b ON a.page = b.page ORDER BY b.n";
    assert_eq!(node.query(joined), "3,2 3,3");
}

#[test]
fn a_lookup_has_the_rows_of_other_producers_and_of_new_partitions() {
    let node = node(&[]);
    finds(&node, "page = 'a' AND id = 0", "a,0,3");
    node.say("produce totals -K |", r#"{"page": "a", "id": 0}|{"page":"a","id":0,"n":7}"#);
    finds(&node, "page = 'a' AND id = 0", "a,0,7");
    node.say("topic alter totals -p 4", "");
    node.say("produce totals -K | -p 3", r#"{"page":"a","id":0}|{"page":"a","id":0,"n":9}"#);
    assert!(look_up(&node, "page = 'a' AND id = 0").starts_with("a,0,9"));
    finds(&node, "page = 'a' AND id = 0", "a,0,9");
}

#[test]
fn a_deleted_record_is_not_found() {
    let node = node(&["log.retention.check.interval.ms=100"]);
    finds(&node, "page = 'a' AND id = 0", "a,0,3");
    node.say("topic alter totals -c cleanup.policy=compact,delete -c retention.ms=1", "");
    node.shows("SELECT COUNT(*) FROM totals", "0");
    let said = look_up(&node, "page = 'a' AND id = 0");
    assert!(said.contains(SCANS) && !said.contains("a,0"), "{said}");
}

#[test]
fn a_lookup_needs_the_permission_read_of_its_own_user() {
    let node = Node::secure(&[]);
    let admin = ["--command-config", "admin", "--wait"];
    node.say("produce clicks --command-config admin", r#"{"page":"hidden","id":0}"#);
    assert_eq!(node.script(JOB, &admin).0, 0);
    node.say("produce totals -K | --command-config admin", POISON);
    let allow = |user: &str, operation: &str| {
        node.say(
            &format!("acl add --user {user} --operation {operation} --topic totals --command-config admin"),
            "",
        )
    };
    let post = |login: &str| {
        let headers = format!("Ottla-Console: 1\r\nAuthorization: Basic {login}\r\n");
        node.ask("POST /sql", &headers, "SELECT n FROM totals WHERE page = 'hidden' AND id = 0").1
    };
    let (jana, omar) = ("amFuYTpqYW5h", "b21hcjpvbWFy");
    allow("jana", "read");
    allow("omar", "describe");
    eventually(|| post(jana), |said| said.contains(r#"{"insert":[1]}"#));
    // The worker of the first user waits for another script now.
    let said = post(omar);
    assert!(said.contains("TOPIC_AUTHORIZATION_FAILED") && !said.contains("insert"), "{said}");
    node.say("acl remove --user jana --operation read --topic totals --command-config admin", "");
    assert!(!post(jana).contains("insert"));
}

#[test]
fn a_job_fails_until_it_is_rebuilt_if_its_result_is_deleted() {
    let node = node(&[]);
    finds(&node, "page = 'a' AND id = 0", "a,0,3");
    let (_, metrics) = node.ask("GET /metrics", "", "");
    assert!(
        metrics.contains("{request=\"FindSqlKeys\"} ") && !metrics.contains("{request=\"FindSqlKeys\"} 0")
    );
    node.say("topic delete totals", "");
    node.say("topic create totals -c cleanup.policy=compact", "");
    node.becomes("totals", "failed", "--rebuild");
    let (exit, findings, _) = run(&mut node.command(&["doctor"]), "");
    assert!(exit == 4 && findings.contains("The job totals has failed"), "{findings}");
    assert_eq!(run(&mut node.command(&["job", "resume", "totals"]), "").0, 1);
    assert_eq!(node.script(JOB, &["--rebuild", "--wait"]).0, 0);
    finds(&node, "page = 'a' AND id = 0", "a,0,3");
}
