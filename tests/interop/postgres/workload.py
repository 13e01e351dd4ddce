"""Random transactions and migrations on a source, which a native subscription follows."""

import itertools
from collections import Counter
from collections.abc import Iterator
from random import Random

from psycopg import IntegrityError
from psycopg.errors import LockNotAvailable
from schema import BOOKKEEPING, IDS, KINDS, Table
from servers import Connection, connect, scalar
from values import WIDER, draw_value, quote

from examples.cdc.postgres import Postgres
from examples.stack import wait_for

COMMITS = "SELECT max(commits) FROM clock"
# The journal's `open` is 0 between transactions. Its `commits` is the sum of 1 to n after the first n commits.
BEGIN = "BEGIN; SET LOCAL lock_timeout = '5ms'; INSERT INTO journal VALUES ('open', NULL, 1)"
COMMIT = """SET LOCAL lock_timeout = 0; UPDATE clock SET commits = commits + 1;
    INSERT INTO journal SELECT 'commits', NULL, commits FROM clock; INSERT INTO journal VALUES ('open', 1); COMMIT"""
# A native subscriber cannot truncate a table while one outside of its subscription refers to it.
DROP_FOREIGN_KEYS = """DO $$ DECLARE key record; BEGIN
    FOR key IN SELECT * FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 LOOP
      EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', key.conrelid::regclass, key.conname);
    END LOOP; END $$"""


class Workload:
    def __init__(self, random: Random, source: Postgres, native: Postgres) -> None:
        self.random, self.source, self.native = random, source, connect(native, "postgres")
        self.numbers = itertools.count(1)
        self.counts = Counter[str]()
        self.tables: list[Table] = []
        self.history: list[str] = []
        self.sessions = [connect(source), connect(source)]
        self.label = "renamed 0"
        self.schema = BOOKKEEPING + "".join(map(self.add_table, random.sample(KINDS, len(KINDS))))
        # Migrations leave these alone, so that each of their changes has to arrive.
        self.stable = random.sample(self.tables, 3)
        self.native.execute(f"{self.schema}; {DROP_FOREIGN_KEYS}")
        self.sessions[0].execute(f"""{self.schema} INSERT INTO clock VALUES (1, 0);
            CREATE PUBLICATION changes; CREATE PUBLICATION inserts WITH (publish = 'insert'); {self.publish()}""")
        for table in self.tables:
            self.sessions[0].execute(";".join(self.insert(table) for _ in range(10)))
        self.native.execute(f"CREATE SUBSCRIPTION native CONNECTION '{source.url}' PUBLICATION changes, inserts")

    def reconnect(self) -> None:
        for session in self.sessions:
            session.close()
        self.sessions = [connect(self.source), connect(self.source)]

    def commits(self) -> int:
        return int(scalar(self.sessions[0], COMMITS))

    def await_native(self) -> None:
        self.sessions[0].execute(f"{BEGIN}; {COMMIT}")
        query = f"{COMMITS} WHERE (SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel)"
        wait_for("the native subscription", lambda: scalar(self.native, query) == self.commits())

    def write(self, pairs: int) -> None:
        """Two transactions at a time take turns in one thread, so that the seed decides their order."""
        for _ in range(pairs):
            running = [self.transaction(session) for session in self.sessions]
            while running:
                if not next(chosen := self.random.choice(running), False):
                    running.remove(chosen)

    def transaction(self, session: Connection) -> Iterator[bool]:
        session.execute(BEGIN)
        for _ in range(self.random.choice([1, 2, 4, 12])):
            kind, statement = self.change(self.random.choice(self.tables))
            ending = "ROLLBACK TO step" if self.random.random() < 0.1 else "RELEASE step"
            try:
                session.execute(f"SAVEPOINT step; {statement}; {ending}")
                self.counts[kind] += 1
            except (IntegrityError, LockNotAvailable):
                session.execute("ROLLBACK TO step")
            yield True
        session.execute("ROLLBACK" if self.random.random() < 0.1 else COMMIT)

    def change(self, table: Table) -> tuple[str, str]:
        random = self.random
        weights = {"insert": 30, "update": 25, "key": 10, "parent": 8, "swap": 15, "delete": 8, "truncate": 1}
        [kind] = random.choices(list(weights), list(weights.values()))
        one, some = self.rows(table, 1), self.rows(table, random.choice([1, 1, 2, 6]))
        match kind:
            case _ if table.kind == "inserts":
                # PostgreSQL rejects these if a publication has the table's updates or deletions.
                probes = f"UPDATE {table} SET part = 0 WHERE false; DELETE FROM {table} WHERE false"
                return "insert", f"{probes}; {self.insert(table)}"
            case "update" if table.columns:
                name, of = random.choice(list(table.columns.items()))
                return kind, f"UPDATE {table} SET {quote(name)} = {draw_value(random, of)} WHERE {some}"
            case "key":
                assignment = random.choice([f"id = {self.new_id(table)}", f"part = {random.choice(table.parts)}"])
                return kind, f"UPDATE {table} SET {assignment} WHERE {one}"
            case "parent" if table.parent:
                parent = f"SELECT id, part FROM {table.parent} WHERE {self.rows(table.parent, 1)}"
                return kind, f"UPDATE {table} SET (parent_id, parent_part) = ({parent}) WHERE {some}"
            case "swap" if table.has_rank:
                moves = [("low", "-1"), ("high", "low"), ("-1", "high")]
                steps = "".join(f"UPDATE {table} SET rank = {new} WHERE rank = {old};" for old, new in moves)
                ends = f"SELECT min(rank), max(rank) INTO low, high FROM {table}"
                return kind, f"DO $$ DECLARE low integer; high integer; BEGIN {ends}; {steps} END $$"
            case "delete":
                return kind, f"DELETE FROM {table} WHERE {some}"
            case "truncate":
                is_partial = table.kind == "partitioned" and random.random() < 0.5
                return kind, f"TRUNCATE {table.partition(random.choice(table.parts)) if is_partial else table} CASCADE"
        return "insert", ";".join(self.insert(table) for _ in range(random.randint(1, 3)))

    def rows(self, table: Table, count: int) -> str:
        order = f"md5(id::text || part || {self.random.randrange(1_000)})"
        return f"(tableoid, ctid) IN (SELECT tableoid, ctid FROM {table} ORDER BY {order} LIMIT {count})"

    def new_id(self, table: Table) -> str:
        """Once the tables are loaded, keys are also used again."""
        if table.kind == "identity":
            return "DEFAULT"
        is_reused = table.kind == "twins" or (self.counts and self.random.random() < 0.2)
        return IDS[table.id_type].format(self.random.randrange(3) if is_reused else next(self.numbers))

    def insert(self, table: Table) -> str:
        row = {name: draw_value(self.random, of) for name, of in table.columns.items()}
        row |= {"id": self.new_id(table), "part": str(self.random.choice(table.parts))}
        if table.has_rank:
            row["rank"] = str(next(self.numbers))
        if table.parent:
            parent = f"FROM {table.parent} WHERE {self.rows(table.parent, 1)}"
            row |= {f"parent_{name}": f"(SELECT {name} {parent})" for name in table.parent.key}
        return f"INSERT INTO {table} ({', '.join(map(quote, row))}) VALUES ({', '.join(row.values())})"

    def migrate(self) -> None:
        """The native subscriber gets the same DDL at the same position. The job's target gets none."""
        self.await_native()
        candidates = [table for table in self.tables if table not in self.stable]
        while not (script := self.migration(self.random.choice(candidates))):
            pass
        self.history.append(script)
        self.counts["DDL"] += 1
        self.native.execute(f"{script}; {DROP_FOREIGN_KEYS}")
        self.sessions[0].execute(f"{script}; {self.publish()}")
        self.native.execute("ALTER SUBSCRIPTION native REFRESH PUBLICATION WITH (copy_data = false)")

    def migration(self, table: Table) -> str | None:
        """Updates the model and returns the DDL, unless the drawn kind does not apply to the table."""
        random, number = self.random, next(self.numbers)
        is_leaf = all(other.parent is not table for other in self.tables)
        match random.choice(["table", "partition", "detach", "label", "relabel", "rename", "drop", "key", *[""] * 8]):
            case "table":
                script = self.add_table(random.choice(KINDS))
                table = self.tables[-1]
            case "partition" if table.kind == "partitioned":
                table.parts.append(number)
                script = table.create_partition(number)
            case "detach" if table.kind == "partitioned" and is_leaf and len(table.parts) > 1:
                table.is_watched = False
                script = f"DROP TABLE {table.partition(table.parts.pop(0))}"
            case "label":
                first = scalar(self.sessions[0], "SELECT enum_first(NULL::mood)")
                return f"ALTER TYPE mood ADD VALUE 'added {number}' BEFORE '{first}'"
            case "relabel":
                for other in self.tables:
                    other.is_copied_again |= any(of.startswith("mood") for of in other.columns.values())
                old, self.label = self.label, f"renamed {number}"
                return f"ALTER TYPE mood RENAME VALUE '{old}' TO '{self.label}'"
            case "rename" if is_leaf:
                script = f"ALTER TABLE {table} RENAME TO renamed{number}"
                table.is_watched, table.name = False, f"renamed{number}"
            case "drop" if is_leaf and len(self.tables) >= len(KINDS):
                table.is_watched = False
                self.tables.remove(table)
                return f"DROP TABLE {table}"
            case "key" if table.kind == "inserts":
                table.kind, table.key = "plain", ["id", "part", "stamp"]
                script = f"ALTER TABLE {table} ADD PRIMARY KEY (id, part, stamp)"
            case "" if table.columns:
                action = self.alter_column(table, f"{random.choice(['added', 'Added. é'])}{number}")
                return action and f"ALTER TABLE {table} {action}"
            case _:
                return None
        table.is_copied_again = True
        return script

    def alter_column(self, table: Table, new: str) -> str | None:
        random, columns = self.random, table.columns
        old, of = random.choice(list(columns.items()))
        # Events without a key name their rows by all columns, so any change of those writes the topic again.
        table.is_copied_again |= not table.key
        match random.choice(["add", "default", "volatile", "drop", "rename", "using", "text", *["widen"] * 5]):
            case "add":
                columns[new] = table.draw_type(random)
                return f"ADD {quote(new)} {columns[new]}"
            case "default":
                columns[new] = table.draw_type(random)
                action = f"ADD {quote(new)} {columns[new]} DEFAULT {draw_value(random, columns[new])}"
            case "volatile":
                # The native subscriber computes other values, so only the source is the oracle from here on.
                columns[new], table.is_native = "uuid", False
                action = f"ADD {quote(new)} uuid DEFAULT gen_random_uuid()"
            case "drop":
                del columns[old]
                # The job may have had no probe since it was added.
                table.is_copied_again |= old.lower().startswith("added")
                return f"DROP {quote(old)}"
            case "rename":
                columns[new] = columns.pop(old)
                action = f"RENAME {quote(old)} TO {quote(new)}"
            case "using":
                action = f"ALTER {quote(old)} TYPE {of} USING CASE WHEN stamp % 2 = 0 THEN {quote(old)} END"
            case "text":
                columns[old] = "text"
                action = f"ALTER {quote(old)} DROP DEFAULT, ALTER {quote(old)} TYPE text USING md5({quote(old)}::text)"
            case "widen" if of in WIDER:
                columns[old] = WIDER[of]
                action = f"ALTER {quote(old)} TYPE {WIDER[of]}"
                if of in ("varchar(10)", "numeric(12,2)"):
                    return action
            case _:
                return None
        table.is_copied_again = True
        return action

    def add_table(self, kind: str) -> str:
        self.tables.append(Table(self.random, next(self.numbers), kind, self.tables))
        return self.tables[-1].create(self.random)

    def publish(self) -> str:
        members = {"changes": ["clock"], "inserts": ["journal"]}
        for table in self.tables:
            if table.is_native:
                members["inserts" if table.kind == "inserts" else "changes"].append(str(table))
        return ";".join(f"ALTER PUBLICATION {name} SET TABLE {', '.join(tables)}" for name, tables in members.items())
