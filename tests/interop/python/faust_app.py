"""faust-streaming creates its topics and counts words in a table. A failed check ends the program."""

import asyncio
import sys
import tempfile
from collections import Counter

import faust
from aiokafka.admin import AIOKafkaAdminClient

BROKER = sys.argv[1]
PARTITIONS = 3
WORDS = [f"word-{n % 10}" for n in range(100)]


async def partition_counts(topics: list[str]) -> list[int]:
    admin = AIOKafkaAdminClient(bootstrap_servers=BROKER)
    await admin.start()
    try:
        return [len(topic["partitions"]) for topic in await admin.describe_topics(topics)]
    finally:
        await admin.close()


async def count_words(directory: str) -> None:
    app = faust.App(
        "faust", broker=f"kafka://{BROKER}", datadir=directory, web_enabled=False, stream_recovery_delay=0.1
    )
    words = app.topic("faust-words", key_type=str, value_type=str, partitions=PARTITIONS, internal=True)
    counts = app.Table("counts", default=int, partitions=PARTITIONS)

    @app.agent(words)
    async def count(stream: faust.StreamT[str]) -> None:
        async for word in stream:
            counts[word] += 1

    app.finalize()
    await app.start()
    try:
        for word in WORDS:
            await words.send(key=word, value=word)
        while dict(counts) != Counter(WORDS):
            await asyncio.sleep(0.1)
    finally:
        await app.stop()
    # Topics that the broker has created on first use would have its default number of partitions.
    found = await partition_counts(["faust-words", "faust-counts-changelog"])
    assert found == [PARTITIONS, PARTITIONS], found


with tempfile.TemporaryDirectory() as datadir:
    asyncio.run(asyncio.wait_for(count_words(datadir), timeout=120))
