"""Connectors with servers of their own: TLS, shutdowns, frozen processes, a pooler and a failover."""

import contextlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from unittest import mock

import psycopg
import servers
from faults import await_job, job, kill, recover, restart
from servers import LOGIN, await_result, children, family, frozen, walsenders, with_options

from examples.cdc.postgres import UNPRIVILEGED, Postgres
from examples.stack import HOST, Address, Failure, Node, Stack, free_address, run, wait_for

TABLE = "SET ROLE shop; CREATE TABLE t (id integer PRIMARY KEY, n integer);"
ROWS = "INSERT INTO t SELECT generate_series(1, 10), 0"
UPDATE = "UPDATE t SET n = n + 1"
COLUMNS = "(id INT, n INT, PRIMARY KEY (id) NOT ENFORCED)"
JOB = "copied"
VERIFY = "?sslmode=verify-full"


def jdbc(target: Address, query: str = "") -> dict[str, str]:
    return {"connector": "jdbc", "url": f"jdbc:postgresql://{target}/postgres{query}", "table-name": "t", **LOGIN}


def table_job(name: str, source: Address, target: Address, query: str = "") -> str:
    """The counterpart of `servers.replication` with `postgres-cdc` and `jdbc`."""
    options = {"connector": "postgres-cdc", "hostname": source.host, "port": source.port, **LOGIN}
    options |= {"database-name": "postgres", "table-name": "t"}
    options["debezium.database.sslmode"] = "verify-full" if query else "disable"
    if ca := query.partition("sslrootcert=")[2]:
        options["debezium.database.sslrootcert"] = ca
    return f"""CREATE TABLE t {COLUMNS} {with_options(options)}
        CREATE TABLE {name} {COLUMNS} {with_options(jdbc(target, query))} INSERT INTO {name} SELECT * FROM t;"""


def by_name(address: Address) -> Address:
    return Address("localhost", address.port)


class Standby(Postgres):
    def __init__(self, stack: Stack, primary: Postgres) -> None:
        self.primary = primary
        settings = [*servers.SETTINGS, "sync_replication_slots=on", "hot_standby_feedback=on"]
        super().__init__(stack, "standby", settings, primary.programs)

    def initialize(self) -> None:
        options = ["--write-recovery-conf", "--create-slot", "--slot=standby", "--checkpoint=fast", "--no-sync"]
        run([*UNPRIVILEGED, self.program("pg_basebackup"), "-d", self.primary.url, "-D", self.data, *options])


class Scenario(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(Stack())

    def certificate(self, name: str) -> Path:
        """A key and a certificate for localhost, from a new CA. Nodes trust only the CA named `trusted`."""
        ca, ca_key, pem, key = (self.stack.directory / f"{name}.{end}" for end in ("ca", "ca-key", "pem", "key"))
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes".split()
        run([*new, "-subj", f"/CN={name}", "-keyout", ca_key, "-out", ca])
        new += ["-addext", "subjectAltName=DNS:localhost", "-addext", "basicConstraints=CA:FALSE"]
        signed = run([*new, "-subj", "/CN=localhost", "-CA", ca, "-CAkey", ca_key, "-keyout", key])
        pem.write_text(key.read_text() + signed)
        pem.chmod(0o600)
        if UNPRIVILEGED:
            shutil.chown(pem, "nobody")
        if name == "trusted":
            self.enterContext(mock.patch.dict(os.environ, SSL_CERT_FILE=str(ca)))
        return pem

    def database(self, name: str, certificate: Path | None = None, programs: Path | None = None) -> Postgres:
        tls = ["ssl=on", f"ssl_cert_file={certificate}", f"ssl_key_file={certificate}"] if certificate else []
        server = servers.start(self.stack, name, ["log_connections=on", *tls], programs)
        if name == "source":
            servers.guard(server)
        server.sql(TABLE + (ROWS if name == "source" else ""))
        return server

    def assert_refused(self, node: Node, name: str, script: str) -> None:
        try:
            node.sql(script)
        except Failure as failure:
            self.assertIn("certificate", str(failure))
        else:
            await_result(node, name, "a refusal", lambda: "certificate" in (job(node, name)["detail"] or ""))


class TableJobTest(Scenario):
    statement = staticmethod(table_job)

    def start(self, programs: Path | None = None) -> None:
        self.source, self.target = self.database("source", programs=programs), self.database("target")
        self.node = Node(self.stack)
        self.node.sql(self.statement(JOB, self.source.address, self.target.address))
        self.await_equal()

    def is_equal(self) -> bool:
        return self.target.sql("TABLE t ORDER BY id") == self.source.sql("TABLE t ORDER BY id")

    def await_equal(self) -> None:
        await_result(self.node, JOB, "equal rows", self.is_equal)

    def test_all_connections_use_tls_and_refuse_an_untrusted_certificate(self) -> None:
        trusted = self.certificate("trusted")
        self.source, self.target = self.database("source", trusted), self.database("target", trusted)
        stranger = self.database("stranger", self.certificate("untrusted"))
        source, target, untrusted = (by_name(server.address) for server in (self.source, self.target, stranger))
        self.node = Node(self.stack, {"ottla.sql.allowed.targets": f"{source},{target},{untrusted}"})
        self.node.sql(self.statement(JOB, source, target, VERIFY))
        self.await_equal()
        self.source.sql(UPDATE)
        self.await_equal()
        self.assert_refused(self.node, "bad_source", self.statement("bad_source", untrusted, target, VERIFY))
        self.assert_refused(self.node, "bad_target", self.statement("bad_target", source, untrusted, VERIFY))
        for server, expected in ((self.source, {True}), (self.target, {True}), (stranger, set())):
            logins = re.findall("authorized: user=shop.*", server.process.log.read_text())
            self.assertEqual({"SSL enabled" in login for login in logins}, expected, logins)

    def test_a_connection_trusts_the_private_ca_that_it_names(self) -> None:
        private = self.certificate("private")
        self.source, self.target = self.database("source", private), self.database("target", private)
        source, target = (by_name(server.address) for server in (self.source, self.target))
        self.node = Node(self.stack, {"ottla.sql.allowed.targets": f"{source},{target}"})
        self.node.sql(self.statement(JOB, source, target, f"{VERIFY}&sslrootcert={private.with_suffix('.ca')}"))
        self.await_equal()
        self.source.sql(UPDATE)
        self.await_equal()

    def test_rows_are_equal_after_each_server_was_killed(self) -> None:
        self.start()
        kill(self.node.process)
        self.source.sql(UPDATE)
        restart(self.node.process)
        for server in (self.target, self.source):
            self.source.sql(UPDATE)
            kill(server.process)
            recover(server)
            self.source.sql(UPDATE)
            self.await_equal()

    def test_the_source_shuts_down_while_the_target_is_down(self) -> None:
        self.start()
        self.target.process.stop(signal.SIGQUIT)
        for _ in range(2):
            self.source.sql(UPDATE)
            time.sleep(4)
        # SIGINT requests a fast shutdown.
        self.source.process.child.send_signal(signal.SIGINT)
        self.assertEqual(self.source.process.child.wait(timeout=20), 0)
        recover(self.source)
        recover(self.target)
        self.await_equal()

    def test_a_frozen_wal_sender_shows_as_waiting_with_a_lag(self) -> None:
        def is_reported() -> bool:
            status = job(self.node, JOB)
            return bool(status["state"] == "waiting" and status["detail"] and (status["lag_ms"] or 0) >= 1_000)

        self.start()
        self.source.sql(UPDATE)
        self.await_equal()
        with frozen(walsenders(self.source)):
            self.source.sql("DELETE FROM t")
            start = time.monotonic()
            await_result(self.node, JOB, "the state waiting and a lag", is_reported)
            self.assertLess(time.monotonic() - start, 90)
        self.await_equal()
        await_job(self.node, JOB, "running")

    def test_a_wal_sender_that_withholds_changes_shows_as_waiting(self) -> None:
        self.start(servers.programs_of_18(self.stack))
        self.source.sql("SELECT pg_create_physical_replication_slot('absent', true)")
        self.source.sql("ALTER SYSTEM SET synchronized_standby_slots = absent; SELECT pg_reload_conf()")

        def is_reported() -> bool:
            self.source.sql(UPDATE)
            status = job(self.node, JOB)
            return bool(status["state"] == "waiting" and "has not advanced" in status["detail"])

        await_result(self.node, JOB, "the state waiting", is_reported)
        self.assertFalse(self.is_equal())
        self.source.sql("ALTER SYSTEM RESET synchronized_standby_slots; SELECT pg_reload_conf()")
        self.await_equal()
        await_job(self.node, JOB, "running")

    def test_the_job_of_a_frozen_node_continues_on_another(self) -> None:
        self.source, self.target = self.database("source"), self.database("target")
        self.node = Node(self.stack, brokers=3)
        # A job's state gets no more replicas than there are brokers when it is created.
        probe = [self.node.program, "topic", "create", "probe", "-r", "3", "-b", str(self.node.kafka)]
        wait_for("all brokers", lambda: subprocess.run(probe, capture_output=True).returncode == 0)
        self.node.sql(self.statement(JOB, self.source.address, self.target.address))
        self.await_equal()
        nodes = children(self.node.process.child.pid)
        self.stack.callback(servers.send, signal.SIGKILL, nodes)
        [owner] = filter(children, nodes)
        [state] = json.loads(self.node.cli("topic", "describe", f"__sql.{JOB}", "--output=json"))
        self.assertEqual(len(state["partitions"][0]["replicas"]), 3)
        with frozen(family(owner)):
            self.source.sql(UPDATE)
            wait_for("the successor's rows", self.is_equal)
        self.source.sql(UPDATE)
        self.await_equal()

    def test_rows_pass_a_busy_pooler_or_the_job_names_it(self) -> None:
        def names_pooler() -> object:
            return self.statement is table_job and re.search("(?i)pooler|pgbouncer", str(job(self.node, JOB)["detail"]))

        self.source, self.target = self.database("source"), self.database("target")
        pooler, self.node = servers.pgbouncer(self.stack, self.target), Node(self.stack)
        self.node.sql(self.statement(JOB, self.source.address, pooler))
        for _ in range(3):
            await_result(self.node, JOB, "rows, or a message", lambda: self.is_equal() or names_pooler())
            # An open transaction takes a server connection that the job has used.
            client = psycopg.connect(f"postgresql://{LOGIN['username']}:{LOGIN['password']}@{pooler}/postgres")
            self.enterContext(contextlib.closing(client)).execute("SELECT 1")
            self.source.sql(UPDATE)

    def test_the_slot_survives_a_failover_of_the_source(self) -> None:
        def is_synchronized() -> list[str]:
            self.source.sql(f"{UPDATE}; SELECT pg_log_standby_snapshot()")
            return standby.sql("SELECT 1 FROM pg_replication_slots WHERE synced AND NOT temporary")

        self.start(servers.programs_of_18(self.stack))
        self.assertEqual(self.source.sql("SELECT failover FROM pg_replication_slots WHERE NOT temporary"), ["t"])
        standby = Standby(self.stack, self.source)
        self.source.sql("ALTER SYSTEM SET synchronized_standby_slots = standby; SELECT pg_reload_conf()")
        wait_for("the slot on the standby", is_synchronized)
        self.source.process.stop(signal.SIGQUIT)
        standby.sql(f"SELECT pg_promote(); {UPDATE}")
        # The new primary takes over the address.
        standby.process.stop(signal.SIGQUIT)
        self.source.process.command += ["-D", str(standby.data)]
        recover(self.source)
        self.source.sql("DELETE FROM t WHERE id = 1")
        self.await_equal()


class ReplicationTest(TableJobTest):
    statement = staticmethod(servers.replication)

    def test_it_waits_while_the_address_of_its_source_leads_to_another_server(self) -> None:
        def serve(data: Path) -> None:
            self.source.process.stop(signal.SIGQUIT)
            self.source.process.command += ["-D", str(data)]
            recover(self.source)

        self.start()
        self.node.cli("job", "verify", JOB)
        other = self.database("other")
        other.process.stop(signal.SIGQUIT)
        serve(other.data)
        await_result(self.node, JOB, "the wait", lambda: "another database" in (job(self.node, JOB)["detail"] or ""))
        self.assertEqual(job(self.node, JOB)["state"], "waiting")
        self.assertEqual(self.source.sql("SELECT 1 FROM pg_replication_slots UNION SELECT 1 FROM pg_publication"), [])
        self.assertEqual(self.target.sql("SELECT count(*) FROM t"), ["10"])
        serve(self.source.data)
        self.source.sql(UPDATE)
        self.await_equal()


class WebTest(Scenario):
    def endpoint(self, certificate: Path) -> tuple[Address, list[object]]:
        """A webhook and a mock of OpenSearch's `_bulk`, with the documents that they have received."""
        documents: list[object] = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                lines = self.rfile.read(int(self.headers["Content-Length"])).splitlines()
                lines = lines[1::2] if "_bulk" in self.path else lines
                documents.extend((self.path, json.loads(line)) for line in lines)
                body = json.dumps({"items": [{"index": {"status": 201}}] * len(lines)}).encode()
                self.send_response_only(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        address = free_address()
        server = self.enterContext(ThreadingHTTPServer((HOST, address.port), Handler))
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        return by_name(address), documents

    def test_http_and_opensearch_use_tls_and_refuse_an_untrusted_certificate(self) -> None:
        def script(name: str, connector: str, address: Address, ca: Path | None = None) -> str:
            url = f"https://{address}"
            own = {"url": f"{url}/hook"} if connector == "http" else {"hosts": url, "index": "t"}
            options = with_options({"connector": connector, **own} | ({"ssl.ca.location": str(ca)} if ca else {}))
            return f"CREATE TABLE {name} (id BIGINT) {options} INSERT INTO {name} SELECT id FROM events"

        trusted, received = self.endpoint(self.certificate("trusted"))
        private = self.certificate("untrusted")
        untrusted, leaked = self.endpoint(private)
        node = Node(self.stack, {"ottla.sql.allowed.targets": f"{trusted},{untrusted}"})
        node.produce("events", [{"id": 1}])
        for connector in ("http", "opensearch"):
            node.cli("sql", "--wait", script(f"good_{connector}", connector, trusted))
            self.assert_refused(node, f"bad_{connector}", script(f"bad_{connector}", connector, untrusted))
        self.assertEqual((received, leaked), ([("/hook", {"id": 1}), ("/_bulk", {"id": 1})], []))
        for connector in ("http", "opensearch"):
            node.cli("sql", "--wait", script(f"private_{connector}", connector, untrusted, private.with_suffix(".ca")))
        self.assertEqual(leaked, received)
