"""Runs the image, the Compose file and the Helm chart without a container engine: containers.py BINARY HELM

A container is a process with the image's user, variables and directories, a read-only root directory, a host name and a network
namespace. All of that is read from the files in packaging/. The binaries are the given one and those beside it, with their libraries.
"""

import itertools
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import threading
import time
from types import MappingProxyType
from typing import Any

import yaml
from machine import PACKAGING, ROOT, consume, isolate, produce_and_consume, run, status, until

WORK = ROOT / "target/lanes/containers"
EMPTY = MappingProxyType({})
BINARY, HELM = sys.argv[1:]

# The variables of the examples for apache/kafka.
KAFKA = {
    "KAFKA_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    "KAFKA_HEAP_OPTS": "-Xmx1G",
    "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
}


class Image:
    """The last stage of the Containerfile."""

    def __init__(self):
        text = (PACKAGING / "Containerfile").read_text().replace("\\\n", "")
        build, last = text.split("\nFROM scratch\n")

        def words(name):
            return re.findall(f"^{name} (.*)", last, re.M)

        assert not words("CMD")
        self.entrypoint = json.loads(*words("ENTRYPOINT"))
        self.environment = dict(line.split("=") for line in words("ENV"))
        [self.user] = words("USER")
        self.ports = [int(port) for line in words("EXPOSE") for port in line.split()]
        self.root = WORK / "image"
        run("sh", "-c", re.search("^RUN (mkdir .*)", build, re.M)[1].replace("/image", shlex.quote(str(self.root))))
        run("chown", "-R", re.search(r"--chown=(\S+) /image /$", last, re.M)[1], self.root)
        for name in re.search(r"^COPY --from=build ((?:/\S+ )+)/$", last, re.M)[1].split():
            binary = shutil.copy(os.path.dirname(BINARY) + name, self.root)
            needs = subprocess.run(["ldd", binary], capture_output=True, text=True).stdout
            for library in re.findall(r"(/\S+) \(0x", needs):
                # The image has no ld.so.cache, so the loader finds libraries only in its default directories.
                path = "/usr/lib/" + os.path.basename(library) if f"=> {library}" in needs else library
                run("install", "-D", library, f"{self.root}{path}")


class Container:
    numbers = itertools.count(2)
    running = []

    def __init__(self, hostname="0123456789ab"):
        """Gives it an address, which other containers need before it starts."""
        number = next(self.numbers)
        self.name, self.address, self.hostname = f"c{number}", f"10.88.0.{number}", hostname
        self.root, self.log, self.output = (WORK / f"{self.name}{end}" for end in ("", ".log", ".out"))
        self.published = []
        run("cp", "-al", IMAGE.root, self.root)
        for folder in ("etc", "proc"):
            (self.root / folder).mkdir()
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "up", "master", "engine", "type", "veth", "peer", "eth0", "netns", self.name)
        commands = f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n"
        run("ip", "-n", self.name, "-batch", "-", input=commands)
        self.configure()

    def configure(self, environment=EMPTY, volumes=EMPTY, hosts=EMPTY, is_read_only=True):
        self.environment = {**IMAGE.environment, "HOSTNAME": self.hostname.split(".")[0], **environment}
        self.volumes = {"/data": self.name, **volumes}
        self.is_read_only = is_read_only
        hosts = {"localhost": "127.0.0.1", f"{self.hostname} {self.environment['HOSTNAME']}": self.address, **hosts}
        (self.root / "etc/hosts").write_text("".join(f"{address} {name}\n" for name, address in hosts.items()))
        return self

    def command(self, words):
        mounts = [["hostname", self.environment["HOSTNAME"]], ["mount", "--bind", self.root, self.root]]
        if self.is_read_only:
            mounts.append(["mount", "-o", "remount,bind,ro", self.root])
        mounts.append(["mount", "-t", "proc", "proc", self.root / "proc"])
        for path, name in self.volumes.items():
            if not volume(name).exists():
                run("cp", "-a", f"{IMAGE.root}{path}", volume(name))
            mounts.append(["mount", "--bind", volume(name), f"{self.root}{path}"])
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        start = ["exec", "env", "-i", *variables, shutil.which("chroot"), f"--userspec={IMAGE.user}", self.root, *words]
        script = " && ".join(shlex.join(map(str, line)) for line in [*mounts, start])
        return ["ip", "netns", "exec", self.name, "unshare", "--uts", "sh", "-c", script]

    def start(self, *arguments, ports=EMPTY):
        command = self.command([*IMAGE.entrypoint, *arguments])
        self.process = subprocess.Popen(command, stdout=self.output.open("w"), stderr=self.log.open("a"))
        self.published = [publish(outer, (self.address, inner)) for outer, inner in ports.items()]
        self.running.append(self)
        return self

    def ottla(self, *arguments, **options):
        return run(*self.command([*IMAGE.entrypoint, *arguments]), **options)

    def printed(self, text):
        """All of its output, once that has the text."""
        def has_printed():
            assert self.process.poll() is None, f"{self.name} failed with {self.process.returncode}"
            return text in self.output.read_text()

        until(f"{self.name} prints {text}", has_printed)
        return self.output.read_text()

    def stop(self):
        self.process.terminate()
        assert self.process.wait(40) == 0
        self.remove()

    def remove(self):
        self.process.kill()
        self.process.wait()
        for listener in self.published:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()
        self.running.remove(self)


def volume(name):
    return WORK / f"volume-{name}"


def publish(port, target):
    """Forwards the connections to a port of 127.0.0.1, as an engine does."""
    listener = socket.create_server(("127.0.0.1", port))

    def in_background(work, *arguments):
        def until_closed():
            try:
                work(*arguments)
            except OSError:
                pass

        threading.Thread(target=until_closed, daemon=True).start()

    def copy(source, sink):
        try:
            while chunk := source.recv(65536):
                sink.sendall(chunk)
        finally:
            sink.shutdown(socket.SHUT_RDWR)

    def forward(outer):
        with outer, socket.create_connection(target) as inner:
            in_background(copy, outer, inner)
            copy(inner, outer)

    def accept():
        while True:
            in_background(forward, listener.accept()[0])

    in_background(accept)
    return listener


def ottla(*arguments, **options):
    """The command line outside of the containers."""
    return run(BINARY, *arguments, **options)


def same_ports():
    return {port: port for port in IMAGE.ports}


def check_urls(printed, count):
    urls = re.findall(r"http://[^\s;]+", printed)
    assert len(urls) == count and "0.0.0.0" not in printed, printed
    assert all(status(url) == 200 for url in urls), printed


def the_image_runs_dev_and_keeps_its_volume():
    volumes = {"/data": "dev"}
    node = Container().configure(volumes=volumes).start(ports=same_ports())
    check_urls(node.printed("--set ottla.console=on"), 1)
    produce_and_consume(ottla, "127.0.0.1:9092")
    node.ottla("produce", "numbers", input='{"n":1}\n{"n":2}\n')
    job = "CREATE TABLE total AS SELECT SUM(n) AS n FROM numbers; SELECT * FROM total"
    assert node.ottla("sql", "--wait", "--format=csv", job) == "n\n3\n"
    node.stop()

    node = Container().configure(volumes=volumes)
    node.start("--advertise", f"{node.address}:9092", "--set", "ottla.console=on", ports=same_ports())
    check_urls(node.printed("The console is at"), 2)
    node.printed(f"kafka={node.address}:9092")
    consume(ottla, f"{node.address}:9092")
    node.stop()

    for arguments in (["dev"], ["--log", "warn", "server"]):
        node = Container().configure(volumes=volumes).start(*arguments, ports=same_ports())
        node.printed("kafka=127.0.0.1:9092")
        consume(ottla, "127.0.0.1:9092")
        node.stop()

    # Earlier images ignored the variables of Kafka, and wrote no such file.
    (volume("dev") / "ottla-settings").unlink()
    variables = {**KAFKA, "KAFKA_LOG_DIRS": "/tmp/kraft-combined-logs"}
    node = Container().configure(variables, volumes).start()
    assert node.process.wait(40) != 0 and "KAFKA_LOG_DIRS" in node.log.read_text()
    node.remove()
    node = Container().configure({**variables, "OTTLA_KAFKA_ENVIRONMENT_ENABLE": "false"}, volumes).start(ports=same_ports())
    node.printed("Try it")
    consume(ottla, "127.0.0.1:9092")
    node.stop()


def the_image_runs_server_for_the_variables_of_kafka():
    kafkas = "/var/lib/kafka/data"
    for number, (variables, mounted, directory) in enumerate([
        ({**KAFKA, "KAFKA_LOG_DIRS": "/tmp/kraft-combined-logs"}, None, "/tmp/kraft-combined-logs"),
        ({**KAFKA, "KAFKA_LOG_DIRS": kafkas}, kafkas, ""),
        (KAFKA, kafkas, ""),
        (KAFKA, "/data", ""),
        (KAFKA, "/tmp/kafka-logs", ""),
        (KAFKA, "/bitnami/kafka/data", ""),
        ({name.replace("KAFKA_", "KAFKA_CFG_"): KAFKA[name] for name in KAFKA if "HEAP" not in name}, "/bitnami", "/kafka/data"),
        ({"KAFKA_NUM_PARTITIONS": "3"}, "/data", ""),
    ]):
        name = f"kafka-{number}"
        node = Container().configure(variables, {mounted: name} if mounted else {}, is_read_only=bool(mounted))
        node.start(ports={9092: 9092}).printed("kafka=")
        produce_and_consume(ottla, "127.0.0.1:9092")
        node.stop()
        assert "Try it" not in node.output.read_text()
        with open(f"{volume(name) if mounted else node.root}{directory}/meta.properties") as file:
            assert variables.get("CLUSTER_ID", "") in file.read()


def check_cluster(client, broker, nodes):
    """Three replicas keep the records when the first node stops."""
    produce_and_consume(client, broker)
    [described] = json.loads(client("topic", "describe", "orders", "-b", broker, "--output", "json"))
    assert [len(partition["replicas"]) for partition in described["partitions"]] == [3, 3, 3], described
    nodes[0].stop()
    consume(client, broker)


def the_compose_file_runs_a_cluster():
    services = yaml.safe_load((PACKAGING / "compose.yaml").read_text())["services"]
    nodes = {name: Container() for name in services}
    hosts = {name: node.address for name, node in nodes.items()}
    for name, service in services.items():
        volumes = dict(reversed(text.split(":")) for text in service["volumes"])
        ports = dict(map(int, text.removeprefix("127.0.0.1:").split(":")) for text in service["ports"])
        nodes[name].configure(service["environment"], volumes, hosts, service["read_only"])
        nodes[name].start(*service["command"], ports=ports)
    for name, service in services.items():
        nodes[name].printed("kafka=")
        run(*nodes[name].command(service["healthcheck"]["test"][1:]))
    assert status("http://127.0.0.1:8080") == status("http://127.0.0.1:8081") == 200
    produce_and_consume(Container().configure(hosts=hosts).ottla, "ottla-1:19092", "inner")
    check_cluster(ottla, "127.0.0.1:9093", list(nodes.values()))


def service_variables(service, address):
    """What Kubernetes gives every pod for a Service with an address."""
    prefix, ports = service["metadata"]["name"].upper().replace("-", "_"), service["spec"]["ports"]
    first = ports[0]["port"]
    variables = {"SERVICE_HOST": address, "SERVICE_PORT": first, "PORT": f"tcp://{address}:{first}"}
    for port in ports:
        variables[f"SERVICE_PORT_{port['name'].upper()}"] = number = port["port"]
        for end, value in {"": f"tcp://{address}:{number}", "_PROTO": "tcp", "_PORT": number, "_ADDR": address}.items():
            variables[f"PORT_{number}_TCP{end}"] = value
    return {f"{prefix}_{name}": value for name, value in variables.items()}


def the_helm_chart_limits_access_and_takes_a_workload_identity() -> None:
    def render(values: str) -> dict[str, Any]:
        chart = [PACKAGING / "helm/ottla", "--set=image=ottla"]
        rendered = run(HELM, "template", "ottla", *chart, "-f", "-", input=values)
        return {one["kind"]: one for one in yaml.safe_load_all(rendered)}

    def peers(objects: dict[str, Any], number: int) -> list[Any]:
        def is_open(rule: dict[str, Any]) -> bool:
            ports = rule.get("ports", [{"port": number}])
            return any(it["port"] <= number <= it.get("endPort", it["port"]) for it in ports)

        rules = objects["NetworkPolicy"]["spec"]["ingress"]
        assert all(rule["from"] for rule in rules), "a rule without peers admits everybody"
        return [peer for rule in rules if is_open(rule) for peer in rule["from"]]

    objects = render("{}")
    nodes = {"podSelector": objects["StatefulSet"]["spec"]["selector"]}
    assert objects["NetworkPolicy"]["spec"]["podSelector"] == nodes["podSelector"]
    assert peers(objects, 9093) == [nodes]
    assert all(peers(objects, port) == [nodes, {"podSelector": {}}] for port in (9092, 8080, 8081))
    assert peers(render("networkPolicy: {clients: []}"), 9092) == [nodes]

    objects = render("{serviceAccount: {annotations: {role: tiers}}, podLabels: {azure.workload.identity/use: true}}")
    pod, account = objects["StatefulSet"]["spec"]["template"], objects["ServiceAccount"]["metadata"]
    assert (pod["spec"]["serviceAccountName"], account["annotations"]) == (account["name"], {"role": "tiers"})
    assert pod["metadata"]["labels"]["azure.workload.identity/use"] == "true"


def the_helm_chart_runs_a_cluster():
    # One node is no voter, and Helm reads numbers of a file as floating point.
    values = "{image: ottla, replicas: 4, config: {log.retention.ms: 604800000, auto.create.topics.enable: false}}"
    rendered = run(HELM, "template", "ottla", PACKAGING / "helm/ottla", "-n", "shop", "-f", "-", input=values)
    objects = {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(rendered)}
    stateful, service = objects["StatefulSet", "ottla"]["spec"], objects["Service", "ottla"]
    headless = objects["Service", stateful["serviceName"]]["spec"]
    labels, [container] = stateful["template"]["metadata"]["labels"], stateful["template"]["spec"]["containers"]
    budget = objects["PodDisruptionBudget", "ottla"]["spec"]
    # Without these two, Kubernetes would wait for a node that waits for the others.
    assert stateful["podManagementPolicy"] == "Parallel" and headless["publishNotReadyAddresses"]
    assert labels == service["spec"]["selector"] == headless["selector"] == budget["selector"]["matchLabels"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}

    def probe(pod, kind):
        request = container[kind]["httpGet"]
        return status(f"http://{pod.address}:{ports[request['port']]}{request['path']}")

    def start(pod, index):
        fields = {"metadata.name": f"ottla-{index}", "metadata.labels['apps.kubernetes.io/pod-index']": str(index)}
        own = {one["name"]: fields[one["valueFrom"]["fieldRef"]["fieldPath"]] for one in container["env"]}
        volumes = {mount["mountPath"]: f"{mount['name']}-ottla-{index}" for mount in container["volumeMounts"]}
        is_read_only = container["securityContext"]["readOnlyRootFilesystem"]
        pod.configure({**service_variables(service, "10.88.0.250"), **own}, volumes, hosts, is_read_only)
        pod.start(*(re.sub(r"\$\((\w+)\)", lambda name: own[name[1]], word) for word in container["args"]))

    pods = [Container(f"ottla-{n}.{stateful['serviceName']}.shop.svc.cluster.local") for n in range(stateful["replicas"])]
    hosts = {pod.hostname: pod.address for pod in pods}
    start(pods[0], 0)
    until("a node alone is live", lambda: probe(pods[0], "livenessProbe") == 200)
    assert probe(pods[0], "readinessProbe") == 503
    for index, pod in list(enumerate(pods))[1:]:
        start(pod, index)
    until("all pods are ready", lambda: all(probe(pod, "readinessProbe") == 200 for pod in pods))
    for port in service["spec"]["ports"]:
        socket.create_connection((pods[1].address, ports[port["targetPort"]])).close()
    check_cluster(Container().configure(hosts={**hosts, "ottla": pods[1].address}).ottla, "ottla:9092", pods)
    start(pods[0], 0)
    until("the restarted pod is ready", lambda: probe(pods[0], "readinessProbe") == 200)


isolate()
shutil.rmtree(WORK, ignore_errors=True)
os.makedirs(WORK)
IMAGE = Image()
run("ip", "-batch", "-", input="link add engine up type bridge\naddress add 10.88.0.1/24 dev engine\n")
for test in (
    the_image_runs_dev_and_keeps_its_volume,
    the_image_runs_server_for_the_variables_of_kafka,
    the_compose_file_runs_a_cluster,
    the_helm_chart_limits_access_and_takes_a_workload_identity,
    the_helm_chart_runs_a_cluster,
):
    began = time.monotonic()
    try:
        test()
    except BaseException:
        for container in Container.running:
            print(f"{container.log}:", *container.log.read_text().splitlines()[-10:], sep="\n  ")
        raise
    for container in Container.running[:]:
        container.remove()
    print(f"{test.__name__.replace('_', ' ')}: {time.monotonic() - began:.1f} s")
