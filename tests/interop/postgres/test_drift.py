"""Sources and targets that differ from what a job has known, although no statement fails."""

import time
from concurrent.futures import ThreadPoolExecutor

import servers
from faults import job
from replication_case import ReplicationCase

from examples.stack import wait_for


class Drift(ReplicationCase):
    def start(self, columns, row):
        self.on(self.source, f"CREATE TABLE t (id int PRIMARY KEY, {columns}); INSERT INTO t VALUES (1, {row})")
        self.catch_up()

    def test_another_expression_beside_a_rename_waits_and_its_remedy_works(self):
        self.start("v int, g int GENERATED ALWAYS AS (v * 2) STORED", 1)
        self.on(self.source, "ALTER TABLE t RENAME v TO u")
        self.assert_equal_everywhere()
        redefinition = "ALTER TABLE t DROP g, ADD g int GENERATED ALWAYS AS (w * 7) STORED"
        self.on(self.source, f"BEGIN; ALTER TABLE t RENAME u TO w; {redefinition}; COMMIT")
        self.shows("waiting", "if you drop it")
        self.on(self.target, "ALTER TABLE t DROP g")
        self.assert_equal_everywhere()
        self.assertEqual(self.on(self.target, "SELECT g FROM t"), ["7"])

    def test_a_dropped_generated_column_rejects_no_rows(self):
        self.start("v text, g int GENERATED ALWAYS AS (v::int) STORED", "'1'")
        self.on(self.source, "ALTER TABLE t DROP g; UPDATE t SET v = 'x'")
        self.assert_equal_everywhere()

    def test_a_generated_column_takes_the_name_of_a_renamed_one(self):
        self.start("v int", 1)
        addition = "ALTER TABLE t ADD v int GENERATED ALWAYS AS (w + 1) STORED"
        self.on(self.source, f"BEGIN; ALTER TABLE t RENAME v TO w; {addition}; COMMIT")
        self.assert_equal_everywhere()

    def test_a_row_that_is_written_while_labels_are_swapped_gets_its_final_label(self):
        self.on(self.source, "CREATE TYPE e AS ENUM ('a', 'b')")
        self.start("v e", "'a'")
        swap = "".join(f"ALTER TYPE e RENAME VALUE '{old}' TO '{new}';" for old, new in ("ax", "ba", "xb"))
        self.on(self.source, f"BEGIN; {swap} INSERT INTO t VALUES (2, 'a'); {swap} COMMIT")
        self.assert_equal_everywhere()

    def test_a_target_without_the_position_is_not_loaded_again(self):
        self.start("v int", 1)
        self.target.sql("ALTER SCHEMA _ottla RENAME TO away")
        self.on(self.source, "INSERT INTO t VALUES (2, 2)")
        self.shows("waiting", "may lead to another database")
        self.target.sql("ALTER SCHEMA away RENAME TO _ottla")
        self.assert_equal_everywhere()

    def test_collations_of_columns_and_domains_are_created(self):
        blind = "CREATE COLLATION \"it's\" (provider = icu, locale = 'und-u-ks-level2', deterministic = false)"
        self.on(self.source, f'{blind}; CREATE DOMAIN code AS text COLLATE "und-x-icu"')
        self.start('v text COLLATE "it\'s", c code, g text GENERATED ALWAYS AS (upper(c)) STORED', "'a', 'ß'")
        self.assertEqual(self.on(self.target, "SELECT g FROM t WHERE v = 'A'"), ["SS"])

    def test_a_wider_partition_key_in_the_target_detaches_nothing(self):
        for server, key in ((self.source, "int"), (self.target, "bigint")):
            self.on(server, f"CREATE TABLE t (id {key} PRIMARY KEY) PARTITION BY RANGE (id)")
            self.on(server, "CREATE TABLE p PARTITION OF t FOR VALUES FROM (1) TO (9) PARTITION BY RANGE (id)")
            self.on(server, "CREATE TABLE leaf PARTITION OF p DEFAULT")
        attachment = "SELECT xmin FROM pg_inherits WHERE inhrelid = 'p'::regclass"
        before = self.on(self.target, attachment)
        self.catch_up()
        self.on(self.source, "INSERT INTO t VALUES (1); CREATE TABLE later (id int PRIMARY KEY)")
        self.assert_equal_everywhere()
        self.assertEqual(self.on(self.target, attachment), before)

    def test_a_long_statement_under_a_default_role_is_no_lost_connection(self):
        self.target.sql("""CREATE ROLE owner; CREATE USER rotated PASSWORD 'example' IN ROLE owner;
            ALTER ROLE rotated SET role = owner; GRANT shop TO owner""")
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.node.cli("sql", "--wait", self.statement(**{"target.username": "rotated"}))
        with servers.connect(self.target, "postgres") as blocker:
            blocker.execute(f"BEGIN; LOCK {self.name}.t")
            self.on(self.source, "INSERT INTO t VALUES (1)")
            self.shows("waiting", "the target")
            # Two inquiries would have ended the worker.
            time.sleep(35)
            self.assertEqual(job(self.node, self.name)["restarts"], 0)
        self.node.cli("job", "verify", self.name)

    def test_a_wider_target_column_takes_the_values_of_a_domain(self):
        self.on(self.source, "CREATE DOMAIN amount AS numeric(15, 4)")
        self.on(self.target, "CREATE TABLE t (id int PRIMARY KEY, v numeric(30, 4))")
        self.start("v amount", 1.5)
        self.on(self.source, "INSERT INTO t VALUES (2, 2.25)")
        self.assert_equal_everywhere()

    def test_all_columns_that_have_become_generated_are_named_at_once(self):
        self.start("v int, g int, h int", "1, 0, 0")
        additions = ", ".join(f"DROP {name}, ADD {name} int GENERATED ALWAYS AS (v) STORED" for name in "gh")
        self.on(self.source, f"ALTER TABLE t {additions}")
        self.shows("waiting", 'these columns differ too: \\"h')
        self.on(self.target, "ALTER TABLE t DROP g, DROP h")
        self.assert_equal_everywhere()

    def test_a_partition_gains_and_loses_partitions_of_its_own(self):
        partition = "CREATE TABLE p PARTITION OF t FOR VALUES FROM (0) TO (9)"
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id)")
        self.on(self.source, f"{partition}; INSERT INTO t VALUES (1)")
        self.catch_up()
        for departure, rest in (
            (
                "ALTER TABLE t DETACH PARTITION p; ALTER TABLE p RENAME TO former",
                "PARTITION BY RANGE (id); CREATE TABLE leaf PARTITION OF p DEFAULT",
            ),
            ("DROP TABLE p", ""),
        ):
            self.on(self.source, f"BEGIN; {departure}; {partition} {rest}; INSERT INTO t VALUES (2); COMMIT")
            self.assert_equal_everywhere()
            self.assertEqual(self.on(self.target, "TABLE t"), ["2"])

    def test_a_topic_that_is_deleted_under_writes_is_filled_again(self):
        self.start("v int", 0)
        self.on(
            self.source,
            "CREATE PROCEDURE busy() LANGUAGE plpgsql AS $$ BEGIN FOR n IN 2..200 LOOP "
            "INSERT INTO t VALUES (n, n); COMMIT; PERFORM pg_sleep(0.02); END LOOP; END $$",
        )
        with servers.connect(self.source) as connection, ThreadPoolExecutor() as pool:
            connection.execute(f"SET search_path = {self.name}")
            writes = pool.submit(connection.execute, "CALL busy()")
            wait_for("some writes", lambda: self.on(self.target, "SELECT 1 FROM t WHERE id = 2"))
            self.node.cli("topic", "delete", f"{self.name}.{self.name}.t")
            writes.result()
        self.assert_equal_everywhere()
        self.assertEqual(self.query("SELECT COUNT(*) FROM `TOPIC.t`"), ["200"])
