//! The connector `jdbc`, against the PostgreSQL that `PGHOST`, `PGPORT`, `PGUSER` and `PGDATABASE` name.

use super::node::Node;
use crate::harness::{eventually, run};
use std::process::Command;

/// The host, the port, the user and the database.
#[expect(clippy::disallowed_methods, reason = "the address of the database is in the environment")]
pub(super) fn address() -> [String; 4] {
    ["PGHOST", "PGPORT", "PGUSER", "PGDATABASE"].map(|name| std::env::var(name).unwrap())
}

pub(super) fn psql(sql: &str) -> String {
    let (exit, output, error) = run(Command::new("psql").args(["-XqAt", "-v", "ON_ERROR_STOP=1"]), sql);
    assert_eq!(exit, 0, "{error}");
    output.lines().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "needs PostgreSQL, which the lane sql starts"]
fn a_table_follows_a_query() {
    let ([host, port, _, database], user) = (address(), "writer");
    psql("CREATE ROLE writer LOGIN SUPERUSER");
    let mut node = Node::new(&[&format!("ottla.sql.allowed.targets={host}:{port}")]);
    let write = |node: &Node, rows: &[(&str, i32)]| {
        let line = |(k, n): &(&str, i32)| serde_json::json!({ "k": k, "n": n }).to_string() + "\n";
        node.say("produce t --timeout 90", &rows.iter().map(line).collect::<String>());
    };
    write(&node, &[("a'); DROP TABLE x; --", 1), ("b", 2), ("b", 3), ("large", 70_000)]);
    node.script(
        &format!(
            "CREATE TABLE sums (k STRING, Total BIGINT, price DECIMAL(9, 2), seen TIMESTAMP_LTZ(3), bytes BYTES, tags ARRAY<STRING>,
               PRIMARY KEY (k) NOT ENFORCED)
             WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://{host}:{port}/{database}', 'table-name' = 'Sums', 'username' = '{user}');
             INSERT INTO sums SELECT k, SUM(n), 1.25, TO_TIMESTAMP_LTZ(1500, 3), CAST('é' AS BYTES), ARRAY['x,y'] FROM t GROUP BY k HAVING SUM(n) > 0"
        ),
        &[],
    );
    node.becomes("sums", "waiting", "does not exist");
    psql(
        "CREATE TABLE \"Sums\" (k text PRIMARY KEY, total smallint, price numeric(5, 2), seen timestamptz, bytes bytea, tags text[])",
    );
    let has = |rows: &str| {
        drop(eventually(|| psql("SELECT k, total FROM \"Sums\" ORDER BY k"), |found| found == rows))
    };
    has("a'); DROP TABLE x; --|1 b|5");
    assert_eq!(
        psql("SELECT DISTINCT price, extract(epoch FROM seen), bytes, tags[1] FROM \"Sums\""),
        "1.25|1.500000|\\xc3a9|x,y"
    );
    node.shows("SELECT k FROM `dlq.sql.sums`", "large");
    psql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'writer'");
    write(&node, &[("a'); DROP TABLE x; --", -1), ("b", 1)]);
    node.restart(|_| {});
    psql("ALTER TABLE \"Sums\" DROP CONSTRAINT \"Sums_pkey\", ALTER k DROP NOT NULL, ADD UNIQUE (k)");
    node.say("produce t --timeout 90", r#"{"k":null,"n":1}"#);
    write(&node, &[("c", 4)]);
    has("b|6 c|4");
}
