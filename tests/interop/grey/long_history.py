"""long_history.py OTTLA JARS [RECORDS]: three nodes with disks of 1 GB take 10 GB into a tiered topic.

Meanwhile nodes and MinIO are killed, and a fourth node joins. A Java consumer, a share group and a SQL query then have
to read every record. Segments, objects and local retention have their default sizes. `TEST_SEED` chooses the victims.
On a smaller disk, it writes as much as fits, but at least 3 GB.

It has to run as root in new network, mount and PID namespaces, as the slice `process-tiers` does.
"""

import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from nodes import Cluster, mount_file_system, run_and_exit, until

TOPIC, PARTITIONS = "history", 6
ENDPOINT, KEY, SECRET = "127.0.0.1:9000", "test", "test-secret"
SETTINGS = {
    "ottla.remote.storage.url": "s3://bucket/tier",
    "ottla.store.endpoint": f"http://{ENDPOINT}",
    "ottla.store.access.key.id": KEY,
    "ottla.store.secret.access.key": SECRET,
    "log.retention.check.interval.ms": 300_000,
}
OUTAGE_SECONDS = 20
RECORD_BYTES, RECORDS_MIN, RECORDS_MAX = 10_000, 300_000, 1_000_000
# The disks of four nodes, and room for logs and for uploads that are repeated.
RESERVED_BYTES = 6 << 30


class Store:
    def __init__(self, data):
        self.data = data
        (data / "bucket").mkdir(parents=True)
        self.start()

    def start(self):
        switches = dict.fromkeys(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"], "off")
        own = {"HOME": str(self.data), "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET}
        command = ["minio", "server", self.data, "--address", ENDPOINT, "--quiet"]
        self.process = subprocess.Popen(command, env=os.environ | switches | own, stdout=subprocess.DEVNULL)


def kill(process, seconds=OUTAGE_SECONDS):
    process.kill()
    process.wait()
    time.sleep(seconds)


def add_node(cluster, node):
    mount_file_system(cluster.data(node), "1G")
    cluster.start(node)


def client(cluster, jars, records, mode):
    source = "tests/interop/java/LongHistory.java"
    return subprocess.Popen(["java", "-Xmx512m", "-cp", jars, source, cluster.brokers, TOPIC, str(records), mode])


def partitions(cluster):
    return [partition for topic in cluster.json(f"topic describe {TOPIC}") or [] for partition in topic["partitions"]]


def written(cluster):
    return sum(partition.get("end_offset") or 0 for partition in partitions(cluster))


def cause_faults(cluster, store, producer, records):
    """One fault after each tenth of the records. Disks fill meanwhile, so ISRs need not be full."""
    victims = random.Random(os.environ.get("TEST_SEED")).sample([1, 2, 3], 3)
    for tenth, fault in enumerate([victims[0], "store", victims[1], "join", victims[2], "store", 4], 1):

        def is_due(count=records * tenth // 10):
            assert producer.poll() is None, "the producer has ended before the faults"
            return written(cluster) >= count

        until(f"{tenth} tenths are written", is_due, 900)
        print(f"after {written(cluster)} records: {fault}", flush=True)
        if fault == "store":
            kill(store.process)
            store.start()
        elif fault == "join":
            cluster.nodes.append(4)
            add_node(cluster, 4)
        else:
            kill(cluster.processes[fault])
            cluster.start(fault)


def check_query(cluster, records):
    columns = "COUNT(*) AS n, SUM(CAST($key AS BIGINT)) AS keys, SUM(CAST(CHAR_LENGTH($value) AS BIGINT)) AS bytes"
    command = [cluster.ottla, "sql", f"SELECT {columns} FROM {TOPIC}", "-b", cluster.brokers, "--output", "json"]
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    expected = {"n": records, "keys": sum(range(records)), "bytes": records * RECORD_BYTES}
    assert json.loads(output.splitlines()[-1]) == expected, output
    print(f"the query has read {records} records", flush=True)


def records_that_fit(directory: Path) -> int:
    records = (shutil.disk_usage(directory).free - RESERVED_BYTES) // RECORD_BYTES
    needed = (RESERVED_BYTES + RECORDS_MIN * RECORD_BYTES) / 1e9
    assert records >= RECORDS_MIN, f"{directory} needs {needed:.1f} GB of free space: set TMPDIR to a larger disk"
    return min(records, RECORDS_MAX)


def main(ottla, jars, records=None):
    root = Path(tempfile.mkdtemp(prefix="ottla-history-"))
    records = int(records or records_that_fit(root))
    print(f"writing {records * RECORD_BYTES / 1e9:.1f} GB", flush=True)
    print(f"A failed run leaves the logs in {root}", file=sys.stderr)
    cluster, store = Cluster(ottla, root, 3, 2, SETTINGS), Store(root / "minio")
    for node in cluster.nodes:
        add_node(cluster, node)
    until("all nodes are ready", lambda: all(map(cluster.is_ready, cluster.nodes)))
    tiered = "--config remote.storage.enable=true --config retention.ms=-1"
    cluster.must(f"topic create {TOPIC} --partitions {PARTITIONS} -r 3 {tiered}")
    cluster.must("config set --group share share.auto.offset.reset=earliest")
    producer = client(cluster, jars, records, "produce")
    cause_faults(cluster, store, producer, records)
    assert producer.wait() == 0
    until("the fourth node is in an ISR", lambda: any(4 in it["isr"] for it in partitions(cluster)), 300)
    for mode in ["consume", "share"]:
        assert client(cluster, jars, records, mode).wait() == 0
    check_query(cluster, records)
    cluster.await_health()
    assert written(cluster) == records
    cluster.stop()
    kill(store.process, 0)
    shutil.rmtree(root)


if __name__ == "__main__":
    run_and_exit(main)
