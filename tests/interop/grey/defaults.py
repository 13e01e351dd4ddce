"""defaults.py OTTLA JARS: three nodes from the manual's config file, without any further setting, lose no acknowledged record.

While Java and librdkafka clients write, commit transactions and work on queues, a disk is lost, a segment is corrupted, every
node is restarted, and the target of a queue's worker is down for a minute. It has to run as root in new network and PID namespaces.
"""

import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from confluent_kafka import AcknowledgeType, Consumer, Producer, ShareConsumer, TopicPartition
from load import PARTITIONS, QUEUES, TOPICS, Load
from nodes import Cluster, host, run_and_exit, until

MANUAL = Path(__file__).parents[3] / "docs/operating/operations.md"
ORDERS = [b'{"order":%d,"amount":100}' % number for number in range(1_000)]
MAILS = [b"mail %d" % number for number in range(100)]


class ClusterOfTheManual(Cluster):
    def start(self, node, environment=None):
        text = MANUAL.read_text().split("```")[1].replace("node.id=1", f"node.id={node}")
        text = text.replace("/var/lib/ottla", str(self.data(node))).replace("rack=a", f"rack={node}")
        text = re.sub(r"(?<=://)(n1\.example\.org|0\.0\.0\.0)", host(node), text)
        file = self.root / f"{node}.properties"
        file.write_text(re.sub(r"n(\d)\.example\.org", lambda found: host(int(found[1])), text))
        with open(self.root / f"{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen([self.ottla, "server", "--config", file], stderr=log, env=environment)

    def partition(self, topic):
        return self.json(f"topic describe {topic}")[0]["partitions"][0]

    def await_replicas(self):
        def are_in_sync():
            info = self.json("cluster info")
            return info and not (info["stale"] or info["under_replicated"] or any(it["fenced"] for it in info["brokers"]))

        until("all replicas are in sync", are_in_sync)


def write(cluster, topic, values):
    producer, errors = Producer({"bootstrap.servers": cluster.brokers, "enable.idempotence": True}), []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: error and errors.append(error))
    assert producer.flush(60) == 0 and not errors, errors


def read(cluster, topic, last):
    """The values of a topic up to `last`, by a client that checks no CRC."""
    consumer, values = Consumer({"bootstrap.servers": cluster.brokers, "group.id": "audit", "log_level": 0}), []
    consumer.assign([TopicPartition(topic, 0, 0)])

    def has_all():
        values.extend(message.value() for message in consumer.consume(100_000, 1) if message.error() is None)
        return last in values

    until(f"{topic} is read", has_all)
    consumer.close()
    return values


def lose_a_disk(cluster):
    node = cluster.partition("orders")["leader"]
    cluster.processes[node].kill()
    cluster.processes[node].wait()
    shutil.rmtree(cluster.data(node))
    cluster.start(node)
    time.sleep(5)
    cluster.await_replicas()
    assert f"ottla cluster add --voter {node}" in cluster.run("doctor").stdout.replace("ID", str(node))
    cluster.must(f"cluster add --voter {node}")


def corrupt_a_segment(cluster):
    node = cluster.partition("orders")["leader"]
    segment = cluster.data(node) / "orders-0" / f"{0:020}.log"
    with open(segment, "r+b") as file:
        file.seek(file.read().index(ORDERS[500]) + ORDERS[500].index(b":100") + 1)
        file.write(b"9")
    assert read(cluster, "orders", ORDERS[-1]) == ORDERS
    until("the replica is replaced", lambda: segment.exists() and ORDERS[500] in segment.read_bytes())
    cluster.await_replicas()


def restart_every_node(cluster):
    """A further producer writes with acks=1 meanwhile."""
    producer = Producer({"bootstrap.servers": cluster.brokers, "acks": 1, "linger.ms": 0, "log_level": 0})
    acknowledged, ended = set(), threading.Event()

    def send():
        number = 0
        while not ended.wait(0.001):
            number += 1
            producer.produce("clicks", str(number), on_delivery=lambda error, it: error or acknowledged.add(it.value()))
            producer.poll(0)

    sender = threading.Thread(target=send)
    sender.start()
    for node in cluster.nodes * 2:
        cluster.restart(node)
        time.sleep(3)
        cluster.await_replicas()
    ended.set()
    sender.join()
    assert producer.flush(60) == 0
    write(cluster, "clicks", [b"end"])
    lost = acknowledged - set(read(cluster, "clicks", b"end"))
    assert acknowledged and not lost, f"{len(lost)} of {len(acknowledged)} records with acks=1 are lost"
    print(f"{len(acknowledged)} records with acks=1 were acknowledged during six restarts, 0 lost")


def take_the_target_away(cluster):
    settings = {"bootstrap.servers": cluster.brokers, "group.id": "mailer", "share.acknowledgement.mode": "explicit"}
    write(cluster, "mails", MAILS)
    sent, back_at = set(), None
    with ShareConsumer(settings) as worker:
        worker.subscribe(["mails"])

        def has_sent_all():
            nonlocal back_at
            for message in worker.poll(1):
                back_at = back_at or time.monotonic() + 60
                is_down = time.monotonic() < back_at
                worker.acknowledge(message, AcknowledgeType.RELEASE if is_down else AcknowledgeType.ACCEPT)
                sent.update([] if is_down else [message.value()])
            return sent == set(MAILS)

        until("the worker has sent all mails", has_sent_all, 240)


def main(ottla, jars):
    cluster = ClusterOfTheManual(ottla, Path(tempfile.mkdtemp(prefix="ottla-defaults-")), 3, None)
    print(f"A failed run leaves the logs in {cluster.root}", file=sys.stderr)
    for node in cluster.nodes:
        cluster.start(node)
    until("all nodes serve", lambda: cluster.run("cluster info").stdout.count("serving") == 3)
    cluster.must(f"topic create {' '.join(TOPICS)} --partitions {PARTITIONS}")
    cluster.must("topic create orders clicks mails")
    for queue, topic in (QUEUES | {"mailer": "mails"}).items():
        cluster.must(f"group create {queue} {topic} --share")
    write(cluster, "orders", ORDERS)
    load = Load(cluster.brokers, jars)
    for fault in (lose_a_disk, corrupt_a_segment, restart_every_node, take_the_target_away):
        load.await_progress()
        fault(cluster)
        print(f"{fault.__name__.replace('_', ' ')}: passed", flush=True)
    assert read(cluster, "orders", ORDERS[-1]) == ORDERS
    print(f"{load.verify()} records acknowledged, 0 lost, 0 duplicated, 0 reordered; all queues have delivered all")
    load.stop()
    cluster.stop()
    shutil.rmtree(cluster.root)


if __name__ == "__main__":
    run_and_exit(main)
