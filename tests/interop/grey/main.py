"""main.py OTTLA JARS NODES MIN_ISR FAULT...: one node after the other is half broken, while clients write.

During each fault, all clients have to make progress and `ottla doctor` has to name the node and the cause. At the end
nothing is lost. Pauses are printed and not judged: the simulator checks the deadlines.

It has to run as root in new network, mount and PID namespaces, as `cargo xtask grey` does.
"""

import shutil
import sys
import tempfile
import time
from pathlib import Path

from faults import FAULTS
from load import PARTITIONS, QUEUES, TOPICS, Load
from nodes import Cluster, mount_file_system, run_and_exit, until


def prepare(cluster, names):
    for node in cluster.nodes:
        if "frozen" in names:
            # Only a file system of its own can be frozen.
            mount_file_system(cluster.data(node), "512M")
        cluster.start(node)
    until("all nodes are ready", lambda: all(map(cluster.is_ready, cluster.nodes)))
    for topic in TOPICS:
        cluster.must(f"topic create {topic} --partitions {PARTITIONS} -r 3")
    for queue in QUEUES:
        cluster.must(f"config set --group {queue} share.auto.offset.reset=earliest")


def check_demotion(cluster, load):
    assert "is demoted" in cluster.must("cluster demote 2")
    load.await_progress()
    assert cluster.leads(2, via=1) == 0 and "ottla cluster reinstate 2" in cluster.must("doctor")
    assert "is reinstated" in cluster.must("cluster reinstate 2")
    assert cluster.leads(2, via=1) > 0


def endure(cluster, load, name, turn):
    fault, controller = FAULTS[name], cluster.json("cluster info")["controller"]
    others = [node for node in cluster.nodes if node != controller]
    # Of two equal ends of a link, the one with the higher id is demoted.
    victim = controller if fault.hits_controller else others[-1 if name == "cut-pair" else turn % len(others)]
    witness = next(node for node in others if node != victim)
    until("the victim leads", lambda: cluster.leads(victim, witness))

    def is_named(via):
        findings = cluster.json("doctor", via) or []
        about = [finding for finding in findings if finding["broker"] == victim]
        assert not any("cluster recover" in finding["remedy"] for finding in findings), findings
        return any(fault.named in finding["what"] for finding in about)

    began = time.monotonic()
    with fault.inject(cluster, victim, witness):
        try:
            until(f"doctor names {name}", lambda: is_named(witness))
            until("the victim leads nothing", lambda: cluster.leads(victim, witness) == 0)
            load.await_progress()
            pauses = " | ".join(f"{load.longest_pause(topic, began):.1f}" for topic in TOPICS)
            if name != "frozen":
                until("doctor names it through the victim", lambda: is_named(victim))
            until("readiness", lambda: fault.ready in (None, cluster.is_ready(victim)))
            assert "ottla_flush_age_seconds{" in cluster.get(victim, "/metrics")[1]
            until("no stale lag", lambda: "kafka_consumergroup_lag_sum{" not in cluster.get(victim, "/metrics")[1])
            assert cluster.get(victim, "/health/live")[0] == 200
            assert all(cluster.is_ready(node) for node in cluster.nodes if node != victim)
        except AssertionError:
            print(f"{name} on node {victim}:", cluster.run("doctor", witness).stdout, sep="\n", file=sys.stderr)
            raise
    print(f"| {name} | {pauses} |", flush=True)
    cluster.await_health()
    until("the victim leads again", lambda: cluster.leads(victim, witness))


def main(ottla, jars, count, min_isr, *names):
    cluster = Cluster(ottla, Path(tempfile.mkdtemp(prefix="ottla-grey-")), int(count), min_isr)
    print(f"A failed run leaves the logs in {cluster.root}", file=sys.stderr)
    prepare(cluster, names)
    load = Load(cluster.brokers, jars)
    load.await_progress()
    cluster.await_health()
    check_demotion(cluster, load)
    print(f"| longest pause in seconds | {' | '.join(TOPICS)} |", flush=True)
    for turn, name in enumerate(names):
        endure(cluster, load, name, turn)
    load.await_progress()
    print(f"{load.verify()} records acknowledged, 0 lost, 0 duplicated, 0 reordered; both queues have delivered all")
    load.stop()
    cluster.stop()
    shutil.rmtree(cluster.root)


if __name__ == "__main__":
    run_and_exit(main)
