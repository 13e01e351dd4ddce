//! State of earlier formats is migrated without the input. The slice `sql-releases` gets such state from the releases themselves.

use super::driven::{Job, Seen, at_step};
use jobs::WarningKind;
use serde_json::json;

const KEYED: &str = "(id INT PRIMARY KEY NOT ENFORCED, v INT)";
const EVENTS: &str = "(id INT, v INT) WITH ('format' = 'debezium-json')";

/// A job at level 16 whose table is undeclared. It stores rows by record key and partition, as format 1 has for all tables.
fn by_record_key(query: &str) -> Job {
    let mut job = Job::new(KEYED, query, "");
    let table = "CREATE TABLE t (id INT, v INT) WITH ('connector' = 'upsert-kafka', 'format' = 'json')";
    job.edit(|definition| {
        (definition["relations"], definition["topics"]) = (json!([]), json!({ "t": table }));
    });
    job.node.say("config set --topic t cleanup.policy=compact", "");
    job.task.level = 16;
    job
}

fn declare_key(job: &mut Job) {
    job.edit(|definition| {
        definition["relations"] = json!([format!("CREATE TABLE t {KEYED}")]);
        definition.remove("format");
    });
    job.task.level = 17;
}

fn doubts(seen: &Seen, cause: &str) -> bool {
    seen.status
        .warnings
        .iter()
        .any(|warning| warning.kind == WarningKind::NeedsRebuild && warning.cause.contains(cause))
}

fn kill_at_each_step(job: &Job, records: u64) {
    for step in 0..10 {
        job.start("a", Some(at_step(step)))
            .until(|seen| seen.is_held || seen.status.is_current && seen.status.records_in == Some(records));
    }
}

#[test]
fn a_migration_that_is_killed_at_any_step_retracts_duplicates_without_the_input() {
    let mut job = by_record_key("SELECT SUM(v) AS s, SUM(id) AS ids FROM t");
    job.node.say(
        "produce t -K |",
        "{\"id\":1}|{\"id\":1,\"v\":10}\n{\"id\": 1}|{\"id\":1,\"v\":20}\n{\"id\":5}|{\"v\":1}\n",
    );
    job.start("a", None).until(|seen| seen.has_read(3));
    assert!(job.output().ends_with("{\"s\":31,\"ids\":2}\n"));
    declare_key(&mut job);
    kill_at_each_step(&job, 3);
    job.node.say("produce t -K |", "5|{\"v\":2}\n");
    job.start("b", None).until(|seen| seen.status.records_in == Some(4) && doubts(seen, "lost rows"));
    assert!(job.output().ends_with("{\"s\":21,\"ids\":6}\n{\"s\":22,\"ids\":6}\n"), "{}", job.output());
}

#[test]
fn a_migrated_copy_deletes_a_row_under_the_record_key_that_it_has_kept() {
    let mut job = by_record_key("SELECT * FROM t");
    job.node.say("produce t -K |", "{\"id\": 1}|{\"id\":1,\"v\":10}\n{\"id\":1}|{\"id\":1,\"v\":20}\n");
    job.start("a", None).until(|seen| seen.has_read(2));
    declare_key(&mut job);
    job.node.say("produce t -Z -K |", "{\"id\":1}|\n");
    job.start("a", None).until(|seen| seen.has_read(3));
    let records = job.node.records("out", r"%k|%v\n");
    let latest =
        std::collections::BTreeMap::from_iter(records.lines().filter_map(|line| line.split_once('|')));
    assert!(latest.len() == 2 && latest.values().all(|value| !value.contains('v')), "{records}");
}

#[test]
fn a_record_key_in_two_partitions_becomes_one_row() {
    let mut job = by_record_key("SELECT SUM(v) AS s FROM t");
    job.node.say("config set --topic t retention.ms=-1", "");
    job.node.write("t", &[r#"0|1|a|{"v":1}"#, r#"0|1|b|{"v":10}"#]);
    job.start("a", None).until(|seen| seen.has_read(2));
    job.node.say("topic alter t -p 2", "");
    job.node.write("t", &[r#"1|2|a|{"v":2}"#]);
    job.start("a", None).until(|seen| seen.status.records_in == Some(3));
    assert!(job.output().ends_with("{\"s\":13}\n"));
    job.task.level = 17;
    kill_at_each_step(&job, 3);
    job.node.write("t", &["1|3|b|"]);
    job.start("a", None).until(|seen| seen.status.records_in == Some(4) && doubts(seen, "another partition"));
    assert!(job.output().ends_with("{\"s\":12}\n{\"s\":2}\n"), "{}", job.output());
}

#[test]
fn change_events_that_share_a_record_key_wait_for_the_migration() {
    let mut job = Job::new(EVENTS, "SELECT SUM(v) AS s FROM t", "");
    job.task.level = 16;
    let events = r#"7|{"op":"c","after":{"id":1,"v":1}}
7|{"op":"u","before":{"id":1,"v":1},"after":{"id":1,"v":2}}
"#;
    job.node.say("produce t -K |", events);
    job.start("a", None).until(|seen| seen.has_read(2));
    job.node.say("produce t -K |", r#"7|{"op":"c","after":{"id":2,"v":10}}"#);
    job.start("a", None).until(|seen| seen.has_ended);
    assert!(job.output().ends_with("{\"s\":2}\n"));
    job.task.level = 17;
    job.node.say("produce t -K |", r#"8|{"op":"d","before":{"id":1,"v":2}}"#);
    job.start("a", None).until(|seen| seen.has_read(4));
    assert!(job.output().ends_with("{\"s\":10}\n"), "{}", job.output());
}

#[test]
fn a_job_of_the_first_release_stops_only_if_a_stored_row_would_be_retracted_differently() {
    for (nested, continues) in [("[1,2]", true), ("[1, 2]", false)] {
        let mut job = Job::new(
            "(id INT PRIMARY KEY NOT ENFORCED, j STRING)",
            "SELECT j, COUNT(*) AS n FROM t GROUP BY j",
            "",
        );
        job.task.level = 16;
        job.node.say("produce t -K |", &format!(r#"1|{{"id":1, "j": {nested}}}"#));
        job.start("a", None).until(|seen| seen.has_read(1));
        job.edit(|definition| definition["began_in_format_2"] = false.into());
        job.task.level = 17;
        job.node.say("produce t -K |", r#"2|{"id":2}"#);
        job.start("a", None).until(|seen| {
            if continues { seen.has_read(2) } else { seen.has_ended && doubts(seen, "could not retract") }
        });
    }
}
