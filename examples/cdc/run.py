"""Change data capture: PostgreSQL -> jobs -> a second PostgreSQL with equal tables, optionally through Debezium."""

import argparse
from pathlib import Path

from examples.cdc.debezium import Debezium
from examples.cdc.postgres import Postgres
from examples.stack import Node, Stack, announce, main, render

HERE = Path(__file__).parent


class Replication:
    def __init__(self, stack: Stack, *, with_debezium: bool) -> None:
        self.source, self.replica = Postgres(stack, "source"), Postgres(stack, "replica")
        for database in (self.source, self.replica):
            database.sql((HERE / "schema.sql").read_text())
        self.source.sql((HERE / "shop.sql").read_text())

        source = self.source.address
        self.node = Node(stack, {"ottla.sql.allowed.targets": f"{source},{self.replica.address}"})
        self.debezium = Debezium(stack, self.node, self.source) if with_debezium else None
        if self.debezium:
            tables = self.debezium.tables
        else:
            tables = render(HERE / "source.sql", host=source.host, port=source.port)
        self.node.sql(tables + render(HERE / "replica.sql", replica=self.replica.address))


def contents(database: Postgres) -> list[str]:
    return database.sql("SELECT * FROM customers ORDER BY id; SELECT * FROM orders ORDER BY id")


def example(stack: Stack) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--debezium", action="store_true", help="capture the changes with Debezium on Kafka Connect")
    replication = Replication(stack, with_debezium=parser.parse_args().debezium)
    source, replica = replication.source, replication.replica
    announce({"source": " ".join(source.psql), "replica": " ".join(replica.psql), "console": replication.node.url})
    for _ in stack.ticks(3):
        rows, copies = contents(source), contents(replica)
        print(f"source: {len(rows)} rows; replica: {'equal' if copies == rows else 'behind'}", flush=True)
        source.sql("CALL trade(5)")


if __name__ == "__main__":
    main(example)
