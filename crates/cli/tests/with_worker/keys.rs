//! The decoded primary key identifies a row, in queries and in jobs.

use super::node::Node;
use crate::harness::{eventually, run};

pub(super) const TABLE: &str = "CREATE TABLE t (id INT, v INT, PRIMARY KEY (id) NOT ENFORCED)";

#[test]
fn spellings_and_partitions_do_not_matter() {
    let mut node = Node::new(&[]);
    node.say("topic create t -p 1 --config cleanup.policy=compact", "");
    node.start(&format!(
        "{TABLE}; CREATE TABLE copied AS SELECT * FROM t; CREATE TABLE total AS SELECT SUM(v) AS s FROM t"
    ));
    let check = |node: &Node, rows: &str, sum: &str| {
        assert_eq!(node.query(&format!("{TABLE}; SELECT * FROM t WHERE v > 0 ORDER BY id")), rows);
        node.shows("SELECT * FROM copied ORDER BY id", rows);
        node.shows("SELECT s FROM total", sum);
    };
    node.write(
        "t",
        &[
            r#"0|5|{"id":1}|{"id":1,"v":10}"#,
            r#"0|5|{"id":2}|{"v":1}"#,
            r#"0|5|row-3|{"id":3,"v":1}"#,
            r#"0|5|4|{"v":1}"#,
        ],
    );
    check(&node, "1,10 2,1 3,1 4,1", "13");
    node.write("t", &[r#"0|4|{"id": 1}|{"id":1,"v":20}"#, r#"0|6|{ "id" : "2" }|"#]);
    check(&node, "1,20 3,1 4,1", "22");
    let (_, _, warning) = run(&mut node.command(&["topic", "alter", "t", "--partitions", "3"]), "");
    assert!(warning.contains("keys will move"), "{warning}");
    node.restart(|_| ());
    node.write(
        "t",
        &[
            r#"1|7|{"id":1}|{"id":1,"v":30}"#,
            "2|7|row-3|",
            r#"2|3|4|{"v":99}"#,
            r#"2|9|{"id":5}|"#,
            "2|9|row-6|",
        ],
    );
    check(&node, "1,30 4,1", "31");
    node.write("t", &[r#"0|8|{"id":5}|{"id":5,"v":7}"#, r#"0|8|row-6|{"id":6,"v":7}"#, r#"0|8|4|{"v":2}"#]);
    check(&node, "1,30 4,2", "32");
    node.write("t", &[r#"0|9|row-7|{"v":7}"#]);
    assert!(
        node.query(&format!("{TABLE}; SELECT * FROM t")).contains("neither its value nor its key has `id`")
    );
}

#[test]
fn a_tombstone_leaves_the_past_of_a_versioned_table() {
    let node = Node::new(&[]);
    node.topics("r o", 1);
    let tables = "CREATE TABLE r (c STRING PRIMARY KEY NOT ENFORCED, rate INT, s INT, ts AS TO_TIMESTAMP_LTZ(s, 0), WATERMARK FOR ts AS ts);
        CREATE TABLE o (c STRING, s INT, ts AS TO_TIMESTAMP_LTZ(s, 0), WATERMARK FOR ts AS ts);";
    node.write(
        "r",
        &[
            r#"0|49000|EUR|{"rate":100,"s":0}"#,
            "0|50000|EUR|",
            r#"0|70000|EUR|{"rate":200,"s":70}"#,
            r#"0|99000|USD|{"s":100}"#,
        ],
    );
    node.write("o", &[20, 60, 80].map(|s| format!(r#"0|1|k|{{"c":"EUR","s":{s}}}"#)));
    let query = "SELECT o.s, rate FROM o JOIN r FOR SYSTEM_TIME AS OF o.ts ON o.c = r.c";
    assert_eq!(node.query(&format!("{tables} {query}")), "20,100 80,200");
    node.start(&format!("{tables} CREATE TABLE priced AS {query}"));
    node.shows("SELECT s, rate, EXTRACT(EPOCH FROM $rowtime) FROM priced", "20,100,20 80,200,80");
    // With its event time as its timestamp, retention would delete the record at once.
    let first = node.records("priced", r"%T,%h\n");
    assert!(first.split_once(',').is_some_and(|(timestamp, rest)| timestamp.len() == 13 && rest.starts_with("ottla.rowtime=20000")), "{first}");
}

#[test]
fn a_copy_keeps_the_first_spelling_and_partition_of_a_key() {
    let mut node = Node::new(&[]);
    node.say("topic create t -p 2 --config cleanup.policy=compact", "");
    node.start(&format!("{TABLE}; CREATE TABLE copied AS SELECT * FROM t"));
    for (record, rows) in [(r#"0|1|{"id": 1}|{"v":1}"#, "1,1"), (r#"1|2|{"id":1}|{"v":2}"#, "1,2")] {
        node.write("t", &[record]);
        node.shows("SELECT * FROM copied", rows);
    }
    node.restart(|_| ());
    node.write("t", &[r#"1|3|{"id":"1"}|{"v":3}"#]);
    node.shows("SELECT * FROM copied", "1,3");
    assert_eq!(node.query("SELECT $partition, CHAR_LENGTH($key) FROM copied"), "0,9");
    node.write("t", &[r#"1|4|{"id":1}|"#]);
    node.shows("SELECT COUNT(*) FROM copied", "0");
}

#[test]
fn the_log_position_orders_the_changes_of_a_row_in_one_millisecond() {
    let node = Node::new(&[]);
    node.topics("t", 2);
    let event = |partition, id, change: &str, lsn| {
        let row = format!(r#"{{"id":{id},"v":{lsn}}}"#);
        format!(r#"{partition}|1|{{"id":{id}}}|{{"op":{change}:{row},"source":{{"lsn":{lsn}}}}}"#)
    };
    let (create, update, delete) = (r#""c","after""#, r#""u","after""#, r#""d","before""#);
    let events = [
        [event(1, 1, create, 9), event(0, 1, update, 10)],
        [event(0, 2, create, 11), event(1, 2, update, 12)],
        [event(1, 3, create, 13), event(0, 3, delete, 14)],
        [r#"0|1|{"id":3}|"#.to_owned(), event(0, 4, create, 15)],
    ];
    node.write("t", events.as_flattened());
    let table = format!("{TABLE} WITH ('format' = 'debezium-json')");
    assert_eq!(node.query(&format!("{table}; SELECT * FROM t ORDER BY id")), "1,10 2,12 4,15");
    node.start(&format!("{table}; CREATE TABLE o AS SELECT SUM(v) s FROM t"));
    node.shows("SELECT s FROM o", "37");
}

#[test]
fn changes_at_one_log_position_are_ordered_by_the_connector_or_rejected() {
    let node = Node::new(&[]);
    for (topic, name, expected) in [("timed", "ts_us", "1,3"), ("untimed", "ts_ms", "their order is unknown")]
    {
        node.topics(topic, 2);
        node.write(topic, &[(1, 2), (0, 3)].map(|(partition, v)| {
            format!(r#"{partition}|1||{{"op":"u","after":{{"id":1,"v":{v}}},"source":{{"pos":4}},"{name}":{v}}}"#)
        }));
        let table = TABLE.replace(" t ", &format!(" {topic} "));
        let said = node.query(&format!("{table} WITH ('format' = 'debezium-json'); SELECT * FROM {topic}"));
        assert!(said == expected || (topic == "untimed" && said.contains(expected)), "{said}");
    }
}

#[test]
fn a_second_snapshot_is_a_warning_with_a_primary_key() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    node.write(
        "t",
        &[1, 2].map(|id| format!(r#"0|1|{id}|{{"op":"r","after":{{"id":{id}}},"source":{{"lsn":{id}}}}}"#)),
    );
    let (exit, said) =
        node.script(&format!("{TABLE} WITH ('format' = 'debezium-json'); SELECT * FROM t"), &[]);
    assert!(exit == 0 && said.contains("a second snapshot does not report"), "{said}");
}

#[test]
fn a_record_key_is_one_row_after_its_topic_has_grown() {
    let node = Node::new(&[]);
    node.say("topic create t -p 1 --config cleanup.policy=compact", "");
    let write = |v| {
        node.say("produce t -K |", &String::from_iter((0..100).map(|key| format!("{key}|{{\"v\":{v}}}\n"))))
    };
    write(1);
    node.start("CREATE TABLE copied AS SELECT * FROM t; CREATE TABLE total AS SELECT COUNT(*) AS n, SUM(v) AS s FROM t");
    node.say("topic alter t -p 4", "");
    write(2);
    node.say("produce t -Z -K |", &String::from_iter((0..10).map(|key| format!("{key}|\n"))));
    assert_eq!(node.query("SELECT COUNT(*), SUM(v) FROM t"), "90,180");
    node.shows("SELECT * FROM total", "90,180");
    node.shows("SELECT COUNT(*), SUM(v) FROM copied", "90,180");
}

#[test]
fn a_job_stops_if_compaction_may_have_removed_a_tombstone_that_it_has_not_read() {
    let node = Node::new(&["log.cleaner.backoff.ms=100"]);
    let settings = [
        "cleanup.policy=compact",
        "delete.retention.ms=1000",
        "segment.ms=100",
        "min.cleanable.dirty.ratio=0",
    ];
    node.say(&format!("topic create t -p 1 --config {}", settings.join(" --config ")), "");
    node.say("produce t -K |", "gone|{\"v\":1}\n");
    let job = "CREATE OR REPLACE TABLE total AS SELECT SUM(v) AS s FROM t";
    node.start(job);
    node.say("job pause total", "");
    node.say("produce t -Z -K |", "gone|\n");
    eventually(
        || node.say("produce t -K |", "kept|{\"v\":10}\n") + &node.records("t", "%k,"),
        |keys| !keys.contains("gone"),
    );
    run(&mut node.command(&["job", "resume", "total"]), "");
    node.becomes("total", "failed", "delete.retention.ms");
    assert_eq!(node.script(job, &["--rebuild", "--wait"]).0, 0);
    assert_eq!(node.query("SELECT * FROM total"), "10");
}
