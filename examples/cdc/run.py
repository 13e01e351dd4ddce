"""Change data capture: PostgreSQL -> Debezium -> topics -> jobs -> a second PostgreSQL with equal tables."""

from pathlib import Path

from examples.cdc.debezium import Debezium
from examples.cdc.postgres import Postgres
from examples.stack import Node, Stack, announce, main, render

HERE = Path(__file__).parent


class Replication:
    def __init__(self, stack: Stack) -> None:
        self.source, self.replica = Postgres(stack, "source"), Postgres(stack, "replica")
        for database in (self.source, self.replica):
            database.sql((HERE / "schema.sql").read_text())
        self.source.sql((HERE / "shop.sql").read_text())

        self.node = Node(stack, {"ottla.sql.allowed.targets": self.replica.address})
        self.capture = Debezium(stack, self.node, self.source)
        self.node.sql(self.capture.tables + render(HERE / "replica.sql", replica=self.replica.address))


def contents(database: Postgres) -> list[str]:
    return database.sql("SELECT * FROM customers ORDER BY id; SELECT * FROM orders ORDER BY id")


def example(stack: Stack) -> None:
    replication = Replication(stack)
    source, replica = replication.source, replication.replica
    announce({"source": " ".join(source.psql), "replica": " ".join(replica.psql), "console": replication.node.url})
    for _ in stack.ticks(3):
        rows, copies = contents(source), contents(replica)
        print(f"source: {len(rows)} rows; replica: {'equal' if copies == rows else 'behind'}", flush=True)
        source.sql("CALL trade(5)")


if __name__ == "__main__":
    main(example)
