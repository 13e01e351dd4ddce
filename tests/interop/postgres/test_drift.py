"""Sources and targets that differ from what a job has known, although no statement fails."""

from replication_case import ReplicationCase


class Drift(ReplicationCase):
    def start(self, columns, row):
        self.on(self.source, f"CREATE TABLE t (id int PRIMARY KEY, {columns}); INSERT INTO t VALUES (1, {row})")
        self.catch_up()

    def test_another_expression_beside_a_rename_waits_and_its_remedy_works(self):
        self.start("v int, g int GENERATED ALWAYS AS (v * 2) STORED", 1)
        self.on(self.source, "ALTER TABLE t RENAME v TO u")
        self.assert_equal_everywhere()
        redefinition = "ALTER TABLE t DROP g, ADD g int GENERATED ALWAYS AS (w * 7) STORED"
        self.on(self.source, f"BEGIN; ALTER TABLE t RENAME u TO w; {redefinition}; COMMIT")
        self.shows("waiting", "if you drop it")
        self.on(self.target, "ALTER TABLE t DROP g")
        self.assert_equal_everywhere()
        self.assertEqual(self.on(self.target, "SELECT g FROM t"), ["7"])

    def test_a_dropped_generated_column_rejects_no_rows(self):
        self.start("v text, g int GENERATED ALWAYS AS (v::int) STORED", "'1'")
        self.on(self.source, "ALTER TABLE t DROP g; UPDATE t SET v = 'x'")
        self.assert_equal_everywhere()

    def test_a_generated_column_takes_the_name_of_a_renamed_one(self):
        self.start("v int", 1)
        addition = "ALTER TABLE t ADD v int GENERATED ALWAYS AS (w + 1) STORED"
        self.on(self.source, f"BEGIN; ALTER TABLE t RENAME v TO w; {addition}; COMMIT")
        self.assert_equal_everywhere()

    def test_a_row_that_is_written_while_labels_are_swapped_gets_its_final_label(self):
        self.on(self.source, "CREATE TYPE e AS ENUM ('a', 'b')")
        self.start("v e", "'a'")
        swap = "".join(f"ALTER TYPE e RENAME VALUE '{old}' TO '{new}';" for old, new in ("ax", "ba", "xb"))
        self.on(self.source, f"BEGIN; {swap} INSERT INTO t VALUES (2, 'a'); {swap} COMMIT")
        self.assert_equal_everywhere()

    def test_a_target_without_the_position_is_not_loaded_again(self):
        self.start("v int", 1)
        self.target.sql("ALTER SCHEMA _ottla RENAME TO away")
        self.on(self.source, "INSERT INTO t VALUES (2, 2)")
        self.shows("waiting", "may lead to another database")
        self.target.sql("ALTER SCHEMA away RENAME TO _ottla")
        self.assert_equal_everywhere()
