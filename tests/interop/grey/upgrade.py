"""upgrade.py OTTLA JARS EARLIER: three nodes are upgraded from the previous release, rolled back, upgraded again and finalized.

Java and librdkafka clients write, commit transactions and work on queues meanwhile. It has to run as root in new network and PID
namespaces.
"""

import shutil
import sys
import tempfile
from pathlib import Path

from defaults import ORDERS, ClusterOfTheManual, read, write
from load import PARTITIONS, QUEUES, TOPICS, Load
from nodes import run_and_exit, until


def roll(cluster, load, program):
    cluster.ottla = program
    for node in cluster.nodes:
        cluster.restart(node)
        until(f"node {node} serves", lambda: cluster.run("cluster info").stdout.count("serving") == 3)
        cluster.await_replicas()
        load.await_progress()


def create_and_write(cluster, topic):
    """Returns the replication factor that the topic gets by default."""
    cluster.must(f"topic create {topic}")
    write(cluster, topic, ORDERS)
    return len(cluster.partition(topic)["replicas"])


def main(ottla, jars, earlier):
    cluster = ClusterOfTheManual(earlier, Path(tempfile.mkdtemp(prefix="ottla-upgrade-")), 3, None)
    print(f"A failed run leaves the logs in {cluster.root}", file=sys.stderr)
    for node in cluster.nodes:
        cluster.start(node)
    until("all nodes serve", lambda: cluster.run("cluster info").stdout.count("serving") == 3)
    cluster.must(f"topic create {' '.join(TOPICS)} --partitions {PARTITIONS} --replication-factor 3")
    for queue in QUEUES:
        cluster.must(f"config set --group {queue} share.auto.offset.reset=earliest")
    load = Load(cluster.brokers, jars)
    load.await_progress()

    older = ["original", "upgraded", "rolled-back", "upgraded-again"]
    assert create_and_write(cluster, older[0]) == 1
    for topic, program in zip(older[1:], (ottla, earlier, ottla), strict=True):
        roll(cluster, load, program)
        assert create_and_write(cluster, topic) == 1
        print(f"{topic}: passed", flush=True)

    cluster.must("cluster upgrade --finalize")
    assert create_and_write(cluster, "finalized") == 3
    roll(cluster, load, ottla)
    assert [len(cluster.partition(topic)["replicas"]) for topic in older] == [1] * 4
    remedy = "config set --brokers default.replication.factor=3"
    assert remedy in cluster.run("doctor").stdout
    cluster.must(remedy)
    until("older topics have three replicas", lambda: all(len(cluster.partition(it)["isr"]) == 3 for it in older))

    for topic in [*older, "finalized"]:
        assert read(cluster, topic, ORDERS[-1]) == ORDERS
    print(f"{load.verify()} records acknowledged, 0 lost, 0 duplicated, 0 reordered; all queues have delivered all")
    load.stop()
    cluster.stop()
    shutil.rmtree(cluster.root)


if __name__ == "__main__":
    run_and_exit(main)
