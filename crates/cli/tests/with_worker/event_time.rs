//! Event time across jobs and time zones, and the warnings of a job that leaves something out.

use super::node::Node;
use super::recovery::workers;
use crate::harness::{eventually, run, signal};
use client::core::parse_addresses;
use client::{ProducerRecord, ProducerSettings, TransactionSettings, TransactionalProducer};
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

const TIMED: &str = "(ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)";

#[test]
fn a_window_over_the_backlog_of_a_union_counts_every_record() {
    let node = Node::new(&[]);
    node.topics("a b", 3);
    node.topics("merged", 1);
    for (topic, parity) in [("a", 0), ("b", 1)] {
        let record = |s: i32| {
            format!(
                r#"{}|{}|k|{{"ts":"1970-01-01 0{}:{:02}:{:02}"}}"#,
                s % 3,
                s * 1_000,
                s / 3_600,
                s / 60 % 60,
                s % 60
            )
        };
        node.write(topic, &Vec::from_iter((3_600..7_220).filter(|s| s % 2 == parity).map(record)));
    }
    let count = |name, time| {
        format!(
            "CREATE TABLE {name} AS SELECT COUNT(*) AS n FROM merged GROUP BY TUMBLE({time}, INTERVAL '1' MINUTE)"
        )
    };
    node.start(&format!(
        "CREATE TABLE a {TIMED}; CREATE TABLE b {TIMED}; CREATE TABLE merged {TIMED}; {};
         INSERT INTO merged SELECT * FROM a UNION ALL SELECT * FROM b",
        count("before", "ts")
    ));
    node.start(&count("after", "$rowtime"));
    for job in ["before", "after"] {
        node.shows(&format!("SELECT SUM(n) FROM {job} WHERE n = 60"), "3600");
        assert_eq!(node.job(job)["dead_letters"], 0);
    }
}

#[test]
fn local_times_may_be_ahead_and_losses_are_reported_everywhere() {
    let mut node = Node::new(&[]);
    let times = [481, 482, 470, 1_000]
        .map(|minutes| format!("(TIMESTAMPADD(MINUTE, {minutes}, LOCALTIMESTAMP))"))
        .join(", ");
    node.start(&format!(
        "CREATE TABLE t {TIMED} WITH ('ottla.watermark.wait-for-backlog' = 'false'); INSERT INTO t VALUES {times};
         CREATE TABLE counts AS SELECT COUNT(*) AS n FROM t GROUP BY TUMBLE(ts, INTERVAL '10' SECOND)"
    ));
    node.shows("SELECT n, $rowtime > NOW() + INTERVAL '7' HOUR FROM counts", "1,true");
    node.restart(|_| ());
    node.warns("counts", "late-records", "t, partition 0, offset 2");
    node.warns("counts", "dead-letters", "15 hours ahead");
    for command in [&["job", "list"][..], &["job", "describe", "counts"], &["doctor"]] {
        let (_, output, error) = run(&mut node.command(command), "");
        let said = output + &error;
        assert!(
            ["1 record was late", "Raise the delay", "A rebuild needs a new target"]
                .iter()
                .all(|part| said.contains(part)),
            "{said}"
        );
    }
    assert!(
        node.ask("GET /metrics", "", "")
            .1
            .contains(r#"ottla_job_warnings{name="counts",kind="late-records"} 1"#)
    );
}

#[test]
fn a_job_names_the_partition_that_holds_its_watermark() {
    let node = Node::new(&[]);
    node.topics("t", 2);
    node.write("t", &["0|1000|k|{}", "0|200000|k|{}", "1|2000|k|{}"]);
    node.start(
        "SET 'table.exec.source.idle-timeout' = '1 h'; SET 'ottla.watermark.delay' = '1 min';
         CREATE TABLE counts AS SELECT COUNT(*) AS n FROM t GROUP BY TUMBLE($rowtime, INTERVAL '1' MINUTE)",
    );
    node.becomes(
        "counts",
        "running",
        "t-1, which is idle after 3600 s without records ('scan.watermark.idle-timeout')",
    );
    node.write("t", &["1|100000|k|{}", "1|50000|k|{}", "1|120000|k|{}"]);
    node.shows("SELECT n FROM counts", "3");
}

#[test]
fn a_longer_delay_covers_the_backlog_of_a_producer_after_an_outage() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    node.write("t", &["0|100000|k|{}"]);
    let count = |name| {
        format!(
            "CREATE TABLE {name} AS SELECT COUNT(*) AS n FROM t GROUP BY TUMBLE($rowtime, INTERVAL '1' SECOND);"
        )
    };
    node.start(&format!("{} SET 'ottla.watermark.delay' = '10 min'; {}", count("prompt"), count("patient")));
    // The clock has closed the first window.
    node.shows("SELECT n FROM prompt", "1");
    node.write("t", &Vec::from_iter((100..130).chain([1_000]).map(|second| format!("0|{second}500|k|{{}}"))));
    node.warns("prompt", "late-records", "late");
    node.shows("SELECT SUM(n) FROM patient", "31");
    assert_eq!(node.job("patient")["dead_letters"], 0);
}

#[test]
fn a_job_without_open_windows_names_the_frozen_job_that_holds_its_watermark() {
    let node = Node::new(&[]);
    node.topics("t copied", 1);
    let tables = format!("CREATE TABLE t {TIMED}; CREATE TABLE copied {TIMED};");
    node.start(&format!("{tables} INSERT INTO copied SELECT * FROM t"));
    let writer = eventually(|| workers(&node), |all| all.len() == 1).remove(0);
    node.start(&format!(
        "{tables} CREATE TABLE counts AS SELECT COUNT(*) AS n FROM copied GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE)"
    ));
    signal("STOP", &writer);
    node.say("produce t", "{\"ts\":\"2026-01-01 00:00:01\"}\n{\"ts\":\"2026-01-01 00:02:00\"}\n");
    node.warns("counts", "watermark-held", "the job copied, which writes copied and is not running");
    assert_eq!(node.job("copied")["state"], "waiting");
    signal("CONT", &writer);
    node.shows("SELECT n FROM counts", "1");
    eventually(|| node.job("counts")["warnings"].clone(), |all| *all == serde_json::json!([]));
}

#[test]
fn records_that_a_filter_drops_still_close_the_windows_of_its_reader() {
    let node = Node::new(&[]);
    node.topics("t kept", 1);
    node.say(
        "produce t",
        &["00:01", "00:02", "01:10"].map(|time| format!("{{\"ts\":\"2026-01-01 00:{time}\"}}\n")).concat(),
    );
    node.start(&format!(
        "CREATE TABLE t {TIMED}; CREATE TABLE kept {TIMED}; INSERT INTO kept SELECT * FROM t WHERE MINUTE(ts) = 0;
         CREATE TABLE counts AS SELECT COUNT(*) AS n FROM kept GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE)"));
    node.shows("SELECT n FROM counts", "2");
}

#[test]
fn a_burst_passes_a_job_that_keeps_its_partitions_and_lacks_the_event_time() {
    let node = Node::new(&[]);
    node.topics("t copied", 2);
    node.write(
        "t",
        &[(0, 1), (1, 2), (0, 70), (1, 80)].map(|(partition, s)| format!(r#"{partition}|1|k|{{"s":{s}}}"#)),
    );
    let columns = "(s INT, ts AS TO_TIMESTAMP_LTZ(s, 0), WATERMARK FOR ts AS ts)";
    node.start(&format!(
        "SET 'table.exec.source.idle-timeout' = '0'; CREATE TABLE t {columns}; CREATE TABLE copied {columns};
         INSERT INTO copied SELECT s FROM t;
         CREATE TABLE counts AS SELECT COUNT(*) AS n FROM copied GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE)"
    ));
    node.shows("SELECT n FROM counts", "2");
}

#[test]
fn a_watermark_that_follows_the_clock_makes_up_for_a_pause() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    node.write("t", &[r#"0|1000|k|{"n":1}"#]);
    node.start(
        "CREATE TABLE counts AS SELECT COUNT(*) AS n FROM t GROUP BY TUMBLE($rowtime, INTERVAL '1' HOUR)",
    );
    let watermark = |job: &serde_json::Value| job["watermark_ms"].as_i64().unwrap_or(0);
    node.say("job pause counts", "");
    let paused = watermark(&node.job("counts"));
    #[expect(clippy::disallowed_methods, reason = "the test is about the time that passes")]
    std::thread::sleep(std::time::Duration::from_secs(20));
    node.say("job resume counts", "");
    // Otherwise its first step would be the 10 seconds for which it is idle, and held after the restart.
    let first = eventually(|| node.job("counts"), |job| watermark(job) > paused + 8_000);
    assert!(watermark(&first) >= paused + 20_000, "{paused} {first}");
}

#[test]
fn joins_by_time_wait_for_empty_partitions_and_name_them() {
    let node = Node::new(&[]);
    node.topics("l", 1);
    node.topics("r", 2);
    let record = |partition: i32, key: &str, second: i32| {
        format!(r#"{partition}|1|{key}|{{"k":"{key}","s":{second}}}"#)
    };
    node.write("l", &[record(0, "a", 10), record(0, "a", 100)]);
    node.write("r", &[record(1, "b", 150)]);
    let columns = "(k STRING, s INT, ts AS TO_TIMESTAMP_LTZ(s, 0), WATERMARK FOR ts AS ts)";
    let temporal = "SELECT l.s, r.s AS version FROM l JOIN r FOR SYSTEM_TIME AS OF l.ts ON l.k = r.k";
    node.start(&format!(
        "CREATE TABLE l {columns}; CREATE TABLE r {columns}; CREATE TABLE versions AS {temporal};
         CREATE TABLE pairs AS SELECT l.s, r.s AS other FROM l LEFT JOIN r ON l.k = r.k AND r.ts BETWEEN l.ts - INTERVAL '9' SECOND AND l.ts;
         CREATE TABLE windows AS SELECT COUNT(*) AS n FROM (SELECT * FROM l UNION ALL SELECT * FROM r) GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE)"
    ));
    // The job that started last has passed the empty partition.
    node.shows("SELECT n FROM windows", "1");
    for job in ["versions", "pairs"] {
        node.becomes(
            job,
            "running",
            "r-0, which is idle after 300 s without records ('scan.watermark.idle-timeout')",
        );
    }
    node.write("r", &[record(0, "a", 5), record(0, "a", 200)]);
    node.shows("SELECT * FROM versions WHERE s = 10", "10,5");
    node.shows("SELECT * FROM pairs", "10,5");
    // A late version still applies, so it is no dead letter.
    node.write("r", &[record(0, "a", 7)]);
    node.warns("versions", "late-records", "may be final");
    let warnings = |job| node.job(job)["warnings"].to_string();
    assert!(!warnings("versions").contains("dlq."), "{}", warnings("versions"));
    node.warns("windows", "late-records", "late");
    assert!(warnings("windows").contains("`ottla consume dlq.sql.windows`"), "{}", warnings("windows"));
}

#[test]
fn an_open_transaction_is_named_by_a_job_without_windows_and_by_its_readers() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    node.say("produce t", r#"{"ts":"2026-01-01 00:00:01"}"#);
    node.start(&format!(
        "CREATE TABLE t {TIMED}; CREATE TABLE kept {TIMED}; CREATE TABLE copied {TIMED};
         INSERT INTO kept SELECT * FROM t WHERE MINUTE(ts) < 9; INSERT INTO copied SELECT * FROM kept;
         CREATE TABLE counts AS SELECT COUNT(*) AS n FROM copied GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE)"
    ));
    let commit = open_transaction(&node, "t");
    node.becomes("kept", "running", "it waits for t-0, which has an open transaction");
    node.becomes(
        "counts",
        "running",
        "the job copied, which writes copied and waits for an open transaction",
    );
    commit();
    node.shows("SELECT n FROM counts", "1");
    eventually(|| node.job("kept")["detail"].clone(), serde_json::Value::is_null);
}

#[test]
fn wait_returns_only_when_the_result_can_be_read() {
    let node = Node::new(&[]);
    node.topics("t o", 1);
    node.say("produce t", r#"{"ts":"2026-01-01 00:00:01"}"#);
    let commit = open_transaction(&node, "o");
    let script = format!("CREATE TABLE t {TIMED}; CREATE TABLE o {TIMED}; INSERT INTO o SELECT * FROM t");
    let mut command = node.command(&["sql", &script, "--wait", "--timeout", "90"]);
    let mut waiting = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut said = BufReader::new(waiting.stderr.take().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains("an open transaction in o-0")));
    assert!(waiting.try_wait().unwrap().is_none());
    commit();
    assert!(waiting.wait().unwrap().success());
    assert_eq!(node.query("SELECT COUNT(*) FROM o"), "2");
}

/// Writes a record in a transaction, which the result commits.
fn open_transaction(node: &Node, topic: &str) -> impl FnOnce() + use<> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut producer = runtime.block_on(async {
        let settings = ProducerSettings::new(parse_addresses(&node.kafka).unwrap());
        let mut producer =
            TransactionalProducer::init(settings, TransactionSettings::new("t")).await.unwrap();
        let value = Some(r#"{"ts":"2026-01-01 00:02:00"}"#.into());
        let record = ProducerRecord { topic: topic.into(), value, ..Default::default() };
        producer.send(record).await.unwrap().await.unwrap();
        producer
    });
    move || runtime.block_on(producer.commit()).unwrap()
}
