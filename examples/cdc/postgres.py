"""A temporary PostgreSQL server."""

import os
import shutil
import signal
from collections.abc import Sequence
from pathlib import Path

from examples.stack import Failure, Stack, free_address, need, run, wait_for

# PostgreSQL does not run as root.
UNPRIVILEGED = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] if os.geteuid() == 0 else []
ACCESS = "host all,replication postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"


class Postgres:
    """The superuser `postgres` needs no password. `programs` is the directory of a particular version."""

    def __init__(self, stack: Stack, name: str, settings: Sequence[str] = (), programs: Path | None = None) -> None:
        self.programs = programs
        self.address = free_address()
        host, port = self.address
        self.url = f"postgresql://postgres@{self.address}/postgres"
        self.psql = [self.program("psql"), self.url]
        self.data = stack.directory / name
        self.data.mkdir(0o700)
        if UNPRIVILEGED:
            stack.directory.chmod(0o711)
            shutil.chown(self.data, "nobody")
        self.initialize()
        server = [*UNPRIVILEGED, self.program("postgres"), "-D", self.data, "-h", host, "-p", port, "-k", ""]
        server += [f"--{setting}" for setting in ("wal_level=logical", *settings)]
        self.process = stack.start(name, server, self.address, stop=signal.SIGQUIT)
        wait_for(f"{name} to accept connections", self.is_ready)

    def initialize(self) -> None:
        run([*UNPRIVILEGED, self.program("initdb"), "-U", "postgres", "-E", "UTF8", "--locale=C", "-N", self.data])
        (self.data / "pg_hba.conf").write_text(ACCESS)

    def sql(self, script: str) -> list[str]:
        """Runs statements, and returns the rows of their results."""
        options = ["--no-psqlrc", "--quiet", "--csv", "--tuples-only", "--pset=null=NULL", "--set=ON_ERROR_STOP=1"]
        return run([*self.psql, *options], script).splitlines()

    def is_ready(self) -> bool:
        try:
            return self.sql("SELECT 1") == ["1"]
        except Failure:
            return False

    def program(self, name: str) -> str:
        if self.programs:
            return str(self.programs / name)
        return need(name, "apt-get install postgresql", sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True))
