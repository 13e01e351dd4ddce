"""Faults that last as long as their context, and what an operator has to see of each."""

import glob
import signal
import subprocess
import threading
from collections import namedtuple
from contextlib import contextmanager
from functools import partial

from nodes import QUORUM, REPLICATION, group, host

FLUSHES = "fdatasync,fsync,syncfs"


@contextmanager
def delayed_flushes(delay, cluster, victim, _other):
    pid = str(cluster.processes[victim].pid)
    calls = ["-e", f"trace={FLUSHES}", "-e", f"inject={FLUSHES}:delay_enter={delay}"]
    tracer = subprocess.Popen(["strace", "-f", "-qq", "-o", "/dev/null", "-p", pid, *calls])
    try:
        yield
    finally:
        tracer.kill()
        tracer.wait()


@contextmanager
def frozen_file_system(cluster, victim, _other):
    assert cluster.data(victim).is_mount()
    subprocess.run(["fsfreeze", "--freeze", cluster.data(victim)], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", cluster.data(victim)], check=True)


@contextmanager
def dropped(pairs, ports=(QUORUM, REPLICATION), longer_than=0, verdict="drop"):
    """Drops or rejects, on arrival, the packets of connections that the first node of a pair opens to the second."""
    ports = ",".join(map(str, ports))
    marks = [f"meta skgid {group(a)} ip daddr {host(b)} tcp dport {{{ports}}} meta mark set 1" for a, b in pairs]
    rules = [
        "table ip grey { chain marks { type filter hook output priority 0",
        *marks,
        "}",
        "chain drops { type filter hook input priority 0",
        f"meta mark 1 meta length > {longer_than} {verdict}",
        "}",
        "}",
    ]
    subprocess.run(["nft", "-f", "-"], input="\n".join(rules) + "\n", text=True, check=True)
    try:
        yield
    finally:
        subprocess.run(["nft", "delete", "table", "ip", "grey"], check=True)


def links_of(cluster, victim):
    return [(a, b) for a in cluster.nodes for b in cluster.nodes if a != b and victim in (a, b)]


def isolated(cluster, victim, _other):
    return dropped(links_of(cluster, victim))


def rejected(cluster, victim, _other):
    return dropped(links_of(cluster, victim), verdict="meta l4proto tcp reject with tcp reset")


def small_mtu(cluster, victim, _other):
    return dropped(links_of(cluster, victim), longer_than=1_400)


def cut_port(cluster, victim, _other):
    return dropped([(node, victim) for node in cluster.nodes if node != victim], [REPLICATION])


def cut_pair(_cluster, victim, other):
    return dropped([(victim, other), (other, victim)])


@contextmanager
def wrong_clock(offset, cluster, victim, _other):
    [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    fake = {"LD_PRELOAD": library, "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}
    cluster.restart(victim, fake)
    yield
    cluster.restart(victim)


@contextmanager
def pauses(cluster, victim, _other):
    ended = threading.Event()

    def pause():
        while not ended.wait(1):
            cluster.processes[victim].send_signal(signal.SIGSTOP)
            ended.wait(6)
            cluster.processes[victim].send_signal(signal.SIGCONT)

    thread = threading.Thread(target=pause)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


# `named` is in a finding about the victim. `ready` is its readiness, or None if that depends on the traffic.
Fault = namedtuple("Fault", "inject named ready hits_controller", defaults=[False])
FAULTS = {
    "hung-disk": Fault(partial(delayed_flushes, "900s"), "disk is stalled", False),
    "hung-controller": Fault(partial(delayed_flushes, "900s"), "disk is stalled", False, True),
    "slow-disk": Fault(partial(delayed_flushes, "500ms"), "disk is slow", True),
    "very-slow-disk": Fault(partial(delayed_flushes, "3s"), "disk is slow", True),
    "frozen": Fault(frozen_file_system, "disk is stalled", False),
    "isolated": Fault(isolated, "is isolated", False),
    "rejected": Fault(rejected, "is isolated", True),
    "cut-port": Fault(cut_port, "unreachable replication listener", True, True),
    "cut-pair": Fault(cut_pair, "broken links", True),
    "small-mtu": Fault(small_mtu, "MTU", None),
    "clock-ahead": Fault(partial(wrong_clock, "+30d"), "clock is 30 days ahead", True),
    "clock-behind": Fault(partial(wrong_clock, "-2h"), "clock is 2 hours behind", True),
    "pauses": Fault(pauses, "has paused", True),
}
