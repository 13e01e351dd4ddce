"""Draws queries and a life for their jobs, and compares their tables with DuckDB on the same records.

A job that stops or refuses a statement has to name a remedy, which the test then follows.
"""

import argparse
import json
import os
import random
import re
import subprocess
from collections import Counter

import duckdb
from faults import job, kill, restart

from examples.stack import Failure, Node, Stack, wait_for

# Both engines read these alike. `{factor}` is the part that a replacement changes.
QUERIES = [
    "SELECT k, SUM(amount) * {factor} AS a, SUM(r) AS b FROM {rows} GROUP BY k",
    "SELECT COUNT(*) * {factor} AS a, MAX(amount) AS b, MIN(r) AS c FROM {rows}",
    "SELECT id, k, amount * {factor} AS a, r FROM {rows} WHERE amount > 20",
    "SELECT k, COUNT(DISTINCT amount) * {factor} AS a, MAX(r) AS b FROM {rows} GROUP BY k",
    "SELECT k, SUM(r) * {factor} AS a FROM {rows} GROUP BY k HAVING SUM(amount) > 90",
    """SELECT c, SUM(t) * {factor} AS a, MAX(m) AS b
       FROM (SELECT k, COUNT(*) AS c, SUM(amount) AS t, MAX(r) AS m FROM {rows} GROUP BY k) g GROUP BY c""",
    "SELECT team, SUM(amount) * {factor} AS a, SUM(r) AS b FROM {rows} JOIN teams ON s.k = teams.k GROUP BY team",
    """SELECT k, place, amount * {factor} AS a, r FROM (
       SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY amount DESC, id) AS place FROM {rows}) g WHERE place < 3""",
    "SELECT * FROM orders",
]
# The first fails for a record with n = 0, and the second gives the same for all others.
FAILING, CORRECTED = "MOD(7, n)", "CASE WHEN n = 0 THEN 0 ELSE MOD(7, n) END"
KEEP = "SET 'ottla.old-rows' = 'keep';"
TEAMS = [{"k": k, "team": k % 2} for k in range(4)]


def normalized(rows):
    """Without the order of rows and columns, the types of numbers, and NULLs."""
    return Counter(frozenset((name, float(value)) for name, value in row.items() if value is not None) for row in rows)


class Job:
    def __init__(self, life, name, query):
        self.life, self.node, self.name, self.query = life, life.node, name, query
        self.factor, self.remainder, self.declaration = 1, FAILING, ""

    def select(self, condition=""):
        rows = f"(SELECT id, k, amount, {self.remainder} AS r FROM orders {condition}) s"
        return self.query.format(factor=self.factor, rows=rows)

    def run(self, *flags, settings=""):
        """Runs its statement, and then the remedy that a refusal names."""
        script = f"{settings} {self.declaration} CREATE OR REPLACE TABLE {self.name} AS {self.select()}"
        try:
            self.node.cli("sql", *flags, stdin=script)
        except Failure as failure:
            self.life.note(f"  {self.name}: {str(failure)[-200:].strip()}")
            if f"`ottla topic delete {self.name}`" in str(failure):
                self.node.cli("job", "delete", self.name)
                self.node.cli("topic", "delete", self.name)
                self.run()
            elif "--rebuild recomputes" in str(failure):
                self.run("--rebuild")
            elif "needs wider columns" not in str(failure):
                raise

    def correct(self):
        """Only the records of a table without updates can be redriven."""
        self.remainder = CORRECTED
        if self.life.has_updates:
            self.run("--rebuild")
        else:
            self.run(settings=KEEP)
            self.redrive()

    def redrive(self):
        self.await_input()
        command = [self.node.program, "redrive", f"sql.{self.name}", "-b", str(self.node.kafka)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        self.life.note(f"  {self.name}: {done.stdout.strip()} {done.stderr.strip()[:60]}")
        if "withdraws the command" in done.stderr or "needs wider columns" in done.stderr:
            self.redrive()

    def await_input(self):
        def is_current():
            status = job(self.node, self.name)
            if status["state"] == "failed":
                wider = re.search("with --rebuild: (.*?;)", status["detail"])
                assert wider, status
                self.life.note(f"  {self.name} is rebuilt with {wider[1]}")
                # The remedy pins the columns, so it also allows for the next fraction.
                self.declaration = wider[1].replace("`amount` BIGINT", "`amount` DOUBLE")
                self.run("--rebuild")
                return False
            return status["state"] == "running" and sum(at["offset"] for at in status["positions"]) >= self.records()

        wait_for(f"{self.name} to read its input", is_current)

    def records(self):
        return self.life.count + ("teams" in self.query) * len(TEAMS)

    def check(self, oracle):
        result = oracle.execute(self.select("WHERE n <> 0" if self.remainder == FAILING else ""))
        names = [column[0] for column in result.description]
        expected = normalized(dict(zip(names, row, strict=True)) for row in result.fetchall())
        found = Counter()

        def is_equal():
            nonlocal found
            self.await_input()
            found = normalized(self.node.sql(f"SELECT * FROM {self.name}"))
            return found == expected

        try:
            wait_for(f"{self.name} to equal its query", is_equal)
        except Failure:
            status = job(self.node, self.name)
            raise Failure(f"{status} lacks {expected - found}, and has too many of {found - expected}") from None


class Life:
    def __init__(self, stack, seed, queries):
        self.node, self.random, self.history = Node(stack), random.Random(seed), []
        self.has_updates = seed % 2 == 1
        self.rows, self.count, self.partitions, self.is_unusual = {}, 0, 1, False
        policy = "compact" if self.has_updates else "delete"
        self.node.cli("topic", "create", "orders", "--partitions=1", f"--config=cleanup.policy={policy}")
        self.node.produce("teams", TEAMS)
        self.write()
        self.jobs = [Job(self, f"job{at}", query) for at, query in enumerate(self.random.sample(QUERIES, queries))]
        for one in self.jobs:
            one.run()

    def note(self, line):
        self.history.append(line)

    def write(self):
        lines, draw = [], self.random.randrange
        for _ in range(6):
            key = draw(12) if self.has_updates else self.count + len(lines)
            row = {"id": key, "k": draw(5), "amount": draw(100), "n": draw(1, 6)}
            if self.is_unusual:
                unusual = [{}, {}, {"amount": draw(400) / 4}, {"n": 0}, {f"extra{draw(2)}": draw(9)}]
                row |= self.random.choice(unusual)
            if self.has_updates and self.is_unusual and draw(5) == 0:
                self.rows.pop(key, None)
                lines.append(f"{key}|\n")
            else:
                self.rows[key] = row
                lines.append(f"{key}|{json.dumps(row)}\n")
        self.node.cli("produce", "orders", "-Z", "-K", "|", stdin="".join(lines))
        self.count += len(lines)

    def step(self):
        one = self.random.choice(self.jobs)
        action = self.random.choice(["pause", "kill", "grow", "replace", "rebuild", "correct", "redrive"])
        self.note(f"{action} {one.name}")
        match action:
            case "pause":
                self.node.cli("job", "pause", one.name)
                self.write()
                try:
                    self.node.cli("job", "resume", one.name)
                except Failure as failure:
                    assert "needs wider columns" in str(failure), failure
            case "kill":
                self.write()
                kill(self.node.process)
                restart(self.node.process)
            case "grow":
                self.partitions += 1
                self.node.cli("topic", "alter", "orders", f"--partitions={self.partitions}")
            case "replace" | "rebuild":
                one.factor = self.random.randrange(1, 9)
                one.run(*["--rebuild"] * (action == "rebuild"))
            case "correct":
                one.correct()
            case "redrive":
                one.redrive()
        self.write()

    def check(self):
        with duckdb.connect() as oracle:
            columns = ["id", "k", "amount", "n", "extra0", "extra1"]
            types = ", ".join(f"{name} {'DOUBLE' if name == 'amount' else 'BIGINT'}" for name in columns)
            oracle.execute(f"CREATE TABLE orders ({types}); CREATE TABLE teams (k BIGINT, team BIGINT)")
            for row in self.rows.values():
                oracle.execute("INSERT INTO orders VALUES (?, ?, ?, ?, ?, ?)", [row.get(name) for name in columns])
            oracle.executemany("INSERT INTO teams VALUES (?, ?)", [list(row.values()) for row in TEAMS])
            for one in self.jobs:
                one.check(oracle)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=int(os.environ.get("TEST_SEED", "1")))
    parser.add_argument("--seeds", type=int, default=2, help="odd ones have an input with updates")
    parser.add_argument("--steps", type=int, default=8)
    parser.add_argument("--queries", type=int, default=4)
    options = parser.parse_args()
    for seed in range(options.seed, options.seed + options.seeds):
        with Stack() as stack:
            life = Life(stack, seed, options.queries)
            try:
                for step in range(options.steps):
                    life.is_unusual = step > 0
                    life.step()
                    life.check()
            except (Failure, AssertionError):
                print(f"--seed={seed} has failed after:", *life.history, sep="\n")
                raise
        print(f"--seed={seed}: {options.queries} tables equal their queries after each of {options.steps} steps")


if __name__ == "__main__":
    main()
