"""share_consumer.py BROKERS TOPIC GROUP: three share consumers of librdkafka in a group with key order.

Each record is accepted or rejected once, in the order of its key, although some are released first.
"""

import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer

BROKERS, TOPIC, GROUP = sys.argv[1:]
RECORDS, KEYS = 3_000, 100
finished = []


def work(_number):
    settings = {"bootstrap.servers": BROKERS, "group.id": GROUP, "share.acknowledgement.mode": "explicit"}
    end = time.monotonic() + 180
    with ShareConsumer(settings) as consumer:
        consumer.subscribe([TOPIC])
        while len(finished) < RECORDS and time.monotonic() < end:
            for message in consumer.poll(0.2):
                assert message.error() is None, message.error()
                n, delivery = int(message.value()), message.delivery_count()
                assert delivery <= (2 if n % 7 == 0 else 1), (n, delivery)
                if n % 7 == 0 and delivery == 1:
                    consumer.acknowledge(message, AcknowledgeType.RELEASE)
                    continue
                finished.append(n)
                consumer.acknowledge(message, AcknowledgeType.REJECT if n % 500 == 3 else AcknowledgeType.ACCEPT)
            errors = [error for error in consumer.commit_sync().values() if error]
            assert not errors, errors


producer = Producer({"bootstrap.servers": BROKERS, "compression.type": "lz4"})
for n in range(RECORDS):
    producer.produce(TOPIC, str(n), f"k{n % KEYS}")
assert producer.flush(60) == 0
with ThreadPoolExecutor() as threads:
    list(threads.map(work, range(3)))
by_key = defaultdict(list)
for n in finished:
    by_key[n % KEYS].append(n)
assert by_key == {key: list(range(key, RECORDS, KEYS)) for key in range(KEYS)}, by_key
