"""Requests about partition 0 of one topic, without the retries and corrections of a client library."""

import io
import socket
import struct
import time
from collections.abc import Callable
from dataclasses import dataclass

from batches import Batch, decode, read_unsigned, unsigned

LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3
TIMEOUT_MS = 120_000
# COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, CONCURRENT_TRANSACTIONS
COORDINATOR_BUSY = {14, 15, 16, 51}
TOPIC_RESOURCE = b"\2"
# In flexible versions: an array of one element, and the end of a structure.
ONE, END = b"\2", b"\0"


def until(condition: Callable[[], bool], what: str) -> None:
    deadline, pause = time.monotonic() + TIMEOUT_MS / 1000, 0.005
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(pause)
        pause = min(pause * 2, 0.5)


def pack(layout: str, *numbers: int) -> bytes:
    return struct.pack(">" + layout, *numbers)


def string(text: str | None) -> bytes:
    return pack("h", -1) if text is None else pack("h", len(text)) + text.encode()


def array(*elements: bytes) -> bytes:
    return pack("i", len(elements)) + b"".join(elements)


class Response(io.BytesIO):
    def take(self, layout: str) -> tuple[int, ...]:
        return struct.unpack(">" + layout, self.read(struct.calcsize(">" + layout)))

    def after(self, echo: bytes) -> "Response":
        """Skips to the end of the part that repeats the request."""
        self.seek(self.getvalue().index(echo) + len(echo))
        return self


@dataclass(frozen=True)
class Fetched:
    error: int
    # High watermark, last stable offset, log start offset.
    offsets: list[int]
    # Producer id and first offset.
    aborted: list[tuple[int, ...]]
    batches: list[Batch]


class Topic:
    """A new topic on a single broker."""

    def __init__(self, address: str, name: str, settings: dict[str, object]) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_MS / 1000)
        self.stream = self.socket.makefile("rb")
        self.name, self.label, self.changes = name, f"{name} on {address}", 0
        self.partition = array(string(name) + array(pack("i", 0)))
        self.flexible_partition = ONE + unsigned(len(name) + 1) + name.encode() + ONE + pack("i", 0)
        configs = array(*(string(key) + string(str(value)) for key, value in settings.items()))
        topic = string(name) + pack("ih", 1, 1) + array() + configs
        created = self.call(19, 4, array(topic) + pack("ib", TIMEOUT_MS, 0)).after(string(name))
        assert created.take("h") == (0,), f"{self.label}: {created.read()!r}"
        until(lambda: self.list_offset(LATEST)[0] == 0, f"the leader of {self.label}")

    def call(self, key: int, version: int, body: bytes) -> Response:
        request = pack("hhi", key, version, 0) + string("differential") + body
        self.socket.sendall(pack("i", len(request)) + request)
        return Response(self.stream.read(int.from_bytes(self.stream.read(4)))[4:])

    def delete(self) -> None:
        self.call(20, 3, array(string(self.name)) + pack("i", TIMEOUT_MS))
        self.stream.close()
        self.socket.close()

    def configure(self, settings: dict[str, object]) -> None:
        """Kafka describes a change before its log uses it. Changes apply in order, so this waits for a second one."""
        resource, key = TOPIC_RESOURCE + string(self.name), "segment.index.bytes"
        self.changes += 1
        mark = str(1_000_000 + self.changes)
        for change in settings, {key: mark}:
            configs = array(*(string(name) + b"\0" + string(str(value)) for name, value in change.items()))
            altered = self.call(44, 0, array(resource + configs) + b"\0")
            assert altered.take("iih")[2] == 0, f"{self.label}: {altered.read()!r}"
        describe = array(resource + array(string(key))) + b"\0"
        until(lambda: string(mark) in self.call(32, 1, describe).read(), f"the settings of {self.label}")

    def produce(self, batch: bytes, acks: int = -1, transactional_id: str | None = None) -> tuple[int, ...]:
        """The error code and the base offset."""
        head = string(transactional_id) + pack("hi", acks, TIMEOUT_MS)
        return self.call(0, 8, head + self.partition + pack("i", len(batch)) + batch).after(self.partition).take("hq")

    def delete_records(self, offset: int) -> tuple[int, ...]:
        """The log start offset and the error code."""
        return self.call(21, 1, self.partition + pack("qi", offset, TIMEOUT_MS)).after(self.partition).take("qh")

    def list_offset(self, timestamp: int, committed: bool = False) -> tuple[int, ...]:
        """The error code, the timestamp and the offset."""
        body = END + pack("ib", -1, committed) + self.flexible_partition + pack("iq", -1, timestamp) + END * 3
        return self.call(2, 7, body).after(self.flexible_partition).take("hqq")

    def start(self) -> int:
        return self.list_offset(EARLIEST)[2]

    def end(self) -> int:
        return self.list_offset(LATEST)[2]

    def fetch(self, offset: int, limit: int, committed: bool, version: int, min_bytes: int = 0) -> Fetched:
        """`version` is 11 or 12. A fetch that waits for `min_bytes` runs into the timeout of the socket."""
        head = pack("iiiibii", -1, 2 * TIMEOUT_MS, min_bytes, 50 << 20, committed, 0, -1)
        if version == 12:
            wanted = self.flexible_partition + pack("iqiqi", -1, offset, -1, -1, limit) + END * 2
            response = self.call(1, 12, END + head + wanted + b"\1\1" + END).after(self.flexible_partition)
        else:
            wanted = self.partition + pack("iqqi", -1, offset, -1, limit)
            response = self.call(1, 11, head + wanted + array() + string("")).after(self.partition)

        def length() -> int:
            return max(0, read_unsigned(response) - 1 if version == 12 else response.take("i")[0])

        error, *offsets = response.take("hqqq")
        aborted = [response.take("qqx" if version == 12 else "qq") for _ in range(length())]
        response.take("i")
        return Fetched(error, offsets, aborted, decode(response.read(length())))

    def init_producer(self, transactional_id: str | None) -> tuple[int, int]:
        if transactional_id:
            self.coordinate(10, string(transactional_id) + b"\1")
        producer, epoch = self.coordinate(22, string(transactional_id) + pack("i", 900_000)).take("qh")
        return producer, epoch

    def begin_transaction(self, transactional_id: str, producer: tuple[int, int]) -> None:
        self.coordinate(24, string(transactional_id) + pack("qh", *producer) + self.partition, len(self.partition))

    def end_transaction(self, transactional_id: str, producer: tuple[int, int], commit: bool) -> None:
        end = self.end()
        self.coordinate(26, string(transactional_id) + pack("qhb", *producer, commit))
        until(lambda: self.end() > end, f"a marker in {self.label}")

    def coordinate(self, key: int, body: bytes, echoed: int = 0) -> Response:
        """Repeats a request while the coordinator is busy. Returns the response after the error code."""
        response = Response()

        def succeeds() -> bool:
            nonlocal response
            response = self.call(key, 1, body)
            _, error = response.take(f"i{echoed}xh")
            assert error == 0 or error in COORDINATOR_BUSY, f"{self.label}: error {error} for API {key}"
            return error == 0

        until(succeeds, f"the coordinator of {self.label}")
        return response
