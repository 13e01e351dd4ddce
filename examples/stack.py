"""Runs a temporary Ottla node and its peers on loopback, and removes them at the end."""

import contextlib
import json
import os
import random
import shutil
import signal
import socket
import string
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

T = TypeVar("T")
Row = dict[str, Any]

HOST = "127.0.0.1"
# Below the ports of outgoing connections, which could take the port of a server while it restarts.
PORTS = iter(random.sample(range(10_000, 20_000), 1_000))
TIMEOUT_SECONDS = 180
# A proxy in the environment does not apply to loopback.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Failure(Exception):
    """An error whose message is enough for the user."""


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"

    def is_open(self) -> bool:
        with socket.socket() as connection:
            return connection.connect_ex(self) == 0


class Process:
    """A program in the background, with its output in a file. It is ready when it listens on `address`."""

    def __init__(self, command: Sequence[object], log: Path, address: Address | None) -> None:
        self.command = [str(word) for word in command]
        self.log = log
        self.address = address

    def start(self) -> None:
        with self.log.open("a") as log:
            # In a session of its own, Ctrl-C does not reach it, and its children can be stopped with it.
            self.child = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.log.parent,
                env=os.environ | {"TMPDIR": str(self.log.parent)},
                start_new_session=True,
            )

    def wait_until_ready(self) -> None:
        wait_for(f"{self.log.stem} to listen on {self.address}", self.is_ready)

    def is_ready(self) -> bool:
        self.check()
        return self.address is None or self.address.is_open()

    def check(self) -> None:
        if self.child.poll() is not None:
            raise Failure(f"{self.log.stem} has exited with the status {self.child.returncode}")

    def stop(self, how: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.child.pid, how)
        self.child.wait()


class Stack(contextlib.ExitStack):
    """A temporary directory and the processes that use it. After an error, it prints the ends of their logs."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="ottla-example-")))
        self.processes: list[Process] = []
        self.push(self._print_logs)

    def start(
        self,
        name: str,
        command: Sequence[object],
        address: Address | None = None,
        stop: signal.Signals = signal.SIGKILL,
    ) -> Process:
        process = Process(command, self.directory / f"{name}.log", address)
        process.start()
        self.callback(process.stop, stop)
        self.processes.append(process)
        process.wait_until_ready()
        return process

    def write(self, name: str, text: str) -> Path:
        file = self.directory / name
        file.write_text(text)
        return file

    def java(self, pom: Path) -> list[str]:
        """The command that starts a JVM with the dependencies of a Maven project."""
        java, maven = need("java", "apt-get install default-jdk-headless"), need("mvn", "apt-get install maven")
        print(f"Resolving the dependencies of {os.path.relpath(pom)}; the first run downloads them.", flush=True)
        jars = self.directory / "classpath"
        run([maven, "-q", "-B", "-f", pom, "dependency:build-classpath", f"-Dmdep.outputFile={jars}"], timeout=None)
        small = ["-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
        return [java, *small, f"-Djava.io.tmpdir={self.directory}", "-cp", jars.read_text()]

    def ticks(self, seconds: float) -> Iterator[None]:
        """Yields at this interval for as long as all processes run."""
        while True:
            for process in self.processes:
                process.check()
            yield
            time.sleep(seconds)

    def _print_logs(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        if isinstance(error, Exception):
            for process in self.processes:
                if lines := process.log.read_text(errors="replace").splitlines()[-20:]:
                    print(f"--- {process.log.name}", *lines, sep="\n", file=sys.stderr)


class Node:
    """One `ottla dev`. The variable OTTLA names the program, if it is not in the path."""

    def __init__(self, stack: Stack, settings: Mapping[str, object] | None = None, brokers: int = 1) -> None:
        self.program = need(os.environ.get("OTTLA", "ottla"), "cargo xtask install")
        self.kafka, http = free_address(), free_address()
        self.url = f"http://{http}"
        command = [self.program, "dev", "--data-dir=ottla", f"--listen={self.kafka}", f"--http={http}"]
        command += [f"--schema-registry={free_address()}", f"--brokers={brokers}"]
        command += [f"--set={key}={value}" for key, value in (settings or {}).items()]
        self.process = stack.start("ottla", command, self.kafka)

    def cli(self, *arguments: str, stdin: str = "") -> str:
        return run([self.program, *arguments, "-b", self.kafka], stdin)

    def sql(self, script: str) -> list[Row]:
        """Runs statements, and returns the rows of their results."""
        return [json.loads(line) for line in self.cli("sql", "--format=json", stdin=script).splitlines()]

    def produce(self, topic: str, rows: Iterable[Row]) -> None:
        self.cli("produce", topic, stdin="".join(json.dumps(row) + "\n" for row in rows))

    def hint(self, query: str) -> str:
        """The command with which the user follows a query."""
        return f"ottla sql -b {self.kafka} --follow '{query}'"


def main(example: Callable[[Stack], None]) -> None:
    """Runs an example until it is interrupted."""
    for interruption in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(interruption, _interrupt)
    try:
        with Stack() as stack:
            example(stack)
    except KeyboardInterrupt:
        pass
    except Failure as failure:
        sys.exit(f"error: {failure}")


def _interrupt(_signal: int, _frame: object) -> None:
    # A second Ctrl-C would interrupt the cleanup.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    raise KeyboardInterrupt


def announce(places: Mapping[str, object]) -> None:
    """Prints where to look."""
    width = max(map(len, places))
    lines = [f"  {name:{width}}  {place}" for name, place in places.items()]
    print("The example is running. Ctrl-C stops it and deletes its data.", "", *lines, "", sep="\n", flush=True)


def need(program: str, install: str, directories: Iterable[Path] = ()) -> str:
    """The absolute path of a program that is in the path or in one of the directories."""
    found = shutil.which(program, path=os.pathsep.join([*os.get_exec_path(), *map(str, directories)]))
    if found is None:
        raise Failure(f"{program} is missing. Install it with: {install}")
    return os.path.abspath(found)


def run(command: Sequence[object], stdin: str = "", timeout: float | None = TIMEOUT_SECONDS) -> str:
    """Runs a program to its end, and returns its output."""
    words = [str(word) for word in command]
    ended = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=timeout)
    if ended.returncode != 0:
        raise Failure(f"{' '.join(words)} has failed:\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def request(method: str, url: str, body: object = None) -> Any:
    """Sends JSON, and returns the JSON of the response."""
    data = None if body is None else json.dumps(body).encode()
    message = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    with HTTP.open(message, timeout=TIMEOUT_SECONDS) as response:
        return json.load(response)


def render(template: Path, **values: object) -> str:
    """The text of a file with the values in place of each ${name}."""
    return string.Template(template.read_text()).safe_substitute(values)


def free_address() -> Address:
    for port in PORTS:
        with contextlib.suppress(OSError), socket.create_server((HOST, port)):
            return Address(HOST, port)
    raise Failure("no port is free")


def wait_for(what: str, probe: Callable[[], T]) -> T:
    """Polls until the probe returns a true value, and returns that."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (value := probe()):
        if time.monotonic() > deadline:
            raise Failure(f"timed out while waiting for {what}")
        time.sleep(0.1)
    return value
