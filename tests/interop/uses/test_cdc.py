import contextlib

from faults import UseTest, await_job, await_progress, kill, recover, repeating, restart

from examples.cdc.run import REVENUE, Replication
from examples.stack import Failure, wait_for

# The notes are too large for their row, so the event of a later update lacks them.
EXTREMES = """
    INSERT INTO customers VALUES
      (101, 'large', '0001-01-01', (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 1000) AS n)),
      (102, '', '9999-12-31', E'"quoted", back\\\\slash\\nline 🎉'),
      (103, $$'); DROP TABLE orders; --$$, NULL, ''),
      (104, 'deleted', NULL, NULL);
    INSERT INTO orders VALUES
      (-1, 101, 999999999999999999.99, true, '1969-12-31 23:59:59.999999+00', '1900-01-01 00:00:00.000001'),
      (-2, 102, -999999999999999999.99, false, '2026-03-29 02:30:00+05:45', '9999-12-31 23:59:59.999999'),
      (-3, 103, 0, false, '2000-02-29 00:00:00+00', '2000-02-29'),
      (9223372036854775807, 103, -0.01, false, '1970-01-01 00:00:00+00', NULL);
"""
LAST_CHANGES = """
    UPDATE customers SET name = 'still large' WHERE id = 101;
    DELETE FROM customers WHERE id = 104;
    UPDATE orders SET id = -4, delivery = NULL WHERE id = -3;
"""


class CdcTest(UseTest):
    """The tables are equal after kills of the node, of Debezium and of both databases."""

    def test_built_in(self):
        self.run_in_stack(lambda stack: self.scenario(Replication(stack, with_debezium=False)))

    def test_debezium(self):
        self.run_in_stack(lambda stack: self.scenario(Replication(stack, with_debezium=True)))

    def scenario(self, use):
        node, source, replica, contents = use.node, use.source, use.replica, use.contents
        self.assert_becomes("rows of the snapshot", lambda: contents(replica), contents(source))
        source.sql(EXTREMES)

        def trade():
            # It fails while the source is down.
            with contextlib.suppress(Failure):
                source.sql("CALL trade(5)")

        def newest(database):
            return int(database.sql("SELECT max(id) FROM orders WHERE customer < 100")[0])

        def await_new_orders():
            before = newest(source)
            wait_for("a new order in the replica", lambda: newest(replica) > before)

        with repeating(trade):
            for process in [peer.process for peer in (node, use.debezium) if peer]:
                await_new_orders()
                kill(process)
                await_progress("orders during the outage", lambda: newest(source) // 20)
                restart(process)
            await_new_orders()
            kill(replica.process)
            await_job(node, "replica_orders" if use.debezium else "shop", "waiting")
            recover(replica)
            await_new_orders()
            kill(source.process)
            recover(source)
            await_new_orders()
        source.sql(LAST_CHANGES)

        self.assert_becomes("rows", lambda: contents(replica), contents(source))
        self.assert_no_dead_letters(node)
        if not use.debezium:
            node.cli("job", "verify", "shop")
            revenue = source.sql("SELECT paid::text, sum(total) FROM orders GROUP BY paid")
            self.assertCountEqual(node.cli("sql", "--format=csv", REVENUE).splitlines()[1:], revenue)
        print(f"cdc: {newest(source)} orders inserted, {len(contents(replica))} equal lines of CSV")
