//! Expressions that have no fixed answer in Flink: random values, the clock, and forms that are rejected.

use crate::{directory, read, script};

/// A view with 3,375 rows.
const MANY: &str = "CREATE VIEW many AS SELECT a.id FROM docs a CROSS JOIN docs b CROSS JOIN docs c;";

fn events(sql: &str) -> Vec<String> {
    script::events(&format!("{}{MANY}{sql}", read("tables.sql")), &directory())
}

fn assert_holds(sql: &str) {
    let events = events(sql);
    let rows = script::of_kind(&events, "insert");
    assert!(!rows.is_empty() && rows.iter().all(|row| *row == "[true]"), "{sql}: {:?}", events.last());
}

#[test]
fn each_call_and_row_draws_its_own_value() {
    assert_holds(
        "SELECT COUNT(DISTINCT UUID()) = COUNT(*) AND COUNT(DISTINCT RAND_INTEGER(5)) = 5 FROM many",
    );
    assert_holds("SELECT a <> b FROM (SELECT UUID() AS a, UUID() AS b FROM many)");
    assert_holds("SELECT MIN(UUID()) <> MIN(UUID()) AND AVG(RAND()) BETWEEN 0.4 AND 0.6 FROM many");
    assert_holds(
        "SELECT REGEXP(UUID(), '^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$')",
    );
}

#[test]
fn a_random_value_is_drawn_once() {
    assert_holds("SELECT a = b FROM (SELECT u AS a, LOWER(u) AS b FROM (SELECT UUID() AS u FROM many))");
    assert_holds("SELECT r < 0.5 FROM (SELECT RAND() AS r FROM many) WHERE r < 0.5");
    assert_holds("SELECT CASE RAND_INTEGER(2) WHEN 0 THEN TRUE WHEN 1 THEN TRUE END FROM many");
    assert_holds("SELECT RAND_INTEGER(2) IN (0, 1) AND RAND() NOT BETWEEN 0.6 AND 0.4 FROM many");
    assert_holds("SELECT COALESCE(NULLIF(RAND_INTEGER(2), 0), 1) = 1 FROM many");
    assert_holds(
        "SELECT COUNT(DISTINCT k) = 20 FROM (SELECT RAND_INTEGER(20) AS k FROM many GROUP BY RAND_INTEGER(20))",
    );
}

#[test]
fn the_current_time_is_local() {
    for zone in ["GMT+14:00", "GMT-12:00"] {
        assert_holds(&format!(
            "SET 'table.local-time-zone' = '{zone}';
             SELECT LOCALTIMESTAMP = CAST(NOW() AS TIMESTAMP(3)) AND CURRENT_DATE = CAST(NOW() AS DATE)
               AND LOCALTIME = CAST(NOW() AS TIME) AND CURRENT_TIME = LOCALTIME
               AND ABS(UNIX_TIMESTAMP() - UNIX_TIMESTAMP(CAST(NOW() AS STRING))) < 600"
        ));
    }
}

#[test]
fn values_are_collected_across_batches() {
    assert_holds(
        "SELECT CARDINALITY(ARRAY_AGG(id)) = COUNT(*) FROM (SELECT id FROM many UNION ALL SELECT id FROM many)",
    );
}

#[test]
fn a_column_may_be_called_map() {
    assert_holds("SELECT map[CONCAT('a', '')] = t.map['a'] FROM (SELECT MAP['a', 1] AS map) t");
}

#[test]
fn deep_json_is_invalid() {
    assert_holds("SELECT JSON_QUERY(REPEAT('[', 5000) || REPEAT(']', 5000), '$') IS NULL");
}

#[test]
fn what_would_differ_from_flink_is_rejected() {
    for (expression, message) in [
        ("RAND(1)", "a seed is not supported"),
        ("RAND_INTEGER(0)", "has to be positive"),
        ("STDDEV(DISTINCT n)", "select them in a subquery"),
        ("STDDEV(STDDEV(n))", "cannot be nested"),
        ("LISTAGG(n)", "LISTAGG does not apply to INT"),
        ("MAP[1, 2]", "have to be STRING"),
        ("MAP[s, 2]", "NULL as the key"),
        ("s SIMILAR TO u", "has to be a literal"),
        ("STR_TO_MAP(s, '|', '=')", "must not match empty text"),
        ("ENCODE(s, 'UTF-16')", "expected UTF-8"),
        ("TO_TIMESTAMP(s, 'YYYYww')", "parsing with the pattern"),
        ("CAST(s AS TIMESTAMP(2))", "the precision 0, 3, 6 or 9"),
        ("CAST(DATE '9999-12-31' AS TIMESTAMP(9))", "is not a valid TIMESTAMP(9)"),
        ("CAST(s AS TIME(3))", "TIME with the precision 0"),
        ("INTERVAL '1:60' HOUR TO MINUTE", "is invalid"),
        ("JSON_VALUE(s, '$' RETURNING BIGINT)", "RETURNING BIGINT is not supported"),
        ("JSON_VALUE(s, '$' DEFAULT u ON ERROR)", "has to be a literal"),
        ("JSON_VALUE(s, '$' WITH WRAPPER)", "WRAPPER in this function"),
    ] {
        let error = script::of_kind(&events(&format!("SELECT {expression} FROM texts")), "error").concat();
        assert!(error.contains(message), "{expression}: {error}");
    }
}
