"""Reads a topic as a consumer does, and checks the limits of each fetch."""

from collections.abc import Iterator

from batches import CONTROL, TRANSACTIONAL, Batch, Record
from protocol import LATEST, Topic

ABORT_KEY = b"\0\0\0\0"


def consume(
    topic: Topic, offset: int, limit: int = 1 << 20, committed: bool = False, version: int = 12
) -> Iterator[tuple[Batch, Record]]:
    """Yields the records and the transaction markers from `offset` to the end."""
    end = topic.list_offset(LATEST, committed)[2]
    while offset < end:
        fetched = topic.fetch(offset, limit, committed, version)
        assert fetched.batches and fetched.batches[0].end > offset, f"{topic.label}: stuck at {offset}: {fetched}"
        size = sum(batch.size for batch in fetched.batches)
        assert size <= limit or len(fetched.batches) == 1, f"{topic.label}: {size} bytes for a limit of {limit}"
        pending, aborting = sorted(fetched.aborted, key=lambda aborted: -aborted[1]), set()
        for batch in fetched.batches:
            while pending and pending[-1][1] < batch.end:
                aborting.add(pending.pop()[0])
            is_marker = batch.attributes & CONTROL
            if is_marker and any(record.key == ABORT_KEY for record in batch.records):
                aborting.discard(batch.producer)
            if is_marker or not (batch.attributes & TRANSACTIONAL and batch.producer in aborting):
                yield from ((batch, record) for record in batch.records if record.offset >= offset)
        offset = fetched.batches[-1].end
