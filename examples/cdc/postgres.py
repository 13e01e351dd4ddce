"""A temporary PostgreSQL server."""

import os
import shutil
import signal
from pathlib import Path

from examples.stack import Failure, Stack, free_address, need, run, wait_for


class Postgres:
    def __init__(self, stack: Stack, name: str) -> None:
        self.address = free_address()
        host, port = self.address
        self.psql = [program("psql"), f"postgresql://postgres@{self.address}/postgres"]
        data = stack.directory / name
        data.mkdir()
        user = []
        # PostgreSQL does not run as root.
        if os.geteuid() == 0:
            user = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
            stack.directory.chmod(0o711)
            shutil.chown(data, "nobody")
        run([*user, program("initdb"), "--auth=trust", "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync", data])
        server = [*user, program("postgres"), "-D", data, "-h", host, "-p", port, "-k", "", "--wal_level=logical"]
        self.process = stack.start(name, server, self.address, stop=signal.SIGQUIT)
        wait_for(f"{name} to accept connections", self.is_ready)

    def sql(self, script: str) -> list[str]:
        """Runs statements, and returns the rows of their results."""
        options = ["--no-psqlrc", "--quiet", "--csv", "--tuples-only", "--pset=null=NULL", "--set=ON_ERROR_STOP=1"]
        return run([*self.psql, *options], script).splitlines()

    def is_ready(self) -> bool:
        try:
            return self.sql("SELECT 1") == ["1"]
        except Failure:
            return False


def program(name: str) -> str:
    return need(name, "apt-get install postgresql", sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True))
