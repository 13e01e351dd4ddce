"""Measures how a node's CPU time grows when ACLs, members and groups grow tenfold.

    python3 tools/bench/scaling.py target/release/ottla

Each figure is the median of three runs on a new node. The exit code is 1 if one grows more than 15-fold.
"""

import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

GROWTH_MAX = 15
SETTINGS = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
]
OFFSET_COMMIT, FIND_COORDINATOR, LIST_GROUPS, CREATE_TOPICS, DELETE_TOPICS = 8, 10, 16, 19, 20
DESCRIBE_ACLS, CREATE_ACLS, DELETE_ACLS, CONSUMER_GROUP_HEARTBEAT = 29, 30, 31, 68
TIMEOUT = struct.pack(">i", 60_000)


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def compact(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


def array(items: Iterable[bytes]) -> bytes:
    listed = list(items)
    return struct.pack(">i", len(listed)) + b"".join(listed)


class Node:
    """One connection to a node, and the CPU time of its process."""

    def __init__(self, pid: int, port: int) -> None:
        self.pid = pid
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.responses = self.socket.makefile("rb")
        self.costs: dict[str, float] = {}

    def call(self, key: int, version: int, body: bytes, error_at: int = -2) -> None:
        request = struct.pack(">hhi", key, version, 0) + string("scaling") + body
        self.socket.sendall(struct.pack(">i", len(request)) + request)
        response = self.responses.read(int.from_bytes(self.responses.read(4), "big"))[4:]
        (error,) = struct.unpack_from(">h", response, error_at)
        if error:
            sys.exit(f"request {key} has failed with error {error}")

    def create(self, names: Iterable[str], partitions: int) -> None:
        topics = array(string(name) + struct.pack(">ihii", partitions, 1, 0, 0) for name in names)
        self.call(CREATE_TOPICS, 0, topics + TIMEOUT)
        self.call(FIND_COORDINATOR, 0, string("g"), 0)
        time.sleep(2)

    def cpu_seconds(self) -> float:
        threads = Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    @contextmanager
    def measured(self, name: str) -> Iterator[None]:
        before = self.cpu_seconds()
        yield
        self.costs[name] = self.cpu_seconds() - before


def acls(node: Node, scale: int) -> None:
    rest = b"\3" + string("User:a") + string("*") + b"\3\3"
    entries = [b"\2" + string(f"t{number}") + rest for number in range(5_000 * scale)]
    for first in range(0, len(entries), 5_000):
        node.call(CREATE_ACLS, 1, array(entries[first : first + 5_000]), 8)
    with node.measured("describe a twentieth of 5,000 ACLs, one by one"):
        for entry in entries[::20]:
            node.call(DESCRIBE_ACLS, 1, entry, 4)
    with node.measured("delete them in one request"):
        node.call(DELETE_ACLS, 1, array(entries[::20]), 8)


def members(node: Node, scale: int) -> None:
    node.create(["t"], 200 * scale)
    subscription = b"\0\0" + TIMEOUT + b"\2" + compact("t") + b"\0\0\1\0"
    for name, epoch in [("200 members join a consumer group", 0), ("they leave", -1)]:
        with node.measured(name):
            for member in range(200 * scale):
                head = b"\0" + compact("g") + compact(f"m{member}") + struct.pack(">i", epoch)
                node.call(CONSUMER_GROUP_HEARTBEAT, 1, head + subscription, 5)


def deletions(node: Node, scale: int) -> None:
    names = [f"t{number}" for number in range(20 * scale)]
    node.create(names, 1)
    for group in range(1_000 * scale):
        offsets = array([string(names[group % len(names)]) + array([struct.pack(">iqh", 0, 0, 0)])])
        node.call(OFFSET_COMMIT, 2, string(f"g{group}") + struct.pack(">ihq", -1, 0, -1) + offsets)
    with node.measured("delete 20 topics under 1,000 groups, one by one"):
        for name in names:
            node.call(DELETE_TOPICS, 0, array([string(name)]) + TIMEOUT)
        # Its response follows the deletion of the offsets.
        node.call(LIST_GROUPS, 0, b"", 0)


def run(workload: Callable[[Node, int], None], scale: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as data:
        command = [sys.argv[1], "dev", "--listen=127.0.0.1:0", "--http=127.0.0.1:0", f"--data-dir={data}"]
        command += [f"--set={setting}" for setting in SETTINGS]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            try:
                address = next(line for line in process.stdout or [] if line.startswith("kafka="))
                node = Node(process.pid, int(address.rsplit(":", 1)[1]))
                workload(node, scale)
                return node.costs
            finally:
                process.kill()


def main() -> bool:
    is_missed = False
    for workload in [acls, members, deletions]:
        runs = [[run(workload, scale) for scale in [1, 10]] for _ in range(3)]
        for name in runs[0][0]:
            small, large = (statistics.median(pair[size][name] for pair in runs) for size in [0, 1])
            print(f"| {name} | {small:.3f} | {large:.3f} | {large / small:.1f} |", flush=True)
            is_missed |= large > GROWTH_MAX * small
    return is_missed


if __name__ == "__main__":
    sys.exit(main())
