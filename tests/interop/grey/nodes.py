"""Real nodes on the loopback interface of a private network namespace.

Each node runs with a group id of its own, by which the packet filter tells it from other nodes and from clients.
"""

import json
import os
import subprocess
import sys
import time
import traceback
import urllib.error
import urllib.request
from pathlib import Path

CLIENTS, QUORUM, REPLICATION, HTTP = 9092, 9093, 9094, 8080


def host(node):
    return f"127.0.0.{10 + node}"


def group(node):
    return 60_000 + node


def until(what, attempt, seconds=120):
    """Repeats an attempt until its result is true, and returns that."""
    end = time.monotonic() + seconds
    while not (result := attempt()):
        assert time.monotonic() < end, f"not within {seconds} s: {what}"
        time.sleep(0.5)
    return result


def run_and_exit(main):
    """Clients may be blocked in their library. The end of this process ends all others in its PID namespace."""
    code = 0
    try:
        assert os.getpid() == 1, "this needs namespaces of its own"
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        main(*sys.argv[1:])
    except Exception:
        traceback.print_exc()
        code = 1
    sys.stdout.flush()
    os._exit(code)


def mount_file_system(path, size):
    image = path.with_suffix(".img")
    path.mkdir()
    subprocess.run(["mkfs.ext4", "-q", image, size], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)


class Cluster:
    def __init__(self, ottla, root, count, min_isr, settings=None):
        self.ottla, self.root, self.min_isr, self.settings = ottla, root, min_isr, settings or {}
        self.nodes = list(range(1, count + 1))
        self.brokers = ",".join(f"{host(node)}:{CLIENTS}" for node in self.nodes)
        self.processes = {}

    def data(self, node):
        return self.root / f"data-{node}"

    def start(self, node, environment=None):
        at = host(node)
        settings = {
            "node.id": node,
            "process.roles": "broker,controller" if node <= 3 else "broker",
            "controller.quorum.voters": ",".join(f"{n}@{host(n)}:{QUORUM}" for n in (1, 2, 3)),
            "listeners": f"PLAINTEXT://{at}:{CLIENTS},CONTROLLER://{at}:{QUORUM},BROKER://{at}:{REPLICATION}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT",
            "inter.broker.listener.name": "BROKER",
            "ottla.http.listeners": f"http://{at}:{HTTP}",
            "log.dirs": self.data(node) / "log",
            "min.insync.replicas": self.min_isr,
            "offsets.topic.num.partitions": 5,
            "transaction.state.log.num.partitions": 5,
            "share.coordinator.state.topic.num.partitions": 5,
            # A node with a wrong clock gets its chance to delete records within the test.
            "log.retention.check.interval.ms": 2_000,
            "leader.imbalance.check.interval.seconds": 5,
        } | self.settings
        file = self.root / f"{node}.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        with open(self.root / f"{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen(
                [self.ottla, "server", "--config", file],
                stdout=log,
                stderr=log,
                group=group(node),
                env=os.environ | (environment or {}),
            )

    def restart(self, node, environment=None):
        self.processes[node].terminate()
        self.processes[node].wait(60)
        self.start(node, environment)

    def stop(self):
        for process in self.processes.values():
            process.kill()
            process.wait()
        for mounted in filter(Path.is_mount, map(self.data, self.nodes)):
            subprocess.run(["umount", mounted], check=True)

    def await_health(self):
        def is_healthy():
            findings = self.json("doctor")
            # The machine's disk may be nearly full.
            return findings is not None and all(finding["check"] == "disk" for finding in findings)

        until("doctor has no findings", is_healthy, 300)

    def run(self, command, via=1):
        arguments = [self.ottla, *command.split(), "-b", f"{host(via)}:{CLIENTS}"]
        return subprocess.run(arguments, capture_output=True, text=True, timeout=180)

    def must(self, command):
        done = self.run(command)
        assert done.returncode == 0, done
        return done.stdout

    def json(self, command, via=1):
        """The output of a command, whatever its exit code; None if it has none."""
        return json.loads(self.run(f"{command} --output json", via).stdout or "null")

    def get(self, node, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{host(node)}:{HTTP}{path}", timeout=15) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, ""
        except OSError:
            return None, ""

    def is_ready(self, node):
        return self.get(node, "/health/ready")[0] == 200

    def leads(self, node, via):
        brokers = (self.json("cluster info", via) or {}).get("brokers", [])
        return next((broker["leads"] for broker in brokers if broker["id"] == node), None)
