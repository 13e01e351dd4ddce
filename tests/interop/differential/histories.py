"""usage: histories.py BROKER

Creates topics that compaction, DeleteRecords and transactions have left gaps in, for every client to read. Prints a
line per record that a reader may get: the reader's arguments, "visible" or "aborted", and the line that it prints.
"""

import sys

from batches import CONTROL, TRANSACTIONAL, Record, encode
from consumer import consume
from protocol import Topic, until
from scenario import DAY, NO_CLEANUP, now

BEGAN = now() - DAY


class History:
    def __init__(self, name: str, settings: dict[str, object]) -> None:
        self.topic = Topic(sys.argv[1], name, settings | NO_CLEANUP)
        self.records: dict[int, Record] = {}
        self.aborted: set[int] = set()

    def write(
        self, keys: str, size: int = 1, producer: tuple[int, int] | None = None, transaction: str | None = None
    ) -> range:
        """One batch with a record per letter; a capital is a tombstone. The max timestamp is unset, as by sarama 1.38."""
        base = self.topic.end()
        offsets = range(base, base + len(keys))
        for offset, key in zip(offsets, keys, strict=True):
            value = None if key.isupper() else str(offset).encode().ljust(size, b".")
            self.records[offset] = Record(BEGAN + offset, key.lower().encode(), value)
        # Some of the small batches have gzip, which every client reads without a plugin.
        attributes = (base % 2 if size == 1 else 0) | (TRANSACTIONAL if transaction else 0)
        identity = (*producer, 0) if producer else (-1, -1, -1)
        batch = encode([self.records[offset] for offset in offsets], attributes, identity, max_timestamp=-1)
        assert self.topic.produce(batch, -1, transaction) == (0, base)
        return offsets

    def transact(self, keys: str, commit: bool, meanwhile: str) -> None:
        name = f"{self.topic.name}-{self.topic.end()}"
        producer = self.topic.init_producer(name)
        self.topic.begin_transaction(name, producer)
        offsets = self.write(keys, 1, producer, name)
        self.write(meanwhile)
        self.topic.end_transaction(name, producer, commit)
        self.aborted.update([] if commit else offsets)

    def compact(self) -> None:
        self.write("y", 600_000)
        self.write("z", 600_000)
        self.topic.configure({"min.compaction.lag.ms": 0})
        latest = {record.key: offset for offset, record in self.records.items() if offset not in self.aborted}
        self.records = {offset: self.records[offset] for offset in sorted(latest.values())}

        def stored() -> list[int]:
            return [record.offset for batch, record in consume(self.topic, 0) if not batch.attributes & CONTROL]

        until(lambda: stored() == list(self.records), f"the compaction of {self.topic.label}")

    def expect(self, seek_to: int) -> None:
        for arguments, first in (self.topic.name, 0), (f"{self.topic.name} {BEGAN + seek_to}", seek_to):
            for offset, record in self.records.items():
                if offset >= first:
                    state = "aborted" if offset in self.aborted else "visible"
                    key, value = (record.key or b"").decode(), (record.value or b"").decode()
                    print(arguments, state, 0, offset, key, value, sep="\t")


def compacted() -> None:
    history = History(
        "compacted", {"cleanup.policy": "compact", "segment.bytes": 1 << 20, "min.cleanable.dirty.ratio": 0}
    )
    # Segments that become empty, before and after a batch that loses its first and last record.
    for keys, size in [("a", 600_000)] * 3 + [("abca", 1)] + [("a", 600_000)] * 3:
        history.write(keys, size)
    # A run of empty batches within a segment: each is the last one of its producer.
    for keys in "d", "a", "a", "a", "eCa":
        history.write(keys, producer=history.topic.init_producer(None))
    history.transact("de", False, "f")
    history.transact("fg", True, "h")
    history.compact()
    history.expect(seek_to=7)


def trimmed() -> None:
    history = History("trimmed", {"segment.ms": 10})
    for _ in range(8):
        history.write("abcde")
    assert history.topic.delete_records(17) == (17, 0)
    history.records = {offset: record for offset, record in history.records.items() if offset >= 17}
    history.expect(seek_to=28)


def transactional() -> None:
    history = History("transactional", {})
    for commit in False, True, False, False, True:
        history.transact("abc", commit, "d")
    history.write("z")
    history.expect(seek_to=1)


compacted()
trimmed()
transactional()
