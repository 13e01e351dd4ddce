//! A job follows what its undeclared inputs turn out to be, or stops if it cannot.

use super::node::Node;

const EVENTS: &str = "{\"c\":\"de\",\"p\":\"a\"}\n{\"c\":\"de\",\"p\":\"a\"}\n{\"c\":\"de\",\"p\":\"b\"}\n";

#[test]
fn a_reader_stops_before_a_wrong_row_if_the_writer_changes_its_key_or_drops_a_column() {
    let node = Node::new(&[]);
    node.say("produce events", EVENTS);
    let up = |columns, key| {
        format!(
            "CREATE OR REPLACE TABLE up AS SELECT {key}, COUNT(*) AS {columns} FROM events GROUP BY {key}"
        )
    };
    let down = "CREATE OR REPLACE TABLE down AS SELECT c, SUM(n) AS n FROM up GROUP BY c";
    node.start(&format!("{}; {down}", up("n", "c")));
    assert_eq!(node.script(&up("n", "c, p"), &["--rebuild", "--wait"]).0, 0);
    node.becomes("down", "failed", "the job up now writes up with another key");
    assert_eq!(node.query("SELECT * FROM down"), "de,3");
    node.say("produce events", EVENTS);
    assert_eq!(node.script(down, &["--rebuild", "--wait"]).0, 0);
    node.shows("SELECT * FROM down", "de,6");
    node.start(&up("renamed", "c, p"));
    node.becomes("down", "failed", "without the column `n`");
    assert_eq!(node.query("SELECT * FROM down"), "de,6");
}

#[test]
fn a_job_stops_if_its_input_becomes_compacted_and_can_go_on_with_a_declaration() {
    let node = Node::new(&[]);
    node.say("produce t -K |", "a|{\"v\":1}\na|{\"v\":2}\n");
    let job = "CREATE OR REPLACE TABLE total AS SELECT SUM(v) AS s FROM t";
    node.start(job);
    node.say("config set --topic t cleanup.policy=compact", "");
    let stopped = node.becomes("total", "failed", "cleanup.policy of t has changed");
    let (_, declaration) = stopped["detail"].as_str().unwrap().split_once("instead: ").unwrap();
    node.say("produce t -K |", "a|{\"v\":4}\n");
    node.start(&format!("{declaration} {job}"));
    assert_eq!(node.query("SELECT * FROM total"), "7");
}

#[test]
fn a_field_that_was_null_or_empty_gets_the_type_of_its_first_value() {
    let node = Node::new(&[]);
    node.say("produce t", r#"{"k":"a","v":null,"tags":[],"o":{},"r":{"x":null}}"#);
    node.start(
        "CREATE TABLE top AS SELECT k, MAX(v) AS m FROM t GROUP BY k; CREATE TABLE copied AS SELECT * FROM t",
    );
    let later = r#"{"k":"a","v":158,"tags":[9,10],"o":{"n":1},"r":{"x":true}}"#;
    node.say("produce t", &format!("{{\"k\":\"a\",\"v\":98}}\n{later}\n"));
    node.shows("SELECT m + 1 FROM top", "159");
    node.shows("SELECT COUNT(*) FROM copied", "3");
    assert_eq!(node.records("copied", r"%v\n").lines().last(), Some(later));
}

#[test]
fn a_field_that_has_had_text_stays_text_and_text_among_numbers_stops_a_comparison() {
    let node = Node::new(&[]);
    node.say("produce t", r#"{"v":null,"zip":10115}"#);
    node.start(
        "CREATE TABLE top AS SELECT MAX(v) AS m FROM t; CREATE TABLE zips AS SELECT MAX(zip) AS m FROM t",
    );
    node.say("produce t", r#"{"v":"1a"}"#);
    node.shows("SELECT * FROM top", "1a");
    node.say("produce t", r#"{"v":2,"zip":"SW1A"}"#);
    node.shows("SELECT UPPER(m) FROM top", "2");
    node.becomes("zips", "failed", "`zip` STRING");
}

#[test]
fn a_value_of_another_kind_widens_its_column_even_if_it_could_be_converted() {
    let node = Node::new(&[]);
    node.say("produce t", "{\"zip\":1234,\"v\":1,\"on\":true}\n{\"v\":2}\n");
    node.start("CREATE TABLE copied AS SELECT * FROM t; CREATE TABLE mean AS SELECT AVG(v) AS a FROM t");
    node.say("produce t", "{\"zip\":\"01234\",\"v\":2.0,\"on\":\"yes\"}\n{\"v\":2}\n");
    node.shows("SELECT a FROM mean", "1.75");
    node.shows("SELECT zip, `on` FROM copied WHERE zip IS NOT NULL", "1234,true 01234,yes");
}

#[test]
fn a_reader_takes_a_wider_type_of_its_writer_and_stops_at_any_other() {
    let node = Node::new(&[]);
    node.say("produce t", r#"{"k":"a","v":9,"t":"2026-01-01 10:00:05.5"}"#);
    let up = |value, digits| {
        format!(
            "CREATE OR REPLACE TABLE up AS SELECT k, {value} AS v, CAST(MAX(t) AS TIMESTAMP({digits})) AS t FROM t GROUP BY k"
        )
    };
    node.start(&format!("{}; CREATE TABLE down AS SELECT * FROM up", up("MAX(v)", 0)));
    node.start(&up("LPAD(CAST(MAX(v) AS STRING), 4, '0')", 3));
    node.shows("SELECT v, DATE_FORMAT(t, 'ss.SSS') FROM down", "0009,05.500");
    node.start(&up("MAX(v)", 3));
    node.becomes("down", "failed", "with `v` as BIGINT");
}

#[test]
fn the_readers_of_a_job_follow_when_a_field_gets_its_first_value() {
    let node = Node::new(&[]);
    node.say("produce t", r#"{"k":"a","v":null,"l":[]}"#);
    node.start(
        "CREATE TABLE copied AS SELECT * FROM t; CREATE TABLE top AS SELECT k, MAX(v) AS m FROM copied GROUP BY k;
         CREATE TABLE lists AS SELECT k, l FROM copied; CREATE TABLE `all` AS SELECT * FROM top",
    );
    node.say("produce t", "{\"k\":\"a\",\"v\":9,\"l\":[{\"y\":1}]}\n{\"k\":\"a\",\"v\":10}\n");
    node.shows("SELECT m + 1 FROM `all`", "11");
    node.shows("SELECT SUM(l[1].y) FROM lists", "1");
}

#[test]
fn a_rebuild_without_a_job_is_refused_if_the_target_has_rows() {
    let node = Node::new(&[]);
    node.say("produce events", EVENTS);
    let job = "CREATE TABLE pages (p STRING); INSERT INTO pages SELECT p FROM events";
    assert_eq!(node.script(job, &["--rebuild", "--wait"]).0, 0);
    node.say("job delete pages", "");
    let (exit, said) = node.script(job, &["--rebuild", "--wait"]);
    assert!(exit == 1 && said.contains("there is no job to rebuild"), "{said}");
    assert_eq!(node.query("SELECT COUNT(*) FROM pages"), "3");
}

#[test]
fn the_status_of_a_job_with_many_partitions_exceeds_a_string_of_the_protocol() {
    let (node, topic) = (Node::new(&[]), "t".repeat(200));
    node.topics(&topic, 100);
    node.say(&format!("produce {topic}"), EVENTS);
    node.start(&format!("CREATE TABLE total AS SELECT COUNT(*) AS n FROM {topic}"));
    assert_eq!(node.job("total")["positions"].as_array().unwrap().len(), 100);
}
