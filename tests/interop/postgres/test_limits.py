"""Jobs at their limits, on sources with unusual settings, and after unusual changes."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import servers
from faults import await_job, job, kill, restart
from replication_case import ReplicationCase

from examples.stack import Failure, Stack, run, wait_for

LARGE = "CREATE TABLE t (note text, body text, id int PRIMARY KEY)"
OVERSIZED = "INSERT INTO t VALUES (NULL, 'a', 1), ('x', repeat('x', 135000000), 7)"


class LimitTest(ReplicationCase):
    def set_in_source(self, setting, value):
        def change(statement):
            self.source.sql(f"{statement}; SELECT pg_reload_conf()")

        change(f"ALTER SYSTEM SET {setting} = '{value}'")
        self.addCleanup(change, f"ALTER SYSTEM RESET {setting}")
        wait_for(setting, lambda: self.source.sql(f"SHOW {setting}") == [value])

    def test_a_change_above_the_limit_is_named_by_a_replication(self):
        self.on(self.source, LARGE)
        self.catch_up()
        self.on(self.source, OVERSIZED)
        self.shows("failed", f"the row (id = 7) of {self.name}.t has more than 128 MiB")
        self.on(self.source, "DELETE FROM t WHERE id = 7")
        self.node.cli("sql", "--rebuild", "--wait", self.statement())
        self.assert_equal_everywhere()

    def test_a_change_above_the_limit_is_named_by_a_table_job(self):
        self.on(self.source, LARGE)
        self.start_table_job("id INT")
        self.on(self.source, OVERSIZED)
        self.shows("failed", f"the row (id = 7) of {self.name}.t has more than 128 MiB")

    def test_too_many_tables_are_refused(self):
        self.on(self.source, "".join(f"CREATE TABLE t{number} (n int);" for number in range(10_001)))
        self.assertIn("more than 10000 tables", self.refusal("sql", "--wait", self.statement()))
        self.assertEqual(self.source.sql("SELECT pubname FROM pg_publication"), [])

    def test_a_job_that_cannot_start_has_no_slot(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.assertIn("ottla_guard", self.refusal("sql", self.statement(**{"source.guard": "required"})))
        self.assertFalse(job(self.node, self.name).get("slots"))

    def test_invalid_text_fails_the_job(self):
        self.source.sql("CREATE DATABASE raw OWNER shop ENCODING SQL_ASCII TEMPLATE template0")
        self.source.sql("\\c raw\nSET ROLE shop; CREATE TABLE t (id int PRIMARY KEY, v text)")
        url = {"source.url": f"postgresql://{self.source.address}/raw", "tables": "public.t"}
        self.node.cli("sql", "--wait", self.statement(**url))
        self.source.sql("\\c raw\nINSERT INTO t VALUES (1, convert_from('\\xe9', 'SQL_ASCII'))")
        self.shows("failed", "Correct that text in the source")

    def test_a_replacement_is_checked_and_keeps_its_slot_under_another_address(self):
        self.on(self.source, 'CREATE TABLE t (id int PRIMARY KEY, "$key" int); INSERT INTO t VALUES (1, 1)')
        self.catch_up()
        url = f"postgresql://localhost:{self.source.address.port}/postgres"
        same = {"target.url": url, "existing-rows": "replace"}
        self.assertIn("the target is the source", self.refusal("sql", self.statement("CREATE OR REPLACE", **same)))
        self.node.cli("sql", "--wait", self.statement("CREATE OR REPLACE", **{"source.url": url}))
        self.on(self.source, "INSERT INTO t VALUES (2, 2)")
        self.assert_equal_everywhere()
        self.assertEqual(self.query("SELECT * FROM `TOPIC.t` ORDER BY id"), ["1", "2"])

    def test_a_narrower_domain_in_the_target_cuts_off_nothing(self):
        self.both("CREATE DOMAIN code AS varchar(3); CREATE TABLE t (id int PRIMARY KEY, v code)")
        self.catch_up()
        widen = "ALTER DOMAIN code RENAME TO old; CREATE DOMAIN code AS varchar(9); ALTER TABLE t ALTER v TYPE code;"
        self.on(self.source, f"BEGIN; {widen} DROP DOMAIN old; INSERT INTO t VALUES (1, 'abcdefgh'); COMMIT")
        self.shows("waiting", "which does not hold every character varying(9)")
        self.on(self.target, widen)
        self.catch_up()
        self.assertEqual(self.on(self.target, "TABLE t"), ["1,abcdefgh"])

    def test_a_table_is_not_published_if_it_loses_its_key_while_the_job_waits_for_its_lock(self):
        self.on(self.source, "CREATE TABLE other (id int PRIMARY KEY)")
        self.catch_up()
        self.on(self.source, "CREATE TABLE t (id int, n int); INSERT INTO t VALUES (1, 1)")
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        await_job(self.node, self.name, "paused")
        self.on(self.source, "ALTER TABLE t ADD PRIMARY KEY (id)")
        with servers.connect(self.source, "postgres") as migration:
            migration.execute(f"BEGIN; ALTER TABLE {self.name}.t DROP CONSTRAINT t_pkey")
            self.node.cli("job", "resume", self.name)
            waiting = "SELECT 1 FROM pg_locks WHERE mode = 'ShareUpdateExclusiveLock' AND NOT granted"
            wait_for("the job to wait for the lock", lambda: self.source.sql(waiting))
            # The lock goes to the job first, and then keeps it from removing the table again.
            migration.execute(f"COMMIT; BEGIN; LOCK TABLE {self.name}.t; UPDATE {self.name}.t SET n = 2; COMMIT")
        self.shows("running", "t has no usable replica identity")

    def test_commands_fail_for_a_pattern_without_a_table(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.node.cli("sql", "--wait", self.statement(tables=f"{self.name}.t, {self.name}.gone"))
        self.assertIn(f"no table matches {self.name}.gone", self.refusal("job", "verify", self.name))
        said = self.refusal("job", "recopy", self.name, f"{self.name}.t, {self.name}.typo")
        self.assertIn(f"no replicated table matches {self.name}.typo", said)

    def test_a_deletion_fails_if_the_target_keeps_the_claims(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        self.target.sql("ALTER USER shop NOLOGIN")
        self.addCleanup(self.target.sql, "ALTER USER shop LOGIN")
        self.assertIn("DELETE FROM _ottla.tables", self.refusal("job", "delete", self.name))
        self.assertEqual(self.source.sql("SELECT slot_name FROM pg_replication_slots"), [])

    def test_a_deletion_fails_for_the_claims_also_if_the_source_is_clean(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        slot = await_job(self.node, self.name, "paused")["slots"][0]["name"]
        drop = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active"
        wait_for("an inactive slot", lambda: self.source.sql(drop))
        self.source.sql(f"DROP PUBLICATION {slot}_inserts, {slot}_updates")
        self.target.sql("ALTER USER shop NOLOGIN")
        self.addCleanup(self.target.sql, "ALTER USER shop LOGIN")
        self.assertIn("DELETE FROM _ottla.tables", self.refusal("job", "delete", self.name))

    def test_the_lag_is_unknown_while_the_source_is_frozen(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        wait_for("a lag", lambda: job(self.node, self.name).get("lag_ms") is not None)
        with servers.frozen(servers.family(self.source.process.child.pid)):
            wait_for("an unknown lag", lambda: job(self.node, self.name).get("lag_ms") is None)
        self.assert_equal_everywhere()

    def test_another_source_gets_a_new_slot_and_the_old_one_is_dropped(self):
        other, table = servers.start(self.stack, "other"), "CREATE TABLE t (id int PRIMARY KEY)"
        self.on(self.source, table)
        self.catch_up()
        self.on(other, f"CREATE SCHEMA {self.name}; {table}; INSERT INTO t VALUES (1)")
        url = {"source.url": f"postgresql://{other.address}/postgres"}
        self.node.cli("sql", "--rebuild", "--wait", self.statement(**url))
        self.assertEqual(self.on(self.target, "TABLE t"), ["1"])
        self.assertEqual(self.source.sql("SELECT 1 FROM pg_replication_slots"), [])

    def test_a_slot_that_stays_in_the_former_source_fails_the_statement_and_warns(self):
        other, table = servers.start(self.stack, "next"), "CREATE TABLE t (id int PRIMARY KEY)"
        self.on(self.source, table)
        self.catch_up()
        self.on(other, f"CREATE SCHEMA {self.name}; {table}")
        self.source.sql("ALTER USER shop NOLOGIN")
        self.addCleanup(self.source.sql, "ALTER USER shop LOGIN")
        url = {"source.url": f"postgresql://{other.address}/postgres"}
        self.assertIn("pg_drop_replication_slot", self.refusal("sql", "--rebuild", "--wait", self.statement(**url)))
        self.shows("running", "slot-left")
        kill(self.node.process)
        restart(self.node.process)
        self.shows("running", "slot-left")
        doctor = subprocess.run([self.node.program, "doctor", "-b", str(self.node.kafka)], capture_output=True)
        self.assertIn(b"former source", doctor.stdout)
        self.source.sql("ALTER USER shop LOGIN")
        wait_for("the warning to go", lambda: not job(self.node, self.name)["warnings"])
        self.assertEqual(self.source.sql("SELECT 1 FROM pg_replication_slots"), [])

    def test_a_former_source_that_is_gone_can_be_forgotten(self):
        table = f"CREATE SCHEMA IF NOT EXISTS {self.name}; CREATE TABLE t (id int PRIMARY KEY)"
        self.on(self.source, table)
        with Stack() as stack:
            gone = servers.start(stack, "gone")
            self.on(gone, table)
            self.node.cli("sql", "--wait", self.statement(**{"source.url": f"postgresql://{gone.address}/postgres"}))
        self.assertIn("forget-sources", self.refusal("sql", "--rebuild", "--wait", self.statement()))
        self.node.cli("job", "forget-sources", self.name)
        wait_for("the warning to go", lambda: not job(self.node, self.name)["warnings"])
        self.assert_equal_everywhere()

    def test_jobs_warn_while_the_guard_is_missing(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        servers.guard(self.source)
        self.addCleanup(self.source.sql, "DROP SCHEMA _ottla_guard CASCADE")
        self.node.cli("sql", "--wait", self.statement(**{"source.guard": "required"}))
        names = [self.name, self.name + "b", self.name + "c"]
        for self.name, guard in zip(names[1:], ("required", "optional"), strict=True):
            self.start_table_job("id INT", **{"schema-name": names[0], "ottla.source.guard": guard})
            self.addCleanup(self.node.cli, "job", "delete", self.name)
        self.name = names[0]

        def warned():
            return ["unguarded-source" in str(job(self.node, name)["warnings"]) for name in names]

        self.source.sql("ALTER EVENT TRIGGER ottla_guard DISABLE")
        wait_for("the warnings", lambda: warned() == [True, True, False])
        servers.guard(self.source)
        wait_for("no warning", lambda: not any(warned()))

    def test_the_guard_refuses_only_the_concurrent_drop_of_an_identity_index(self):
        indexes = 'CREATE UNIQUE INDEX "My key" ON t (id); CREATE INDEX other ON t (n)'
        self.on(self.source, f"CREATE TABLE t (id int NOT NULL, n int); {indexes}; INSERT INTO t VALUES (1, 1)")
        self.on(self.source, 'ALTER TABLE t REPLICA IDENTITY USING INDEX "My key"')
        self.node.cli("sql", "--wait", self.statement(**{"source.username": "postgres"}))
        for statement in (
            'drop index concurrently "My key"',
            f'drop index concurrently if exists {self.name} . "My key" restrict',
            '-- Drop index concurrently so that nothing is blocked\nDROP INDEX CONCURRENTLY "My key"/*application:shop*/',
            '/* drop index concurrently other /* nested */ */ DROP/**/INDEX CONCURRENTLY"My key"',
        ):
            with self.assertRaisesRegex(Failure, "is the replica identity of a published table"):
                self.on(self.source, statement)
        self.on(self.source, "DROP INDEX CONCURRENTLY other; UPDATE t SET n = 2")
        self.on(self.source, 'ALTER TABLE t REPLICA IDENTITY FULL; DROP INDEX CONCURRENTLY "My key"; UPDATE t SET n = 3')
        self.assert_equal_everywhere()

    def test_the_guard_lets_no_update_fail_after_drop_owned_has_removed_a_key(self):
        self.source.sql(f"CREATE ROLE leaver; CREATE DOMAIN {self.name}.id int; ALTER DOMAIN {self.name}.id OWNER TO leaver")
        self.on(self.source, "CREATE TABLE t (id id PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
        servers.guard(self.source)
        self.addCleanup(self.source.sql, "DROP SCHEMA _ottla_guard CASCADE")
        self.catch_up()
        self.source.sql(f"BEGIN; DROP OWNED BY leaver CASCADE; UPDATE {self.name}.t SET n = 2; COMMIT")
        self.assertEqual(self.on(self.source, "TABLE t"), ["2"])

    def test_concurrent_migrations_neither_fail_nor_wait_for_the_job(self):
        tables = "; ".join(f"CREATE TABLE {name} (id int PRIMARY KEY, v int)" for name in "ab")
        self.on(self.source, f"{tables}; INSERT INTO b VALUES (1, 1)")
        servers.guard(self.source)
        self.addCleanup(self.source.sql, "DROP SCHEMA _ottla_guard CASCADE")
        self.catch_up()
        with servers.connect(self.source) as first, servers.connect(self.source) as old:
            for connection in (first, old):
                connection.execute(f"SET search_path = {self.name}")
            first.execute("BEGIN; ALTER TABLE a DROP CONSTRAINT a_pkey; ALTER TABLE a ADD PRIMARY KEY (id)")
            self.on(self.source, "CREATE TABLE n (id int PRIMARY KEY, v int); INSERT INTO n VALUES (1, 1)")
            self.shows("waiting", "publishing tables")
            self.on(self.source, "BEGIN; ALTER TABLE b DROP CONSTRAINT b_pkey; UPDATE b SET v = 2; COMMIT")
            old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM pg_class LIMIT 1")
            first.execute("ALTER TABLE n ADD added int; COMMIT")
            self.assert_equal_everywhere()
            first.execute("BEGIN; LOCK TABLE a")
            old.execute("ALTER TABLE n DROP CONSTRAINT n_pkey; UPDATE n SET v = 2; COMMIT")
            first.execute("COMMIT")
        self.shows("running", "n has no usable replica identity")

    def test_a_target_table_follows_a_new_key_before_its_first_copy(self):
        function = "CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1'"
        blocker = "CREATE TABLE z (id int PRIMARY KEY, g int GENERATED ALWAYS AS (f(id)) STORED); INSERT INTO z VALUES (1)"
        self.on(self.source, f"{function}; {blocker}")
        for table in "ab":
            self.on(self.source, f"CREATE TABLE {table} (id int PRIMARY KEY, u int); INSERT INTO {table} VALUES (1, 1)")
        self.node.cli("sql", self.statement())
        self.shows("waiting", "cannot be created or altered in the target")
        self.on(self.source, "ALTER TABLE a DROP id, ADD PRIMARY KEY (u)")
        self.on(self.source, "ALTER TABLE b DROP CONSTRAINT b_pkey, ADD PRIMARY KEY (id, u); INSERT INTO b VALUES (1, 2)")
        self.on(self.target, function)
        self.shows("running", "")
        self.assert_equal_everywhere()

    def test_an_absent_synchronous_standby_does_not_block_the_publication_of_a_table(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        self.set_in_source("synchronous_standby_names", "absent")
        self.on(self.source, "SET synchronous_commit = local; CREATE TABLE n (id int PRIMARY KEY); INSERT INTO n VALUES (1)")
        self.assert_equal_everywhere()

    def test_snapshots_that_wait_for_a_transaction_do_not_pile_up(self):
        def waiting():
            return self.source.sql("SELECT slot_name FROM pg_replication_slots WHERE temporary")

        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        with ThreadPoolExecutor() as pool, servers.connect(self.source, "postgres") as writer:
            writer.execute("BEGIN; SELECT txid_current()")
            pool.submit(self.node.cli, "job", "recopy", self.name, f"{self.name}.t")
            wait_for("a snapshot", waiting)
            first = waiting()
            self.node.cli("job", "pause", self.name)
            await_job(self.node, self.name, "paused")
            self.node.cli("job", "resume", self.name)
            await_job(self.node, self.name, "running")
            pool.submit(self.node.cli, "job", "recopy", self.name, f"{self.name}.t")
            wait_for("only the next snapshot", lambda: len(now := waiting()) == 1 and now != first)
            self.node.cli("job", "delete", self.name)
            wait_for("no snapshot", lambda: not waiting())

    def test_a_partitioned_table_loses_its_key_and_its_last_partition(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, v int) PARTITION BY RANGE (id)")
        self.on(self.source, "CREATE TABLE a PARTITION OF t FOR VALUES FROM (0) TO (9); INSERT INTO t VALUES (1, 1)")
        self.catch_up()
        for change in (
            "ALTER TABLE a REPLICA IDENTITY FULL; ALTER TABLE t DROP CONSTRAINT t_pkey; INSERT INTO t VALUES (1, 2)",
            "ALTER TABLE t DETACH PARTITION a",
            "ALTER TABLE t ATTACH PARTITION a FOR VALUES FROM (0) TO (9)",
        ):
            self.on(self.source, change)
            self.assert_equal_everywhere()
            self.assert_equal_everywhere()
        self.assertEqual(self.query("SELECT id, v FROM `TOPIC.t` ORDER BY v"), ["1,1", "1,2"])

    def test_partitions_leave_return_and_exchange_their_bounds(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, v int, gone int) PARTITION BY RANGE (id)")
        low, high = "FOR VALUES FROM (0) TO (10)", "FOR VALUES FROM (10) TO (20)"
        self.on(self.source, f"CREATE TABLE a PARTITION OF t {low}; CREATE TABLE b PARTITION OF t {high}")
        self.on(self.source, "INSERT INTO t VALUES (1, 1), (2, 2), (11, 3)")
        self.catch_up()
        detach, attach = "ALTER TABLE t DETACH PARTITION", "ALTER TABLE t ATTACH PARTITION"
        for change in (
            f"{detach} a; ALTER TABLE a ADD own int",
            "ALTER TABLE a DROP own, DROP gone; ALTER TABLE t DROP gone",
            f"{attach} a {low}; DELETE FROM t WHERE id = 2",
            f"{detach} a",
            f"{detach} b; UPDATE a SET id = id + 10; UPDATE b SET id = id - 10; {attach} a {high}; {attach} b {low}",
            f"{detach} a; {detach} b; UPDATE a SET id = 1; UPDATE b SET id = 11; {attach} a {low}; {attach} b {high}",
            f"{detach} b; CREATE TABLE c (LIKE t); INSERT INTO c VALUES (12, 4); {attach} c {high}",
        ):
            self.on(self.source, change)
            self.assert_equal_everywhere()
        self.assertEqual(self.query("SELECT id, v FROM `TOPIC.t` ORDER BY v"), ["1,1", "12,4"])

    def test_a_partition_with_partitions_is_detached_and_attached(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id)")
        self.on(self.source, "CREATE TABLE s PARTITION OF t FOR VALUES FROM (0) TO (9) PARTITION BY RANGE (id)")
        self.on(self.source, "CREATE TABLE a PARTITION OF s FOR VALUES FROM (0) TO (5); INSERT INTO t VALUES (1)")
        self.catch_up()
        detach, attach = "ALTER TABLE t DETACH PARTITION s", "ALTER TABLE t ATTACH PARTITION s FOR VALUES FROM (0) TO"
        for change, rows in (
            (detach, []),
            (f"{attach} (9)", ["1"]),
            (f"{detach}; {attach} (5); CREATE TABLE b PARTITION OF t FOR VALUES FROM (5) TO (9)", ["1"]),
        ):
            self.on(self.source, change)
            self.assert_equal_everywhere()
            self.assertEqual(self.on(self.target, "TABLE t"), rows)

    def test_generated_columns_get_the_collation_of_the_source(self):
        generated = "GENERATED ALWAYS AS (upper(s)) STORED"
        self.on(self.source, f'CREATE TABLE t (id int PRIMARY KEY, s text COLLATE "tr-x-icu", u text {generated})')
        self.on(self.source, "CREATE TABLE p (id int PRIMARY KEY, s text); INSERT INTO t VALUES (1, 'i')")
        self.catch_up()
        self.on(self.source, f'ALTER TABLE p ALTER s TYPE text COLLATE "tr-x-icu"; ALTER TABLE p ADD u text {generated}')
        self.on(self.source, "INSERT INTO p VALUES (1, 'i')")
        self.assert_equal_everywhere()
        self.assertEqual(self.on(self.target, "SELECT u FROM t UNION ALL SELECT u FROM p"), ["\u0130"] * 2)

    def test_generated_text_waits_for_an_equal_default_collation(self):
        self.on(self.source, "CREATE TABLE t (s text PRIMARY KEY, u text GENERATED ALWAYS AS (upper(s)) STORED)")
        self.target.sql("CREATE DATABASE turkish OWNER shop TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'tr'")
        self.node.cli("sql", self.statement(**{"target.url": f"postgresql://{self.target.address}/turkish"}))
        self.shows("waiting", "different default collations")

    def test_a_connection_that_goes_silent_is_replaced(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        backends = self.target.sql("SELECT pid FROM pg_stat_activity WHERE application_name = 'ottla-sql'")
        with servers.frozen([int(pid) for pid in backends]):
            self.on(self.source, "INSERT INTO t VALUES (1)")
            self.shows("waiting", "has not responded")
            wait_for("a new worker", lambda: job(self.node, self.name)["restarts"] > 0)
        self.assert_equal_everywhere()

    def test_another_database_of_the_server_leaves_no_publication_behind(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        self.source.sql("CREATE DATABASE other OWNER shop;\n\\c other\nSET ROLE shop; CREATE TABLE u (id int PRIMARY KEY)")
        options = {"source.url": f"postgresql://{self.source.address}/other", "tables": "public.u"}
        self.node.cli("sql", "--rebuild", "--wait", self.statement(**options))
        wait_for("the old publications to go", lambda: not self.source.sql("SELECT 1 FROM pg_publication"))
        self.node.cli("job", "verify", self.name)

    def test_a_job_leaves_the_guard_of_an_administrator(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        servers.guard(self.source)
        self.node.cli("sql", "--wait", self.statement(**{"source.username": "postgres"}))
        self.node.cli("job", "delete", self.name)
        self.assertEqual(self.source.sql("SELECT count(*) FROM pg_event_trigger"), ["2"])
        self.source.sql("DROP SCHEMA _ottla_guard CASCADE")

    def test_a_job_does_not_become_a_synchronous_standby_unnoticed(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        replication, self.name = self.name, self.name + "b"
        self.addCleanup(self.node.cli, "job", "delete", replication)
        self.start_table_job("id INT", **{"schema-name": replication})
        self.set_in_source("synchronous_commit", "local")
        self.set_in_source("synchronous_standby_names", "*")
        for name in (replication, self.name):
            wait_for("a warning", lambda name=name: "slows-source" in str(job(self.node, name)["warnings"]))
        self.node.cli("job", "delete", self.name)
        self.assertIn("instead of *", self.refusal("sql", self.statement(tables=f"{replication}.t")))

    def test_a_toast_value_is_read_only_after_its_transaction_is_visible(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, n int, v text); ALTER TABLE t ALTER v SET STORAGE EXTERNAL")
        self.on(self.source, "INSERT INTO t VALUES (1, 0, repeat('o', 5000))")
        self.catch_up()
        self.set_in_source("synchronous_standby_names", "absent")
        with ThreadPoolExecutor() as threads:
            threads.submit(self.on, self.source, "BEGIN; UPDATE t SET v = repeat('n', 5000); UPDATE t SET n = 1; COMMIT")
            try:
                self.shows("waiting", "waits for its synchronous standby")
            finally:
                self.source.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
        self.await_rows("SELECT n, SUBSTRING(v, 1, 3) FROM `TOPIC.t`", ["1,nnn"])

    def test_the_snapshot_of_a_table_job_gives_way_to_ddl(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, v text)")
        self.on(self.source, "INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(1, 40000) n")
        login, address = servers.LOGIN, self.source.address
        source = {"connector": "postgres-cdc", "hostname": address.host, "port": address.port, "table-name": "t"}
        source |= {"database-name": "postgres", "schema-name": self.name}
        target = {"connector": "jdbc", "url": f"jdbc:postgresql://{self.target.address}/postgres"}
        target |= {"table-name": f"{self.name}.t"}
        columns = "(id INT, v STRING, PRIMARY KEY (id) NOT ENFORCED)"
        # The job waits for its target table, with the snapshot open.
        self.node.sql(f"""CREATE TABLE t {columns} {servers.with_options(source | login)}
            CREATE TABLE {self.name} {columns} {servers.with_options(target | login)}
            INSERT INTO {self.name} SELECT * FROM t""")
        self.shows("waiting", "does not exist")
        locks = "SELECT 1 FROM pg_locks WHERE relation = 't'::regclass AND mode = 'AccessShareLock'"
        self.assertEqual(self.on(self.source, locks), ["1"])
        self.on(self.source, "ALTER TABLE t ADD w int; DELETE FROM t WHERE id > 2")
        self.on(self.target, "CREATE TABLE t (id int PRIMARY KEY, v text)")
        self.on(self.source, "INSERT INTO t VALUES (0)")
        summary = "SELECT min(id), max(id) FROM t"
        servers.await_result(self.node, self.name, "the rows", lambda: self.on(self.target, summary) == ["0,2"])


class LocaleTest(ReplicationCase):
    @classmethod
    def programs(cls):
        cls.stack.directory.chmod(0o711)
        run(["localedef", "-i", "de_DE", "-f", "UTF-8", cls.stack.directory / "de_DE.UTF-8"])
        cls.enterClassContext(mock.patch.dict(os.environ, LOCPATH=str(cls.stack.directory)))

    def test_money_waits_for_equal_locales(self):
        self.on(self.source, "CREATE TABLE t (id int PRIMARY KEY, v money); INSERT INTO t VALUES (1, 1234.5)")
        self.source.sql("ALTER USER shop SET lc_monetary = 'de_DE.UTF-8'")
        self.node.sql(self.statement())
        self.shows("waiting", "the same lc_monetary")
        self.source.sql("ALTER USER shop RESET lc_monetary")
        self.catch_up()
        self.assertEqual(self.on(self.target, "SELECT v::numeric FROM t"), ["1234.50"])


class Version18Test(ReplicationCase):
    @classmethod
    def programs(cls):
        return servers.programs_of_18(cls.stack)

    def test_a_snapshot_outlasts_the_transaction_timeout(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY)")
        self.on(self.source, "INSERT INTO t VALUES (1), (2), (3)")
        self.on(self.target, "ALTER TABLE t ADD CHECK (pg_sleep(1) IS NOT NULL)")
        for server in (self.source, self.target):
            server.sql("ALTER USER shop SET transaction_timeout = '2s'")
            self.addCleanup(server.sql, "ALTER USER shop RESET transaction_timeout")
        self.assert_equal_everywhere()

    def test_an_idle_slot_that_is_invalidated_names_the_timeout(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY)")
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        self.source.sql("ALTER SYSTEM SET idle_replication_slot_timeout = '1s'; SELECT pg_reload_conf()")
        self.addCleanup(self.source.sql, "ALTER SYSTEM RESET idle_replication_slot_timeout; SELECT pg_reload_conf()")
        invalid = "CHECKPOINT; SELECT 1 FROM pg_replication_slots WHERE invalidation_reason IS NOT NULL"
        wait_for("the invalidation", lambda: self.source.sql(invalid))
        self.assertIn("idle_replication_slot_timeout", self.refusal("job", "resume", self.name))

    def test_publications_from_before_an_upgrade_get_the_generated_columns(self):
        self.on(self.source, "CREATE TABLE t (id int, twice int GENERATED ALWAYS AS (2 * id) STORED)")
        self.on(self.source, "ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1)")
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        slot = await_job(self.node, self.name, "paused")["slots"][0]["name"]
        for name in ("inserts", "updates"):
            self.on(self.source, f"ALTER PUBLICATION {slot}_{name} SET (publish_generated_columns = none)")
        self.node.cli("job", "resume", self.name)
        self.catch_up()
        self.on(self.source, "UPDATE t SET id = 2")
        self.assert_equal_everywhere()
