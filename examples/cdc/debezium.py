"""Captures the changes of a database with Debezium on Kafka Connect."""

from collections.abc import Sequence
from pathlib import Path

from examples.cdc.postgres import Postgres
from examples.stack import Node, Stack, free_address, render

HERE = Path(__file__).parent


class Debezium:
    """Writes the topics `shop.SCHEMA.TABLE`. `settings` are further properties of Kafka Connect."""

    def __init__(self, stack: Stack, node: Node, source: Postgres, settings: str = "", jvm: Sequence[str] = ()) -> None:
        rest = free_address()
        worker = render(HERE / "connect.properties", kafka=node.kafka, rest=rest) + settings
        connector = render(HERE / "debezium.properties", host=source.address.host, port=source.address.port)
        files = stack.write("connect.properties", worker), stack.write("debezium.properties", connector)
        command = [*stack.java(HERE / "pom.xml"), *jvm, "org.apache.kafka.connect.cli.ConnectStandalone", *files]
        self.process = stack.start("debezium", command, rest)
