"""The servers and loads of the connector benchmarks: `python3 -m tools.bench.connectors ROW SIZE`.

Each line of the input names a side. The program measures it once, checks the result, and prints the figures as JSON.
"""

import functools
import json
import os
import signal
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from examples.cdc.debezium import Debezium
from examples.cdc.postgres import Postgres
from examples.stack import Failure, Node, Stack, free_address, main, request, run, wait_for

Sample = dict[str, float]

SETTINGS = ["shared_buffers=256MB", "max_wal_size=8GB", "autovacuum=off", "wal_sender_timeout=10min"]
# A transaction of pgbench changes one row in each.
PGBENCH = [f"pgbench_{name}" for name in ("accounts", "branches", "tellers", "history")]
WITHOUT_SCHEMAS = "key.converter.schemas.enable=false\nvalue.converter.schemas.enable=false\n"
# The time of a compiler thread that has ended could not be subtracted.
FULL_JIT = ["-XX:TieredStopAtLevel=4", "-XX:-UseDynamicNumberOfCompilerThreads", "-Xms768m"]
TABLES = 500
KEYS = 200
REQUEST_SECONDS = 0.1


class Backlog:
    """A source with the tables of pgbench. The last change of a backlog is a new row in `done`."""

    def __init__(self, stack: Stack, transactions: int) -> None:
        self.transactions, self.runs = transactions, 0
        self.source = Postgres(stack, "source", [*SETTINGS, "fsync=off"])
        self.create_tables(self.source, "tGvp")
        self.source.sql("INSERT INTO done VALUES (0)")

    def create_tables(self, server: Postgres, steps: str) -> None:
        run([server.program("pgbench"), "--initialize", f"--init-steps={steps}", server.url])
        server.sql("ALTER TABLE pgbench_history REPLICA IDENTITY FULL; CREATE TABLE done (run integer PRIMARY KEY)")

    def build(self) -> None:
        """The WAL sender is stopped meanwhile, so that no side pays for a start."""
        senders = "SELECT pid FROM pg_stat_replication WHERE state = 'streaming'"
        [sender] = wait_for("the WAL sender", lambda: self.source.sql(senders))
        os.kill(int(sender), signal.SIGSTOP)
        try:
            run([self.source.program("pgbench"), "-n", "-M", "prepared", "-t", self.transactions, self.source.url])
            self.runs += 1
            self.source.sql(f"INSERT INTO done VALUES ({self.runs})")
        finally:
            os.kill(int(sender), signal.SIGCONT)


class Apply(Backlog):
    def __init__(self, stack: Stack, side: str, transactions: int) -> None:
        super().__init__(stack, transactions)
        self.target = Postgres(stack, "target", SETTINGS)
        self.create_tables(self.target, "tp")
        if side == "ours":
            replicate(Node(stack), self.source, self.target, has_topics=False)
        else:
            self.source.sql("CREATE PUBLICATION shop FOR ALL TABLES")
            self.target.sql(f"CREATE SUBSCRIPTION shop CONNECTION '{self.source.url}' PUBLICATION shop")
            copying = "SELECT 1 FROM pg_subscription_rel WHERE srsubstate <> 'r'"
            wait_for("the snapshot", lambda: not self.target.sql(copying))
        self.target.sql("VACUUM ANALYZE")

    def __call__(self) -> Sample:
        self.build()
        start = time.monotonic()
        self.target.sql(f"""DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM done WHERE run = {self.runs})
            LOOP COMMIT; PERFORM pg_sleep(0.01); END LOOP; END $$""")
        seconds = time.monotonic() - start
        check_tables(self.source, self.target, PGBENCH)
        return {"transactions_per_s": self.transactions / seconds}


class Capture(Backlog):
    def __init__(self, stack: Stack, side: str, transactions: int) -> None:
        super().__init__(stack, transactions)
        self.node = Node(stack)
        for table in (*PGBENCH, "done"):
            self.node.cli("topic", "create", f"shop.public.{table}", "--partitions=1")
        if side == "ours":
            replicate(self.node, self.source, None, has_topics=True)
            self.pid = worker(self.node)
        else:
            self.pid = Debezium(stack, self.node, self.source, WITHOUT_SCHEMAS, FULL_JIT).process.child.pid
        # The snapshot has 100,000 accounts, 10 tellers and a branch.
        self.events = 100_011
        self.await_events()

    def __call__(self) -> Sample:
        self.build()
        changes, broker = len(PGBENCH) * self.transactions, self.node.process.child.pid
        cpu, broker_cpu, start = cpu_of(self.pid), cpu_of(broker), time.monotonic()
        self.node.cli("consume", "shop.public.done", "--read-committed", "-n", str(self.runs + 1))
        cpu, broker_cpu, seconds = cpu_of(self.pid) - cpu, cpu_of(broker) - broker_cpu, time.monotonic() - start
        self.events += changes
        self.await_events()
        sample = {"changes_per_cpu_s": changes / cpu, "cpu_per_operation": cpu / changes}
        return sample | {"records_per_s": changes / seconds, "broker_cpu_s": broker_cpu}

    def await_events(self) -> None:
        wait_for(f"{self.events} events", lambda: count_events(self.node, PGBENCH) == self.events)


def memory(side: str, rows: int) -> Sample:
    """Rows of 1,000 bytes go to a target and to topics: all in one transaction, or a tenth of them in many tables."""
    with Stack() as stack:
        source, target = (Postgres(stack, name, [*SETTINGS, "fsync=off"]) for name in ("source", "target"))
        tables = [f"t{number}" for number in range(TABLES if side == "tables" else 1)]
        each = rows // 10 // TABLES if side == "tables" else rows
        fill = f"INSERT INTO {{}} SELECT n, rpad('', 1000, md5(n::text)) FROM generate_series(1, {each}) AS n;"
        create = "CREATE TABLE {} (id integer PRIMARY KEY, note text);"
        source.sql("".join(map(create.format, tables)))
        if side == "tables":
            source.sql("".join(map(fill.format, tables)))
        node = Node(stack)
        replicate(node, source, target, has_topics=True)
        pid = worker(node)
        change = "UPDATE {} SET note = upper(note);" if side == "tables" else fill
        source.sql(f"BEGIN; {''.join(map(change.format, tables))} COMMIT")
        replicate(node, source, target, has_topics=True)
        if json.loads(node.cli("job", "describe", "shop", "--output=json"))["restarts"] or worker(node) != pid:
            raise Failure("the worker was restarted")
        peak_kib = int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0])
        check_tables(source, target, tables)
        if (events := count_events(node, tables)) != each * (2 * TABLES if side == "tables" else 1):
            raise Failure(f"the topics have {events} events")
    return {"peak_mib": peak_kib / 1024}


def http(rows: int) -> Sample:
    # For each key, the number of a row when its request begins, and again when it ends.
    steps: dict[int, list[int]] = defaultdict(list)
    times: list[float] = []

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            row = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            for pause in (REQUEST_SECONDS, 0):
                steps[row["id"]].append(row["n"])
                times.append(time.monotonic())
                time.sleep(pause)
            self.send_response_only(204)
            self.end_headers()

    address = free_address()
    with Server(address, Handler) as server, Stack() as stack:
        threading.Thread(target=server.serve_forever).start()
        stack.callback(server.shutdown)
        node = Node(stack, {"ottla.sql.allowed.targets": address})
        node.cli("topic", "create", "events", "--partitions=1")
        # Neighbours share a key, so that a sink without an order would send them at the same time.
        events = [{"id": n // 2 % KEYS, "n": n} for n in range(rows)]
        request("POST", f"{node.url}/topics/events?key=id", events)
        options = f"'connector' = 'http', 'url' = 'http://{address}/', 'sink.concurrency' = '64'"
        script = f"CREATE TABLE hook (id BIGINT, n BIGINT) WITH ({options}); INSERT INTO hook SELECT id, n FROM events"
        node.cli("sql", "--wait", script)
    for key in range(KEYS):
        if steps[key] != [event["n"] for event in events if event["id"] == key for _ in range(2)]:
            raise Failure(f"the requests of the key {key} began and ended in this order: {steps[key]}")
    return {"records_per_s": rows / (max(times) - min(times))}


def replicate(node: Node, source: Postgres, target: Postgres | None, *, has_topics: bool) -> None:
    """Creates the job unless it exists, and waits until it has caught up."""
    options = ["'topic.prefix' = 'shop'"] if has_topics else []
    for side, server in (("source", source), ("target", target)):
        if server:
            options.append(f"'{side}.url' = 'postgresql://{server.address}/postgres', '{side}.username' = 'postgres'")
    statement = f"CREATE REPLICATION IF NOT EXISTS shop WITH ({', '.join(options)})"
    run([node.program, "sql", "--wait", "-b", node.kafka, statement], timeout=900)


def check_tables(source: Postgres, target: Postgres, tables: list[str]) -> None:
    digests = "".join(f"SELECT count(*), sum(hash_record_extended(t, 0)) FROM {table} AS t;" for table in tables)
    if source.sql(digests) != target.sql(digests):
        raise Failure("the target differs from the source")


def count_events(node: Node, tables: list[str]) -> int:
    script = f'for table; do "$0" consume "shop.public.$table" -b {node.kafka} --exit --read-committed; done | wc -l'
    return int(run(["sh", "-c", script, node.program, *tables]))


def worker(node: Node) -> int:
    return int(run(["ps", "-o", "pid=", "--ppid", node.process.child.pid]))


def cpu_of(pid: int) -> float:
    """Without a JVM's compilers, whose work ends in a process that runs for long."""

    def seconds(stat: str) -> float:
        return sum(map(int, stat.rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")

    threads = [file.read_text() for file in Path(f"/proc/{pid}/task").glob("*/stat")]
    compilers = sum(seconds(stat) for stat in threads if "CompilerThre" in stat)
    return seconds(Path(f"/proc/{pid}/stat").read_text()) - compilers


def serve(stack: Stack) -> None:
    row, size = sys.argv[1], int(sys.argv[2])

    @functools.cache
    def start(side: str) -> Callable[[], Sample]:
        if row in ("apply", "capture"):
            return (Apply if row == "apply" else Capture)(stack.enter_context(Stack()), side, size)
        return lambda: memory(side, size) if row == "memory" else http(size)

    for line in sys.stdin:
        print(json.dumps(start(line.strip())()), flush=True)


if __name__ == "__main__":
    main(serve)
