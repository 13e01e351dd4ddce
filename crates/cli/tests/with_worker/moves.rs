//! Jobs move to Flink halfway through their input, and their consumers see what those of a twin that stays see.

use super::node::Node;
use crate::harness::{eventually, run};
use base::Rng;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

/// A slow machine needs longer than the default idle timeout to start Flink's jobs, which would then drop a part of the next burst.
const TABLES: &str = "
    CREATE TABLE e (id INT, user STRING, n INT, tags ARRAY<STRING>, ts TIMESTAMP(3), twice AS 2 * n, WATERMARK FOR ts AS ts - INTERVAL '2' SECOND)
      WITH ('scan.watermark.idle-timeout' = '1 h');
    CREATE TABLE u (user STRING PRIMARY KEY NOT ENFORCED, level INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND)
      WITH ('scan.watermark.idle-timeout' = '1 h');
    CREATE TABLE c (user STRING, id INT) WITH ('format' = 'csv', 'key.format' = 'raw', 'key.fields' = 'user', 'value.fields-include' = 'EXCEPT_KEY');
    CREATE TABLE prompt (id INT, user STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('topic' = 'z', 'scan.watermark.idle-timeout' = '1 h');
    CREATE TABLE z (id INT, user STRING, n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND)
      WITH ('scan.watermark.idle-timeout' = '1 h');
    CREATE TABLE d (user STRING PRIMARY KEY NOT ENFORCED, level INT, ts TIMESTAMP(3) METADATA FROM 'value.source.timestamp' VIRTUAL,
      WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('value.format' = 'debezium-json', 'scan.watermark.idle-timeout' = '1 h');
    CREATE VIEW latest AS SELECT user, n, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY user ORDER BY ts DESC) AS r FROM e WHERE user IS NOT NULL) WHERE r = 1;
    CREATE VIEW small (id, n) AS SELECT id, n FROM e WHERE n < 3;";

/// What follows the name of a job, and whether Flink can continue its topic.
const JOBS: [(&str, bool); 32] = [
    ("AS SELECT * FROM e WHERE n != 1", true),
    ("AS SELECT 0 AS z, s.* FROM small s UNION ALL SELECT 1, id, twice FROM e WHERE n > 90", true),
    ("AS SELECT id, tag, MD5(tag) AS hash, JSON_OBJECT('n' VALUE n) AS j, tag SIMILAR TO 'a+' AS s FROM e LEFT JOIN UNNEST(tags) AS t (tag) ON TRUE", true),
    ("AS SELECT * FROM c", true),
    ("AS SELECT * FROM c /*+ OPTIONS('csv.ignore-parse-errors' = 'true') */", true),
    ("WITH ('format' = 'avro-confluent') AS SELECT id, user, ts FROM e", true),
    ("WITH ('format' = 'avro', 'key.format' = 'raw', 'key.fields' = 'user') AS SELECT id, user, tags FROM e", true),
    ("AS SELECT * FROM u WHERE level > 3", false),
    ("AS SELECT user, COUNT(*) AS c, SUM(n) AS s FROM e GROUP BY user", false),
    ("AS SELECT user, COUNT(*) AS c FROM e /*+ OPTIONS('scan.startup.mode' = 'latest-offset') */ GROUP BY user", false),
    ("AS SELECT user, window_end, SUM(n) AS s FROM TUMBLE(TABLE e, DESCRIPTOR(ts), INTERVAL '20' SECOND) GROUP BY user, window_start, window_end", true),
    ("AS SELECT COUNT(*) AS c FROM e GROUP BY HOP(ts, INTERVAL '10' SECOND, INTERVAL '30' SECOND)", false),
    ("AS SELECT user, SESSION_END(ts, INTERVAL '4' SECOND) AS t, COUNT(*) AS c FROM e GROUP BY user, SESSION(ts, INTERVAL '4' SECOND)", true),
    ("AS SELECT a.id, b.id AS next FROM e a LEFT JOIN e b ON a.user = b.user AND b.ts BETWEEN a.ts + INTERVAL '1' SECOND AND a.ts + INTERVAL '5' SECOND", false),
    ("AS SELECT id, level FROM e JOIN u FOR SYSTEM_TIME AS OF e.ts ON e.user = u.user", false),
    ("AS SELECT id, level FROM e LEFT JOIN d FOR SYSTEM_TIME AS OF e.ts ON e.user = d.user", false),
    ("AS SELECT user, ts FROM d", false),
    ("AS SELECT * FROM small JOIN c USING (id)", false),
    ("AS SELECT id FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY user, n ORDER BY ts) AS r FROM e) WHERE r = 1", false),
    ("AS SELECT user, r, id FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY user ORDER BY n DESC, id) AS r FROM e) WHERE r <= 2", false),
    ("AS SELECT id, SUM(n) OVER w AS s FROM e WINDOW w AS (PARTITION BY user ORDER BY ts ROWS 2 PRECEDING)", false),
    ("WITH ('key.fields' = 'user') AS SELECT user, id, LAG(n) OVER (PARTITION BY user ORDER BY ts) AS before FROM e", false),
    ("AS SELECT * FROM e MATCH_RECOGNIZE (PARTITION BY user ORDER BY ts MEASURES A.id AS first, C.id AS last AFTER MATCH SKIP PAST LAST ROW
      PATTERN (A B* C) WITHIN INTERVAL '20' SECOND DEFINE B AS B.n < A.n)", false),
    ("AS SELECT id, ts FROM e ORDER BY ts", false),
    ("AS SELECT window_start, SUM(level) AS s FROM TUMBLE(TABLE u, DESCRIPTOR(ts), INTERVAL '10' MINUTE) GROUP BY window_start, window_end", false),
    ("AS SELECT e.id, l.n FROM e JOIN latest FOR SYSTEM_TIME AS OF e.ts l ON e.user = l.user", false),
    ("AS SELECT user, COUNT(*) AS c FROM e GROUP BY user ORDER BY c DESC, user LIMIT 3", false),
    ("AS SELECT user, JSON_OBJECTAGG(CAST(id AS STRING) VALUE n) AS j FROM e GROUP BY user", false),
    ("AS SELECT user, LAST_VALUE(level) AS l FROM u GROUP BY user", false),
    ("AS SELECT user, n FROM e EXCEPT SELECT user, level FROM u", false),
    // The last rows of these two stay pending: they are at the watermark, or only rejected records follow them.
    ("AS SELECT id, COUNT(*) OVER (PARTITION BY user ORDER BY ts) AS c FROM prompt", false),
    ("AS SELECT id, LAG(n) OVER (PARTITION BY user ORDER BY ts) AS before FROM z", false),
];

/// The records of some seconds. Their timestamps have three styles, and three records are malformed.
fn feed(node: &Node, rng: &mut Rng, seconds: impl Iterator<Item = u64>) {
    let mut lines = [
        "u0|not JSON\nu1|{\"id\":1.5,\"n\":\"x\",\"ts\":\"never\"}\n".to_owned(),
        String::new(),
        "u0|x\n".to_owned(),
        String::new(),
    ];
    for (turn, id) in seconds.enumerate() {
        let (user, n) = (if turn < 6 { turn } else { rng.index(6) }, rng.below(9));
        let time = format!("{:02}:{:02}", id / 60, id % 60);
        let styles = [
            format!("2026-01-01 10:{time}"),
            format!("2026-01-01T10:{time}.000Z"),
            format!("2026-01-01T15:{time}+05:00"),
        ];
        let (ts, tags) = (&styles[rng.index(3)], &["aa", "b"][..rng.index(3)]);
        lines[0] += &format!(
            "u{user}|{{\"id\":{id},\"user\":\"u{user}\",\"n\":{n},\"tags\":{tags:?},\"ts\":\"{ts}\"}}\n"
        );
        let owner = if id < 600 { format!("u{}", turn % 6) } else { format!("v{turn}") };
        lines[1] += &format!(
            "{{\"user\":\"{owner}\"}}|{{\"user\":\"{owner}\",\"level\":{n},\"ts\":\"2026-01-01T10:{time}\"}}\n"
        );
        lines[2] += &format!("u{user}|{id}\n");
        // Each row is inserted, and deleted six seconds later.
        let (row, millis) = (format!(r#"{{"user":"{owner}","level":1}}"#), 1_767_261_600_000 + 1_000 * id);
        let change = if turn % 12 < 6 { r#""c","after""# } else { r#""d","before""# };
        lines[3] += &format!(
            "{{\"user\":\"{owner}\"}}|{{\"op\":{change}:{row},\"source\":{{\"ts_ms\":{millis}}}}}\n"
        );
    }
    [("e", 0), ("z", 0), ("u", 1), ("c", 2), ("d", 3)]
        .map(|(topic, at)| (topic, &lines[at]))
        .into_iter()
        .for_each(|(topic, lines)| {
            drop(node.say(&format!("produce {topic} -K | -H h=1 --timeout 90"), lines))
        });
}

/// By key: the partition, the headers and the value of its records. Of an upsert table, only the last counts.
fn seen(node: &Node, topic: &str, is_table: bool) -> BTreeMap<String, Vec<String>> {
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for line in node
        .say(&format!("consume {topic} -e --read-committed --schema --output json --timeout 90"), "")
        .lines()
    {
        let mut record: Value = serde_json::from_str(line).unwrap();
        let (is_keyed, own) = (!record["key"].is_null(), keys.entry(record["key"].to_string()).or_default());
        let is_row = !is_table || !record["value"].is_null();
        let has_headers = !is_table
            && !line.contains("ottla.rowtime")
            && record["headers"].as_array().is_some_and(|all| !all.is_empty());
        record.as_object_mut().unwrap().retain(|name, _| {
            name.starts_with("value")
                || (name == "partition" && is_keyed)
                || (name == "headers" && has_headers)
        });
        own.retain(|_| !is_table);
        // Flink leaves out a fraction of zero.
        own.extend(is_row.then(|| record.to_string().replace(".000", "")));
        if !is_keyed {
            own.sort();
        }
    }
    keys.retain(|_, records| !records.is_empty());
    keys
}

/// Pauses and exports a job, and follows the steps before Flink starts. Returns the script, the messages, and Flink's topic.
fn export(node: &Node, job: &str) -> (String, String, String) {
    node.say(&format!("job pause {job} --timeout 90"), "");
    // No row of the versioned table is deleted.
    let allowed =
        node.job(job)["sql"].to_string().contains("JOIN u FOR SYSTEM_TIME").then_some("--allow-differences");
    let (exit, script, said) =
        run(node.command(&["job", "export", job, "--timeout", "90"]).args(allowed), "");
    assert_eq!(exit, 0, "{said}");
    let created = said
        .lines()
        .find_map(|line| line.split_once("step 1: ottla "))
        .map(|(_, command)| node.say(command, ""));
    (script, said, created.map_or_else(|| job.to_owned(), |_| format!("{job}-flink")))
}

#[test]
#[ignore = "needs Flink: the slice sql-moves"]
#[expect(clippy::disallowed_methods, reason = "the slice passes Flink's jars")]
fn flink_continues_each_kind_of_job() {
    let (node, mut rng) = (Node::new(&["ottla.sql.workers.max=64"]), Rng::new(base::seed(1)));
    node.topics("e z u c d", 2);
    feed(&node, &mut rng, 0..10);
    let script = |prefix| {
        JOBS.iter().enumerate().fold(TABLES.to_owned(), |all, (at, (job, _))| {
            format!("{all} CREATE TABLE IF NOT EXISTS {prefix}{at} {job};")
        })
    };
    let await_all = |prefix| drop(node.start(&script(prefix)));
    ["moves", "stays"].into_iter().for_each(await_all);
    feed(&node, &mut rng, 10..75);
    await_all("moves");
    let (mut flink, mut topics) = (Command::new("java"), Vec::new());
    flink.args([
        "-XX:TieredStopAtLevel=1",
        // At that level the default is 48 MB. Once the jobs have filled it, the JVM only interprets.
        "-XX:ReservedCodeCacheSize=240m",
        "-XX:+UseSerialGC",
        "-cp",
        &std::env::var("FLINK_JARS").unwrap(),
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/interop/flink/RunScripts.java"),
    ]);
    for (at, (job, continues)) in JOBS.iter().enumerate() {
        let ((script, said, topic), file) =
            (export(&node, &format!("moves{at}")), node.data.path().join(format!("{at}.sql")));
        assert_eq!(!topic.ends_with("-flink"), *continues, "{job}: {said}");
        std::fs::write(&file, script).unwrap();
        flink.arg(file);
        topics.push((topic, said.contains("=compact")));
    }
    let mut flink = flink.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let started: Vec<_> =
        BufReader::new(flink.stdout.as_mut().unwrap()).lines().take(JOBS.len()).map(Result::unwrap).collect();
    assert_eq!(started, ["started"; JOBS.len()]);
    feed(&node, &mut rng, 75..150);
    feed(&node, &mut rng, [3_000; 6].into_iter());
    node.write(
        "z",
        &[0, 1].map(|at| {
            format!(r#"{at}|1|u{at}|{{"id":0,"user":"u{at}","n":"x","ts":"2026-01-01 10:55:00"}}"#)
        }),
    );
    await_all("stays");
    let differences = || {
        let both = |(at, (topic, is_table)): (usize, &(String, bool))| {
            (at, seen(&node, &format!("stays{at}"), *is_table), seen(&node, topic, *is_table))
        };
        topics
            .iter()
            .enumerate()
            .map(both)
            .filter(|(_, stayed, moved)| stayed.is_empty() || stayed != moved)
            .collect::<Vec<_>>()
    };
    eventually(differences, Vec::is_empty);
    assert!(flink.wait().unwrap().success());
}

#[test]
fn an_export_names_lost_input_and_spares_the_topic_where_flink_would_differ() {
    let node = Node::new(&[]);
    node.topics("t", 2);
    node.write("t", &[r#"0|1|a|{"n":1}"#, r#"0|1|a|{"n":2}"#, r#"1|1|a|{"n":3}"#]);
    node.start("CREATE TABLE total AS SELECT SUM(n) AS s, n > 0 AS k FROM t GROUP BY n > 0; CREATE TABLE copied AS SELECT * FROM t");
    let settings = client::ClusterSettings::new(client::core::parse_addresses(&node.kafka).unwrap());
    let trim =
        async { client::Admin::new(settings).delete_records("t", 0, base::EndOffset(2)).await.unwrap() };
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(trim);
    let (script, said, _) = export(&node, "total");
    assert!(
        said.contains("offsets 0 to 1 of t-0 are gone") && script.contains("'topic' = 'total-flink'"),
        "{said}{script}"
    );
    assert!(export(&node, "copied").1.contains("some keys to other partitions"));
}

#[test]
fn a_rejected_record_does_not_advance_the_exported_watermark_of_rowtime() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    node.start(
        "CREATE TABLE t (n INT); SET 'ottla.watermark.delay' = '90061500 ms';
         CREATE TABLE sums AS SELECT SUM(n) AS s FROM t GROUP BY TUMBLE($rowtime, INTERVAL '1' MINUTE)",
    );
    let (script, ..) = export(&node, "sums");
    let time = script.split_once("`$time` AS CAST(CASE WHEN ").unwrap().1.split_once(" ELSE ").unwrap().0;
    assert!(time.starts_with("(`n` IS NULL OR TRY_CAST(") && time.ends_with("THEN `$rowtime`"), "{script}");
    assert!(
        script.contains("WATERMARK FOR `$time` AS `$time` - INTERVAL '1 01:01:01.500' DAY(3) TO SECOND"),
        "{script}"
    );
    assert!(script.contains("`$time` AS `$rowtime`"), "{script}");
}

#[test]
fn a_job_that_decodes_values_by_the_schema_of_debezium_is_not_exported() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    let schema =
        r#"{"fields":[{"field":"after","fields":[{"field":"born","name":"io.debezium.time.Date"}]}]}"#;
    node.write(
        "t",
        &[format!(r#"0|1||{{"schema":{schema},"payload":{{"op":"c","after":{{"id":1,"born":9}}}}}}"#)],
    );
    for (name, column, exit) in [("dates", "DATE", 1), ("texts", "STRING", 1), ("numbers", "INT", 0)] {
        node.start(&format!(
            "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, born {column}) WITH ('format' = 'debezium-json');
             CREATE TABLE {name} AS SELECT * FROM t"
        ));
        let (code, _, said) = run(&mut node.command(&["job", "export", name, "--timeout", "90"]), "");
        assert!(code == exit && said.contains("does not decode `born`") == (exit == 1), "{name}: {said}");
    }
}

#[test]
fn a_job_is_not_exported_if_flink_would_fail_or_give_other_rows() {
    let node = Node::new(&["ottla.sql.workers.max=64"]);
    node.topics("l r", 1);
    let (time, key) = ("WATERMARK FOR ts AS ts", "PRIMARY KEY NOT ENFORCED");
    let (metadata, events) = ("METADATA FROM 'timestamp' VIRTUAL", "WITH ('format' = 'debezium-json')");
    let join = "SELECT l.id FROM l JOIN r FOR SYSTEM_TIME AS OF l.ts ON l.id = r.id";
    let table = |key: &str, origin: &str, with: &str| {
        format!("(id INT {key}, ts TIMESTAMP(3) {origin}, {time}) {with}")
    };
    let pattern = |terms: &str| {
        format!(
            "SELECT * FROM l MATCH_RECOGNIZE (ORDER BY ts MEASURES C.id AS id PATTERN ({terms}) DEFINE C AS id = 1)"
        )
    };
    let count = |column: &str| format!("SELECT {column}, COUNT(*) AS n FROM r GROUP BY {column}");
    let zoned = |rest: &str| {
        format!("(id INT, ts TIMESTAMP_LTZ{rest}; SET 'table.local-time-zone' = 'Asia/Shanghai'")
    };
    let cases = [
        (table(key, "", events), join.to_owned(), "a deletion in the versioned table `r`"),
        (table(key, metadata, ""), join.to_owned(), "a deletion in the versioned table `r`"),
        (table(key, metadata, events), join.to_owned(), ""),
        (table("", metadata, events), count("ts"), "the METADATA of the event"),
        (table(key, metadata, events), count("ts"), ""),
        (format!("(id INT, ts TIMESTAMP(3) {metadata}) {events}"), count("id"), "has no PRIMARY KEY"),
        (zoned("(3)) WITH ('format' = 'avro-confluent')"), count("ts"), "takes it for a local time"),
        (zoned("(3)) WITH ('format' = 'avro-confluent')"), count("id"), ""),
        (zoned("(6))"), count("ts"), "cuts off its microseconds"),
        (zoned("(9))"), count("ts"), "cuts off its microseconds"),
        (zoned("(3))"), count("ts"), ""),
        (table("", "", ""), pattern("A+ B? C"), "Flink lacks patterns"),
        (table("", "", ""), pattern("A{1,2} B*? C"), "Flink lacks patterns"),
        (table("", "", ""), pattern("A B{,2} C"), "Flink lacks the quantifier"),
        (table("", "", ""), pattern("A B?? C"), "Flink lacks the reluctant"),
        (table("", "", ""), pattern("A+? B? C"), ""),
    ];
    for (at, (right, query, cause)) in cases.iter().enumerate() {
        node.start(&format!(
            "CREATE TABLE l {}; CREATE TABLE r {right}; CREATE TABLE j{at} AS {query}",
            table("", "", "")
        ));
        let export = |flags: &[&str]| {
            run(node.command(&["job", "export", &format!("j{at}"), "--timeout", "90"]).args(flags), "")
        };
        let (exit, script, said) = export(&[]);
        assert!(
            (exit == 0) == cause.is_empty() && script.is_empty() == (exit != 0) && said.contains(cause),
            "{at}: {said}"
        );
        let (exit, _, said) = export(&["--allow-differences"]);
        assert!((exit != 0) == cause.contains("lacks") && said.contains(cause), "{at}: {said}");
    }
}

#[test]
fn an_update_without_its_old_row_is_never_skipped_by_an_export() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    node.start(
        "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED) WITH ('format' = 'debezium-json'); CREATE TABLE j AS SELECT id FROM t",
    );
    let export = || run(&mut node.command(&["job", "export", "j", "--timeout", "90"]), "");
    let (exit, script, said) = export();
    assert!(exit == 0 && !script.contains("ignore-parse-errors"), "{script}{said}");
    node.say("produce t", r#"{"op":"u","before":null,"after":{"id":1}}"#);
    let (exit, _, said) = export();
    assert!(exit != 0 && said.contains("without `before`"), "{said}");
}

#[test]
fn windows_and_versions_that_flink_gets_wrong_are_not_exported() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    let table = "CREATE TABLE t (id INT, ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts)";
    let windows = "SELECT COUNT(*) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR) GROUP BY window_start, window_end";
    let join = "SELECT t.id FROM t JOIN v FOR SYSTEM_TIME AS OF t.ts ON t.id = v.id";
    let zone = |name: &str| format!("SET 'table.local-time-zone' = '{name}'");
    let view = |filter: &str| {
        format!(
            "CREATE VIEW v AS SELECT id, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY ts DESC) AS n FROM t {filter}) WHERE n = 1"
        )
    };
    let cases = [
        (zone("Asia/Kolkata"), windows, "offset of the time zone"),
        (zone("Asia/Shanghai"), windows, ""),
        (view(""), join, "NULL key"),
        (view("WHERE id IS NOT NULL"), join, ""),
    ];
    for (at, (setup, query, cause)) in cases.iter().enumerate() {
        node.start(&format!("{table}; {setup}; CREATE TABLE j{at} AS {query}"));
        let (exit, _, said) =
            run(&mut node.command(&["job", "export", &format!("j{at}"), "--timeout", "90"]), "");
        assert!((exit == 0) == cause.is_empty() && said.contains(cause), "{at}: {said}");
    }
}
