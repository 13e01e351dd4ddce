//! The table of a job equals its query when records contradict its inferred columns, and when it is replaced or rebuilt.

use super::node::Node;
use crate::harness::eventually;

pub(super) const KEEP: &str = "SET 'ottla.old-rows' = 'keep';";

fn order(key: impl std::fmt::Display, amount: impl std::fmt::Display) -> String {
    format!("{{\"k\":\"{key}\",\"amount\":{amount}}}\n")
}

#[test]
fn a_total_of_whole_numbers_gains_a_fraction() {
    let node = Node::new(&[]);
    node.say("produce orders", &[order("a", 40), order("a", 25), order("b", 1), order("b", 2)].concat());
    let query =
        "SELECT k, SUM(amount) AS total, MIN(amount) AS low, AVG(amount) AS mean FROM orders GROUP BY k";
    let script = format!(
        "CREATE OR REPLACE TABLE totals AS {query}; CREATE OR REPLACE TABLE `all` AS SELECT SUM(total) AS total FROM totals"
    );
    node.start(&script);
    assert_eq!(node.query("SELECT * FROM totals ORDER BY k"), "a,65,25,32 b,3,1,1");
    node.say("produce orders", &order("a", 19.75));
    node.shows("SELECT * FROM totals ORDER BY k", "a,84.75,19.75,28.25 b,3.0,1.0,1.5");
    node.shows("SELECT * FROM `all`", "87.75");
    // Text would make the query invalid, so it is a bad record.
    node.say("produce orders", &[order("b", "\"none\""), order("b", 3)].concat());
    node.shows("SELECT total FROM totals WHERE k = 'b'", "6.0");
    node.warns("totals", "dead-letters", "1 record was rejected");
}

#[test]
fn an_open_window_is_converted_with_the_permissions_of_the_owner() {
    let node = Node::secure(&[]);
    for (operations, topic) in
        [("read describe-configs", "orders"), ("create read write describe-configs", "sums")]
    {
        for operation in operations.split(' ') {
            node.say(
                &format!(
                    "acl add --user jana --operation {operation} --topic {topic} --command-config admin"
                ),
                "",
            );
        }
    }
    node.say("topic create orders --config retention.ms=-1 --command-config admin", "");
    let write = |millis, amount: f64| {
        node.say(
            r"produce orders -f %T|%v\n --command-config admin",
            &format!("{millis}|{}", order("a", amount)),
        )
    };
    let as_owner = |sql: &str, option| node.script(sql, &["--command-config", "jana", option]);
    write(1_000, 40.0);
    let (exit, said) = as_owner(
        "CREATE TABLE sums AS SELECT SUM(amount) AS total, MAX(amount) AS top
         FROM TUMBLE(TABLE orders, DESCRIPTOR($rowtime), INTERVAL '1' HOUR) GROUP BY window_start, window_end",
        "--wait",
    );
    assert_eq!(exit, 0, "{said}");
    write(2_000, 0.5);
    write(9_000_000, 1.0);
    eventually(|| as_owner("SELECT * FROM sums", "--format=csv").1, |rows| rows == "total,top\n40.5,40.0\n");
    assert_eq!(node.job("sums")["owner"], "User:jana");
}

#[test]
fn a_script_that_runs_again_keeps_the_widened_columns() {
    let node = Node::new(&[]);
    let whole = order("a", 1).repeat(600);
    node.say("produce orders", &[&*whole, &order("a", 0.5), &whole].concat());
    let query = "SELECT SUM(amount) AS total FROM orders";
    for _ in 0..2 {
        node.start(&format!("CREATE OR REPLACE TABLE total AS {query}"));
        assert_eq!([query, "SELECT * FROM total"].map(|sql| node.query(sql)), ["1200.5"; 2]);
    }
}

#[test]
fn a_rare_field_is_copied_and_the_sample_is_the_same_each_time() {
    let node = Node::new(&[]);
    node.topics("t", 3);
    let line = |n: usize| match n {
        2_000 | 2_501 | 3_002 => format!("{}|1|k|{{\"n\":{n},\"rare\":true}}", n % 3),
        4_999 => format!("{}|1|k|{{\"n\":{n},\"last\":1}}", n % 3),
        _ => format!("{}|1|k|{{\"n\":{n}}}", n % 3),
    };
    node.write("t", &Vec::from_iter((0..5_000).map(line)));
    (0..20).for_each(|_| assert_eq!(node.query("SELECT COUNT(`last`) FROM t"), "1"));
    assert_eq!(node.query("SELECT * FROM t").matches("true").count(), 3);
    node.start("CREATE TABLE copy AS SELECT * FROM t");
    assert_eq!(node.query("SELECT COUNT(*), COUNT(rare), COUNT(`last`) FROM copy"), "5000,3,1");
}

#[test]
fn a_job_that_cannot_be_widened_stops_and_both_of_its_remedies_work() {
    let node = Node::new(&[]);
    node.say("produce orders", &order("a", 5));
    let job = |name| {
        format!("CREATE OR REPLACE TABLE {name} AS SELECT k, SUM(amount / 2) AS n FROM orders GROUP BY k")
    };
    node.start(&format!("{}; {}", job("exact"), job("kept")));
    node.say("produce orders", &[order("a", 0.5), order("a", 2)].concat());
    let detail = node.becomes("exact", "failed", "cannot be converted")["detail"].clone();
    node.becomes("kept", "failed", "cannot be converted");
    let declarations = detail.as_str().unwrap().split(": ").skip(1).filter_map(|rest| rest.split(';').next());
    let [wider, narrower] = Vec::from_iter(declarations)[..] else { panic!("{detail}") };
    assert_eq!(node.script(&format!("{wider}; {}", job("exact")), &["--rebuild", "--wait"]).0, 0);
    assert!(node.start(&format!("{narrower}; {}", job("kept"))).contains("keeps its state"));
    assert_eq!(["exact", "kept"].map(|name| node.query(&format!("SELECT n FROM {name}"))), ["3.75", "3"]);
}

#[test]
fn a_large_state_is_converted_and_written_again_across_crashes() {
    const KEYS: usize = 60_000;
    let mut node = Node::new(&[]);
    node.say("produce orders", &String::from_iter((0..KEYS).map(|key| order(key, 3))));
    let job = "CREATE OR REPLACE TABLE halves AS SELECT k, MAX(amount) / 2 AS half FROM orders GROUP BY k";
    node.start(job);
    node.say("produce orders", &order("last", 0.5));
    for _ in 0..2 {
        let revision = node.job("halves")["revision"].clone();
        eventually(|| node.job("halves"), |job| job["state"] == "running" || job["revision"] != revision);
        node.restart(|_| {});
    }
    node.start(job.replace("OR REPLACE TABLE", "TABLE IF NOT EXISTS").as_str());
    assert_eq!(node.query("SELECT COUNT(*), SUM(half) FROM halves"), "60001,90000.25");
}

#[test]
fn a_new_formula_replaces_every_row() {
    let node = Node::new(&[]);
    node.say("produce orders", &[order("a", 1_000), order("b", 2_000), order("c", 0)].concat());
    let replace = |formula| {
        node.start(&format!(
            "CREATE OR REPLACE TABLE totals AS SELECT k, {formula} AS n FROM orders GROUP BY k"
        ))
    };
    replace("SUM(amount)");
    for (formula, rows) in [("SUM(amount) / 100", "a,10 b,20 c,0"), ("2000 / SUM(amount)", "a,2 b,1")] {
        assert!(replace(formula).contains("writes its rows again"));
        assert_eq!(node.query("SELECT * FROM totals ORDER BY k"), rows);
    }
    assert_eq!(node.job("totals")["dead_letters"], 1);
}

#[test]
fn a_target_without_a_key_gets_no_row_twice_and_keeps_old_ones_only_on_request() {
    let node = Node::new(&[]);
    node.say("produce orders", &[order("a", 1), order("b", 2)].concat());
    let job = |formula| format!("CREATE OR REPLACE TABLE copy AS SELECT {formula} AS n FROM orders");
    node.start(&job("amount"));
    let revision = node.job("copy")["revision"].clone();
    for (options, remedy) in
        [(&[][..], "'ottla.old-rows' = 'keep'"), (&["--rebuild"], "`ottla topic delete copy`")]
    {
        let (exit, said) = node.script(&job("-amount"), options);
        assert!(exit == 1 && said.contains(remedy), "{said}");
    }
    assert_eq!(node.job("copy")["revision"], revision);
    node.start(&format!("{KEEP} {}", job("-amount")));
    node.say("produce orders", &order("c", 3));
    node.shows("SELECT n FROM copy", "1 2 -3");
    node.say("job delete copy", "");
    node.say("topic delete copy", "");
    node.start(&job("-amount"));
    assert_eq!(node.query("SELECT n FROM copy"), "-1 -2 -3");
}

#[test]
fn no_record_of_the_initial_backlog_is_late_for_the_default_watermark() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    // Every other record is of a producer that is 30 seconds behind. The last one closes all windows.
    let times = (0..20_000_i64).map(|n| 100_000 + 10 * n - 30_000 * (n % 2)).chain([900_000]);
    node.write("t", &Vec::from_iter(times.map(|time| format!("0|{time}|k|{{\"n\":1}}"))));
    node.start(
        "CREATE TABLE counts AS SELECT window_end, COUNT(*) AS n
         FROM TUMBLE(TABLE t, DESCRIPTOR($rowtime), INTERVAL '10' SECOND) GROUP BY window_start, window_end",
    );
    node.shows("SELECT SUM(n) FROM counts WHERE window_end < TIMESTAMP '1970-01-01 00:10:00'", "20000");
    assert_eq!(node.job("counts")["dead_letters"], 0);
}

#[test]
fn a_declared_watermark_waits_for_the_initial_backlog_unless_it_is_told_otherwise() {
    let node = Node::new(&[]);
    let times = ["10:00:05", "10:05:05", "10:00:30", "10:09:05"];
    node.say("produce t", &times.map(|time| format!("{{\"ts\":\"2026-01-01 {time}\"}}\n")).concat());
    for (name, options, counts) in
        [("held", "", "2 1"), ("eager", "WITH ('ottla.watermark.wait-for-backlog' = 'false')", "1 1")]
    {
        node.start(&format!(
            "CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND) {options};
             CREATE TABLE {name} AS SELECT window_end, COUNT(*) AS n
             FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE) GROUP BY window_start, window_end"
        ));
        node.shows(&format!("SELECT n FROM {name} ORDER BY window_end"), counts);
    }
    assert_eq!(node.job("held")["dead_letters"], 0);
    node.warns("eager", "late-records", "1 ");
}

#[test]
fn a_row_that_is_too_large_leaves_the_previous_one() {
    let node = Node::new(&[]);
    node.say("topic create latest --config cleanup.policy=compact --config max.message.bytes=2000", "");
    node.say("produce t", r#"{"k":1,"text":"short"}"#);
    node.start("CREATE TABLE latest AS SELECT k, LAST_VALUE(text) AS text FROM t GROUP BY k");
    node.say("produce t", &format!(r#"{{"k":1,"text":"{}"}}"#, "long".repeat(1_000)));
    node.warns("latest", "dead-letters", "a row of the result");
    assert_eq!(node.query("SELECT * FROM latest"), "1,short");
}

#[test]
fn names_are_those_of_the_topic() {
    let node = Node::new(&[]);
    node.say("produce people", r#"{"name":"ann","userId":7}"#);
    let table = "CREATE TABLE people (name STRING, USERID INT);";
    for statement in ["SELECT USERID FROM people", "CREATE TABLE ids AS SELECT USERID FROM people"] {
        let (exit, said) = node.script(&format!("{table} {statement}"), &[]);
        assert!(exit == 1 && said.contains("its records have `userId`"), "{said}");
    }
    assert_eq!(node.query(&format!("{table} SELECT name FROM people")), "ann");
    node.start("INSERT INTO people VALUES ('bob', 8); INSERT INTO people (userId, name) VALUES (9, 'cy')");
    assert!(node.query("INSERT INTO people VALUES (10)").contains("has the columns name, userId"));
    assert_eq!(node.query("SELECT * FROM people"), "ann,7 bob,8 cy,9");
}

#[test]
fn the_statements_that_a_job_shows_replace_it() {
    let node = Node::new(&[]);
    node.say("produce orders", &order("a", 1));
    node.start("SET 'pipeline.name' = 'own'; create table if not exists totals AS SELECT k, SUM(amount) AS n FROM orders GROUP BY k");
    let shown = node.job("own")["sql"].as_str().unwrap().replace("SUM(amount)", "-SUM(amount)");
    assert!(node.start(&shown).contains("job own replaced"));
    assert_eq!(node.query("SELECT * FROM totals"), "a,-1");
}

#[test]
fn a_utc_offset_is_applied_or_refused() {
    let node = Node::new(&[]);
    let parsed = |function: &str| {
        node.query(&format!(
            "SELECT {}",
            function.replace('?', "'2026-01-01 12:00+02:00', 'yyyy-MM-dd HH:mmXXX'")
        ))
    };
    for function in ["TO_TIMESTAMP(?)", "TO_TIMESTAMP_LTZ(?)"] {
        assert!(parsed(function).contains("TO_TIMESTAMP_LTZ(UNIX_TIMESTAMP(text, pattern), 0)"));
    }
    assert!(parsed("TO_TIMESTAMP_LTZ(UNIX_TIMESTAMP(?), 0)").contains("10:00:00"));
}

#[test]
fn an_export_is_refused_if_flink_would_lose_a_row_or_a_header() {
    let node = Node::new(&[]);
    node.say("produce orders -H tag=a -H tag=b", "{\"coupon\":\"x\"}\n{\"coupon\":null}\n");
    node.start(
        "CREATE TABLE counts AS SELECT coupon, COUNT(*) AS n FROM orders GROUP BY coupon;
         CREATE TABLE filtered AS SELECT coupon FROM orders WHERE coupon = 'x'",
    );
    for (job, cause) in [("counts", "whose key `coupon` is NULL"), ("filtered", "`orders` repeats one")] {
        for (flags, code) in [(&[][..], 1), (&["--allow-differences"], 0)] {
            let (exit, _, said) = crate::harness::run(node.command(&["job", "export", job]).args(flags), "");
            assert!(exit == code && said.contains(cause), "{said}");
        }
    }
}
