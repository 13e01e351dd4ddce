"""A source as a managed service has it: TLS, a user who owns no table, and a publication of its administrator."""

import json
import re
import shutil
import time

import servers
from faults import job
from replication_case import ReplicationCase

from examples.cdc.postgres import UNPRIVILEGED
from examples.stack import Failure, Node, Stack, run


class AccessTest(ReplicationCase):
    @classmethod
    def setUpClass(cls):
        """The certificate has an RSA key and not the host's name. Its CA has signed it with ECDSA and SHA-384."""
        cls.stack = cls.enterClassContext(Stack())
        cls.ca, ca_key, pem, key = (cls.stack.directory / name for name in ("ca", "ca-key", "pem", "key"))
        new = ["openssl", "req", "-x509", "-nodes", "-sha384", "-newkey"]
        for name in (cls.stack.directory / "other", cls.ca):
            run([*new, "ec", "-pkeyopt", "ec_paramgen_curve:P-384", "-subj", "/CN=ca", "-keyout", ca_key, "-out", name])
        signed = run([*new, "rsa:2048", "-subj", "/CN=project:db", "-CA", cls.ca, "-CAkey", ca_key, "-keyout", key])
        pem.write_text(key.read_text() + signed)
        pem.chmod(0o600)
        if UNPRIVILEGED:
            shutil.chown(pem, "nobody")
        settings = ["ssl=on", f"ssl_cert_file={pem}", f"ssl_key_file={pem}", "log_connections=on"]
        cls.source, cls.target = (servers.start(cls.stack, name, settings) for name in ("source", "target"))
        cls.source.sql("CREATE USER reader REPLICATION PASSWORD 'example'")
        cls.node = Node(cls.stack)

    def setUp(self):
        super().setUp()
        self.on(self.source, "CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t (n) VALUES (1)")

    def urls(self, query):
        sides = (("source", self.source), ("target", self.target))
        return {f"{side}.url": f"postgresql://{server.address}/postgres?{query}" for side, server in sides}

    def assert_follows(self):
        self.on(self.source, "UPDATE t SET n = n + 1")
        self.assert_equal_everywhere()

    def test_tls_is_preferred_and_verified_as_the_mode_says(self):
        self.assert_follows()
        for server in (self.source, self.target):
            logins = re.findall("authorized: user=shop.*", server.process.log.read_text())
            self.assertEqual({"SSL enabled" in login for login in logins}, {True})
        other = self.ca.with_name("other")
        for query in (f"verify-full&sslrootcert={self.ca}", f"require&sslrootcert={other}", "verify-ca"):
            said = self.refusal("sql", self.statement("CREATE OR REPLACE", **self.urls(f"sslmode={query}")))
            self.assertEqual(said.count("invalid peer certificate"), 2, said)
        for query in (f"verify-ca&sslrootcert={self.ca}", "require", "allow"):
            self.node.cli("sql", self.statement("CREATE OR REPLACE", **self.urls(f"sslmode={query}")))
            self.assert_follows()

    def test_a_user_who_owns_no_table_reads_a_publication_and_cuts_over(self):
        options = {"source.username": "reader", "source.publication": self.name}
        statement = self.statement("CREATE OR REPLACE", **options).replace(", 'source.guard' = 'optional'", "")
        said = self.refusal("sql", statement)
        self.assertIn(f"has no publication {self.name}", said)
        self.assertIn("cannot read all rows", said)
        self.source.sql(f"""GRANT pg_read_all_data TO reader; CREATE PUBLICATION {self.name}""")
        self.assertIn(f"lacks {self.name}.t", self.refusal("sql", statement))
        add = f"ALTER PUBLICATION {self.name} ADD TABLE {self.name}"
        self.source.sql(f"{add}.t")
        self.node.cli("sql", "--wait", statement)
        self.assert_follows()
        self.on(self.source, "CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1)")
        self.shows("running", "ADD TABLE")
        self.on(self.source, "CREATE TABLE keyless (n int)")
        self.shows("running", "REPLICA IDENTITY FULL; GRANT SELECT")
        self.on(self.source, "DROP TABLE keyless")
        self.source.sql(f"{add}.later")
        # A change between the two statements is not published.
        self.source.sql(f"{add.replace(' ADD ', ' DROP ')}.t; UPDATE {self.name}.t SET n = 9; {add}.t")
        self.assert_follows()
        with self.assertRaises(Failure):
            self.node.cli("job", "cutover", self.name)
        command = [self.node.program, "job", "cutover", self.name, "--dry-run", "-b", self.node.kafka]
        self.on(self.target, run(["sh", "-c", '"$@" || true', "-", *command]))
        self.node.cli("job", "cutover", self.name)
        self.assertEqual(self.on(self.target, "INSERT INTO t (n) VALUES (0); TABLE t"), ["1,10", "2,0"])
        self.assertEqual(self.source.sql(f"SELECT 1 FROM pg_publication WHERE pubname = '{self.name}'"), ["1"])

    def test_the_shown_statement_keeps_the_passwords_for_the_same_servers(self):
        self.catch_up()
        shown = job(self.node, self.name)["sql"]
        self.assertNotIn("example", shown)
        self.node.cli("sql", "--wait", shown.replace("'optional'", "'optional', 'tables.exclude' = 'a.b'"))
        self.assert_follows()
        moved = shown.replace(str(self.target.address), str(self.source.address))
        self.assertIn("enter its value", self.refusal("sql", moved))

    def test_a_record_has_the_time_of_its_commit(self):
        self.catch_up()
        self.node.cli("job", "pause", self.name)
        self.on(self.source, "INSERT INTO t (n) VALUES (2)")
        committed = time.time()
        self.node.cli("job", "resume", self.name)
        self.catch_up()
        lines = self.node.cli("consume", f"{self.name}.{self.name}.t", "-e", "-f", r"%T %v\n").splitlines()
        timestamp, event = lines[-1].split(" ", 1)
        self.assertEqual(int(timestamp), json.loads(event)["source"]["ts_ms"])
        self.assertLess(int(timestamp), 1000 * committed)
