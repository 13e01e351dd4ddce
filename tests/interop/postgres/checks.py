"""Compares a target and topics with the source, without Ottla's own client or `ottla job verify`."""

import base64
import json
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Sequence
from decimal import Decimal
from typing import Any

import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from schema import Table
from servers import Connection, connect, scalar
from values import literal, quote

from examples.cdc.postgres import Postgres
from examples.stack import TIMEOUT_SECONDS, Node, Row

# The key and the value.
Record = tuple[Any, Any]
JSON_TYPES = {"smallint": Decimal, "integer": Decimal, "bigint": Decimal, "boolean": bool, "numeric": str, "text": str}


class Reader:
    """Checks that a snapshot of the target has whole transactions, in the order of their commits, and no orphans."""

    def __init__(self, target: Postgres, tables: Sequence[Table]) -> None:
        self.target, self.tables, self.connection = target, tables, connect(target)
        # The numbers of commits in the snapshots that were checked.
        self.seen = {0}

    def check(self) -> None:
        watched = {table: str(table) for table in list(self.tables) if table.is_watched}
        try:
            if self.connection.closed:
                self.connection = connect(self.target)
            # The reader yields before a deadlock with the job's DDL is detected.
            self.connection.execute("SET lock_timeout = '200ms'")
            present = self.present(watched)
            found = {(what, subject): n for what, subject, n in self.connection.execute(self.query(present))}
            if present != self.present(watched):
                return
        except psycopg.OperationalError:
            return
        commits = int(found["clock", ""])
        where = f"the target at commit {commits}"
        assert commits >= max(self.seen), f"{where} was at commit {max(self.seen)} before"
        assert found["journal", "open"] == 0, f"{where} has a part of a transaction"
        assert found["journal", "commits"] == commits * (commits + 1) // 2, f"{where} lacks or repeats a transaction"
        for table in (table for table in watched if table.is_watched):
            rows, journal, orphans = (found.get((what, table.subject)) or 0 for what in ("rows", "journal", "orphans"))
            assert rows == journal, f"{where}: the stamps of {table} add up to {rows}, and in the journal to {journal}"
            assert not orphans, f"{where}: {orphans} rows of {table} have no parent"
        self.seen.add(commits)

    def present(self, names: dict[Table, str]) -> dict[Table, str]:
        probes = ", ".join(f"to_regclass({literal(name)})" for name in names.values())
        [found] = self.connection.execute(f"SELECT {probes}")
        return {table: name for (table, name), exists in zip(names.items(), found, strict=True) if exists}

    def query(self, names: dict[Table, str]) -> str:
        parts = [
            "SELECT 'clock', '', commits FROM clock",
            "SELECT 'journal', subject, sum(coalesce(stamp, 0) - coalesce(removed, 0)) FROM journal GROUP BY subject",
        ]
        for table, name in names.items():
            parts.append(f"SELECT 'rows', '{table.subject}', sum(stamp) FROM {name}")
            if table.parent in names:
                parts.append(f"""SELECT 'orphans', '{table.subject}', count(parent_id) FROM {name} WHERE
                    ({table.references()}) NOT IN (SELECT {", ".join(table.parent.key)} FROM {names[table.parent]})""")
        return " UNION ALL ".join(parts)


def assert_same(what: str, found: Iterable[Hashable], expected: Iterable[Hashable]) -> None:
    difference = Counter(found)
    difference.subtract(expected)
    surplus, missing = (sorted(map(str, side.elements())) for side in (+difference, -difference))
    report = [f"{what}: {len(missing)} missing, {len(surplus)} surplus", *missing[:3], "---", *surplus[:3]]
    assert not missing and not surplus, "\n".join(report)


def columns(source: Connection, table: str, *, with_generated: bool) -> dict[str, str]:
    query = """SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = %s::regclass
        AND attnum > 0 AND NOT attisdropped AND (%s OR attgenerated = '') ORDER BY attname <> 'stamp', attnum"""
    return dict(source.execute(query, [table, with_generated]).fetchall())


def content(connection: Connection, relation: str, names: Iterable[str]) -> list[tuple[Any, ...]]:
    """The text of each value, or the digest of a long one."""
    texts = (f"{quote(name)}::text" for name in names)
    cells = ", ".join(f"CASE WHEN length({text}) > 80 THEN md5({text}) ELSE {text} END" for text in texts)
    return connection.execute(f"SELECT {cells} FROM {relation}").fetchall()


def read_topics(node: Node, prefix: str) -> dict[str, list[Record]]:
    """The committed records of each topic, by its name without the prefix."""
    settings = {"group.id": "checks", "isolation.level": "read_committed", "enable.partition.eof": True}
    consumer = Consumer({"bootstrap.servers": str(node.kafka), "enable.auto.commit": False, **settings})
    unread = {name for name in consumer.list_topics(timeout=TIMEOUT_SECONDS).topics if name.startswith(prefix)}
    topics: dict[str, list[Record]] = {name: [] for name in unread}
    consumer.assign([TopicPartition(name, 0, OFFSET_BEGINNING) for name in unread])
    while unread:
        message = consumer.poll(TIMEOUT_SECONDS)
        assert message is not None, f"the ends of {unread} were not reached"
        if error := message.error():
            assert error.code() == KafkaError._PARTITION_EOF, error
            unread.discard(str(message.topic()))
        else:
            value = json.loads(message.value() or "null", parse_float=Decimal, parse_int=Decimal)
            topics[str(message.topic())].append((message.key(), value))
    consumer.close()
    return {name.removeprefix(prefix): records for name, records in topics.items()}


def fold(topic: str, records: Sequence[Record]) -> list[Row]:
    """The rows after all events. Each event has to fit the rows before it."""
    rows: dict[Hashable, list[Row]] = defaultdict(list)
    for at, (key, event) in enumerate(records):
        where = f"record {at} of {topic}, with the key {key}"
        if event is None:
            assert key and not rows[key], f"{where}, is a tombstone without a deletion"
            continue
        assert event.keys() >= {"before", "after", "source", "op", "ts_ms"}, where
        if event["op"] in "ud":
            versions = rows[key or identify(event["before"])]
            assert versions, f"{where}, changes a missing row: {event}"
            versions.pop(0)
        if event["op"] == "d":
            assert not key or (key, None) in records[at + 1 : at + 2], f"{where}, lacks its tombstone"
        elif key:
            assert event["op"] == "r" or not rows[key], f"{where}, inserts an existing row"
            rows[key] = [event["after"]]
        else:
            rows[identify(event["after"])].append(event["after"])
    return [row for versions in rows.values() for row in versions]


def identify(row: Row) -> Hashable:
    return row.get("id"), row.get("part"), row.get("stamp")


def assert_topic(source: Connection, table: str, rows: Sequence[Row]) -> None:
    """PostgreSQL parses the values of the events, so the comparison does not depend on their notation."""
    types = columns(source, table, with_generated=False)
    texts = json.dumps([[to_text(row.get(name), of) for name, of in types.items()] for row in rows])
    cells = ", ".join(f"(value->>{at})::{of} AS {quote(name)}" for at, (name, of) in enumerate(types.items()))
    parsed = f"(SELECT {cells} FROM jsonb_array_elements({literal(texts)})) AS events"
    assert_same(f"the topic of {table} {types}", content(source, parsed, types), content(source, table, types))


def to_text(value: Any, type_name: str) -> str | None:
    if value is None:
        return None
    if isinstance(value, list):
        assert type_name.endswith("[]"), f"{value} is not a {type_name}"
        return "{" + (";" if type_name == "box[]" else ",").join(to_element(item, type_name) for item in value) + "}"
    assert isinstance(value, JSON_TYPES.get(type_name, object)), f"{value!r} is not a {type_name}"
    return "\\x" + base64.b64decode(str(value), validate=True).hex() if type_name == "bytea" else str(value)


def to_element(item: Any, array_type: str) -> str:
    if item is None or isinstance(item, list):
        return to_text(item, array_type) or "NULL"
    return '"' + str(to_text(item, array_type.removesuffix("[]"))).replace("\\", "\\\\").replace('"', '\\"') + '"'


def assert_once(what: str, source: Connection, table: Table, stamps: Sequence[int], since: int) -> None:
    """No version of a row has arrived twice, and none is missing after the stamp `since`."""
    query = f"SELECT array(SELECT stamp FROM journal WHERE subject = '{table.subject}' AND stamp IS NOT NULL)"
    arrived = set(stamps)
    expected = [stamp for stamp in scalar(source, query) if stamp > since or stamp in arrived]
    assert_same(f"the versions of {table} in {what}", stamps, expected)
