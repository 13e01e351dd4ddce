"""aiokafka. Each line "cell FEATURE OUTCOME" fills a cell of the matrix in docs/reference/clients.md; a failed check ends the
program."""

import asyncio
import sys
import time

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from aiokafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor

RECORDS = 10_000
BROKER = sys.argv[1]
BEGAN = int(time.time() * 1000) - RECORDS


def cell(feature, outcome):
    print("cell", feature, outcome, sep="\t")


def content(n):
    key = None if n % 10 == 0 else f"key-{n % 100}".encode()
    value = None if n % 50 == 1 else bytes([n % 256]) * (900_000 if n == 7 else n % 300)
    return {"key": key, "value": value, "headers": [("n", str(n).encode())]}


class Member(AIOKafkaConsumer, ConsumerRebalanceListener):
    def __init__(self, topic, group, **more):
        super().__init__(
            bootstrap_servers=BROKER,
            group_id=group,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            heartbeat_interval_ms=300,
            session_timeout_ms=30_000,
            **more,
        )
        self.revocations = 0
        self.subscribe([topic], listener=self)

    def on_partitions_revoked(self, revoked):
        self.revocations += 1

    def on_partitions_assigned(self, assigned):
        pass

    async def has(self, partitions):
        while len(self.assignment()) != partitions:
            await asyncio.sleep(0.05)


async def create(admin, topic):
    await admin.create_topics([NewTopic(topic, 3, 1)])
    await admin.create_partitions({topic: NewPartitions(4)})


async def round_trip(topic, codec):
    async with AIOKafkaProducer(bootstrap_servers=BROKER, compression_type=codec, enable_idempotence=True) as producer:
        sent = [
            await producer.send(topic, partition=n % 4, timestamp_ms=BEGAN + n, **content(n)) for n in range(RECORDS)
        ]
        await asyncio.gather(*sent)
    async with Member(topic, topic) as consumer:
        following = [0, 1, 2, 3]
        for _ in range(RECORDS):
            record = await consumer.getone()
            n = following[record.partition]
            following[record.partition] += 4
            assert {"key": record.key, "value": record.value, "headers": list(record.headers)} == content(n), n
        await consumer.commit()
        assert sum([await consumer.committed(TopicPartition(topic, p)) for p in range(4)]) == RECORDS
        partition = TopicPartition(topic, 1)
        found = await consumer.offsets_for_times({partition: BEGAN + 400})
        consumer.seek(partition, found[partition].offset)
        assert (await consumer.getone()).offset == 100


async def assignors(topic):
    for assignor in RangePartitionAssignor, RoundRobinPartitionAssignor, StickyPartitionAssignor:
        first, second = (
            Member(topic, f"aiokafka-{assignor.name}", partition_assignment_strategy=[assignor]) for _ in range(2)
        )
        async with first:
            async with second:
                await asyncio.gather(first.has(2), second.has(2))
            await first.has(4)
    cell("assignors", "range, round robin, sticky")


async def static_member(topic):
    async with Member(topic, "aiokafka-static", group_instance_id="one") as first:
        async with Member(topic, "aiokafka-static", group_instance_id="two") as second:
            await asyncio.gather(first.has(2), second.has(2))
            before = second.assignment(), first.revocations
        async with Member(topic, "aiokafka-static", group_instance_id="two") as again:
            await again.has(2)
            assert (again.assignment(), first.revocations) == before
    cell("static membership", "comes back without a rebalance")


async def transactions(topic):
    """Aborts every third transaction, and commits an offset with each."""
    partition = TopicPartition(topic, 0)
    async with AIOKafkaProducer(bootstrap_servers=BROKER, transactional_id=topic) as producer:
        for n in range(12):
            await producer.begin_transaction()
            await producer.send_and_wait(topic, str(n).encode(), partition=1)
            await producer.send_offsets_to_transaction({partition: n}, topic)
            await (producer.abort_transaction() if n % 3 == 2 else producer.commit_transaction())
    async with Member(topic, topic, isolation_level="read_committed") as consumer:
        assert await consumer.committed(partition) == 10
        assert [int((await consumer.getone()).value) for _ in range(8)] == [n for n in range(12) if n % 3 != 2]
    cell("transactions", "commit, abort, offsets")


async def administer(admin, topic):
    await admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {"retention.ms": "7654321"})])
    assert "7654321" in str(await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)]))
    partition = TopicPartition(topic, 0)
    assert await admin.delete_records({partition: RecordsToDelete(1000)}) == {partition: 1000}
    assert topic in str(await admin.list_consumer_groups())
    await admin.delete_topics([topic])
    assert topic not in await admin.list_topics()
    cell("administering", "create, grow, configure, trim, list groups, delete")


async def main():
    admin = AIOKafkaAdminClient(bootstrap_servers=BROKER)
    await admin.start()
    for codec in "none", "gzip", "snappy", "lz4", "zstd":
        await create(admin, f"aiokafka-{codec}")
        await round_trip(f"aiokafka-{codec}", None if codec == "none" else codec)
        cell(codec, "10,000")
    cell("keys, nulls, headers, order", "same")
    cell("largest record", "900 KB")
    for feature in "idempotent producer", "groups, commits", "seek by offset and time":
        cell(feature, "yes")
    await assignors("aiokafka-none")
    await static_member("aiokafka-none")
    await create(admin, "aiokafka-transactions")
    await transactions("aiokafka-transactions")
    cell("consumer groups (KIP-848)", "client has none")
    await administer(admin, "aiokafka-gzip")
    await admin.close()


asyncio.run(asyncio.wait_for(main(), 600))
