//! Queries of topics: formats, transactions, compaction, permissions, and following.

use super::node::Node;
use crate::harness::{NodeProcess, run};
use client::core::parse_addresses;
use client::{ProducerRecord, ProducerSettings, TransactionSettings, TransactionalProducer};
use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Lines};
use std::process::{Child, ChildStderr, ChildStdout, Stdio};

impl Node {
    fn follow(&self, sql: &str) -> Follower {
        let mut process = self
            .command(&["sql", sql, "--follow", "--format", "csv"])
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let notes = BufReader::new(process.stderr.take().unwrap()).lines();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        assert!(lines.next().unwrap().unwrap().starts_with("$op,"));
        Follower { process, lines, notes, table: BTreeSet::new() }
    }
}

struct Follower {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    notes: Lines<BufReader<ChildStderr>>,
    table: BTreeSet<String>,
}

impl Follower {
    fn hear(&mut self, text: &str) {
        while !self.notes.next().unwrap().unwrap().contains(text) {}
    }

    /// Applies changes until the result has these rows.
    fn until(&mut self, rows: &[&str]) {
        while !self.table.iter().eq(rows) {
            let line = self.lines.next().unwrap().unwrap();
            let (change, row) = line.split_once(',').unwrap();
            assert!(
                if change == "+" { self.table.insert(row.to_owned()) } else { self.table.remove(row) },
                "{line}"
            );
        }
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

#[test]
fn a_topic_of_json_is_a_table() {
    let node = Node::new(&[]);
    node.say("topic create logs -p 3", "");
    node.say("topic create empty", "");
    let line =
        |n: i32| format!("k{n}:{{\"level\":\"{}\",\"n\":{n}}}\n", if n % 10 == 0 { "err" } else { "info" });
    node.say("produce logs -K : -z zstd -H source=test", &(0..10_000).map(line).collect::<String>());
    node.say("produce logs -p 1 -k last", r#"{"new":true}"#);
    assert_eq!(
        node.query("SELECT level, COUNT(*), SUM(n) FROM logs GROUP BY level ORDER BY level"),
        ",1, err,1000,4995000 info,9000,45000000"
    );
    assert_eq!(node.query("SELECT * FROM logs WHERE level = 'err' LIMIT 10").matches("err,").count(), 10);
    assert_eq!(
        node.query("SELECT $key, $partition, $rowtime > NOW() - INTERVAL '1' HOUR FROM logs WHERE `new`"),
        "last,1,true"
    );
    assert_eq!(
        node.query("SELECT DISTINCT CAST($headers['source'] AS STRING) AS h FROM logs ORDER BY h"),
        " test"
    );
    assert_eq!(node.query("SELECT COUNT(*) FROM empty"), "0");
    assert_eq!(node.query("SHOW TABLES"), "empty logs");
    assert!(node.query("SELECT * FROM log").contains("unknown table `log`; did you mean `logs`?"));
    assert_eq!(node.query("SHOW TABLES"), "empty logs", "a query creates no topic");
    let declared = |options: &str| {
        node.query(&format!(
            "CREATE TABLE t (n INT) WITH ('topic' = 'logs'{options}); SELECT COUNT(n) FROM t"
        ))
    };
    assert_eq!([declared(""), declared(", 'scan.startup.mode' = 'latest-offset'")], ["10000", "0"]);
    let bounded = "CREATE TABLE logs (n INT) WITH ('scan.bounded.mode' = 'latest-offset'); SELECT n FROM logs WHERE n = 7";
    assert_eq!(run(&mut node.command(&["sql", bounded, "--follow"]), "").1, "n\n7\n");
    node.say("produce empty", "not JSON");
    assert!(
        node.query("CREATE TABLE empty (a INT); SELECT * FROM empty")
            .contains("empty, partition 0, offset 0: invalid JSON")
    );
}

#[test]
fn aborted_and_open_transactions_are_not_read() {
    let node = Node::new(&[]);
    node.say("topic create t", "");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let settings = ProducerSettings::new(parse_addresses(&node.kafka).unwrap());
        let mut producer =
            TransactionalProducer::init(settings, TransactionSettings::new("t")).await.unwrap();
        for n in 1..=4 {
            let record = ProducerRecord {
                topic: "t".into(),
                value: Some(format!("{{\"n\":{n}}}").into()),
                ..Default::default()
            };
            producer.send(record).await.unwrap().await.unwrap();
            match n {
                2 => producer.commit().await.unwrap(),
                4 => {}
                _ => producer.abort().await.unwrap(),
            }
        }
    });
    assert_eq!(node.query("SELECT n FROM t"), "2");
}

#[test]
fn a_compacted_topic_is_an_upsert_table_and_its_aggregates_follow_it() {
    let node = Node::new(&[]);
    node.say("topic create users -p 2 --config cleanup.policy=compact", "");
    let set = |lines: &str| node.say("produce users -K : -Z", lines);
    set(
        "a:{\"city\":\"Oslo\",\"age\":30}\nb:{\"city\":\"Oslo\",\"age\":40}\nc:{\"city\":\"Rome\",\"age\":1}\nc:\n",
    );
    assert_eq!(node.query("SELECT $key, city FROM users ORDER BY 1"), "a,Oslo b,Oslo");
    let mut follower = node.follow("SELECT city, COUNT(*), MAX(age) FROM users GROUP BY city");
    follower.until(&["Oslo,2,40"]);
    set("b:{\"city\":\"Rome\",\"age\":41}\n");
    follower.until(&["Oslo,1,30", "Rome,1,41"]);
    node.say("topic alter users --partitions 3", "");
    node.say("produce users -p 2 -k d", r#"{"city":"Rome","age":50}"#);
    follower.until(&["Oslo,1,30", "Rome,2,50"]);
    for (rejected, cause) in [
        ("SELECT * FROM users ORDER BY age", "has to begin with the ascending event time"),
        ("SELECT * FROM users LIMIT 1", "follows its input is not supported"),
        ("SELECT NOW() FROM users", "of rows that can change is not supported"),
    ] {
        assert!(run(&mut node.command(&["sql", rejected, "--follow"]), "").2.contains(cause), "{rejected}");
    }
    node.say("topic delete users", "");
    follower.hear("the topic users was deleted");
    assert_eq!(follower.process.wait().unwrap().code(), Some(1));
}

#[test]
fn an_upsert_table_includes_the_records_that_are_written_while_it_is_read() {
    let node = Node::new(&[]);
    node.say("topic create users --config cleanup.policy=compact", "");
    node.say("produce users -k a", r#"{"s":"old"}"#);
    // Constant rows come after the ends of the topics are looked up, and before any record is read. These fill the pipes.
    let constants = "SELECT REPEAT('x', 500000) AS s UNION ALL ".repeat(4);
    let sql = format!(
        "CREATE TABLE users (s STRING) WITH ('connector' = 'upsert-kafka'); {constants} SELECT s FROM users"
    );
    let query = ["sql", &sql, "--format", "json", "--timeout", "90"];
    let mut process = node.command(&query).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(process.stdout.take().unwrap());
    assert!(!output.fill_buf().unwrap().is_empty());
    node.say("produce users -k a", r#"{"s":"new"}"#);
    assert_eq!(output.lines().map(Result::unwrap).skip(4).collect::<Vec<_>>(), [r#"{"s":"new"}"#]);
    assert!(process.wait().unwrap().success());
}

#[test]
fn a_follower_reads_a_partition_that_is_added_after_a_restart() {
    let mut node = Node::new(&[]);
    node.say("produce t", r#"{"n":1}"#);
    let mut follower = node.follow("SELECT SUM(n) FROM t");
    follower.until(&["1"]);
    node.process.kill().unwrap();
    node.process.wait().unwrap();
    follower.hear("waiting for t");
    let registry = format!("ottla.schema.registry.listeners={}", node.registry);
    let mut restart = node.command(&[
        "dev",
        "--listen",
        &node.kafka,
        "--http",
        "127.0.0.1:0",
        "--set",
        &registry,
        "--data-dir",
    ]);
    node.process = NodeProcess::start(restart.arg(node.data.path()));
    follower.hear("t is available again");
    node.say("topic alter t --partitions 2", "");
    node.say("produce t -p 1", r#"{"n":2}"#);
    follower.until(&["3"]);
}

#[test]
fn binary_keys_stay_apart_and_large_records_need_little_memory() {
    let node = Node::new(&[]);
    for key in ["gA==", "gQ=="] {
        node.say("produce keys --input json", &format!(r#"{{"key_base64":"{key}","value":"{{}}"}}"#));
    }
    assert_eq!(node.query("SELECT DISTINCT $key FROM keys"), "'0x80 '0x81");
    node.say("produce headers -H h=1 -H h=2", "{}");
    assert_eq!(node.query("SELECT CARDINALITY($headers), CAST($headers['h'] AS STRING) FROM headers"), "1,2");
    node.say("topic create large -p 8", "");
    node.say("produce large -z zstd", &format!("{{\"s\":\"{}\"}}\n", "x".repeat(5_000)).repeat(10_000));
    let query = ["sql", "SELECT SUM(CHAR_LENGTH(s)) AS n FROM large", "--memory", "32M", "--timeout", "90"];
    assert_eq!(run(&mut node.command(&query), ""), (0, "n\n50000000\n".to_owned(), String::new()));
}

#[test]
fn columns_come_from_the_schemas_of_the_records() {
    let avro = r#"{"type":"record","name":"Order","fields":[
        {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
        {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
        {"name":"day","type":["null",{"type":"int","logicalType":"date"}]},
        {"name":"raw","type":"bytes"},
        {"name":"notes","type":{"type":"map","values":["null","string"]}},
        {"name":"next","type":["null","Order"],"default":null}]}"#;
    let protobuf = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Click { uint64 user_id = 1; int32 count = 2; optional int32 rank = 3; Kind kind = 4; repeated string tags = 5;
        google.protobuf.Timestamp at = 6; map<int32, bool> flags = 7; } enum Kind { PLAIN = 0; AD = 1; }"#;
    let cases = [
        (
            ("orders", "avsc", avro),
            r#"{"price":-12.5,"at":-1,"day":{"int":19782},"raw":"\u00ff","notes":{"k":{"string":"v"}}}"#,
            r#"{"price":-12.50,"at":"1969-12-31 23:59:59.999Z","day":"2024-02-29","raw":"/w==","notes":{"k":"v"},"next":null}"#,
        ),
        (
            ("clicks", "proto", protobuf),
            r#"{"userId":"18446744073709551615","at":"2026-12-26T10:00:00.5Z","flags":{"7":true}}"#,
            r#"{"user_id":18446744073709551615,"count":0,"rank":null,"kind":"PLAIN","tags":[],"at":"2026-12-26 10:00:00.500000Z","flags":{"7":true}}"#,
        ),
        (("pages", "json", r#"{"type":"object"}"#), r#"{"path":"/"}"#, r#"{"path":"/"}"#),
    ];
    let node = Node::new(&[]);
    for ((topic, extension, schema), record, row) in cases {
        std::fs::write(node.data.path().join(format!("schema.{extension}")), schema).unwrap();
        node.say(&format!("schema register {topic}-value schema.{extension}"), "");
        node.say(&format!("produce {topic} --schema"), record);
        let (_, output, error) =
            run(&mut node.command(&["sql", &format!("SELECT * FROM {topic}"), "--format", "json"]), "");
        assert_eq!(output.trim_end(), row, "{error}");
    }
    let mut unreachable = node.command(&[
        "sql",
        "SET 'ottla.on-error' = 'skip'; CREATE TABLE pages (path STRING); SELECT * FROM pages",
    ]);
    let (exit, _, error) =
        run(unreachable.args(["--registry", &format!("http://{}", node.kafka), "--timeout", "5"]), "");
    assert!(exit == 1 && error.contains("cannot be read"), "{error}");
}

#[test]
fn a_query_has_the_permissions_of_its_user() {
    let node = Node::secure(&[]);
    node.say("produce t --command-config admin", r#"{"secret":7}"#);
    let query = |sql| run(&mut node.command(&["sql", sql, "--command-config", "jana"]), "");
    let allow = |operation| {
        node.say(&format!("acl add --user jana --operation {operation} --topic t --command-config admin"), "")
    };
    allow("describe");
    for sql in ["DESCRIBE t", "CREATE TABLE t (secret INT); SELECT * FROM t"] {
        let (exit, _, error) = query(sql);
        assert!(exit == 1 && error.contains("TOPIC_AUTHORIZATION_FAILED"), "{error}");
    }
    allow("read");
    assert!(query("SELECT * FROM t").2.contains("DescribeConfigs"));
    assert_eq!(query("CREATE TABLE t (secret INT); SELECT * FROM t").1, "secret\n7\n");
    allow("describe-configs");
    assert_eq!(query("SELECT * FROM t").1, "secret\n7\n");
}
