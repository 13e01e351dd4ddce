"""usage: read.py confluent|kafka-python|aiokafka BROKER TOPIC [MILLIS]

Prints partition 0 of a topic from its start or from a time: partition, offset, key and value, separated by tabs.
Each library is installed in its own environment, so it is imported where it is used.
"""

import asyncio
import sys


def show(offset, key, value):
    print(0, offset, (key or b"").decode(), (value or b"").decode(), sep="\t")


def with_confluent(broker, topic, since=None):
    from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

    consumer = Consumer({"bootstrap.servers": broker, "group.id": "read", "enable.partition.eof": True})
    if since is None:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    else:
        consumer.assign(consumer.offsets_for_times([TopicPartition(topic, 0, int(since))]))
    while not (record := consumer.poll()).error():
        show(record.offset(), record.key(), record.value())
    assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
    consumer.close()


def with_kafka_python(broker, topic, since=None):
    from kafka import KafkaConsumer, TopicPartition, __version__

    # Release 2.0 has no isolation level, and probes the broker's version with a timeout of two seconds.
    settings = {"api_version": (2, 5, 0)} if __version__.startswith("2.0.") else {"isolation_level": "read_committed"}
    consumer = KafkaConsumer(bootstrap_servers=broker, auto_offset_reset="earliest", **settings)
    partition = TopicPartition(topic, 0)
    consumer.assign([partition])
    if since is not None:
        consumer.seek(partition, consumer.offsets_for_times({partition: int(since)})[partition].offset)
    end = consumer.end_offsets([partition])[partition]
    while consumer.position(partition) < end:
        for record in consumer.poll(timeout_ms=500).get(partition, []):
            show(record.offset, record.key, record.value)
    consumer.close()


async def with_aiokafka(broker, topic, since=None):
    from aiokafka import AIOKafkaConsumer, TopicPartition

    settings = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
    async with AIOKafkaConsumer(bootstrap_servers=broker, **settings) as consumer:
        partition = TopicPartition(topic, 0)
        consumer.assign([partition])
        if since is not None:
            consumer.seek(partition, (await consumer.offsets_for_times({partition: int(since)}))[partition].offset)
        end = (await consumer.end_offsets([partition]))[partition]
        while await consumer.position(partition) < end:
            for record in (await consumer.getmany(timeout_ms=500)).get(partition, []):
                show(record.offset, record.key, record.value)


match sys.argv[1:]:
    case ["confluent", *arguments]:
        with_confluent(*arguments)
    case ["kafka-python", *arguments]:
        with_kafka_python(*arguments)
    case ["aiokafka", *arguments]:
        asyncio.run(with_aiokafka(*arguments))
    case _:
        sys.exit(__doc__)
