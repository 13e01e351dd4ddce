"""Builds both images with Podman and runs them with Buildah: images.py BINARY_DIRECTORY DEBIAN_ROOT

No registry is used: the base image is a root from `debootstrap`, which is created if DEBIAN_ROOT does not exist. All
containers share the test's network namespace. The binaries may be linked dynamically against Debian 12's libraries.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType

from machine import PACKAGING, ROOT, isolate, produce_and_consume, run, until

WORK = ROOT / "target/lanes/images"
BINARIES, DEBIAN = (Path(path).resolve() for path in sys.argv[1:3])
STORAGE = ["--root", str(WORK / "storage"), "--runroot", "/run/storage"]
EMPTY: Mapping[str, str] = MappingProxyType({})
READY = "Transitioning from RECOVERY to RUNNING"
SERVER = "--bootstrap-server localhost:9092"
ID = "b3R0bGEtaW1hZ2UtdGVzdA"
NODE = {
    "KAFKA_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_LISTENERS": "CLIENT://:9092,CONTROLLER://:9093",
    "KAFKA_ADVERTISED_LISTENERS": "CLIENT://localhost:9092",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "CLIENT",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
    "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
}
SCRAM = {
    **NODE,
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT",
    "KAFKA_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-512",
    "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "SCRAM-SHA-512",
}


class Container:
    running: list["Container"] = []

    def __init__(
        self,
        variables: Mapping[str, str] = EMPTY,
        files: Mapping[str, str] = EMPTY,
        *options: str,
        image: str = "localhost/ottla-kafka",
    ) -> None:
        """Each of `files` is mounted read-only. `options` are those of `buildah run`."""
        self.name = run("buildah", *STORAGE, "from", "--pull=never", image).strip()
        self.config = json.loads(run("buildah", *STORAGE, "inspect", self.name))["OCIv1"]["config"]
        self.log = WORK / f"{self.name}.log"
        self.options = [*options, *(f"--env={name}={value}" for name, value in variables.items())]
        for number, (path, text) in enumerate(files.items()):
            file = WORK / f"{self.name}.{number}"
            file.write_text(text)
            file.chmod(0o755)
            self.options.append(f"--volume={file}:{path}:ro")

    def command(self, *words: str) -> list[str]:
        return ["buildah", *STORAGE, "run", "--isolation=chroot", *self.options, self.name, "--", *words]

    def start(self, *words: str) -> "Container":
        command = self.command(*self.config["Entrypoint"], *(words or self.config.get("Cmd") or []))
        self.process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=(log := self.log.open("w")), stderr=log
        )
        self.running.append(self)
        return self

    def wait_for(self, text: str = READY) -> "Container":
        until(f"{self.name} prints {text}", lambda: self.process.poll() is not None or text in self.log.read_text(), 90)
        assert text in self.log.read_text()
        return self

    def shell(self, script: str) -> str:
        return run(*self.command("sh", "-ec", script), stdin=subprocess.DEVNULL, timeout=120)

    def carries_records(self, options: str = SERVER) -> None:
        assert (
            self.shell(f"""
            kafka-topics {options} --create --topic orders > /dev/null
            seq 3 | kafka-console-producer.sh {options} --topic orders
            kafka-console-consumer {options} --topic orders --from-beginning --max-messages 3""")
            == "1\n2\n3\n"
        )

    def stop(self) -> None:
        """Signals the first process below Buildah's, as an engine does. So each start script must end with `exec`."""
        pid = self.process.pid
        while Path(f"/proc/{pid}/cmdline").read_text().startswith("buildah"):
            pid = int(run("pgrep", "--parent", pid))
        os.kill(pid, signal.SIGTERM)
        assert self.process.wait(60) == 0
        self.running.remove(self)


def the_plain_image_runs_dev() -> None:
    libraries = [
        f"--volume={(DEBIAN / name).resolve()}:/{name}:ro" for name in ("lib", "lib64") if (DEBIAN / name).exists()
    ]
    node = Container(EMPTY, EMPTY, *libraries, image="localhost/ottla").start().wait_for("Try it")
    produce_and_consume(lambda *words, **options: run(*node.command("/ottla", *words), **options), "127.0.0.1:9092")
    # Without CA certificates, the client of an https store cannot be built.
    store = ["remote.storage.url=s3://bucket", "store.endpoint=https://127.0.0.1:1"]
    store += ["store.access.key.id=test", "store.secret.access.key=test"]
    run(*node.command("/ottla", "config", "check", *(f"--set=ottla.{setting}" for setting in store)))


def the_usual_health_checks_pass_without_any_settings() -> None:
    node = Container().start().wait_for("Kafka Server started")
    node.shell(f"""
        test "$(id -un) $(id -u)" = "appuser 1000"
        nc -z localhost 9092
        echo > /dev/tcp/localhost/9092
        netstat -ltn | grep -q :9092
        pgrep -f '^kafka.Kafka'
        cub kafka-ready -b localhost:9092 1 20
        sh /opt/kafka/bin/kafka-broker-api-versions.sh {SERVER}
        ./opt/kafka/bin/kafka-cluster.sh cluster-id {SERVER}
        /opt/bitnami/kafka/bin/kafka-topics.sh {SERVER} --list
        /bin/kafka-metadata-quorum {SERVER} describe --status
        kafka-metadata-quorum --bootstrap-controller localhost:9093 describe --status
        test -f /var/lib/kafka/data/meta.properties
        ottla sql 'SELECT 1'""")
    node.carries_records()


def an_init_container_waits_for_a_node_with_a_mounted_file() -> None:
    init = Container().start("sh", "-c", f"kafka-topics {SERVER} --create --topic early").wait_for("trying again")
    node = Container(
        {**NODE, "CLUSTER_ID": ID}, {"/mnt/shared/config/server.properties": "num.partitions=4\nnode.id=7"}
    )
    node.start("/__cacert_entrypoint.sh", "/etc/kafka/docker/run")
    assert init.process.wait(60) == 0
    Container.running.remove(init)
    assert "Partition: 3\tLeader: 1" in node.shell(f"kafka-topics {SERVER} --describe --topic early")
    assert ID in node.shell("cat /var/lib/kafka/data/meta.properties")


def confluents_scripts_can_be_edited_and_called_one_by_one() -> None:
    """As by Testcontainers, which formats with a random id although CLUSTER_ID is set."""
    script = """cd /etc/confluent/docker
        . ./bash-config
        export KAFKA_ADVERTISED_LISTENERS=CLIENT://127.0.0.1:9092
        sed -i /ZOOKEEPER/d configure
        echo "kafka-storage format -g -c /etc/kafka/kafka.properties -t $(kafka-storage random-uuid)" >> configure
        echo > ensure
        ./configure
        exec ./launch"""
    node = Container({**NODE, "CLUSTER_ID": ID}).start("sh", "-c", script).wait_for()
    node.carries_records()
    node.stop()
    node.start("sh", "-c", script).wait_for("kafka=127.0.0.1:9092")
    assert node.shell(f"kafka-run-class kafka.tools.GetOffsetShell {SERVER} --topic orders") == "orders:0:3\n"


def the_first_user_comes_from_a_mounted_script_and_logs_in_by_jaas() -> None:
    login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="{}" password="secret";'
    user = "SCRAM-SHA-512=[name=admin,password=secret]"
    files = {
        "/etc/confluent/docker/ensure": f"kafka-storage format -t {ID} -c /etc/kafka/kafka.properties --add-scram '{user}'",
        "/etc/kafka/jaas.conf": f"KafkaServer {{ {login.format('node')} }}; KafkaClient {{ {login.format('admin')} }};",
        "/client.properties": "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512",
    }
    node = Container({**SCRAM, "KAFKA_OPTS": "-Djava.security.auth.login.config=/etc/kafka/jaas.conf"}, files)
    node.start().carries_records(f"{SERVER} --command-config /client.properties")


def bitnamis_variables_configure_the_node_and_its_clients() -> None:
    key, certificate = WORK / "key.pem", WORK / "certificate.pem"
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa",
        "-nodes",
        "-subj",
        "/CN=localhost",
        "-keyout",
        key,
        "-out",
        certificate,
    )
    client = f"{SERVER} --command-config /opt/bitnami/kafka/config/producer.properties"
    variables = {
        **{
            name.replace("KAFKA_", "KAFKA_CFG_"): value.replace("SASL_PLAINTEXT", "SASL_SSL")
            for name, value in SCRAM.items()
        },
        "KAFKA_TLS_TYPE": "PEM",
        "KAFKA_CLIENT_USERS": "alice",
        "KAFKA_CLIENT_PASSWORDS_FILE": "/password",
        "KAFKA_INTER_BROKER_PASSWORD": "other",
    }
    files = {
        "/password": "secret\n",
        "/bitnami/kafka/config/certs/kafka.keystore.key": key.read_text(),
        "/bitnami/kafka/config/certs/kafka.keystore.pem": certificate.read_text(),
        "/bitnami/kafka/config/certs/kafka.truststore.pem": certificate.read_text(),
        "/docker-entrypoint-initdb.d/users.sh": f"kafka-configs.sh {client} --describe --entity-type users &",
    }
    for options, command in ([], []), (["--user=1001"], ["/entrypoint.sh", "/run.sh"]):
        node = Container(variables, files, *options).start(*command).wait_for("user-principal 'user'")
        node.carries_records(client)
        node.shell("test -f /bitnami/kafka/data/meta.properties")
        node.stop()


def the_data_is_in_the_mounted_volume() -> None:
    for variables, path in (EMPTY, "/bitnami"), ({**NODE, "KAFKA_CFG_NUM_PARTITIONS": "2"}, "/var/lib/kafka/data"):
        volume = WORK / f"volume-{Path(path).name}"
        run("install", "-d", "-o", "1000", volume)
        Container(variables, EMPTY, f"--volume={volume}:{path}").start().wait_for().stop()
        assert any(volume.rglob("meta.properties"))


def a_file_without_log_dirs_uses_the_volume() -> None:
    script = f"kafka-storage format -t {ID} -c /node.properties && exec kafka-server-start /node.properties"
    node = Container(EMPTY, {"/node.properties": "node.id=1"}).start("sh", "-c", script).wait_for()
    assert ID in node.shell("cat /var/lib/kafka/data/meta.properties")


def the_network_between_nodes_is_trusted() -> None:
    login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";'
    variables = {
        **SCRAM,
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093,2@localhost:9094",
        "KAFKA_LISTENER_NAME_CLIENT_SCRAM___SHA___512_SASL_JAAS_CONFIG": login,
    }
    Container(variables).start().wait_for("not in a cluster yet")


def a_mounted_file_is_read_and_not_overwritten() -> None:
    edited_copy = "# Generated from the variables at each start.\nnum.partitions=2"
    node = Container(NODE, {"/opt/kafka/config/server.properties": edited_copy}).start()
    assert "PartitionCount: 2" in node.shell(
        f"kafka-topics {SERVER} --create --topic t; kafka-topics {SERVER} --describe"
    )


def a_node_without_its_quorum_does_not_report_that_it_is_ready() -> None:
    node = Container({**NODE, "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093,2@localhost:9094"}).start()
    node.wait_for("localhost:9094").shell("! cub kafka-ready -b localhost:9092 1 2")
    assert READY not in node.log.read_text()


def bootstrap_debian() -> None:
    partial = DEBIAN.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir(parents=True)
    packages = ",".join((PACKAGING / "kafka/packages.txt").read_text().split())
    run(
        "unshare",
        "--mount",
        "debootstrap",
        "--variant=minbase",
        f"--include={packages}",
        "bookworm",
        partial,
        timeout=1800,
    )
    partial.rename(DEBIAN)


def build(tag: str, file: Path, context: Path, *arguments: str) -> None:
    options = ["--pull=never", "--isolation=chroot", "--layers=false", *(f"--build-arg={one}" for one in arguments)]
    run("podman", *STORAGE, "build", *options, "-t", f"localhost/{tag}", "-f", file, context, timeout=1200)


def main() -> None:
    run(
        "shellcheck",
        *(file for file in (PACKAGING / "kafka").rglob("*") if file.is_file() and "bash\n" in file.read_text()[:30]),
    )
    if not DEBIAN.exists():
        bootstrap_debian()
    isolate()
    shutil.rmtree(WORK, ignore_errors=True)
    (WORK / "binaries").mkdir(parents=True)
    for name in ("ottla", "ottla-sql"):
        run("strip", "-o", WORK / "binaries" / name, BINARIES / name)
    (WORK / "Containerfile").write_text("FROM scratch\nCOPY . /\n")
    build("debian", WORK / "Containerfile", DEBIAN)
    build("ottla", PACKAGING / "Containerfile", WORK / "binaries", "BUILDER=localhost/debian", "PREBUILT=.")
    build("ottla-kafka", PACKAGING / "kafka/Containerfile", PACKAGING / "kafka", "BASE=localhost/debian")
    for test in (
        the_plain_image_runs_dev,
        the_usual_health_checks_pass_without_any_settings,
        an_init_container_waits_for_a_node_with_a_mounted_file,
        confluents_scripts_can_be_edited_and_called_one_by_one,
        the_first_user_comes_from_a_mounted_script_and_logs_in_by_jaas,
        bitnamis_variables_configure_the_node_and_its_clients,
        the_data_is_in_the_mounted_volume,
        a_file_without_log_dirs_uses_the_volume,
        the_network_between_nodes_is_trusted,
        a_mounted_file_is_read_and_not_overwritten,
        a_node_without_its_quorum_does_not_report_that_it_is_ready,
    ):
        began = time.monotonic()
        try:
            test()
            for container in Container.running[:]:
                container.stop()
        except BaseException:
            for container in Container.running:
                print(f"{container.log}:", *container.log.read_text().splitlines()[-15:], sep="\n  ")
            raise
        print(f"{test.__name__.replace('_', ' ')}: {time.monotonic() - began:.1f} s")


if __name__ == "__main__":
    main()
