"""Random tables, with the bookkeeping that the checks need.

A trigger gives each version of a row a new `stamp`. Another one appends the old and the new stamp to `journal`, so the
journal has the sum of each table's stamps at every moment. If the triggers fire in a target, its content differs.
"""

import re
from collections.abc import Sequence
from random import Random

from values import DEFINITIONS, draw_type, quote

BOOKKEEPING = f"""{DEFINITIONS}
    CREATE SCHEMA "Odd. ""schema";
    CREATE SEQUENCE stamps;
    CREATE TABLE clock (id integer PRIMARY KEY, commits bigint);
    CREATE TABLE journal (subject text, removed bigint, stamp bigint);
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      NEW.stamp := nextval('public.stamps'); RETURN NEW;
    END $$;
    CREATE FUNCTION log_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      INSERT INTO public.journal VALUES (TG_ARGV[0], OLD.stamp, NEW.stamp); RETURN NULL;
    END $$;
    CREATE FUNCTION log_truncate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      EXECUTE format('INSERT INTO public.journal SELECT %L, sum(stamp) FROM %s', TG_ARGV[0], TG_RELID::regclass);
      RETURN NULL;
    END $$;
"""
NAMES = ["plain", "MixedCase", "two words", 'q"uo\'te`', "a.b,*", "größe表", "x; --", "$1 %s \\", "long" * 13]
# How a number becomes a value of the column `id`.
IDS = {
    "integer": "{}",
    "numeric": "{}.50",
    "text": "'k\"''\\ é{}'",
    "uuid": "md5('{}')::uuid",
    "bytea": "int4send({})",
    "timestamptz": "to_timestamp({}.000001)",
}
KEYED = ["plain", "identity", "partitioned", "index", "full"]
# `twins` has equal rows, and `inserts` has no replica identity.
KINDS = [*KEYED, "keyless", "twins", "inserts"]


class Table:
    def __init__(self, random: Random, number: int, kind: str, earlier: Sequence["Table"]) -> None:
        self.subject, self.kind = f"table {number}", kind
        self.schema, self.name = random.choice(["public", 'Odd. "schema']), f"{random.choice(NAMES)}{number}"
        self.id_type = "integer" if kind == "identity" else random.choice(list(IDS))
        self.key = ["id", "part"][: 2 if kind == "partitioned" else random.randint(1, 2)] if kind in KEYED else []
        self.parts = [0, 1]
        # False once its rows have left by DDL, which the journal does not record.
        self.is_watched = True
        # True after DDL for which the job may copy the table in place of its changes.
        self.is_copied_again = False
        self.is_full = kind in ("full", "keyless", "twins")
        # With REPLICA IDENTITY FULL, native replication takes neither all types nor generated columns.
        self.is_native = not self.is_full or random.random() < 0.5
        count = 0 if kind == "twins" else random.randint(3, 10)
        self.columns = {f"{random.choice(NAMES)}{n}": self.draw_type(random) for n in range(count)}
        self.has_rank = bool(self.key) and kind != "partitioned" and random.random() < 0.6
        parents = [table for table in (*earlier, self) if table.key and "stamp" not in table.key and table.is_watched]
        self.parent = random.choice(parents) if parents and kind in (*KEYED, "keyless") else None

    def __str__(self) -> str:
        return f"{quote(self.schema)}.{quote(self.name)}"

    def draw_type(self, random: Random) -> str:
        return draw_type(random, needs_equality=self.is_full and self.is_native)

    def topic(self) -> str:
        def escape(match: re.Match[str]) -> str:
            return "_" if match[0].isascii() else f"_u{ord(match[0]):04x}"

        return ".".join(re.sub("[^A-Za-z0-9-]", escape, name) for name in (self.schema, self.name))

    def references(self) -> str:
        return ", ".join(f"parent_{column}" for column in self.parent.key) if self.parent else ""

    def create(self, random: Random) -> str:
        identity = f"GENERATED {random.choice(['ALWAYS', 'BY DEFAULT'])} AS IDENTITY" if self.kind == "identity" else ""
        items = [f"id {self.id_type} NOT NULL {identity}", "part integer NOT NULL", "stamp bigint DEFAULT 1"]
        items += ['"order" required DEFAULT 1', *(f"{quote(name)} {of}" for name, of in self.columns.items())]
        if not (self.is_full and self.is_native) and random.random() < 0.5:
            items.append("doubled bigint GENERATED ALWAYS AS (stamp * 2) STORED")
        if self.has_rank:
            items.append("rank integer UNIQUE")
        random.shuffle(items)
        if self.key:
            constraint = "UNIQUE" if self.kind == "index" else "PRIMARY KEY"
            items.append(f'CONSTRAINT "{self.subject} key" {constraint} ({", ".join(self.key)})')
        if self.parent:
            items.append(f"""parent_id {self.parent.id_type}, parent_part integer,
                FOREIGN KEY ({self.references()}) REFERENCES {self.parent} ({", ".join(self.parent.key)})
                ON UPDATE CASCADE ON DELETE {random.choice(["CASCADE", "SET NULL", "RESTRICT"])}""")
        script = f"CREATE TABLE {self} ({', '.join(items)})"
        if self.kind == "partitioned":
            script += " PARTITION BY LIST (part);" + "".join(map(self.create_partition, self.parts))
        else:
            script += ";" + self.log_truncate(str(self))
        if self.is_full:
            script += f"ALTER TABLE {self} REPLICA IDENTITY FULL;"
        if self.kind == "index":
            script += f'ALTER TABLE {self} REPLICA IDENTITY USING INDEX "{self.subject} key";'
        if self.kind != "twins":
            script += f"CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON {self} FOR EACH ROW EXECUTE FUNCTION stamp();"
        return f"""{script} CREATE TRIGGER log_row AFTER INSERT OR UPDATE OR DELETE ON {self}
            FOR EACH ROW EXECUTE FUNCTION log_row('{self.subject}');"""

    def partition(self, part: int) -> str:
        return f'"{self.subject} part {part}"'

    def create_partition(self, part: int) -> str:
        name = self.partition(part)
        return f"CREATE TABLE {name} PARTITION OF {self} FOR VALUES IN ({part}); {self.log_truncate(name)}"

    def log_truncate(self, name: str) -> str:
        return f"CREATE TRIGGER log_truncate BEFORE TRUNCATE ON {name} EXECUTE FUNCTION log_truncate('{self.subject}');"
