"""Captures the changes of a database with Debezium on Kafka Connect."""

from pathlib import Path

from examples.cdc.postgres import Postgres
from examples.stack import Node, Stack, free_address, render

HERE = Path(__file__).parent


class Debezium:
    def __init__(self, stack: Stack, node: Node, source: Postgres) -> None:
        for table in ("customers", "orders"):
            node.cli("topic", "create", f"shop.public.{table}", "--partitions=3")
        rest = free_address()
        worker = render(HERE / "connect.properties", kafka=node.kafka, rest=rest)
        connector = render(HERE / "debezium.properties", host=source.address.host, port=source.address.port)
        files = stack.write("connect.properties", worker), stack.write("debezium.properties", connector)
        command = [*stack.java(HERE / "pom.xml"), "org.apache.kafka.connect.cli.ConnectStandalone", *files]
        self.process = stack.start("debezium", command, rest)
        # Declares the tables `customers` and `orders`.
        self.tables = (HERE / "debezium.sql").read_text()
