//! What Flink cannot be asked about: inferred columns, bad records, rejected statements and limits.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

mod script;

use script::of_kind;
use serde_json::Value;

/// The events of a script whose table `t` has this file.
fn run(file: impl AsRef<[u8]>, sql: &str) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("t.jsonl"), file).unwrap();
    script::events(sql, directory.path())
}

fn rows(file: impl AsRef<[u8]>, sql: &str) -> String {
    let events = run(file, sql);
    assert_eq!(of_kind(&events, "error"), [""; 0], "{sql}");
    of_kind(&events, "insert").join(" ")
}

/// As `LINE:COLUMN message`.
fn error(file: &str, sql: &str) -> String {
    let events = run(file, sql);
    let error: Value = serde_json::from_str(
        of_kind(&events, "error").first().unwrap_or_else(|| panic!("{sql}: {events:?}")),
    )
    .unwrap();
    format!("{}:{} {}", error["line"], error["column"], error["message"].as_str().unwrap())
}

const T: &str = "{\"a\":1,\"s\":\"x\",\"r\":{\"f\":2}}\n{\"a\":0,\"s\":\"y\"}\n";

#[test]
fn columns_are_inferred_from_all_sampled_records() {
    let file = r#"{"n":1,"x":1,"big":1,"mixed":1,"none":null,"list":[],"row":{"a":true},"empty":{}}
{"x":1.5,"big":123456789012345678901,"mixed":{"k":[1]},"list":[1,null],"row":{"b":"é"},"late":"z"}"#;
    let columns = r#"["n","BIGINT"] ["x","DOUBLE"] ["big","DECIMAL(38, 0)"] ["mixed","STRING"] ["none","STRING"] ["list","ARRAY<BIGINT>"] ["row","ROW<`a` BOOLEAN, `b` STRING>"] ["empty","MAP<STRING, STRING>"] ["late","STRING"]"#;
    assert_eq!(rows(file, "DESCRIBE t"), columns);
    let all = r#"[1,1.0,1,"1",null,[],{"a":true,"b":null},{},null] [null,1.5,123456789012345678901,"{\"k\":[1]}",null,[1,null],{"a":null,"b":"é"},null,"z"]"#;
    assert_eq!(rows(file, "SELECT * FROM t"), all);
}

#[test]
fn a_query_gets_the_fields_that_the_sample_lacks() {
    let file = "{\"a\":1,\"r\":{\"f\":1,\"s\":{\"x\":1}},\"l\":[{\"i\":1}]}\n".repeat(1_200)
        + r#"{"a":2,"r":{"f":1,"g":2,"s":{"x":1,"y":2}},"l":[{"i":1,"j":2}],"c":4,"b":3}"#;
    let cases = [
        ("SELECT a, r.f, r.s.x, l[1].i FROM t WHERE a = 2", "[2,1,1,1]"),
        ("SELECT r.s FROM t WHERE a = 2", r#"[{"x":1,"y":2}]"#),
        ("SELECT l[1] FROM t WHERE a = 2", r#"[{"i":1,"j":2}]"#),
        ("SELECT CAST(r.s AS STRING) FROM t WHERE a = 2", r#"["(1, 2)"]"#),
        ("SELECT COUNT(*) FROM t GROUP BY r.s", "[1200] [1]"),
        ("SELECT * FROM t WHERE a = 2", r#"[2,{"f":1,"s":{"x":1,"y":2},"g":2},[{"i":1,"j":2}],3,4]"#),
    ];
    for (sql, expected) in cases {
        assert_eq!(rows(&file, sql), expected, "{sql}");
        assert_eq!(of_kind(&run(&file, sql), "warning"), [""; 0], "{sql}");
    }
}

#[test]
fn a_type_widens_unless_the_query_would_convert_text() {
    let file = "{\"a\":1,\"id\":1,\"m\":1}\n{\"m\":\"-\"}\n".repeat(600) + r#"{"a":1.5,"id":"x","late":3}"#;
    assert_eq!(rows(&file, "SELECT SUM(a), MAX(a / 2) FROM t"), "[601.5,0.75]");
    assert_eq!(rows(&file, "SELECT id, COUNT(*) FROM t GROUP BY id"), r#"["1",600] [null,600] ["x",1]"#);
    assert_eq!(rows(&file, "SELECT MAX(id) FROM t"), r#"["x"]"#);
    for sql in ["SELECT SUM(id) FROM t", "SELECT a FROM t WHERE id > 0", "SELECT late FROM t"] {
        assert!(error(&file, sql).contains("inferred from a sample"), "{sql}");
    }
    let warnings = |sql| of_kind(&run(&file, sql), "warning").join(" ");
    assert!(warnings("SELECT MAX(m) FROM t").contains("`m` has numbers, but its inferred type is STRING"));
    assert_eq!(warnings("SELECT COUNT(*) FROM t; CREATE TABLE t (m STRING); SELECT * FROM t"), "");
    assert!(error("{\n  \"a\": 1\n}\n", "SELECT COUNT(*) FROM t").contains("line 1: invalid JSON"));
}

#[test]
fn a_query_that_has_sent_rows_fails_with_the_wider_declaration() {
    let file = format!("{{\"a\":\"{}\"}}\n", "x".repeat(4_000)).repeat(5_000) + r#"{"b":1}"#;
    let message = error(&file, "SELECT * FROM t");
    let (_, declaration) = message.split_once("run it again: ").unwrap();
    assert_eq!(rows(&file, &format!("{declaration} SELECT * FROM t WHERE a IS NULL")), "[null,1]");
}

#[test]
fn canal_may_drop_another_table() {
    let sql = "CREATE TABLE t (id INT) WITH ('format' = 'canal-json'); SELECT * FROM t";
    let events = |dropped| {
        format!(
            "{{\"type\":\"INSERT\",\"table\":\"t\",\"data\":[{{\"id\":1}}]}}\n{{\"type\":\"ERASE\",\"table\":\"{dropped}\"}}"
        )
    };
    assert_eq!(rows(events("other"), sql), "[1]");
    assert!(error(&events("t"), sql).contains("was dropped"));
}

#[test]
fn the_schema_of_a_change_event_explains_its_time_of_day() {
    for (name, ticks) in
        [("Time", 45_296_000_i64), ("MicroTime", 45_296_000_001), ("NanoTime", 45_296_000_000_001)]
    {
        let event = serde_json::json!({
            "schema": {"fields": [{"field": "after", "fields": [{"field": "at", "name": format!("io.debezium.time.{name}")}]}]},
            "payload": {"op": "c", "after": {"at": ticks}},
        });
        let sql = "CREATE TABLE t (`at` TIME) WITH ('format' = 'debezium-json'); SELECT `at` = TIME '12:34:56' FROM t";
        assert_eq!(rows(event.to_string(), sql), "[true]", "{name}");
    }
}

#[test]
fn the_statement_of_a_job_prints_its_result() {
    assert_eq!(rows(T, "CREATE TABLE u AS SELECT a + 1 AS b FROM t; SELECT SUM(b) FROM u"), "[2] [1] [3]");
}

#[test]
fn numbers_after_the_sample_do_not_change_silently() {
    let file = "{\"none\":null,\"r\":{\"list\":[]},\"big\":123456789012345678901}\n".repeat(1_000)
        + r#"{"none":9,"r":{"list":[-1]},"big":1.5}"#;
    assert_eq!(rows(&file, "SELECT MAX(`none`), MAX(r.list[1]) FROM t"), "[9,-1]");
    assert_eq!(rows(&file, "SELECT MIN(big) FROM t"), "[1.5]");
    assert_eq!(rows(&file, "CREATE TABLE t (big DECIMAL(38, 0)); SELECT MIN(big) FROM t"), "[2]");
}

#[test]
fn a_file_gives_the_same_rows_however_it_is_saved() {
    let windows = format!("\u{feff}{}\r\n  \r\n", T.replace('\n', "\r\n\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for file in [T.trim_end().as_bytes(), T.replace('\n', "\r").as_bytes(), windows.as_bytes(), &utf16] {
        assert_eq!(rows(file, "SELECT a, s, $offset FROM t"), r#"[1,"x",0] [0,"y",1]"#);
    }
}

#[test]
fn a_bad_record_fails_the_query_with_its_line_or_is_skipped_and_counted() {
    let good: String = (1..=5_000).map(|a| format!("{{\"a\":{a}}}\n")).collect();
    let cases = [
        (r#"{"a":true}"#, "`a`: true is not a valid BIGINT"),
        (r#"{"a":"#, "invalid JSON"),
        ("[1]", "[1] is not a valid JSON object"),
        (r#"{"a":0}"#, "division by zero"),
    ];
    for (bad, cause) in cases {
        let (file, query) = (format!("{good}{bad}\n{bad}\n{good}"), "SELECT COUNT(a / a), SUM(a) FROM t");
        let message = error(&file, query);
        assert!(message.contains("t.jsonl, line 5001: ") && message.contains(cause), "{message}");
        let events = run(&file, &format!("SET 'ottla.on-error' = 'skip'; {query}"));
        assert_eq!(of_kind(&events, "insert"), ["[10000,25005000]"]);
        assert_eq!(of_kind(&events, "warning").last(), Some(&"\"2 records were skipped in all\""));
        assert_eq!(rows(&file, "SELECT a / a FROM t LIMIT 1 OFFSET 4999"), "[1]");
    }
    assert_eq!(rows("plain text\n", "SELECT $value FROM t WHERE $value LIKE '%text'"), r#"["plain text"]"#);
}

#[test]
fn overflow_is_an_error() {
    let file = "{\"a\":9223372036854775807}\n{\"a\":1}\n";
    let expressions = [
        "a + 1",
        "a * 2",
        "-a - 2",
        "SUM(a)",
        "ABS(-a - 1)",
        "ROUND(a, -1)",
        "CAST(a AS DECIMAL(38, 19)) * a * a",
        "TIMESTAMPADD(YEAR, a, DATE '2020-01-01')",
    ];
    for expression in expressions {
        assert!(error(file, &format!("SELECT {expression} FROM t")).contains("overflow"), "{expression}");
    }
    for target in ["INT", "DECIMAL(5, 0)"] {
        assert!(
            error(file, &format!("SELECT CAST(a AS {target}) FROM t"))
                .contains("'9223372036854775807' is not a valid")
        );
    }
}

#[test]
fn what_is_not_supported_is_rejected_by_name_and_position() {
    let cases = [
        ("SELECT a,\n  UPER(s) FROM t", "2:3 unknown function or operator `UPER`; did you mean `UPPER`?"),
        ("SELECT A FROM t", "1:8 unknown column `A`; did you mean `a`?"),
        ("SELECT a + b FROM t", "1:12 unknown column `b`"),
        ("SELECT @timestamp FROM t", "1:8 a name with @ needs backticks"),
        ("SELECT r['g'] FROM t", "1:8 unknown field `g`"),
        ("SELECT CAST('2026-12-26T10:00:00Z' AS TIMESTAMP) FROM t", "with CREATE TABLE to read ISO 8601"),
        ("SELECT r.g FROM t", "unknown field `g`"),
        ("SELECT * FROM T", "1:15 unknown table `T`; did you mean `t`?"),
        ("SELECT * FROM my.topic", "1:15 unknown table `my.topic`"),
        ("SELECT * FROM my-topic", "1:15 a name with a hyphen needs backticks"),
        ("SELECT * FROM t WHERE s = \"x\"", "1:27 double quotes"),
        ("SELECT * FROM t WHERE s = 1", "1:23 = does not apply to (STRING, INT)"),
        ("SELECT * FROM t WHERE a", "1:23 a condition has to be BOOLEAN"),
        ("SELECT LEFT(a, 1) FROM t", "1:8 LEFT does not apply to (BIGINT, INT): expected (STRING, BIGINT)"),
        ("SELECT SUM(s) FROM t", "1:8 SUM does not apply to STRING"),
        ("SELECT s, COUNT(*) FROM t", "GROUP BY"),
        ("SELECT s AS u FROM t GROUP BY u", "1:31 only ORDER BY can use the alias `u`"),
        ("SELECT CASE a WHEN 1, 2 THEN 3 END FROM t", "1:21 expected THEN"),
        ("SELECT s FROM t GROUP BY 1", "1:26 GROUP BY a position"),
        ("SELECT s FROM t GROUP BY ROLLUP(s)", "ROLLUP (s) is not supported"),
        ("SELECT * FROM t JOIN t u USING (z)", "1:33 both tables need the column `z`"),
        ("SELECT * FROM t, UNNEST(a) u", "UNNEST takes an ARRAY or a MAP"),
        ("SELECT * FROM t FOR SYSTEM_TIME AS OF a", "FOR SYSTEM_TIME AS OF a is not supported"),
        (
            "SELECT * FROM TUMBLE(TABLE t, DESCRIPTOR(a), INTERVAL '1' DAY)",
            "1:42 the time of a window has to be a timestamp",
        ),
        ("SELECT LEAD(a) OVER () FROM t", "1:8 this LEAD with OVER is not supported: expected"),
        ("SELECT SUM(a) OVER (ORDER BY a) FROM t", "1:30 expected ORDER BY a TIMESTAMP(3)"),
        ("SELECT * FROM t MATCH_RECOGNIZE (PATTERN (A | B) DEFINE A AS a > 1)", "1:15 A | B in a pattern"),
        ("SELECT * FROM t WHERE a = (SELECT 1)", "a subquery"),
        ("SELECT a FROM t EXCEPT ALL SELECT 1", "1:28 EXCEPT ALL is not supported"),
        ("SELECT a FROM t UNION SELECT s FROM t", "1:23 the column `s` is STRING here and BIGINT before"),
        ("SELECT s ILIKE 'X' FROM t", "1:8 s ILIKE 'X' is not supported"),
        ("SELECT a::INT FROM t", "a::INT is not supported"),
        ("SELECT CAST(a AS MULTISET) FROM t", "1:18 expected BOOLEAN"),
        ("SELECT REGEXP(s, '(?d)x') FROM t", "1:8 the regular expression '(?d)x'"),
        ("SELECT DATE_FORMAT(NOW(), 'GGGG') FROM t", "1:8 'GGGG' in a pattern"),
        ("SELECT * FROM t /*+ OPTIONS('a' = 'b') */", "1:17 the hint OPTIONS needs"),
        ("SELECT * FROM t LIMIT -1", "expected a number of rows"),
        ("SELECT 'open", "1:8 Unterminated string literal"),
        ("CREATE TABLE t (a INT, PRIMARY KEY (b) NOT ENFORCED)", "unknown column `b`"),
        ("CREATE TABLE t (a INT) WITH ('format' = 'orc')", "1:30 'format' = 'orc' is not supported"),
        ("CREATE TABLE t (a INT) WITH ('json.fail' = 'x')", "1:30 the option 'json.fail'"),
        ("CREATE TABLE t (a INT, WATERMARK FOR a AS a)", "1:38 a watermark and its column"),
        ("CREATE TABLE u (a INT); SELECT * FROM u", "`u` has no file"),
        (
            "SET 'table.local-time-zone' = 'Europe/Bonn'",
            "1:5 'table.local-time-zone' = 'Europe/Bonn' is not supported",
        ),
        ("DROP TABLE t", "1:12 `t` is not defined in this session"),
    ];
    let wrong: Vec<_> = cases
        .iter()
        .map(|(sql, cause)| (sql, cause, error(T, sql)))
        .filter(|(_, cause, found)| !found.contains(*cause))
        .collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn statements_at_the_limits_run_and_those_beyond_them_are_rejected() {
    let sum = |terms: usize| format!("SELECT {} FROM t LIMIT 1", vec!["a"; terms].join(" + "));
    assert_eq!(rows(T, &sum(200)), "[200]");
    assert!(error(T, &sum(2_000)).contains("more than 200 operators deep"));
    let nested = |depth: usize| format!("SELECT {}a{} FROM t LIMIT 1", "(".repeat(depth), ")".repeat(depth));
    assert_eq!(rows(T, &nested(50)), "[1]");
    assert!(error(T, &nested(500)).contains("nested"));
    let list = |count: usize| {
        format!(
            "SELECT a FROM t WHERE a IN ({})",
            (1..=count).map(|n| n.to_string()).collect::<Vec<_>>().join(",")
        )
    };
    assert_eq!(rows(T, &list(9_000)), "[1]");
    assert!(error(T, &list(11_000)).contains("more than 20000 tokens"));
    let doubling: String = (1..40)
        .map(|n| format!(", t{n} AS (SELECT a FROM t{0} UNION ALL SELECT a FROM t{0})", n - 1))
        .collect();
    assert!(
        error(T, &format!("WITH t0 AS (SELECT a FROM t){doubling} SELECT * FROM t39"))
            .contains("more than 200 tables")
    );
}

#[test]
fn a_session_keeps_its_definitions() {
    let script = "CREATE TABLE t (a DECIMAL(3, 1), o INT METADATA FROM 'offset', twice AS a * 2 + o) WITH ('format' = 'json');
        CREATE VIEW v AS SELECT twice FROM t; CREATE VIEW IF NOT EXISTS v AS SELECT 1; SELECT * FROM v; SHOW TABLES;
        DROP VIEW v; DROP TABLE t; SELECT a, NOW() > TIMESTAMP '2026-01-01 00:00:00', CURRENT_DATE = CAST(LOCALTIMESTAMP AS DATE) FROM t LIMIT 1";
    assert_eq!(rows(T, script), r#"[2.0] [1.0] ["t"] ["v"] [1,true,true]"#);
    let listings =
        "SHOW JARS; SHOW USER FUNCTIONS; CREATE DATABASE d; USE d; SHOW CURRENT DATABASE; SHOW MODULES";
    assert_eq!(rows(T, listings), r#"["d"] ["core"]"#);
    assert!(rows(T, "EXPLAIN SELECT s FROM t WHERE a > 0").contains("TableScan: t projection=[a, s]"));
    assert!(of_kind(&run(T, "SELECT AVG(a) FROM t"), "warning")[0].contains("AVG of integers"));
}
