//! A copy from `postgres-cdc` to `jdbc` loses no row, whatever its target rejects.

use super::postgres_server::Site;
use crate::harness::{eventually, run};

#[test]
#[ignore = "needs PostgreSQL"]
fn rows_wait_for_their_parents_and_deletions_cascade_only_as_in_the_source() {
    let site = Site::new(&[]);
    site.both(
        "CREATE TABLE artist (id int PRIMARY KEY, v int);
         CREATE TABLE album (id int PRIMARY KEY, v int REFERENCES artist DEFERRABLE INITIALLY DEFERRED);
         CREATE TABLE track (id int PRIMARY KEY, v int REFERENCES album ON DELETE CASCADE)",
    );
    site.psql(
        "INSERT INTO artist SELECT generate_series(1, 5); INSERT INTO album SELECT n, 1 + n % 5 FROM generate_series(1, 50) n;
         INSERT INTO track SELECT n, 1 + n % 50 FROM generate_series(1, 1200) n;
         CREATE TABLE copy.audit (id int);
         CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO copy.audit VALUES (new.id); RETURN new; END';
         CREATE TRIGGER audit AFTER INSERT ON copy.track FOR EACH ROW EXECUTE FUNCTION audit()",
    );
    site.copy("track", "id INT, v INT");
    site.copy("album", "id INT, v INT");
    for child in ["track", "album"] {
        let job = site.node.becomes(child, "waiting", "violates foreign key constraint");
        assert!(job["blocked"]["row"].as_str().unwrap().starts_with(r#"{"id":"#), "{job}");
    }
    site.copy("artist", "id INT, v INT");
    let tables = ["artist", "album", "track"];
    tables.into_iter().for_each(|table| site.becomes_equal(table));
    assert_eq!(site.psql("SELECT count(*), count(DISTINCT id) FROM copy.audit"), "1200|1200");

    // The deletions overtake the updates that have given the children another parent.
    site.node.say("job pause track", "");
    site.node.becomes("track", "paused", "");
    site.psql(
        "BEGIN; UPDATE track SET v = 1 WHERE v = 5; DELETE FROM album WHERE v = 1; DELETE FROM artist WHERE id = 1; COMMIT",
    );
    site.node.becomes("album", "waiting", "would cascade");
    assert_eq!(site.psql("SELECT count(*) FROM copy.track"), "1200");
    site.node.say("job resume track", "");
    tables.into_iter().for_each(|table| site.becomes_equal(table));
    tables.into_iter().for_each(|table| site.has_dead_letters(table, 0));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn rows_of_one_table_may_depend_on_each_other() {
    let site = Site::new(&[]);
    site.both(
        "CREATE TABLE tree (id int PRIMARY KEY, v int REFERENCES tree ON DELETE CASCADE);
         CREATE TABLE seat (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v int UNIQUE)",
    );
    // The parent of the first row is in a later batch.
    site.psql(
        "INSERT INTO tree VALUES (0, 1500), (1, NULL), (2, 1), (3, NULL), (4, 2), (5, 2) UNION ALL SELECT generate_series(6, 1500), NULL ORDER BY 1;
         INSERT INTO seat (v) VALUES (1), (2)",
    );
    for (table, changes) in [
        (
            "tree",
            [
                "UPDATE tree SET v = 3 WHERE id = 2; DELETE FROM tree WHERE id = 1",
                "DELETE FROM tree WHERE id = 3",
            ],
        ),
        (
            "seat",
            [
                "UPDATE seat SET v = 0 WHERE id = 1; UPDATE seat SET v = 1 WHERE id = 2; UPDATE seat SET v = 2 WHERE id = 1",
                "DELETE FROM seat WHERE id = 2; INSERT INTO seat (v) VALUES (1)",
            ],
        ),
    ] {
        site.copy(table, "id INT, v INT");
        site.becomes_equal(table);
        for change in changes {
            site.psql(&format!("BEGIN; {change}; COMMIT"));
            site.becomes_equal(table);
        }
        site.has_dead_letters(table, 0);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn rows_wait_for_a_late_partition_and_a_late_enum_value() {
    let mut site = Site::new(&[]);
    site.both(
        "CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id int PRIMARY KEY, v mood) PARTITION BY RANGE (id);
         CREATE TABLE early PARTITION OF t FOR VALUES FROM (0) TO (100)",
    );
    site.psql("INSERT INTO t VALUES (1, 'ok')");
    site.copy("t", "id INT, v STRING");
    site.becomes_equal("t");
    for (round, migration, change, cause) in [
        (
            10,
            "CREATE TABLE late PARTITION OF t FOR VALUES FROM (100) TO (200)",
            "INSERT INTO t SELECT generate_series(100, 199), 'ok'",
            "no partition",
        ),
        (
            11,
            "ALTER TYPE mood ADD VALUE 'new'",
            "INSERT INTO t VALUES (2, 'new'); UPDATE t SET v = 'new' WHERE id = 1",
            "invalid input value for enum",
        ),
    ] {
        site.psql(&format!("{migration}; {change}; INSERT INTO t VALUES ({round}, 'ok')"));
        site.node.becomes("t", "waiting", cause);
        site.shows(&format!("SELECT v FROM copy.t WHERE id = {round}"), "ok");
        // The rows that wait are in the committed state.
        site.node.restart(|_| {});
        site.psql(&format!("SET search_path = copy; {migration}"));
        site.becomes_equal("t");
    }
    site.has_dead_letters("t", 0);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_redrive_sends_rejected_and_skipped_rows_unless_newer_ones_have_replaced_them() {
    let site = Site::new(&[]);
    site.both("CREATE TABLE t (id int PRIMARY KEY, v int)");
    site.psql(
        "ALTER TABLE copy.t ADD CONSTRAINT small CHECK (v < 100);
         CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE EXCEPTION 'unlucky'; END$$;
         CREATE TRIGGER refuse BEFORE INSERT ON copy.t FOR EACH ROW WHEN (new.v = 13) EXECUTE FUNCTION refuse();
         INSERT INTO t VALUES (1, 100), (2, 200), (3, 300), (4, 13), (5, 13), (6, 13), (7, 13), (8, 8)",
    );
    site.copy("t", "id INT, v INT");
    let (node, fails) = (&site.node, |line: &str, cause: &str| {
        let (exit, _, error) = run(&mut site.node.command(&Vec::from_iter(line.split(' '))), "");
        assert!(exit == 1 && error.contains(cause), "{line}: {exit} {error}");
    });
    node.becomes("t", "waiting", "4 rows are deferred");
    site.psql("UPDATE t SET v = 2 WHERE id = 2; DELETE FROM t WHERE id IN (3, 4)");
    node.becomes("t", "waiting", "3 rows are deferred");
    assert!(node.say("job describe t", "").contains(r#""v":13} (ottla job skip t)"#));
    assert!(node.say("job skip t", "").contains("1 row skipped"));
    node.becomes("t", "waiting", "2 rows are deferred");
    assert!(node.say("job skip t --all", "").contains("2 rows skipped"));
    site.has_dead_letters("t", 6);
    node.warns("t", "dead-letters", "lacks 4 rejected or skipped rows");
    fails("job skip t", "no row blocks");
    fails("job verify t", "CREATE REPLICATION");

    site.psql("ALTER TABLE copy.t DROP CONSTRAINT small");
    fails("redrive sql.t", "still lacks 3 rows");
    assert_eq!(site.psql("SELECT * FROM copy.t ORDER BY id"), "1|100 2|2 8|8");
    site.psql("DROP TRIGGER refuse ON copy.t");
    assert!(node.say("redrive sql.t", "").contains("3 rows sent"));
    assert_eq!(site.psql("SELECT * FROM copy.t ORDER BY id"), "1|100 2|2 5|13 6|13 7|13 8|8");
    eventually(|| node.job("t"), |job| job["warnings"].as_array().is_none_or(Vec::is_empty));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_value_arrives_exactly_or_is_reported() {
    let site = Site::new(&[]);
    site.psql("CREATE DOMAIN q AS int NOT NULL");
    site.both(
        "CREATE TABLE t (id int PRIMARY KEY, seen timestamptz, price numeric(12, 2), n int, ratio real, docs jsonb[], q q, cash money)",
    );
    site.psql(
        r#"ALTER TABLE t ALTER id TYPE bigint, ALTER ratio TYPE float8;
           INSERT INTO t SELECT n, '9999-12-31 23:59:59-05', 1.5, n, 0.5, ARRAY['{"a":1}', '"b"', NULL]::jsonb[], n, -1234.56
           FROM generate_series(1, 14) n"#,
    );
    site.copy(
        "t",
        "id BIGINT, seen TIMESTAMP_LTZ(6), price DECIMAL(12, 2), n INT, ratio DOUBLE, docs ARRAY<STRING>, q INT, cash DECIMAL(12, 2)",
    );
    site.becomes_equal("t");
    site.psql("DELETE FROM t WHERE id > 4");
    site.becomes_equal("t");
    site.psql("ALTER TABLE copy.t ALTER id TYPE bigint, ALTER ratio TYPE float8");
    site.psql("INSERT INTO t (id, ratio, q) VALUES (3000000000, 1234567.891, 0)");
    site.becomes_equal("t");
    // This rewrites the source, so the job restarts for a snapshot.
    site.both("ALTER TABLE t ALTER n TYPE bigint, ALTER price TYPE numeric(14, 4)");
    eventually(|| site.node.job("t"), |job| job["restarts"].as_u64() > Some(0));
    site.psql("INSERT INTO t (id, q) VALUES (5, 5)");
    site.becomes_equal("t");
    site.has_dead_letters("t", 0);

    // A rejected update leaves the previous row, and later changes replace that.
    let all = "SELECT * FROM copy.t WHERE id < 4 ORDER BY id";
    let before = site.psql(all);
    site.psql(
        "UPDATE t SET seen = 'infinity' WHERE id = 1; UPDATE t SET price = 'NaN' WHERE id = 2;
         UPDATE t SET n = 3000000000 WHERE id = 3; UPDATE t SET q = 0 WHERE id = 3; UPDATE t SET q = 0 WHERE id = 4",
    );
    site.shows("SELECT q FROM copy.t WHERE id = 4", "0");
    site.has_dead_letters("t", 4);
    assert_eq!(site.psql(all), before);
    site.psql(
        "UPDATE t SET seen = now() WHERE id = 1; DELETE FROM t WHERE id = 2; UPDATE t SET n = 3 WHERE id = 3",
    );
    site.becomes_equal("t");

    site.psql("UPDATE t SET price = 0.0049 WHERE id = 1");
    site.node.warns("t", "dropped-fields", r#"values of "price""#);
    site.psql("ALTER TABLE t ADD note text");
    site.node.warns("t", "dropped-fields", "the new column note");
    site.psql("ALTER TABLE copy.t ALTER ratio TYPE real; UPDATE t SET ratio = 7654321.123 WHERE id = 1");
    site.node.warns("t", "dropped-fields", "values of `ratio` are rounded");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn what_domains_scales_and_row_security_would_lose_is_reported() {
    let site = Site::new(&[]);
    site.psql(
        "CREATE DOMAIN code AS varchar(3); CREATE DOMAIN price AS numeric(10, 2);
         CREATE TABLE t (id int PRIMARY KEY, a text, b text[], c numeric(12, 4), d numeric(12, 4), e time, f int);
         CREATE TABLE copy.t (id int PRIMARY KEY, a code, b code[], c price, d numeric(40, 2), e time(0), f numeric(5, -2));
         ALTER TABLE copy.t ENABLE ROW LEVEL SECURITY; CREATE POLICY s ON copy.t FOR SELECT USING (true);
         CREATE POLICY i ON copy.t FOR INSERT WITH CHECK (true); CREATE POLICY u ON copy.t FOR UPDATE USING (true);
         INSERT INTO t VALUES (1, 'abc', '{abc}', 1.5, 1.5, '12:00:01', 1200)",
    );
    site.copy("t", "id INT, a STRING, b ARRAY<STRING>, c DECIMAL(12, 4), d DECIMAL(12, 4), e STRING, f INT");
    site.shows("TABLE copy.t", "1|abc|{abc}|1.50|1.50|12:00:01|1200");
    assert_eq!(site.node.job("t")["warnings"], serde_json::json!([]));
    site.psql("UPDATE t SET c = 1.2345, d = 1.2345, e = '12:00:01.5', f = 1230");
    for column in ["c", "d", "e", "f"] {
        site.node.warns("t", "dropped-fields", &format!("values of `{column}` are rounded"));
    }
    site.psql(
        "INSERT INTO t (id, a, b) VALUES (2, 'abcd', NULL), (3, NULL, '{abcd}'); DELETE FROM t WHERE id = 1",
    );
    site.has_dead_letters("t", 3);
    assert!(site.node.records("dlq.sql.t", "%h").contains("row security has kept its row"));
    site.psql("INSERT INTO t (id, a) VALUES (4, 'abc  ')");
    site.node.warns("t", "dropped-fields", "values of `a` are rounded");
    site.psql("ALTER POLICY s ON copy.t USING (false); DELETE FROM t WHERE id = 4");
    site.node.warns("t", "not-replicated", "row security may hide it");

    site.psql(
        "CREATE TABLE k (id numeric(8, 2) PRIMARY KEY, v numeric(8, 4)); CREATE TABLE copy.k (id numeric(8, 1) PRIMARY KEY, v money);
         INSERT INTO k VALUES (1, 1.2345), (1.01, 2), (2, 3)",
    );
    site.copy("k", "id DECIMAL(8, 2), v DECIMAL(8, 4)");
    site.has_dead_letters("k", 1);
    site.node.warns("k", "dropped-fields", "values of `v` are rounded");
    site.shows("SELECT id, v::numeric FROM copy.k ORDER BY id", "1.0|1.23 2.0|3.00");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_slow_target_gets_batches_that_it_can_finish() {
    let site = Site::new(&[]);
    site.both("CREATE TABLE t (id int PRIMARY KEY)");
    site.psql(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.035); RETURN new; END';
         CREATE TRIGGER slow BEFORE INSERT ON copy.t FOR EACH ROW EXECUTE FUNCTION slow();
         INSERT INTO t SELECT generate_series(1, 2500)",
    );
    let script = site.script("t", "id INT").replace(
        "'jdbc',",
        "'jdbc', 'driver' = 'org.postgresql.Driver', 'sink.buffer-flush.max-rows' = '5000', 'sink.max-retries' = '3',",
    );
    let (exit, said) = site.node.script(&script, &[]);
    assert!(exit == 0 && said.contains("'sink.max-retries' has no effect"), "{said}");
    site.shows("SELECT count(*) > 0 FROM copy.t", "t");
    site.psql("DROP TRIGGER slow ON copy.t");
    site.becomes_equal("t");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_script_that_waits_may_start_a_child_before_its_parent() {
    let site = Site::new(&[]);
    site.both(
        "CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child (id int PRIMARY KEY REFERENCES parent)",
    );
    site.psql("INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1)");
    let script = ["child", "parent"].map(|table| site.script(table, "id INT")).join("; DROP TABLE source;");
    let (exit, said) = site.node.script(&script, &["--wait"]);
    assert_eq!((exit, site.psql("TABLE copy.child")), (0, "1".to_owned()), "{said}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn rows_without_a_key_are_written_once_across_crashes_or_not_at_all() {
    const ROWS: usize = 3_000;
    let mut site = Site::new(&[]);
    // The job is slow enough to be killed between a delivery and its next commit.
    site.psql(
        "CREATE TABLE copy.t (n int CHECK (pg_sleep(0.001) IS NOT NULL)); CREATE TABLE copy.loose (n int)",
    );
    site.node.say("produce numbers", &"{\"n\":1}\n".repeat(ROWS));
    let job = |table: &str, option: &str| {
        format!(
            "CREATE TABLE {table} WITH ('connector' = 'jdbc', 'username' = 'writer', 'url' = '{}', 'table-name' = 'copy.{table}'{option})
             AS SELECT n FROM numbers",
            site.url()
        )
    };
    site.node.start(&job("loose", ", 'sink.delivery-guarantee' = 'at-least-once'"));
    site.node.script(&job("t", ""), &[]);
    let detail = site.node.becomes("t", "waiting", "_ottla_deliveries")["detail"].clone();
    let create = detail.as_str().unwrap().split_once("Run ").unwrap().1.split_once(", and GRANT").unwrap().0;
    assert_eq!(
        ["t", "loose"].map(|table| site.psql(&format!("SELECT count(*) FROM copy.{table}"))),
        ["0", "3000"]
    );
    site.psql(create);
    let count = |site: &Site| site.psql("SELECT count(*) FROM copy.t").parse::<usize>().unwrap();
    for _ in 0..3 {
        let before = count(&site);
        eventually(|| count(&site), |now| *now > before || *now >= ROWS);
        site.node.restart(|_| ());
    }
    eventually(|| site.node.job("t"), |job| job["rows_out"] == ROWS && job["lag"] == 0);
    assert_eq!(count(&site), ROWS);
    site.node.say("produce numbers", r#"{"n":2}"#);
    site.shows("SELECT sum(cardinality(ids)) FROM copy._ottla_deliveries", "1");
}
