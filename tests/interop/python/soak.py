"""Load for the soak test: soak.py BOOTSTRAP SECONDS.

One producer writes a record to every partition in turn, again and again. Members of groups come, read, commit and leave, and
short-lived clients connect and go. Any error that a client reports ends the program with 1.
"""

import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

TOPICS = [f"soak-{n}" for n in range(30)]
PARTITIONS = 100
# Records per second over all partitions: each gets one every five seconds.
RATE = len(TOPICS) * PARTITIONS // 5
GROUPS = 8
# How long a member stays, and how many short-lived clients come per second.
STAY_SECONDS = 10
VISITORS = 5

bootstrap, seconds = sys.argv[1], float(sys.argv[2])
end = time.monotonic() + seconds
failures = []
counts = {"written": 0, "read": 0, "members": 0, "visitors": 0}


def fail(who, error):
    failures.append(f"{who}: {error}")


def client(**more):
    # Its log repeats what it reports to us.
    return {"bootstrap.servers": bootstrap, "error_cb": on_error, "log_level": 2, **more}


def on_error(error):
    # librdkafka reports here also what it mends by itself, such as a connection that ends.
    if error.fatal():
        fail("client", error)


def create():
    admin = AdminClient(client())
    topics = [NewTopic(name, num_partitions=PARTITIONS, replication_factor=1) for name in TOPICS]
    for future in admin.create_topics(topics, request_timeout=60).values():
        future.result()


def delivered(error, _message):
    if error:
        fail("producer", error)
    else:
        counts["written"] += 1


def write():
    producer = Producer(client(**{"enable.idempotence": True, "linger.ms": 50}))
    begun, sent = time.monotonic(), 0
    while time.monotonic() < end and not failures:
        topic, partition = TOPICS[sent % len(TOPICS)], sent // len(TOPICS) % PARTITIONS
        producer.produce(topic, value=b"x" * 200, partition=partition, on_delivery=delivered)
        sent += 1
        ahead = sent / RATE - (time.monotonic() - begun)
        producer.poll(max(ahead, 0) if ahead > 0.02 else 0)
    if producer.flush(60):
        fail("producer", "records were not acknowledged within a minute")


def follow(number):
    """Two of these share each group, out of step with each other."""
    stay = number
    while time.monotonic() < end and not failures:
        stay += 1
        consumer = Consumer(client(**{"group.id": f"soak-{stay % GROUPS}", "auto.offset.reset": "latest"}))
        consumer.subscribe(TOPICS[stay % len(TOPICS) :][:5])
        leaves = min(time.monotonic() + STAY_SECONDS, end)
        while time.monotonic() < leaves:
            message = consumer.poll(0.5)
            if message is None:
                continue
            if message.error():
                fail("consumer", message.error())
            counts["read"] += 1
        consumer.close()
        counts["members"] += 1


def visit():
    while time.monotonic() < end and not failures:
        AdminClient(client()).list_topics(topic=TOPICS[0], timeout=30)
        counts["visitors"] += 1
        time.sleep(1 / VISITORS)


def guarded(work, *arguments):
    try:
        work(*arguments)
    except KafkaException as error:
        fail(work.__name__, error)


create()
workers = [threading.Thread(target=guarded, args=work) for work in [(write,), (follow, 0), (follow, 4), (visit,)]]
for worker in workers:
    worker.start()
for worker in workers:
    worker.join()
print(", ".join(f"{count} {what}" for what, count in counts.items()))
if failures:
    sys.exit("\n".join(failures[:20]))
if not all(counts.values()):
    sys.exit("some kind of client did nothing")
