//! The connector `postgres-cdc`. Most tests copy a table back into the same PostgreSQL, and compare the two there.

use super::node::Node;
use super::postgres::{address, psql};
use crate::harness::{eventually, free_address, run};

fn node(settings: &[&str]) -> Node {
    let [host, port, ..] = address();
    Node::new(&[&[&*format!("ottla.sql.allowed.targets={host}:{port}")], settings].concat())
}

/// Declares a table of PostgreSQL as `source`.
fn source(table: &str, columns: &str, options: &str) -> String {
    let [host, port, user, database] = address();
    format!(
        "CREATE TABLE source ({columns}, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'postgres-cdc', 'hostname' = '{host}',
           'port' = '{port}', 'username' = '{user}', 'database-name' = '{database}', 'table-name' = '{table}'{options});"
    )
}

/// The script of the job `copy`, which writes the table `TABLE_copy`.
fn copy(table: &str, columns: &str, options: &str) -> String {
    let [host, port, user, database] = address();
    format!(
        "{} CREATE TABLE copy ({columns}, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'jdbc', 'username' = '{user}',
           'url' = 'jdbc:postgresql://{host}:{port}/{database}', 'table-name' = '{table}_copy');
         INSERT INTO copy SELECT * FROM source",
        source(table, columns, options)
    )
}

fn differences(table: &str) -> String {
    let rows = |name: &str| format!("SELECT t::text FROM {name} t");
    let (own, copy) = (rows(table), rows(&format!("{table}_copy")));
    psql(&format!(
        "SELECT left(d::text, 200) FROM (({own} EXCEPT {copy}) UNION ALL ({copy} EXCEPT {own})) d LIMIT 4"
    ))
}

#[track_caller]
fn becomes_equal(table: &str) {
    eventually(|| differences(table), String::is_empty);
}

fn slot(node: &Node, job: &str) -> String {
    node.job(job)["slots"][0]["name"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "needs PostgreSQL, which the lane sql starts"]
fn a_copy_has_the_values_and_the_changes_of_its_table() {
    const COLUMNS: &str =
        "id BIGINT, body STRING, price DECIMAL(20, 4), ratio DOUBLE, ok BOOLEAN, seen TIMESTAMP_LTZ(6),
        made TIMESTAMP(6), born DATE, bytes BYTES, tags ARRAY<STRING>, doc STRING, code STRING, blobs ARRAY<BYTES>";
    psql(
        r#"CREATE TABLE typed (id bigint PRIMARY KEY, body text, price numeric(20, 4), ratio float8, ok bool, seen timestamptz,
             made timestamp, born date, bytes bytea, tags text[], doc jsonb, code uuid, blobs bytea[]);
           ALTER TABLE typed ALTER body SET STORAGE EXTERNAL;
           CREATE TABLE typed_copy (LIKE typed INCLUDING ALL);
           INSERT INTO typed VALUES (1, repeat('é"\', 5000), 1234567890123456.7891, 0.1, true, '2026-03-01 10:00:00.123456+02',
             '1969-12-31 23:59:59.5', '0999-01-02', '\x00ff', '{"a,b",NULL,"NULL",""}', '{"a": [1]}', gen_random_uuid(), ARRAY['\x00ff'::bytea, NULL]);
           INSERT INTO typed (id) VALUES (2), (3)"#,
    );
    let node = node(&[]);
    node.start(&copy("typed", COLUMNS, ""));
    assert_eq!(differences("typed"), "");
    for change in [
        "INSERT INTO typed SELECT 4, body, -price, 'NaN', false, seen, made, born, '', '{}', 'null', code, '{}' FROM typed WHERE id = 1",
        // The large value is not part of these changes.
        "UPDATE typed SET price = 0 WHERE id = 1; UPDATE typed SET id = 5 WHERE id = 4",
        "BEGIN; UPDATE typed SET id = 6 WHERE id = 5; UPDATE typed SET ok = NULL WHERE id = 6; DELETE FROM typed WHERE id = 2; COMMIT",
        "ALTER TABLE typed REPLICA IDENTITY FULL; UPDATE typed SET id = id + 10; DELETE FROM typed WHERE id = 13",
        "BEGIN; INSERT INTO typed (id) VALUES (7); TRUNCATE typed; INSERT INTO typed (id) VALUES (8), (11); COMMIT",
    ] {
        psql(change);
        becomes_equal("typed");
    }
    let (job, name) = (node.job("copy"), slot(&node, "copy"));
    assert_eq!((job["dead_letters"].as_i64(), job["restarts"].as_i64()), (Some(0), Some(0)));
    assert!(node.ask("GET /metrics", "", "").1.contains("ottla_job_retained_wal_bytes{name=\"copy\"}"));

    // The slot also follows the changes of other tables.
    let end = psql("CREATE TABLE other AS SELECT 1; SELECT pg_current_wal_lsn()");
    let confirmed =
        format!("SELECT confirmed_flush_lsn >= '{end}' FROM pg_replication_slots WHERE slot_name = '{name}'");
    eventually(|| psql(&confirmed), |is| is == "t");
    node.say("job delete copy", "");
    let left = format!(
        "SELECT slot_name FROM pg_replication_slots WHERE slot_name = '{name}' UNION SELECT pubname FROM pg_publication WHERE pubname = '{name}'"
    );
    assert_eq!(psql(&left), "");
}

#[test]
fn deleting_a_job_fails_if_its_slot_cannot_be_dropped() {
    let closed = free_address();
    let (host, port) = closed.split_once(':').unwrap();
    let node = Node::new(&[&format!("ottla.sql.allowed.targets={closed}")]);
    let script = format!(
        "CREATE TABLE source (id INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'postgres-cdc', 'hostname' = '{host}',
           'port' = '{port}', 'username' = 'u', 'database-name' = 'd', 'table-name' = 't');
         CREATE TABLE copy AS SELECT * FROM source"
    );
    assert_eq!(node.script(&script, &[]).0, 0);
    let (exit, _, error) = run(&mut node.command(&["job", "delete", "copy"]), "");
    assert!(exit == 1 && error.contains("pg_drop_replication_slot") && error.contains("refused"), "{error}");
    assert!(!node.say("job list", "").contains("copy"));
}

#[test]
#[ignore = "needs PostgreSQL, which the lane sql starts"]
fn each_change_counts_once_after_crashes_within_a_snapshot_and_a_transaction() {
    const ROWS: i64 = 30_000;
    psql(&format!(
        "CREATE TABLE large (id int PRIMARY KEY, n int); INSERT INTO large SELECT generate_series(1, {ROWS}), 1"
    ));
    let mut node = node(&[]);
    let job = format!(
        "{} CREATE TABLE total AS SELECT COUNT(*) AS c, SUM(n) AS s FROM source",
        source("large", "id INT, n INT", "")
    );
    let read = |node: &Node| node.job("total")["records_in"].as_i64().unwrap_or(0);
    node.script(&job, &[]);
    eventually(|| read(&node), |count| *count > 0);
    // A new snapshot lacks rows that the first one had.
    node.restart(|_| drop(psql("DELETE FROM large WHERE id <= 100")));
    let left = ROWS - 100;
    node.shows("SELECT * FROM total", &format!("{left},{left}"));
    node.start(&job.replace("TABLE total", "TABLE IF NOT EXISTS total"));
    let before = read(&node);
    psql("UPDATE large SET n = n + 1");
    eventually(|| read(&node), |count| *count > before);
    node.restart(|_| {});
    psql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'START_REPLICATION%' AND pid IN (
            SELECT active_pid FROM pg_replication_slots s JOIN pg_publication_tables ON pubname = slot_name WHERE tablename = 'large')");
    node.shows("SELECT * FROM total", &format!("{left},{}", 2 * left));
    eventually(|| read(&node), |count| *count == before + left);
}

#[test]
#[ignore = "needs PostgreSQL, which the lane sql starts"]
fn lost_changes_fail_the_job_and_a_new_slot_repairs_its_result() {
    psql(
        "CREATE TABLE lossy (id int PRIMARY KEY, n int); CREATE TABLE lossy_copy (LIKE lossy INCLUDING ALL);
          INSERT INTO lossy VALUES (1, 1), (2, 2), (3, 3)",
    );
    let (node, job) =
        (node(&[]), |name: &str| copy("lossy", "id INT, n INT", &format!(", 'slot.name' = '{name}'")));
    node.start(&job("first"));
    let faults = [
        ("SELECT pg_drop_replication_slot('SLOT')", "is gone"),
        ("SELECT pg_replication_slot_advance('SLOT', pg_current_wal_lsn())", "another client has consumed"),
        ("ALTER PUBLICATION SLOT SET (publish = 'insert')", "has stopped publishing"),
        (
            "ALTER PUBLICATION SLOT DROP TABLE lossy; ALTER PUBLICATION SLOT ADD TABLE lossy",
            "publication was altered",
        ),
        ("ALTER PUBLICATION SLOT SET TABLE lossy (id)", "has stopped publishing"),
        ("ALTER TABLE lossy DROP n, ADD n int", "column was renamed or replaced"),
        (
            "BEGIN; ALTER EVENT TRIGGER ottla_guard DISABLE;
             ALTER TABLE lossy DROP CONSTRAINT lossy_pkey, REPLICA IDENTITY NOTHING; INSERT INTO lossy VALUES (0, 0); ALTER TABLE lossy ADD PRIMARY KEY (id), REPLICA IDENTITY DEFAULT;
             ALTER EVENT TRIGGER ottla_guard ENABLE ALWAYS; COMMIT",
            "no longer the declared PRIMARY KEY",
        ),
        (
            "ALTER TABLE lossy RENAME n TO m; UPDATE lossy SET m = 0; ALTER TABLE lossy RENAME m TO n",
            "lack the column n",
        ),
    ];
    for (round, (fault, cause)) in (1..).zip(faults) {
        let name = slot(&node, "copy");
        node.say("job pause copy", "");
        eventually(
            || psql(&format!("SELECT active FROM pg_replication_slots WHERE slot_name = '{name}'")),
            |is| is == "f",
        );
        psql(&format!(
            "DELETE FROM lossy WHERE id = {round}; INSERT INTO lossy VALUES ({round} + 3, 4); {}",
            fault.replace("SLOT", &name)
        ));
        run(&mut node.command(&["job", "resume", "copy"]), "");
        node.becomes("copy", "failed", cause);
        node.start(&job(&format!("again{round}")));
        assert_eq!(differences("lossy"), "");
    }
    assert_eq!(psql("SELECT count(*) FROM pg_replication_slots WHERE slot_name ~ '^(first|again)'"), "1");
}

#[test]
#[ignore = "needs PostgreSQL, which the lane sql starts"]
fn a_table_without_a_replica_identity_is_not_published() {
    psql(
        "CREATE TABLE \"Odd 'name\" (id int NOT NULL, n int) PARTITION BY RANGE (id);
          CREATE TABLE part PARTITION OF \"Odd 'name\" DEFAULT; INSERT INTO part VALUES (1, 1)",
    );
    let (node, table) = (node(&[]), source("Odd ''name", "id INT, n INT", ""));
    assert!(node.query(&format!("{table} SELECT * FROM source")).contains("only a job reads"));
    node.say("produce orders", r#"{"buyer":1}"#);
    let query = "SELECT n FROM orders JOIN source FOR SYSTEM_TIME AS OF PROCTIME() ON buyer = id";
    node.script(&format!("{table} CREATE TABLE enriched AS {query}"), &[]);
    node.becomes("enriched", "waiting", "has to be the replica identity");
    psql("UPDATE part SET n = 2; ALTER TABLE \"Odd 'name\" ADD PRIMARY KEY (id)");
    node.shows("SELECT * FROM enriched", "2");
}

#[test]
fn a_source_needs_an_allowed_target_and_the_permission_for_connectors() {
    let node = Node::secure(&["ottla.sql.allowed.targets="]);
    let job = "CREATE TABLE source (id INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'postgres-cdc', 'hostname' = '127.0.0.1',
        'port' = 'PORT', 'username' = 'u', 'database-name' = 'd', 'table-name' = 't'); CREATE TABLE copy AS SELECT * FROM source";
    let job = job.replace("PORT", node.kafka.rsplit(':').next().unwrap());
    node.say("acl add --user jana --operation all --topic copy --command-config admin", "");
    assert!(node.script(&job, &["--command-config", "jana"]).1.contains("Alter on the cluster"));
    assert!(
        node.script(&job, &["--command-config", "admin"])
            .1
            .contains("is not among the ottla.sql.allowed.targets")
    );
}

#[test]
#[ignore = "needs PostgreSQL, which the lane sql starts"]
fn keys_are_not_rounded_and_a_renamed_table_is_not_followed() {
    psql(
        "CREATE TABLE swapped (id numeric PRIMARY KEY); INSERT INTO swapped VALUES (1.001), (1.002), (2.50)",
    );
    let node = node(&[]);
    node.start(&format!(
        "{} CREATE TABLE ids AS SELECT * FROM source",
        source("swapped", "id DECIMAL(5, 1)", "")
    ));
    assert_eq!(
        (node.query("SELECT * FROM ids"), node.job("ids")["dead_letters"].as_i64()),
        ("2.5".to_owned(), Some(2))
    );
    psql(
        "BEGIN; ALTER TABLE swapped RENAME TO former; CREATE TABLE swapped (LIKE former INCLUDING ALL); COMMIT",
    );
    node.becomes("ids", "failed", "renamed or replaced");
}

#[test]
#[ignore = "needs PostgreSQL, which the lane sql starts"]
fn the_schema_the_publication_and_tls_are_those_of_the_options() {
    psql(
        "CREATE SCHEMA shop; CREATE TABLE shop.twin (id int PRIMARY KEY); CREATE TABLE twin (id int PRIMARY KEY);
         INSERT INTO shop.twin VALUES (1); INSERT INTO twin VALUES (-1); CREATE PUBLICATION shared FOR TABLE shop.twin",
    );
    let node = node(&[]);
    let job = |name: &str, more: &str| {
        let options = format!(", 'schema-name' = 'shop', 'debezium.publication.name' = 'shared'{more}");
        format!("{} CREATE TABLE {name} AS SELECT * FROM source", source("twin", "id INT", &options))
    };
    node.start(&job("plain", ""));
    psql("INSERT INTO shop.twin VALUES (2)");
    node.shows("SELECT * FROM plain ORDER BY id", "1 2");
    let slots = format!("SELECT 1 FROM pg_replication_slots WHERE slot_name = '{}'", slot(&node, "plain"));
    node.say("job delete plain", "");
    let publications = "SELECT pubname FROM pg_publication_tables WHERE tablename = 'twin'";
    eventually(|| psql(&slots), String::is_empty);
    assert_eq!(psql(publications), "shared");
    // This server has no TLS, and the job does not continue without it.
    node.script(&job("encrypted", ", 'debezium.database.sslmode' = 'verify-full'"), &[]);
    node.becomes("encrypted", "waiting", "does not support TLS");
}
