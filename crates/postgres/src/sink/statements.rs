//! The statements of the connector `jdbc`. The rows of each are one JSON parameter.

use crate::quoting::{joined, literal, quote};
use crate::values::{split_type, sql_type};
use arrow::datatypes::DataType;
use serde::Deserialize;
use sql::{Table, types};
use std::collections::BTreeMap;

/// A target table at this moment.
#[derive(Default, PartialEq, Eq, Deserialize)]
pub(super) struct Shape {
    /// Each type below its domains, without and with its length or precision. A cast to the first cuts nothing off.
    columns: BTreeMap<String, (String, String)>,
    /// Whether rows with different keys can conflict.
    pub(super) has_other_keys: bool,
    /// Whether a deletion can pass over a row without an error.
    pub(super) has_row_security: bool,
    cascades: Option<Vec<Cascade>>,
}

/// A foreign key by which a deletion changes other rows.
#[derive(PartialEq, Eq, Deserialize)]
struct Cascade {
    schema: String,
    table: String,
    is_own: bool,
    /// Compares `child` with `old`.
    condition: String,
}

#[derive(Default)]
pub(super) struct Statements {
    table: String,
    columns: Vec<Column>,
}

struct Column {
    /// Its name and type in the parameter.
    field: String,
    target: String,
    value: String,
    is_key: bool,
}

/// With its quotes, and after its schema if it has one.
pub fn table_name(table: &Table) -> String {
    joined(table.option("table-name").splitn(2, '.').map(quote), ".")
}

impl Shape {
    /// Returns it as JSON.
    pub(super) fn query(table: &Table) -> String {
        format!(
            "SELECT json_build_object(
               'columns', (SELECT json_object_agg(attname, (
                   WITH RECURSIVE base(id, modifier, suffix, depth) AS (
                     SELECT atttypid, atttypmod, '', 0 UNION ALL
                     SELECT d.typbasetype, d.typtypmod, CASE d.oid WHEN id THEN suffix ELSE '[]' END, depth + 1
                     FROM base JOIN pg_type t ON t.oid = id JOIN pg_type d ON d.oid IN (id, t.typelem)
                     WHERE d.typtype = 'd' AND (d.typcategory <> 'A' OR d.oid = id AND suffix = ''))
                   SELECT ARRAY[format_type(id, -1) || suffix, format_type(id, modifier) || suffix] FROM base ORDER BY depth DESC LIMIT 1))
                 FROM pg_attribute WHERE attrelid = own AND attnum > 0 AND NOT attisdropped),
               'has_row_security', row_security_active(own),
               'has_other_keys', (SELECT count(*) > 1 FROM pg_index WHERE indrelid = own AND (indisunique OR indisexclusion)),
               'cascades', (SELECT json_agg(json_build_object('schema', nspname, 'table', relname, 'is_own', c.oid = own, 'condition', (
                   SELECT string_agg(format('child.%I = old.%I', a.attname, b.attname), ' AND ')
                   FROM unnest(conkey, confkey) k(child, parent), pg_attribute a, pg_attribute b
                   WHERE (a.attrelid, a.attnum, b.attrelid, b.attnum) = (conrelid, child, confrelid, parent))) ORDER BY f.oid)
                 FROM pg_constraint f JOIN pg_class c ON c.oid = coalesce(pg_partition_root(conrelid), conrelid)
                   JOIN pg_namespace n ON n.oid = relnamespace
                 WHERE confrelid = own AND confdeltype IN ('c', 'n', 'd') AND conparentid = 0
                   AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
                   AND has_any_column_privilege(own, 'UPDATE') AND current_setting('session_replication_role') <> 'replica'))::text
             FROM CAST({} AS regclass) own",
            literal(&table_name(table))
        )
    }

    /// A name matches the column with that name, or else the one in lower case, as if it had no quotes.
    fn column(&self, name: &str) -> Option<(&String, &(String, String))> {
        self.columns.get_key_value(name).or_else(|| self.columns.get_key_value(&name.to_lowercase()))
    }

    /// The declared columns that may be rounded, each with its type in the target.
    pub(super) fn narrowed(&self, table: &Table) -> Vec<(String, String)> {
        let narrowed = table.fields().iter().filter_map(|field| {
            let (_, (_, target)) = self.column(field.name())?;
            let own = sql_type(target);
            let has_scale = !split_type(target).1.is_empty()
                && (target.starts_with("time")
                    || (target.starts_with("numeric") && own != *field.data_type()));
            // PostgreSQL cuts off trailing spaces without an error.
            let may_cut = target.starts_with("character varying(")
                || (target == "money" && *field.data_type() != DataType::Utf8);
            (has_scale || may_cut || own != *field.data_type() && own != DataType::Utf8 && !own.is_integer())
                .then(|| (field.name().clone(), target.clone()))
        });
        narrowed.collect()
    }
}

impl Statements {
    pub(super) fn new(declared: &Table, shape: &Shape) -> Result<Self, String> {
        let (table, mut columns) = (table_name(declared), Vec::new());
        for (name, data_type) in declared.fields().iter().map(|field| (field.name(), field.data_type())) {
            let (column, (target, _)) =
                shape.column(name).ok_or_else(|| format!("the table {table} has no column {name}"))?;
            let (field_type, value) = conversion(&format!("new.{}", quote(name)), data_type, target)
                .ok_or_else(|| format!("the column {name} has to be ARRAY<BYTES>"))?;
            columns.push(Column {
                field: format!("{} {field_type}", quote(name)),
                target: quote(column),
                value,
                is_key: declared.key.contains(name),
            });
        }
        Ok(Self { table, columns })
    }

    fn list(&self, is_key: Option<bool>, item: impl Fn(&Column) -> String, separator: &str) -> String {
        joined(
            self.columns
                .iter()
                .filter(|column| is_key.is_none_or(|is_key| column.is_key == is_key))
                .map(item),
            separator,
        )
    }

    fn rows(&self, is_key: Option<bool>) -> String {
        format!(
            "json_to_recordset($1::text::json) AS new({})",
            self.list(is_key, |column| column.field.clone(), ", ")
        )
    }

    /// The keys in the parameter that are those of a row.
    fn keys_of(&self, row: &str) -> String {
        let equal = self.list(
            Some(true),
            |Column { target, value, .. }| format!("{row}.{target} = {value}"),
            " AND ",
        );
        format!("{} WHERE {equal}", self.rows(Some(true)))
    }

    pub(super) fn upsert(&self) -> String {
        let [all, key] =
            [None, Some(true)].map(|is_key| self.list(is_key, |column| column.target.clone(), ", "));
        let updates =
            self.list(Some(false), |Column { target, .. }| format!("{target} = excluded.{target}"), ", ");
        let conflict = match (key.is_empty(), updates.is_empty()) {
            (true, _) => String::new(),
            (false, true) => format!("ON CONFLICT ({key}) DO NOTHING"),
            (false, false) => format!("ON CONFLICT ({key}) DO UPDATE SET {updates}"),
        };
        let values = self.list(None, |column| column.value.clone(), ", ");
        format!(
            "INSERT INTO {} ({all}) OVERRIDING SYSTEM VALUE SELECT {values} FROM {} {conflict}",
            self.table,
            self.rows(None)
        )
    }

    pub(super) fn delete(&self) -> String {
        format!("DELETE FROM {} AS old USING {}", self.table, self.keys_of("old"))
    }

    pub(super) fn find(&self) -> String {
        format!("SELECT FROM {} AS old, {}", self.table, self.keys_of("old"))
    }

    pub(super) fn lock(&self) -> String {
        format!("{} FOR UPDATE OF old", self.find())
    }

    /// The tables whose rows a deletion must not cascade to, each with a query that finds such a row. The jobs that
    /// write `peers` delete those rows themselves, or give them another parent.
    pub(super) fn guards(&self, shape: &Shape, peers: &[String], guards_own: bool) -> Vec<(String, String)> {
        let guard = |Cascade { schema, table, is_own, condition }: &Cascade| {
            let name = format!("{}.{}", quote(schema), quote(table));
            let stays = if *is_own {
                format!("NOT EXISTS (SELECT FROM {})", self.keys_of("child"))
            } else {
                "true".to_owned()
            };
            let query = format!(
                "SELECT FROM {name} AS child, {} AS old, {} AND {condition} AND {stays} LIMIT 1",
                self.table,
                self.keys_of("old")
            );
            ((*is_own && guards_own) || peers.contains(&name) || peers.contains(&quote(table)))
                .then_some((name, query))
        };
        shape.cascades.iter().flatten().filter_map(guard).collect()
    }
}

/// The type of a field in the parameter, and the expression that gives its column's type.
#[expect(clippy::wildcard_enum_match_arm, reason = "PostgreSQL reads the JSON of the other types")]
fn conversion<'a>(field: &str, data_type: &DataType, target: &'a str) -> Option<(&'a str, String)> {
    let cast = format!("CAST({field} AS {target})");
    Some(match data_type {
        DataType::Binary => ("text", format!("decode({field}, 'base64')")),
        DataType::Utf8 => ("text", cast),
        own if target == "bytea[]" && *own == types::array(DataType::Binary) => (
            "text[]",
            format!(
                "CASE WHEN {field} IS NOT NULL THEN ARRAY(SELECT decode(one, 'base64') FROM unnest({field}) one) END"
            ),
        ),
        own if target == "bytea[]" && own.is_nested() => return None,
        own if target.ends_with("[]") && *own == types::array(DataType::Utf8) => ("text[]", cast),
        // ISO 8601 gives the years after 9999 a sign.
        own if own.is_temporal() && sql_type(target).is_temporal() => {
            ("text", format!("CAST(ltrim({field}, '+') AS {target})"))
        }
        _ => (target, cast),
    })
}
