//! The archived jobs continue with their state.

use crate::harness::eventually;
use crate::upgrade::node::Directory;

const VISITS: &str = r#"{"page": "a", "who": "jana", "cents": 20, "ts": "2023-01-01 00:20:00"}
{"page": "c", "who": "omar", "cents": 1, "ts": "2023-01-01 02:00:00"}
"#;

#[test]
fn the_jobs_of_level_8_combine_their_state_with_new_records() {
    continue_jobs(8);
}

#[test]
fn so_do_those_of_level_9() {
    continue_jobs(9);
}

#[test]
fn so_do_those_of_level_10() {
    continue_jobs(10);
}

#[test]
fn so_do_those_of_level_16_before_the_upgrade_is_finalized() {
    continue_jobs(16);
}

#[test]
fn a_job_converts_its_state_only_after_the_upgrade_is_finalized() {
    crate::harness::require_worker();
    let directory = Directory::unpack(16);
    let node = directory.start();
    node.run("produce sales", r#"{"price": 40}"#).unwrap();
    node.run("sql --wait", "CREATE TABLE revenue AS SELECT SUM(price) AS total FROM sales").unwrap();
    let doubled = "CREATE OR REPLACE TABLE revenue AS SELECT 2 * SUM(price) AS total FROM sales";
    assert!(node.run("sql", doubled).unwrap_err().contains("--rebuild recomputes them"));
    node.run("produce sales", r#"{"price": 0.5}"#).unwrap();
    eventually(|| node.ok("job describe revenue"), |job| job.contains("needs ottla.version 17"));
    node.ok("cluster upgrade --finalize");
    eventually(
        || node.run("sql --format csv", "SELECT * FROM revenue").unwrap(),
        |rows| rows == "total\n40.5\n",
    );
}

fn continue_jobs(level: i64) {
    crate::harness::require_worker();
    let directory = Directory::unpack(level);
    let node = directory.start();
    node.run("produce visits", VISITS).unwrap();
    node.run("produce pages", r#"{"page": "b", "title": "Blog"}"#).unwrap();
    let results = [
        ("totals", "page, n, s, m", "a,2,60,30 b,1,5,5 c,1,1,1"),
        ("titled", "cents, title", "5,Blog 10,About 20,About 30,About"),
        ("hourly", "s", "65"),
        ("best", "page, place, cents", "a,1,30 a,2,20 b,1,5 c,1,1"),
    ];
    for (job, columns, rows) in results {
        node.ok(&format!("job resume {job}"));
        let query = format!("SELECT {columns} FROM {job} ORDER BY {columns}");
        eventually(
            || node.run("sql --format csv", &query).unwrap(),
            |found| found.lines().skip(1).eq(rows.split(' ')),
        );
    }
}
