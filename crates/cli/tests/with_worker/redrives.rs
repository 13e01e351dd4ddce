//! What a job has left out is counted until a redrive gives it to that job alone, or someone dismisses it.

use super::node::Node;
use super::revisions::KEEP;
use crate::harness::{eventually, run};

fn job(divisor: &str) -> String {
    format!("CREATE TABLE t (n INT); CREATE OR REPLACE TABLE parts AS SELECT n, 8 / {divisor} AS part FROM t")
}

fn redrive(node: &Node, options: &[&str]) -> (i32, String) {
    let (exit, output, error) = run(node.command(&["redrive", "sql.parts"]).args(options), "");
    (exit, output + &error)
}

fn has_no_warning(node: &Node) {
    eventually(
        || node.job("parts"),
        |job| job["state"] == "running" && job["warnings"] == serde_json::json!([]),
    );
}

#[test]
fn only_the_job_that_has_rejected_a_record_gets_it_again_and_only_once() {
    let mut node = Node::new(&[]);
    node.topics("t", 2);
    node.write("t", &[r#"0|5|k|{"n":2}"#, r#"1|7|k|{"n":0}"#, "0|9|k|not JSON"]);
    node.start(&format!("{}; CREATE TABLE total AS SELECT COUNT(*) AS n FROM t", job("n")));
    node.start(&format!("{KEEP} {}", job("(n + 1)")));
    assert!(redrive(&node, &["--dry-run"]).1.contains("2 records"));
    for accepted in ["1 records processed", "0 records processed"] {
        let (exit, said) = redrive(&node, &[]);
        assert!(
            exit == 1 && said.contains(accepted) && said.contains("1 records are still left out"),
            "{said}"
        );
        node.restart(|_| ());
        node.warns("parts", "dead-letters", "1 record was rejected");
    }
    assert_eq!(
        node.query("SELECT n, part, DATE_FORMAT($rowtime, 'SSS') FROM parts ORDER BY n"),
        "0,8,007 2,4,005"
    );
    assert_eq!((node.query("SELECT n FROM total"), node.records("t", "x")), ("2".into(), "xxx".into()));
    assert!(node.say("job dismiss parts", "").contains("1 records dismissed"));
    has_no_warning(&node);
    assert_eq!(redrive(&node, &[]).0, 0);
    assert!(redrive(&node, &["--dry-run"]).1.contains("0 records"));
}

#[test]
fn a_rebuild_has_counted_the_dead_letters_before_it() {
    let node = Node::new(&[]);
    node.say("produce t", "{\"n\":2}\n{\"n\":0}\n");
    let job = |divisor| format!("CREATE OR REPLACE TABLE parts AS SELECT SUM(8 / {divisor}) AS total FROM t");
    node.start(&job("n"));
    node.warns("parts", "dead-letters", "1 record was rejected");
    assert_eq!(node.script(&job("(n + 2)"), &["--rebuild", "--wait"]).0, 0);
    has_no_warning(&node);
    assert_eq!(redrive(&node, &[]).0, 0);
    assert_eq!(node.query("SELECT * FROM parts"), "6");
}

#[test]
fn a_redrive_does_not_overwrite_the_result_of_a_later_record() {
    let node = Node::new(&[]);
    node.say("produce t", "{\"k\":\"a\",\"n\":0}\n{\"k\":\"a\",\"n\":3}\n");
    let latest = "SELECT k, 8 / DIVISOR AS part FROM t";
    let jobs = [
        ("keyed", format!("(PRIMARY KEY (k) NOT ENFORCED) AS {latest}")),
        ("last", format!("AS SELECT k, LAST_VALUE(part) AS part FROM ({latest}) GROUP BY k")),
    ];
    for (name, definition) in jobs {
        let job =
            |divisor| format!("CREATE OR REPLACE TABLE `{name}` {}", definition.replace("DIVISOR", divisor));
        node.start(&job("n"));
        let (exit, _, said) = run(&mut node.command(&["redrive", &format!("sql.{name}")]), "");
        assert!(exit == 1 && said.contains("could overwrite the results of later ones"), "{said}");
        assert_eq!(node.script(&job("(n + 1)"), &["--rebuild", "--wait"]).0, 0);
        assert_eq!(node.query(&format!("SELECT * FROM `{name}`")), "a,2");
    }
}
