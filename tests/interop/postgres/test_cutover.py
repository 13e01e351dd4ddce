"""After `ottla job cutover`, the target behaves as its source does."""

import re
import subprocess
import threading

import servers
from faults import job
from replication_case import ReplicationCase
from servers import LOGIN

from examples.stack import Failure

SCHEMA = """
    CREATE DOMAIN state AS varchar(9) DEFAULT 'new' CHECK (VALUE IN ('new', 'paid'));
    CREATE SEQUENCE tickets START 50 INCREMENT 5;
    CREATE TABLE customers (id serial CONSTRAINT customer_key PRIMARY KEY, mail varchar(40) NOT NULL UNIQUE,
        tier varchar(5) DEFAULT 'basic' CHECK (tier IN ('basic', 'gold')), gone int);
    CREATE INDEX ON customers (lower(mail)) WHERE tier IN ('basic', 'gold');
    CREATE TABLE "my orders" (id bigint GENERATED ALWAYS AS IDENTITY (START 100), customer int REFERENCES customers,
        state state, label text, PRIMARY KEY (id)) PARTITION BY RANGE (id);
    CREATE TABLE all_orders PARTITION OF "my orders" DEFAULT;
    CREATE INDEX ON "my orders" (customer);
    CREATE FUNCTION label() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
    \tNEW.label = 'order ' || NEW.id; RETURN NEW; END$$;
    CREATE TRIGGER label BEFORE INSERT ON "my orders" FOR EACH ROW EXECUTE FUNCTION label();
    CREATE TABLE dropped (id int PRIMARY KEY);
    INSERT INTO customers (mail) VALUES ('a'), ('b'); INSERT INTO "my orders" (customer) VALUES (1);
    SELECT nextval('tickets');
"""
MIGRATION = """
    ALTER TABLE customers DROP gone, ADD channel text NOT NULL DEFAULT 'web'; DROP TABLE dropped;
"""
WRITES = """
    INSERT INTO customers (mail) VALUES ('c') RETURNING *; INSERT INTO "my orders" (customer) VALUES (3) RETURNING *;
    SELECT nextval('tickets');
"""
INDIRECT = """
    CREATE EXTENSION unaccent SCHEMA {schema};
    CREATE TABLE usr (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text); ALTER TABLE usr RENAME TO account;
    CREATE FUNCTION slug(text) RETURNS text LANGUAGE sql AS $$SELECT lower(unaccent($1))$$;
    CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.name = SLUG(NEW.name); RETURN NEW; END$$;
    CREATE TRIGGER tidy BEFORE INSERT ON account FOR EACH ROW EXECUTE FUNCTION tidy();
    CREATE TABLE parts (id int PRIMARY KEY, name text) PARTITION BY RANGE (id);
    CREATE TABLE part PARTITION OF parts DEFAULT;
    CREATE TRIGGER tidy BEFORE INSERT ON parts FOR EACH ROW EXECUTE FUNCTION tidy();
    ALTER TABLE part DISABLE TRIGGER tidy;
    CREATE TABLE pay (id serial PRIMARY KEY, v int); CREATE TABLE audit (v int PRIMARY KEY);
    CREATE RULE noted AS ON INSERT TO pay DO ALSO INSERT INTO audit VALUES (NEW.v);
    CREATE VIEW names AS SELECT name FROM account;
    CREATE UNLOGGED TABLE lockers (pid int); CREATE TEXT SEARCH CONFIGURATION words (COPY = simple);
    CREATE TYPE kind AS ENUM ('a'); CREATE AGGREGATE joined (text) (SFUNC = textcat, STYPE = text);
    CREATE INDEX ON account USING gin (to_tsvector('words', name));
"""
PROTECTED = """
    CREATE TABLE notes (id int PRIMARY KEY, is_public bool); INSERT INTO notes VALUES (1, false), (2, true);
    CREATE TABLE secrets (id int PRIMARY KEY); INSERT INTO secrets VALUES (1);
    ALTER TABLE notes ENABLE ROW LEVEL SECURITY; ALTER TABLE secrets ENABLE ROW LEVEL SECURITY;
    CREATE POLICY shared ON notes FOR SELECT USING (is_public); CREATE VIEW report AS TABLE notes;
"""
VIEWS = """
    CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2);
    CREATE MATERIALIZED VIEW b_rows AS TABLE t; CREATE VIEW plain AS TABLE b_rows;
    CREATE MATERIALIZED VIEW a_total AS SELECT sum(id) FROM plain; CREATE MATERIALIZED VIEW c_copy AS TABLE a_total;
    CREATE MATERIALIZED VIEW unused AS TABLE t WITH NO DATA;
"""
VIOLATIONS = [
    "INSERT INTO customers (mail) VALUES ('a')",
    "INSERT INTO customers (mail) VALUES (NULL)",
    "INSERT INTO customers (mail, tier) VALUES ('d', 'none')",
    'INSERT INTO "my orders" (customer) VALUES (99)',
    """INSERT INTO "my orders" (state) VALUES ('lost')""",
]


class CutoverTest(ReplicationCase):
    def command(self, *options):
        return [self.node.program, "job", "cutover", self.name, *options, "-b", str(self.node.kafka)]

    def cutover(self, *options):
        return subprocess.run(self.command(*options), capture_output=True, text=True, timeout=120, check=False)

    def test_the_printed_statements_make_a_created_target_behave_as_its_source(self):
        servers.guard(self.source)
        self.addCleanup(self.source.sql, "DROP SCHEMA _ottla_guard CASCADE")
        self.on(self.source, SCHEMA)
        self.catch_up()
        self.on(self.source, MIGRATION)
        self.catch_up()
        listed = self.node.cli("job", "verify", self.name)
        self.assertIn('DROP COLUMN IF EXISTS "gone"', listed)
        self.assertIn(f'DROP TABLE "{self.name}"."dropped"', listed)
        refused = self.cutover()
        self.assertEqual(refused.returncode, 1, refused.stderr)
        self.on(self.target, refused.stdout)
        checked = self.cutover("--dry-run")
        self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)
        self.assertEqual(self.on(self.target, "SELECT is_called FROM tickets"), ["f"])
        self.assertIn("3 sequences are set. Not compared: privileges", self.node.cli("job", "cutover", self.name))
        self.assertEqual(self.source.sql("SELECT slot_name FROM pg_replication_slots"), [])
        expected = ["3,c,basic,web", "101,3,new,order 101", "55"]
        self.assertEqual([self.on(server, WRITES) for server in (self.source, self.target)], [expected] * 2)
        for violation in VIOLATIONS:
            with self.assertRaisesRegex(Failure, "violates"):
                self.on(self.target, violation)

    def complete(self):
        """Runs the printed statements, which have to be all that is missing."""
        self.catch_up()
        self.on(self.target, self.cutover("--dry-run").stdout)
        checked = self.cutover("--dry-run")
        self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)
        self.on(self.target, checked.stdout)
        return checked.stdout

    def dump(self, command):
        """Runs the printed pipeline as the owner of the tables. Other tests have their schemas in the same database."""
        for place, server in (("SOURCE", self.source), ("TARGET", self.target)):
            command = command.replace(place, f"postgresql://shop:{LOGIN['password']}@{server.address}/postgres")
        command = command.replace("pg_dump", f"pg_dump --schema={self.name} --extension=unaccent")
        subprocess.run(["bash", "-o", "pipefail", "-c", command], check=True, capture_output=True, timeout=120)

    def test_row_security_stays_and_only_an_option_waives_what_is_missing(self):
        self.on(self.source, PROTECTED)
        self.catch_up()
        self.source.sql("ALTER DATABASE postgres SET timezone = 'Asia/Tokyo'")
        self.addCleanup(self.source.sql, "ALTER DATABASE postgres RESET timezone")
        self.assertIn("-- Missing: setting TimeZone=Asia/Tokyo", self.cutover().stdout)
        closed = subprocess.Popen(self.command("--allow-missing"), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        closed.stdout.close()
        self.assertEqual(closed.wait(120), 1)
        self.on(self.target, self.cutover("--allow-missing").stdout)
        self.assertIn("but for 2 missing objects", self.node.cli("job", "cutover", self.name, "--allow-missing"))
        read = f"SET ROLE pg_read_all_data; TABLE {self.name}.notes; TABLE {self.name}.secrets"
        self.assertEqual([server.sql(read) for server in (self.source, self.target)], [["2,t"]] * 2)

    def test_an_insert_finds_the_rules_functions_and_sequences_that_it_uses_indirectly(self):
        self.on(self.source, INDIRECT.format(schema=self.name))
        self.node.cli("sql", "--wait", self.statement(**{"tables.exclude": f"{self.name}.lockers"}))
        refused = self.cutover()
        self.assertEqual(refused.returncode, 1)
        kinds = [line.split()[2] for line in refused.stdout.splitlines() if line.startswith("-- Missing")]
        self.assertEqual(kinds, ["aggregate", "extension", "function", "table", "text", "type", "view"])
        self.dump(re.search("`(pg_dump .*?)`", refused.stderr)[1])
        self.complete()
        self.on(self.source, "ALTER TABLE pay ALTER id DROP DEFAULT; DROP SEQUENCE pay_id_seq CASCADE")
        self.on(self.source, "ALTER TABLE pay ALTER id ADD GENERATED BY DEFAULT AS IDENTITY (START 50)")
        self.on(self.source, "CREATE OR REPLACE FUNCTION slug(text) RETURNS text RETURN upper(unaccent($1))")
        self.complete()
        self.assertEqual(self.cutover().returncode, 0)
        writes = """
            INSERT INTO account (name) VALUES ('Zoë') RETURNING name; SELECT currval('usr_id_seq');
            INSERT INTO parts VALUES (1, 'Zoë') RETURNING name;
            INSERT INTO pay (v) VALUES (7); TABLE audit; SELECT currval(pg_get_serial_sequence('pay', 'id'));
        """
        expected = ["ZOE", "1", "Zoë", "7", "50"]
        self.assertEqual([self.on(server, writes) for server in (self.source, self.target)], [expected] * 2)

    def test_materialized_views_are_filled_in_order_unless_the_source_has_none_or_an_empty_one(self):
        self.on(self.source, VIEWS)
        self.on(self.target, "CREATE MATERIALIZED VIEW own AS SELECT 1 WITH NO DATA")
        self.catch_up()
        self.dump(re.search("`(pg_dump .*?)`", self.cutover().stderr)[1])
        self.complete()
        self.assertEqual(self.on(self.target, "TABLE a_total"), ["3"])
        empty = f"SELECT matviewname FROM pg_matviews WHERE schemaname = '{self.name}' AND NOT ispopulated ORDER BY 1"
        self.assertEqual(self.on(self.target, empty), ["own", "unused"])

    def test_a_target_that_hangs_is_reported_and_no_cutover_happens_later(self):
        self.both("CREATE TABLE t (id serial PRIMARY KEY)")
        self.on(self.source, "INSERT INTO t VALUES (DEFAULT)")
        self.catch_up()
        with servers.frozen(servers.family(self.target.process.child.pid)):
            refused = self.cutover()
            self.assertEqual(refused.returncode, 1)
            self.assertRegex(refused.stderr, "is waiting: .*the target.*\n.*the command is withdrawn")
            self.shows("waiting", "the target")
            doctor = subprocess.run([self.node.program, "doctor", "-b", str(self.node.kafka)], capture_output=True)
            self.assertRegex(doctor.stdout.decode(), f"{self.name} .*the target")
        self.assert_equal_everywhere()
        self.assertEqual(self.on(self.target, "SELECT is_called FROM t_id_seq"), ["f"])

    def test_one_script_completes_many_tables_and_no_foreign_key_leads_to_an_excluded_one(self):
        tables = (f"CREATE TABLE t{n} (id serial PRIMARY KEY, log int REFERENCES log)" for n in range(100))
        self.on(self.source, "CREATE TABLE log (id int PRIMARY KEY); " + "; ".join(tables))
        self.node.cli("sql", "--wait", self.statement(**{"tables.exclude": f"{self.name}.log"}))
        script = self.cutover("--dry-run", "--allow-missing").stdout
        self.assertGreater(len(script), 2**15)
        self.on(self.target, script)
        self.assertIn("100 sequences are set", self.node.cli("job", "cutover", self.name, "--allow-missing"))

    def test_what_only_the_target_has_or_has_otherwise_is_a_difference(self):
        self.both("CREATE TABLE t (id serial PRIMARY KEY, n int DEFAULT 1, m int)")
        self.on(self.target, "ALTER TABLE t ALTER n SET DEFAULT 2, ALTER m TYPE bigint, ADD CHECK (m > 0)")
        self.on(self.target, "CREATE INDEX harmless ON t (n); CREATE UNIQUE INDEX strict ON t (m)")
        self.catch_up()
        script = self.cutover("--dry-run").stdout
        for statement in ("SET DEFAULT 1", "TYPE integer", "DROP CONSTRAINT", f"DROP INDEX {self.name}.strict"):
            self.assertIn(statement, script)
        self.assertNotIn("harmless", script)
        self.on(self.target, script)
        self.assertEqual(self.cutover().returncode, 0)

    def test_the_printed_statements_keep_a_column_that_the_source_never_had(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY)")
        self.on(self.target, 'ALTER TABLE t ADD "my\nnote" text')
        self.on(self.source, "INSERT INTO t VALUES (1)")
        self.catch_up()
        self.on(self.target, """UPDATE t SET "my\nnote" = 'kept'""")
        self.on(self.target, self.cutover("--dry-run").stdout)
        self.assertEqual(self.on(self.target, "SELECT * FROM t"), ["1,kept"])
        refused = self.cutover()
        self.assertEqual(refused.returncode, 1)
        self.assertIn("Only the target has this column", refused.stdout)

    def test_a_source_that_is_written_keeps_its_replication(self):
        self.both("CREATE TABLE t (id int PRIMARY KEY, n int); CREATE SEQUENCE s")
        self.on(self.source, "INSERT INTO t VALUES (1, 0)")
        self.catch_up()
        for write in (f"UPDATE {self.name}.t SET n = n + 1", f"SELECT nextval('{self.name}.s')"):
            is_done = threading.Event()

            def keep_writing(write=write, is_done=is_done):
                with servers.connect(self.source) as connection:
                    while not is_done.wait(0.1):
                        connection.execute(write)

            writer = threading.Thread(target=keep_writing)
            writer.start()
            refused = self.cutover()
            is_done.set()
            writer.join()
            self.assertEqual(refused.returncode, 1)
            self.assertIn("still being written", refused.stderr)
            self.assertEqual(job(self.node, self.name)["name"], self.name)
        self.assertEqual(self.cutover().returncode, 0)
