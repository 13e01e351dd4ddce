"""What an operator of a replication sees and does: its checks, its waits, and its commands."""

import json
import re
import subprocess

import servers
from faults import await_job, job
from replication_case import ReplicationCase
from servers import LOGIN, with_options

from examples.stack import run, wait_for

GUARDED = {"source.guard": "required"}


class OperatorTest(ReplicationCase):
    def test_the_start_lists_all_that_is_missing_and_changes_nothing(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
        for server in (self.source, self.target):
            server.sql("CREATE USER weak PASSWORD 'example'")
        said = self.refusal("sql", self.statement(**{"source.username": "weak", "target.username": "weak"} | GUARDED))
        self.assertIn("`ottla job guard`", said)
        for remedy in ('USER "weak" REPLICATION', "CREATE ON DATABASE", "does not own", "ON PARAMETER", "ON SCHEMA"):
            self.assertIn(remedy, said)
        self.assertEqual(self.source.sql("SELECT count(*) FROM pg_replication_slots"), ["0"])
        self.node.cli("job", "delete", self.name)
        same = {"target.url": f"postgresql://localhost:{self.source.address.port}/postgres"}
        self.assertIn("the target is the source", self.refusal("sql", self.statement("CREATE OR REPLACE", **same)))
        self.node.cli("sql", "--wait", self.statement("CREATE OR REPLACE", tables=f"{self.name}.t, {self.name}.T"))
        self.shows("running", f"no table matches {self.name}.T")
        self.assertEqual(self.on(self.target, "TABLE t"), ["1"])
        self.node.cli("job", "delete", self.name)
        left = "SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication"
        self.assertEqual(self.source.sql(left), [])

    def test_a_table_without_a_key_has_to_be_declared_append_only(self):
        self.on(self.source, "CREATE TABLE log (n int); INSERT INTO log VALUES (1)")
        self.assertIn(f"deletions of {self.name}.log cannot be replicated", self.refusal("sql", self.statement()))
        self.node.cli("sql", "--wait", self.statement("CREATE OR REPLACE", **{"tables.append-only": "*.log"}))
        self.assertEqual(self.on(self.target, "TABLE log"), ["1"])
        self.assertEqual(job(self.node, self.name)["warnings"], [])

    def test_the_start_names_the_grants_for_a_guard_of_a_managed_service_and_for_a_loaded_schema(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY)")
        servers.guard(self.source)
        self.addCleanup(self.source.sql, "DROP SCHEMA _ottla_guard CASCADE; DROP ROLE manager")
        self.source.sql("CREATE ROLE manager; ALTER FUNCTION _ottla_guard.unpublish OWNER TO manager")
        self.target.sql(f"REVOKE CREATE ON SCHEMA {self.name} FROM shop")
        said = self.refusal("sql", self.statement(**GUARDED))
        for server in (self.source, self.target):
            server.sql(re.search(f"{server.address}/postgres needs (GRANT .*? TO [\\w\"]+)", said)[1])
        self.node.cli("job", "resume", self.name)
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        self.on(self.source, "ALTER TABLE t DROP CONSTRAINT t_pkey; UPDATE t SET id = 2")

    def test_a_rejected_change_blocks_until_it_is_skipped_and_verify_finds_the_gap(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY, n int)")
        self.on(self.target, "ALTER TABLE t ADD CONSTRAINT small CHECK (n < 10)")
        self.catch_up()
        self.on(self.source, "INSERT INTO t VALUES (1, 1); INSERT INTO t VALUES (2, 2), (3, 30), (4, 40)")
        for row in ("id = 3, n = 30", "id = 4, n = 40"):
            self.shows("waiting", row)
            wait_for("the earlier transaction", lambda: self.on(self.target, "TABLE t") == ["1,1"])
            self.node.cli("job", "skip", self.name)
        self.catch_up()
        self.shows("running", "has skipped a change")
        self.assertIn("4 rows in the source, and 2 in the target", self.refusal("job", "verify", self.name))
        self.assertIn("no replicated table matches", self.refusal("job", "recopy", self.name, "a.b"))
        self.on(self.target, "ALTER TABLE t DROP CONSTRAINT small")
        self.node.cli("job", "recopy", self.name, f"{self.name}.t")
        self.node.cli("job", "verify", self.name)
        self.assertEqual(job(self.node, self.name)["warnings"], [])

    def test_changes_by_others_in_the_destinations_are_found_and_repaired(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2)")
        self.on(self.target, "CREATE TABLE t (id int PRIMARY KEY, n bigint); INSERT INTO t VALUES (9, 9)")
        self.node.sql(self.statement())
        self.shows("waiting", "has rows that this job has not written")
        self.node.cli("sql", "--wait", self.statement("CREATE OR REPLACE", **{"existing-rows": "replace"}))
        self.on(self.target, "UPDATE t SET n = 5 WHERE id = 1")
        event = json.dumps({"op": "c", "after": {"id": 7, "n": 7}})
        self.node.cli("produce", f"{self.name}.{self.name}.t", "--key", '{"id":7}', stdin=event)
        said = self.refusal("job", "verify", self.name)
        self.assertIn("2 with other values in the target", said)
        self.assertIn("has 1 that the source lacks", said)
        self.on(self.target, "DELETE FROM t WHERE id = 2")
        self.on(self.source, "UPDATE t SET n = 3 WHERE id = 2")
        self.shows("running", "the target lacks rows")
        self.node.cli("job", "recopy", self.name, "*.*")
        self.node.cli("job", "verify", self.name)
        self.assertEqual(self.query("SELECT id, n FROM `TOPIC.t` ORDER BY id"), ["1,1", "2,3"])

    def test_the_application_can_update_a_table_without_a_replica_identity(self):
        self.on(self.source, "CREATE TABLE t (id int CONSTRAINT k PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
        self.catch_up()
        self.on(self.source, "CREATE TABLE later (n int); INSERT INTO later VALUES (1); ALTER TABLE t DROP CONSTRAINT k")
        for table in ("later", "t"):
            self.shows("running", f"{table} has no usable replica identity")
            self.on(self.source, f"UPDATE {table} SET n = 2")
        self.on(self.source, "ALTER TABLE later REPLICA IDENTITY FULL; ALTER TABLE t ADD PRIMARY KEY (n)")
        self.on(self.source, "INSERT INTO t VALUES (1, 3); UPDATE later SET n = 4")
        self.catch_up()
        self.node.cli("job", "verify", self.name)
        self.assertEqual(self.query("SELECT SUM(n) FROM `TOPIC.t` UNION ALL SELECT n + 1 FROM `TOPIC.later`"), ["5"] * 2)
        self.assertEqual(job(self.node, self.name)["warnings"], [])

    def test_the_guard_lets_no_update_fail_when_a_table_loses_its_key(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
        self.catch_up()
        self.source.sql(run([self.node.program, "job", "guard"]))
        self.addCleanup(self.source.sql, "DROP SCHEMA _ottla_guard CASCADE")
        rekey = "ALTER TABLE t DROP CONSTRAINT t_pkey; UPDATE t SET n = 2; ALTER TABLE t ADD PRIMARY KEY (id)"
        self.on(self.source, f"BEGIN; {rekey}; COMMIT")
        self.assert_equal_everywhere()
        self.assertEqual(self.on(self.target, "TABLE t"), ["1,2"])

    def test_a_paused_job_still_unpublishes_a_table_that_loses_its_key(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        await_job(self.node, self.name, "paused")
        self.on(self.source, "ALTER TABLE t DROP CONSTRAINT t_pkey")
        published = "SELECT 1 FROM pg_publication_tables WHERE pubname LIKE '%updates'"
        wait_for("the table to be unpublished", lambda: not self.source.sql(published))
        self.on(self.source, "UPDATE t SET n = 2; ALTER TABLE t ADD PRIMARY KEY (id)")
        self.node.cli("job", "resume", self.name)
        self.assert_equal_everywhere()

    def test_ddl_that_the_target_cannot_follow_waits_only_if_rows_are_affected(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE other (id int PRIMARY KEY)")
        self.on(self.target, "CREATE VIEW v AS SELECT n FROM t")
        self.catch_up()
        self.on(self.source, "ALTER TABLE t ALTER n TYPE bigint; INSERT INTO other VALUES (1)")
        self.catch_up()
        self.shows("running", "used by a view")
        self.assertEqual(self.on(self.target, "TABLE other"), ["1"])
        self.on(self.source, "INSERT INTO t VALUES (1, 3000000000)")
        self.shows("waiting", "used by a view")
        self.on(self.target, "DROP VIEW v")
        self.catch_up()
        self.assertEqual(self.on(self.target, "TABLE t"), ["1,3000000000"])

    def test_migrations_that_reuse_names_or_move_rows_are_followed(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'old'), (20, 'old')")
        self.catch_up()
        for migration in (
            "ALTER TABLE t DROP v",
            "ALTER TABLE t ADD v int",
            """BEGIN; ALTER TABLE t RENAME TO rest; CREATE TABLE t (LIKE rest INCLUDING ALL) PARTITION BY RANGE (id);
                ALTER TABLE t ATTACH PARTITION rest DEFAULT; COMMIT""",
            """BEGIN; INSERT INTO t VALUES (2, 2); CREATE TABLE low AS SELECT * FROM t WHERE id < 10;
                DELETE FROM t WHERE id < 10; ALTER TABLE low ALTER id SET NOT NULL;
                ALTER TABLE t ATTACH PARTITION low FOR VALUES FROM (0) TO (10); COMMIT""",
            "BEGIN; CREATE TABLE plain AS TABLE t; DROP TABLE t; ALTER TABLE plain RENAME TO t; COMMIT",
        ):
            self.on(self.source, migration)
            self.catch_up()
            self.node.cli("job", "verify", self.name)
        self.assertEqual(self.on(self.target, "TABLE t ORDER BY id"), ["1,NULL", "2,2", "20,NULL"])

    def test_topics_stay_readable_after_ddl_and_jobs_report_what_they_have_lost(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, v text, n int); INSERT INTO t VALUES (1, 'x', 1)")
        self.on(self.source, "CREATE TABLE bag AS SELECT 1 AS a, 2 AS b; ALTER TABLE bag REPLICA IDENTITY FULL")
        self.catch_up()
        reader = f"{self.name}_sum"
        statement = f"CREATE OR REPLACE TABLE {reader} AS SELECT SUM(n) AS n FROM `{self.name}.{self.name}.t`"
        self.node.cli("sql", "--wait", statement)
        self.addCleanup(self.node.cli, "job", "delete", reader)
        self.on(self.source, "ALTER TABLE bag ADD c int; UPDATE bag SET c = 3; ALTER TABLE t ALTER v TYPE int USING 7")
        self.catch_up()
        self.assertEqual([self.query(f"SELECT * FROM `TOPIC.{name}`") for name in ("bag", "t")], [["1,2,3"], ["1,7,1"]])
        self.assertEqual(job(self.node, reader)["warnings"], [])
        self.on(self.source, "ALTER TABLE t RENAME id TO k; INSERT INTO t VALUES (2, 8, 2)")
        self.catch_up()
        self.assertEqual(self.query("SELECT k, v FROM `TOPIC.t` ORDER BY k"), ["1,7", "2,8"])
        self.assertIn("another primary key", await_job(self.node, reader, "failed")["detail"])
        self.assertEqual(self.query(f"SELECT n FROM {reader}"), ["1"])
        self.node.cli("sql", "--wait", "--rebuild", statement)
        self.assertEqual((self.query(f"SELECT n FROM {reader}"), job(self.node, reader)["warnings"]), (["3"], []))

    def test_a_copy_that_waits_for_its_target_gives_way_to_ddl(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY, v text UNIQUE)")
        self.on(self.source, "INSERT INTO t SELECT n, n || repeat('x', 1000) FROM generate_series(1, 40000) n")
        with servers.connect(self.target) as other:
            other.execute(f"BEGIN; INSERT INTO {self.name}.t VALUES (1, '')")
            self.node.sql(self.statement())
            wait_for("the copy", lambda: self.source.sql("SELECT 1 FROM pg_stat_progress_copy"))
            self.on(self.source, "ALTER TABLE t DROP v; DELETE FROM t WHERE id > 2")
            other.execute("ROLLBACK")
        self.catch_up()
        self.assertEqual(self.on(self.target, "SELECT id FROM t ORDER BY id"), ["1", "2"])

    def test_toast_values_survive_changes_of_the_key(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, n int, v text); ALTER TABLE t ALTER v SET STORAGE EXTERNAL")
        self.on(self.source, "INSERT INTO t VALUES (1, 0, repeat('x', 5000))")
        self.catch_up()
        self.on(self.source, "BEGIN; UPDATE t SET id = 2; UPDATE t SET n = 1; UPDATE t SET id = 3; COMMIT")
        self.catch_up()
        self.assertEqual(self.query("SELECT id, n, CHAR_LENGTH(v) FROM `TOPIC.t`"), ["3,1,5000"])
        self.both("CREATE EXTENSION ltree; CREATE TYPE pair AS (a int, b int)")
        self.on(self.source, "CREATE TABLE u (k ltree, p pair, LIKE t INCLUDING STORAGE, PRIMARY KEY (k, p))")
        self.on(self.source, "INSERT INTO u SELECT 'a.b', '(1,2)', * FROM t")
        self.catch_up()
        self.on(self.source, "UPDATE u SET n = 2")
        self.assert_equal_everywhere()

    def test_a_target_table_belongs_to_one_replication_at_a_time(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        statement, first, self.name = self.statement(**{"topic.prefix": f"{self.name}b"}), self.name, f"{self.name}b"
        self.node.sql(statement.replace(first, self.name, 1))
        self.shows("waiting", f"the replication {first} writes {first}.t")
        self.node.cli("job", "delete", first)
        self.source.sql(f"INSERT INTO {first}.t VALUES (1)")
        self.catch_up()
        self.assertEqual(self.target.sql(f"TABLE {first}.t"), ["1"])

    def test_ddl_that_no_probe_can_see_keeps_the_values_in_their_columns(self):
        swap = "".join(f"ALTER TABLE swapped RENAME {old} TO {new};" for old, new in ("ac", "ba", "cb"))
        scripts = {
            "swapped": f"{swap} UPDATE swapped SET a = 'new'; {swap}",
            "again": "ALTER TABLE again ADD x int; UPDATE again SET x = 1; ALTER TABLE again DROP x, ADD x int;",
            "moved": """ALTER TABLE moved ADD x int; UPDATE moved SET x = 1; ALTER TABLE moved RENAME x TO y;
                ALTER TABLE moved ADD x int;""",
            "nested": "ALTER TYPE pair DROP ATTRIBUTE b, ADD ATTRIBUTE b int;",
        }
        self.on(self.source, "CREATE TYPE pair AS (a int, b int)")
        for name in scripts:
            b = "pair DEFAULT '(1,2)'" if name == "nested" else "text DEFAULT 'b'"
            self.on(self.source, f"CREATE TABLE {name} (id int PRIMARY KEY, a text, b {b}); INSERT INTO {name} VALUES (1)")
        self.catch_up()
        self.on(self.source, f"BEGIN; {''.join(scripts.values())} COMMIT")
        self.catch_up()
        for name in scripts:
            self.assertEqual(self.on(self.target, f"TABLE {name}"), self.on(self.source, f"TABLE {name}"), name)
        self.node.cli("job", "verify", self.name)
        self.on(self.source, "ALTER TYPE pair DROP ATTRIBUTE a, ADD ATTRIBUTE a int")
        self.shows("waiting", "needs the attributes (b integer, a integer)")

    def test_a_reader_is_warned_of_a_topic_that_gets_no_more_changes(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        topic, reader = f"{self.name}.{self.name}", f"{self.name}_count"
        self.node.sql(f"CREATE TABLE {reader} AS SELECT COUNT(*) AS n FROM `{topic}.t`")
        self.addCleanup(self.node.cli, "job", "delete", reader)
        self.on(self.source, "ALTER TABLE t RENAME TO u")
        wait_for("the reader's warning", lambda: f"now go to {topic}.u" in str(job(self.node, reader)["warnings"]))
        self.node.cli("sql", "--wait", self.statement("CREATE OR REPLACE", **{"topic.prefix": f"{self.name}b"}))
        command = [self.node.program, "sql", f"SELECT * FROM `{topic}.u`", "-b", str(self.node.kafka)]
        self.assertIn(f"now go to {self.name}b.", subprocess.run(command, capture_output=True, text=True).stderr)
        self.node.cli("sql", "--wait", self.statement("CREATE OR REPLACE").replace(f"'topic.prefix' = '{self.name}', ", ""))
        command[2] = f"SELECT * FROM `{self.name}b.{self.name}.u`"
        self.assertIn("has no 'topic.prefix' now", subprocess.run(command, capture_output=True, text=True).stderr)

    def test_the_topic_of_a_table_has_all_its_partitions_whatever_their_keys_are(self):
        self.on(self.source, "CREATE TABLE p (id int NOT NULL, k int NOT NULL, n int) PARTITION BY LIST (k)")
        for k in (1, 2):
            self.on(self.source, f"CREATE TABLE p{k} PARTITION OF p (PRIMARY KEY (id)) FOR VALUES IN ({k})")
        self.on(self.source, "INSERT INTO p VALUES (1, 1, 1), (2, 1, 2), (1, 2, 4)")
        self.catch_up()
        reader, total = f"{self.name}_sum", "SELECT SUM(n) AS n FROM `TOPIC.p`"
        self.node.sql(f"CREATE TABLE {reader} AS {total}".replace("TOPIC", f"{self.name}.{self.name}"))
        self.addCleanup(self.node.cli, "job", "delete", reader)
        for change in (
            "UPDATE p SET n = 8 WHERE k = 2; UPDATE p SET k = 2 WHERE id = 2; DELETE FROM p WHERE k = 1",
            """CREATE TABLE p3 PARTITION OF p DEFAULT; ALTER TABLE p3 REPLICA IDENTITY FULL;
                INSERT INTO p VALUES (1, 3, 16), (1, 3, 16), (1, 1, 32)""",
            "DELETE FROM p3 WHERE ctid = '(0,1)'; TRUNCATE p2; ALTER TABLE p3 ADD PRIMARY KEY (id, k)",
            "ALTER TABLE p1 DROP CONSTRAINT p1_pkey; DROP TABLE p2; ALTER TABLE p ADD PRIMARY KEY (id, k)",
        ):
            self.on(self.source, change)
            self.assert_equal_everywhere()
            expected = self.on(self.source, "SELECT sum(n) FROM p")
            self.assertEqual(self.query(total), expected, change)
            self.await_rows(f"SELECT n FROM {reader}", expected)

    def test_an_altered_publication_is_repaired_or_fails_the_job(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        alter = f"ALTER PUBLICATION {job(self.node, self.name)['slots'][0]['name']}_inserts"
        self.on(self.source, f"{alter} SET TABLE t WHERE (id > 5); INSERT INTO t VALUES (1)")
        self.catch_up()
        self.on(self.source, "INSERT INTO t VALUES (2)")
        self.catch_up()
        self.assertEqual(self.on(self.target, "TABLE t ORDER BY id"), ["1", "2"])
        self.on(self.source, f"{alter} SET (publish = 'truncate')")
        self.shows("failed", "was dropped or altered")

    def test_options_leave_out_existing_rows_and_excluded_tables(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE tmp_1 (); INSERT INTO t VALUES (1)")
        options = {f"source.{key}": value for key, value in LOGIN.items()}
        options |= {"source.url": f"postgresql://{self.source.address}/postgres", "topic.prefix": self.name}
        options |= {"tables": f"{self.name}.*", "tables.exclude": "*.tmp_*", "snapshot.mode": "no_data"}
        options |= {"source.guard": "optional"}
        self.node.cli("sql", "--wait", f"CREATE REPLICATION {self.name} {with_options(options)}")
        self.on(self.source, "INSERT INTO t VALUES (2); CREATE TABLE tmpx (id int PRIMARY KEY); INSERT INTO tmpx VALUES (3)")
        self.catch_up()
        self.assertEqual(self.query("SELECT id FROM `TOPIC.t` UNION SELECT id FROM `TOPIC.tmpx` ORDER BY id"), ["2", "3"])
        self.assertEqual(job(self.node, self.name)["warnings"], [])
        self.node.cli("job", "pause", self.name)
        self.on(self.source, "DELETE FROM t WHERE id = 2")
        self.node.cli("sql", "--rebuild", f"CREATE REPLICATION {self.name} {with_options(options)}")
        self.node.cli("job", "resume", self.name)
        self.await_rows("SELECT id FROM `TOPIC.t`", ["1"])

    def test_colliding_names_and_large_values_are_reported(self):
        self.on(self.source, 'CREATE TABLE "a b" (id int PRIMARY KEY, v text); CREATE TABLE a_b (id int)')
        self.assertRegex(self.refusal("sql", self.statement()), '"a_b" collides with .*"a b"')
        self.on(self.source, "DROP TABLE a_b")
        self.node.cli("job", "resume", self.name)
        self.catch_up()
        self.on(self.source, """INSERT INTO "a b" VALUES (7, repeat('x', 17000000))""")
        self.shows("waiting", "a b: id = 7")
        self.node.cli("job", "skip", self.name)
        self.catch_up()
        self.assertEqual(self.on(self.target, 'SELECT length(v) FROM "a b"'), ["17000000"])
        self.shows("running", "too large for its topic")
        self.on(self.source, "CREATE TABLE huge (id, v) AS VALUES (1, 'x'), (2, repeat('x', 68000000))")
        self.shows("waiting", f"the row ((0,2)) of {self.name}.huge has more than 64 MiB")

    def test_a_lost_slot_fails_the_job_and_a_rebuild_repairs_it(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        await_job(self.node, self.name, "paused")
        drop = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active"
        wait_for("an inactive slot", lambda: self.source.sql(drop))
        self.on(self.source, "UPDATE t SET id = 3 WHERE id = 1")
        self.assertIn("--rebuild", self.refusal("job", "resume", self.name))
        # As after a restore, the target's table has another oid.
        self.on(self.target, "CREATE TABLE u AS TABLE t; DROP TABLE t; ALTER TABLE u RENAME TO t")
        self.node.cli("sql", "--rebuild", "--wait", self.statement())
        self.node.cli("job", "verify", self.name)
        self.assertEqual(self.query("SELECT id FROM `TOPIC.t` ORDER BY id"), ["2", "3"])

    def test_a_restart_keeps_the_finished_tables_of_the_snapshot(self):
        self.both("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY)")
        self.on(self.source, "INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)")
        self.on(self.target, "ALTER TABLE b ADD CONSTRAINT never CHECK (id < 0)")
        self.node.sql(self.statement())
        self.shows("waiting", "b cannot be copied")
        version = self.on(self.target, "SELECT xmin FROM a")
        self.node.cli("job", "pause", self.name)
        self.on(self.source, "INSERT INTO a VALUES (2); INSERT INTO b VALUES (2)")
        self.on(self.target, "ALTER TABLE b DROP CONSTRAINT never")
        self.node.cli("job", "resume", self.name)
        self.catch_up()
        self.node.cli("job", "verify", self.name)
        self.assertEqual((len(version), self.on(self.target, "SELECT xmin FROM a WHERE id = 1")), (1, version))
