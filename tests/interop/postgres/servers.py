"""The servers of the tests in this folder, and their faults. POSTGRES_18 names the programs of that version."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import psycopg
from faults import job

from examples.cdc.postgres import UNPRIVILEGED, Postgres
from examples.cdc.run import HERE as EXAMPLE
from examples.stack import Address, Failure, Node, Stack, free_address, need, run, wait_for

Connection = psycopg.Connection[tuple[Any, ...]]

# The user of the example, which has only the documented privileges.
LOGIN = {"username": "shop", "password": "example"}
SETTINGS = ["fsync=off", "jit=off", "timezone=UTC", "wal_retrieve_retry_interval=100ms"]


def programs_of_18(stack: Stack) -> Path:
    """A copy, because the user of the server may have no access to the checkout."""
    run(["cp", "-a", Path(os.environ["POSTGRES_18"]).resolve().parent, stack.directory / "18"])
    return stack.directory / "18/bin"


def start(stack: Stack, name: str, settings: Sequence[str] = (), programs: Path | None = None) -> Postgres:
    server = Postgres(stack, name, [*SETTINGS, *settings], programs)
    server.sql((EXAMPLE / "user.sql").read_text())
    return server


def guard(server: Postgres) -> None:
    server.sql((EXAMPLE / "guard.sql").read_text())


def connect(server: Postgres, role: str = "shop") -> Connection:
    return psycopg.connect(server.url, autocommit=True, prepare_threshold=None, options=f"-c role={role}")


def scalar(connection: Connection, query: str) -> Any:
    return connection.execute(query).fetchall()[0][0]


def pgbouncer(stack: Stack, server: Postgres) -> Address:
    """In transaction mode. It discards the session's state after each transaction, so that relying on that fails."""
    address = free_address()
    users = stack.write("users.txt", '"{username}" "{password}"\n'.format_map(LOGIN))
    lines = [
        f"[databases]\npostgres = host={server.address.host} port={server.address.port}",
        f"[pgbouncer]\nlisten_addr = {address.host}\nlisten_port = {address.port}\nunix_socket_dir =",
        f"auth_type = scram-sha-256\nauth_file = {users}\nserver_login_retry = 1",
        "pool_mode = transaction\nserver_round_robin = 1\nserver_reset_query_always = 1\n",
    ]
    program = need("pgbouncer", "apt-get install pgbouncer", [Path("/usr/sbin")])
    stack.start("pgbouncer", [*UNPRIVILEGED, program, stack.write("pgbouncer.ini", "\n".join(lines))], address)
    return address


def with_options(options: Mapping[str, object]) -> str:
    return "WITH (" + ", ".join(f"'{key}' = '{value}'" for key, value in options.items()) + ");"


def replication(name: str, source: Address, target: Address, query: str = "") -> str:
    """The statement that replicates all tables to the target and to topics. Those without a key only get inserts."""
    options = {"topic.prefix": name, "tables.append-only": "*.*"}
    for side, address in (("source", source), ("target", target)):
        login = LOGIN | {"url": f"postgresql://{address}/postgres{query}"}
        options |= {f"{side}.{key}": value for key, value in login.items()}
    return f"CREATE REPLICATION {name} {with_options(options)}"


def await_result(node: Node, name: str, what: str, probe: Callable[[], object]) -> None:
    """Waits for the work of a job. An error has the job's status."""
    try:
        wait_for(what, probe)
    except Failure as failure:
        raise Failure(f"{failure}: {job(node, name)}") from None


def children(pid: int) -> list[int]:
    listed = subprocess.run(["ps", "-o", "pid=", "--ppid", str(pid)], capture_output=True)
    return [int(child) for child in listed.stdout.split()]


def family(pid: int) -> list[int]:
    return [pid, *children(pid)]


def walsenders(source: Postgres) -> list[int]:
    """Only those of jobs."""
    query = "SELECT pid FROM pg_stat_replication WHERE usename = 'shop' AND state <> 'startup'"
    return [int(pid) for pid in wait_for("a WAL sender", lambda: source.sql(query))]


def send(how: signal.Signals, pids: Sequence[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, how)


@contextlib.contextmanager
def frozen(pids: Sequence[int]) -> Iterator[None]:
    send(signal.SIGSTOP, pids)
    try:
        yield
    finally:
        send(signal.SIGCONT, pids)
