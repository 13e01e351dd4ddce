//! Jobs that write topics: their results, their life cycle, their errors and their permissions.

use super::node::Node;
use super::revisions::KEEP;
use crate::harness::{eventually, run};

const CLICKS: &str = "CREATE TABLE clicks (page STRING, n INT);";

fn clicks(rows: &[(&str, i32)]) -> String {
    rows.iter().map(|(page, n)| format!("{{\"page\":\"{page}\",\"n\":{n}}}\n")).collect::<Vec<_>>().concat()
}

#[test]
fn a_job_is_paused_replaced_rebuilt_and_deleted() {
    let node = Node::new(&[]);
    node.say("topic create clicks -p 3", "");
    node.say("produce clicks", &clicks(&[("a", 1), ("b", 2), ("a", 3)]));
    let job = |verb: &str, select: &str, rest: &str| {
        format!(
            "{CLICKS} {verb} TABLE totals AS SELECT page, {select} AS total FROM clicks {rest} GROUP BY page"
        )
    };
    let totals = "SELECT * FROM totals ORDER BY page";
    node.start(&job("CREATE", "SUM(n)", ""));
    assert_eq!(node.query(totals), "a,4 b,2");
    assert!(node.say("topic describe totals", "").contains("cleanup.policy=compact"));
    assert!(node.script(&job("CREATE", "SUM(n)", ""), &[]).1.contains("use CREATE OR REPLACE"));
    assert!(node.ask("GET /metrics", "", "").1.contains("ottla_job_records_in_total{name=\"totals\"} 3"));
    assert!(node.ask("GET /metrics", "", "").1.contains("ottla_job_waiting{name=\"totals\"} 0"));

    node.say("job pause totals", "");
    node.say("produce clicks", &clicks(&[("b", 5)]));
    let (exit, said) = node.script(&job("CREATE OR REPLACE", "SUM(n)", ""), &["--wait"]);
    assert!(exit == 1 && said.contains("is paused"), "{said}");
    assert_eq!(node.query(totals), "a,4 b,2");
    let script = node.say("job export totals", "");
    assert!(script.contains("'connector' = 'upsert-kafka'") && script.contains("INSERT INTO"), "{script}");
    node.say("job resume totals", "");
    node.shows(totals, "a,4 b,7");

    assert!(node.start(&job("CREATE OR REPLACE", "SUM(n) * 10", "")).contains("keeps its state"));
    node.say("produce clicks", &clicks(&[("b", 1)]));
    node.shows(totals, "a,40 b,80");
    let other = job("CREATE OR REPLACE", "MAX(n)", "WHERE page = 'b'");
    assert!(node.script(&other, &[]).1.contains("--rebuild recomputes it"));
    assert_eq!(node.script(&other, &["--rebuild", "--wait"]).0, 0);
    assert_eq!(node.query(totals), "b,5");

    node.say("job delete totals", "");
    assert_eq!(node.say("job list --output json", "").trim(), "[]");
    assert!(!node.say("topic list", "").contains("sql"));
    assert_eq!(node.query(totals), "b,5");
    eventually(|| std::fs::read_dir(node.data.path().join("sql")).unwrap().count(), |stores| *stores == 0);
}

#[test]
fn windows_close_with_the_watermark_and_late_records_are_dead_letters() {
    let node = Node::new(&[]);
    node.say("topic create views", "");
    let views = |seconds: &[i32]| {
        let line = |second| format!("{{\"ts\":\"2026-01-01 00:00:{second:02}\"}}\n");
        node.say("produce views", &seconds.iter().map(line).collect::<Vec<_>>().concat());
    };
    views(&[1, 9, 12, 8, 16]);
    node.start(
        "CREATE TABLE views (ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
           WITH ('ottla.watermark.advance-when-idle' = 'false');
         CREATE TABLE counts AS SELECT window_end, COUNT(*) AS n
         FROM TUMBLE(TABLE views, DESCRIPTOR(ts), INTERVAL '10' SECOND) GROUP BY window_start, window_end",
    );
    let counts = "SELECT SECOND(window_end), n FROM counts ORDER BY window_end";
    assert_eq!(node.query(counts), "10,3");
    views(&[3, 30]);
    node.shows(counts, "10,3 20,2");
    let letter = node.say("consume dlq.sql.counts -e -f %v|%h", "");
    assert!(letter.contains("00:00:03") && letter.contains("it is late"), "{letter}");
}

#[test]
fn a_bad_record_is_a_dead_letter_is_skipped_or_fails_the_job() {
    let node = Node::new(&[]);
    node.say("produce clicks", &(clicks(&[("a", 2), ("b", 0)]) + "not JSON\n" + &clicks(&[("c", 4)])));
    let job = |name: &str, divisor: &str| {
        format!("{CLICKS} CREATE OR REPLACE TABLE {name} AS SELECT page, 8 / {divisor} AS q FROM clicks")
    };
    assert!(node.start(&job("kept", "n")).contains("has rejected 2 records"));
    node.start(&format!("SET 'ottla.on-error' = 'skip'; {}", job("skipped", "n")));
    let (exit, said) =
        node.script(&format!("SET 'ottla.on-error' = 'fail'; {}", job("failed", "n")), &["--wait"]);
    assert!(exit == 1 && said.contains("offset 1"), "{said}");
    for (name, letters) in [("kept", true), ("skipped", false)] {
        assert_eq!(node.query(&format!("SELECT * FROM {name}")), "a,4 c,2");
        assert_eq!(node.job(name)["dead_letters"], 2);
        assert_eq!(node.say("topic list", "").contains(&format!("dlq.sql.{name}")), letters);
    }
    assert!(node.job("skipped")["sql"].as_str().unwrap().starts_with("SET 'ottla.on-error' = 'skip';"));
}

#[test]
fn changes_of_a_database_are_joined_and_written_as_change_events() {
    let node = Node::new(&[]);
    let event = |op: &str, before: &str, after: &str| {
        format!("{{\"op\":\"{op}\",\"before\":{before},\"after\":{after}}}\n")
    };
    let (ann, renamed) = (r#"{"id":1,"name":"ann"}"#, r#"{"id":1,"name":"anne"}"#);
    node.say("produce users", &(event("r", "null", ann) + &event("c", "null", r#"{"id":2,"name":"bob"}"#)));
    node.say(
        "produce orders",
        "{\"buyer\":1,\"price\":5}\n{\"buyer\":2,\"price\":7}\n{\"buyer\":1,\"price\":1}",
    );
    node.start(
        "CREATE TABLE users (id INT, name STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('format' = 'debezium-json');
         CREATE VIEW spent AS SELECT name, SUM(price) * MAX(factor) AS total
           FROM orders JOIN users ON buyer = id CROSS JOIN (SELECT 10 AS factor) GROUP BY name;
         CREATE TABLE upserts AS SELECT * FROM spent;
         CREATE TABLE events WITH ('format' = 'debezium-json') AS SELECT * FROM spent",
    );
    assert_eq!(node.query("SELECT * FROM events ORDER BY name"), "ann,60 bob,70");
    node.say("produce users", &(event("u", ann, renamed) + &event("d", r#"{"id":2}"#, "null")));
    for table in ["upserts", "events"] {
        node.shows(&format!("SELECT * FROM {table}"), "anne,60");
    }
}

#[test]
fn a_job_has_the_permissions_of_its_owner() {
    let node = Node::secure(&[]);
    let acl = |verb: &str, operation: &str, topic: &str| {
        node.say(
            &format!("acl {verb} --user jana --operation {operation} --topic {topic} --command-config admin"),
            "",
        );
    };
    let write = |n| node.say("produce clicks --command-config admin", &clicks(&[("a", n)]));
    let sql = format!("{CLICKS} CREATE TABLE copy AS SELECT n FROM clicks");
    let create = || node.script(&sql, &["--command-config", "jana", "--wait"]);
    write(1);
    acl("add", "describe", "clicks");
    ["create", "describe", "describe-configs"].iter().for_each(|operation| acl("add", operation, "copy"));
    assert!(create().1.contains("lacks the permission Read on the topic clicks"));
    acl("add", "read", "clicks");
    assert!(create().1.contains("lacks the permission Write on the topic copy"));
    acl("add", "write", "copy");
    assert_eq!(create().0, 0);

    let as_user = |user: &str, command: &str| {
        run(node.command(&command.split(' ').collect::<Vec<_>>()).args(["--command-config", user]), "")
    };
    assert_eq!(as_user("omar", "job list --output json").1.trim(), "[]");
    assert!(as_user("omar", "job delete copy").2.contains("needs its owner"));
    assert_eq!(as_user("jana", "consume __sql.copy -e").0, 1);
    assert_eq!(node.job("copy")["owner"], "User:jana");

    acl("remove", "read", "clicks");
    write(2);
    node.becomes("copy", "waiting", "TOPIC_AUTHORIZATION_FAILED");
    assert_eq!(as_user("admin", "consume copy -e").1, "{\"n\":1}\n");
    acl("add", "read", "clicks");
    eventually(|| as_user("admin", "consume copy -e").1, |all| all == "{\"n\":1}\n{\"n\":2}\n");
}

#[test]
fn jobs_are_limited_in_number_and_state() {
    let node = Node::new(&["ottla.sql.workers.max=1", "ottla.sql.state.bytes.max=200000"]);
    node.say("produce clicks", &clicks(&[("a", 1)]));
    node.start(&format!("{CLICKS} CREATE TABLE first AS SELECT DISTINCT page FROM clicks"));
    node.script(&format!("{CLICKS} CREATE TABLE second AS SELECT n FROM clicks"), &[]);
    node.becomes("second", "waiting", "ottla.sql.workers.max");
    let pages: Vec<String> =
        (0..20_000_u64).map(|n| format!("{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15))).collect();
    node.say("produce clicks", &clicks(&pages.iter().map(|page| (page.as_str(), 1)).collect::<Vec<_>>()));
    node.becomes("first", "failed", "ottla.sql.state.bytes.max is 200000");
    node.shows("SELECT COUNT(*) FROM `second`", "20001");
}

#[test]
fn a_job_fails_if_it_has_missed_records() {
    let node = Node::new(&[]);
    node.say("produce clicks", &clicks(&[("a", 1)]));
    let sql = format!(
        "{CLICKS} CREATE OR REPLACE TABLE total AS SELECT page, SUM(n) AS n FROM clicks GROUP BY page"
    );
    node.start(&sql);
    node.say("job pause total", "");
    node.say("topic delete clicks", "");
    node.say("produce clicks", &clicks(&[("b", 2), ("b", 3)]));
    run(&mut node.command(&["job", "resume", "total"]), "");
    node.becomes("total", "failed", "--rebuild");
    assert_eq!(node.script(&sql, &["--rebuild", "--wait"]).0, 0);
    assert_eq!(node.query("SELECT * FROM total"), "b,5");
}

#[test]
fn a_primary_key_stands_in_for_a_missing_record_key() {
    let node = Node::new(&[]);
    node.say("topic create t -p 2", "");
    node.say("produce t -p 0", &clicks(&[("a", 1), ("b", 2), ("a", 4)]));
    let sum = "CREATE TABLE t (page STRING, n INT, PRIMARY KEY (page) NOT ENFORCED); SELECT SUM(n) FROM t";
    assert_eq!(node.query(sum), "6");
    node.start(&sum.replace("SELECT SUM(n)", "CREATE TABLE copy AS SELECT *"));
    assert_eq!(node.query("SELECT * FROM copy ORDER BY page"), "a,4 b,2");
    node.say("produce t -p 1", &clicks(&[("a", 8)]));
    assert_eq!(node.query(sum), "10");
    node.shows("SELECT * FROM copy ORDER BY page", "a,8 b,2");
}

#[test]
fn rows_with_old_timestamps_get_the_retention_of_their_input() {
    let node = Node::new(&[]);
    node.say("topic create old --config retention.ms=-1", "");
    node.say("produce old -f %T|%v", "1700000000000|{\"n\":1}");
    node.start("CREATE TABLE copy AS SELECT n FROM old; CREATE TABLE pairs AS SELECT a.n FROM old a JOIN old b ON a.n = b.n");
    assert!(node.say("topic describe copy", "").contains("retention.ms=-1"));
    assert_eq!(node.say("consume copy -e -f %T", ""), "1700000000000");
    assert!(node.say("consume pairs -e -f %T", "").parse::<i64>().unwrap() > 1_700_000_000_000);
}

#[test]
fn a_script_does_not_replace_its_own_job_by_mistake() {
    let node = Node::new(&[]);
    node.say("produce t", r#"{"n":1}"#);
    let (exit, said) = node.script(
        "CREATE TABLE u (n BIGINT); INSERT INTO u SELECT n FROM t; INSERT INTO u SELECT -n FROM t",
        &[],
    );
    assert!(exit == 0 && said.contains("job u-2 created"), "{said}");
    node.shows("SELECT * FROM u ORDER BY n", "-1 1");
    let edited = "CREATE TABLE u (n BIGINT); INSERT INTO u SELECT 2 * n FROM t";
    let (exit, said) = node.script(edited, &[]);
    assert!(exit == 1 && said.contains("an edit of the job u or u-2"), "{said}");
    node.say("job delete u-2", "");
    let said = node.start(&format!("{KEEP} {edited}"));
    assert!(said.contains("job u replaced") && said.contains("pipeline.name"), "{said}");
}

#[test]
fn a_key_stays_in_its_partition_until_a_rebuild() {
    let node = Node::new(&[]);
    let pages: Vec<_> = ["a", "b", "c", "d", "e", "f"].map(|page| (page, 1)).into();
    let sql = format!(
        "{CLICKS} CREATE OR REPLACE TABLE totals AS SELECT page, SUM(n) AS n FROM clicks GROUP BY page"
    );
    node.say("produce clicks", &clicks(&pages));
    node.start(&sql);
    node.say("topic alter totals -p 5", "");
    node.say("produce clicks", &clicks(&pages));
    node.start(&sql);
    let rows = "SELECT COUNT(*), SUM(n), MAX($partition) > 0 FROM totals";
    assert_eq!(node.query(rows), "6,12,false");
    assert_eq!(node.script(&sql, &["--rebuild", "--wait"]).0, 0);
    assert_eq!(node.query(rows), "6,12,true");

    let other = "SET 'pipeline.name' = 'other'; INSERT INTO totals SELECT UPPER(page), SUM(n) FROM clicks GROUP BY UPPER(page)";
    node.start(&format!("{CLICKS} {other}"));
    assert!(node.script(&sql, &["--rebuild"]).1.contains("would delete the rows that the job other writes"));
}

#[test]
fn a_filter_or_a_lookup_matches_only_the_latest_row_of_a_key() {
    let node = Node::new(&[]);
    node.say("topic create users --config cleanup.policy=compact", "");
    let user = |id: i32, tier: &str| format!("{id}|{{\"id\":{id},\"tier\":\"{tier}\"}}\n");
    node.say(
        "produce users -K |",
        &[user(1, "gold"), user(2, "basic"), user(1, "basic"), user(2, "gold")].concat(),
    );
    assert_eq!(node.query("SELECT id FROM users WHERE tier = 'gold'"), "2");
    node.say("produce orders", "{\"buyer\":1,\"paid\":\"gold\"}\n{\"buyer\":2,\"paid\":\"gold\"}");
    let keyed = "CREATE TABLE users (id BIGINT, tier STRING, PRIMARY KEY (id) NOT ENFORCED);";
    for (table, time) in
        [("", "PROCTIME()"), ("", "o.$rowtime"), (keyed, "PROCTIME()"), (keyed, "o.$rowtime")]
    {
        let join = format!(
            "{table} SELECT buyer FROM orders o JOIN users FOR SYSTEM_TIME AS OF {time} ON paid = tier"
        );
        assert_eq!(node.query(&format!("{join} AND buyer = id")), "2", "{join}");
        assert_eq!(node.query(&join).contains("the whole PRIMARY KEY"), !table.is_empty(), "{join}");
    }
}

#[test]
fn many_rows_of_few_records_are_committed_in_parts() {
    let node = Node::new(&["ottla.sql.memory.bytes=268435456"]);
    let page = "p".repeat(500);
    node.say("produce clicks", &clicks(&(0..1_500).map(|n| (&*page, n)).collect::<Vec<_>>()));
    let copies = (0..200).map(|n| n.to_string()).collect::<Vec<_>>().join(", ");
    let query = format!("SELECT page FROM clicks CROSS JOIN UNNEST(ARRAY[{copies}]) AS c (copy)");
    node.start(&format!("{CLICKS} CREATE TABLE wide AS {query}"));
    let job = node.job("wide");
    assert_eq!((job["rows_out"].as_i64(), job["restarts"].as_i64()), (Some(300_000), Some(0)));
}

#[test]
fn rows_are_written_as_avro_with_a_registered_schema() {
    let node = Node::new(&[]);
    let row = r#"{"k":"a","n":-2,"x":"NaN","price":10.50,"born":"1969-12-31","seen":"2026-01-01 00:00:01","bytes":"/wA=","tags":{"map":[1,null]},"pair":{"ok":true}}"#;
    node.say("produce t", &format!("{row}\n{{\"k\":\"b\"}}"));
    node.start(
        "CREATE TABLE t (k VARCHAR(1) NOT NULL, n SMALLINT, x DOUBLE, price DECIMAL(9, 2), born DATE, seen TIMESTAMP(0), bytes BYTES,
           tags MAP<STRING, ARRAY<INT>>, pair ROW<ok BOOLEAN>);
         CREATE TABLE latest (PRIMARY KEY (k) NOT ENFORCED) WITH ('format' = 'avro-confluent') AS SELECT * FROM t WHERE NOW() > seen OR seen IS NULL",
    );
    let (_, rows) = node.script("SELECT * FROM latest WHERE k = 'a'", &["--format", "json"]);
    // A warning follows if the lookup is the first, and its index takes a second to start.
    assert_eq!(Vec::from_iter(rows.lines().filter(|line| !line.contains("index is being built"))), [row]);
    assert_eq!(node.query("SELECT $key, n IS NULL FROM latest WHERE k = 'b'"), r#""{""k"":""b""}",true"#);
    assert!(node.say("schema get latest-value", "").contains("timestamp-millis"));
    let (_, said) =
        node.script("CREATE TABLE u WITH ('format' = 'avro-confluent') AS SELECT UPPER(k) FROM t", &[]);
    assert!(said.contains("is not a valid name in Avro"), "{said}");
}

#[test]
fn an_avro_schema_gains_columns_and_an_incompatible_one_fails_the_statement() {
    let node = Node::new(&[]);
    node.say("produce t", r#"{"n":1,"a":{"x":1},"b":{"y":"z"}}"#);
    let job = |columns| {
        format!(
            "{KEEP} CREATE OR REPLACE TABLE u WITH ('format' = 'avro-confluent') AS SELECT {columns} FROM t"
        )
    };
    node.start(&job("n, b"));
    node.start(&job("n, a, b"));
    let (exit, said) = node.script(&job("CAST(n AS STRING) AS n"), &["--wait"]);
    assert!(exit == 1 && said.contains("u-value rejects its schema"), "{said}");
}

#[test]
fn of_rows_with_one_key_the_latest_that_exists_is_written() {
    let node = Node::new(&[]);
    node.say("topic create t --config cleanup.policy=compact", "");
    let write = |lines: &str| drop(node.say("produce t -K | -Z", lines));
    let job = "CREATE TABLE t (id INT, n INT, PRIMARY KEY (id) NOT ENFORCED);
        CREATE OR REPLACE TABLE latest (PRIMARY KEY (k) NOT ENFORCED) AS SELECT 'k' AS k, n FROM t";
    for (lines, n) in [
        ("a|{\"n\":5}\nb|{\"n\":9}\nc|{\"n\":1}", "1"),
        ("d|{\"n\":7}\nd|{\"n\":8}", "8"),
        ("a|", "8"),
        ("d|", "1"),
    ] {
        write(lines);
        node.start(job);
        assert_eq!(node.query("SELECT n FROM latest"), n);
    }
    assert!(node.script(&job.replace("n INT", "n BIGINT"), &[]).1.contains("the types of their stored rows"));
}

#[test]
fn a_deletion_that_fails_after_a_replacement_is_a_dead_letter() {
    let node = Node::new(&[]);
    node.say("topic create t --config cleanup.policy=compact", "");
    node.say("produce t -K |", "a|{\"k\":1,\"n\":0}");
    let jobs = |value: &str| {
        let sums = format!("SELECT k, {} AS q FROM t GROUP BY k", value.replace('n', "MIN(n)"));
        format!("{KEEP} CREATE TABLE t (k INT, n INT) WITH ('connector' = 'upsert-kafka');
            CREATE OR REPLACE TABLE plain AS SELECT k, {value} AS q FROM t; CREATE OR REPLACE TABLE grouped AS {sums}")
    };
    node.start(&jobs("n"));
    node.start(&jobs("10 / n"));
    node.say("produce t -K | -Z", "a|");
    for job in ["plain", "grouped"] {
        eventually(|| node.job(job)["dead_letters"].as_i64(), |count| *count == Some(1));
        assert!(node.say(&format!("consume dlq.sql.{job} -e -f %h"), "").contains("--rebuild removes it"));
    }
}
