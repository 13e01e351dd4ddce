//! Turns changes into statements. It has no clock and no I/O.
//!
//! The target's transaction hides the order of the changes in it, so those of a table are merged by key, and applied by
//! a few statements. Each has one array of texts for each column.

use crate::replication::shape::{Name, Shape};
use postgres::pgoutput::{Change, Relation, Value};
use postgres::quoting::{joined, quote};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// How the changes of a relation reach its target table.
pub(super) struct Route {
    pub(super) relation: Rc<Relation>,
    pub(super) name: Name,
    /// The table as `UPDATE` and `DELETE` name it.
    table: String,
    columns: Vec<Column>,
    /// The columns of the target that the changes lack.
    others: Vec<String>,
    /// The places of the key in a row.
    pub(super) key: Vec<usize>,
    /// Whether triggers can see the order of its changes.
    pub(super) is_ordered: bool,
}

struct Column {
    /// In a row of the relation.
    place: usize,
    quoted: String,
    type_name: String,
    /// Below all domains, with its operator `=`.
    base: (String, String),
    is_always: bool,
}

pub(super) struct Statement<'a> {
    pub(super) route: &'a Route,
    pub(super) sql: String,
    pub(super) arrays: Vec<Vec<&'a Value>>,
    /// The rows that it has to find.
    pub(super) expected: usize,
}

/// In the order in which they free and take keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Delete,
    Update,
    /// An update of the key.
    Move,
    Insert,
}

/// One or more changes of a row.
struct Operation<'a> {
    /// It comes after those of lower levels. The operations of one level have different keys.
    level: usize,
    kind: Kind,
    before: &'a [Value],
    after: Vec<&'a Value>,
}

impl Route {
    /// `None` if the target lacks a column of the key.
    pub(super) fn new(relation: Rc<Relation>, key: Vec<usize>, actual: &Shape) -> Option<Self> {
        let column = |(place, own): (usize, &pg_walstream::ColumnInfo)| {
            let column = actual.column(&own.name).filter(|column| column.generated.is_none())?;
            let (base, equality) = actual.base_type(column);
            let (quoted, type_name) = (quote(&column.name), column.type_name.clone());
            Some(Column {
                place,
                quoted,
                type_name,
                base: (base.to_owned(), equality.to_owned()),
                is_always: column.is_always,
            })
        };
        let columns: Vec<_> = relation.columns.iter().enumerate().filter_map(column).collect();
        let others =
            actual.stored().filter(|column| relation.columns.iter().all(|own| *own.name != column.name));
        let others = others.map(|column| column.name.clone()).collect();
        let is_complete = !columns.is_empty()
            && key.iter().all(|place| columns.iter().any(|column| column.place == *place));
        let (name, table, is_ordered) = (actual.name.clone(), actual.relation(), actual.has_triggers);
        is_complete.then_some(Self { relation, name, table, columns, others, key, is_ordered })
    }

    /// The statements for changes of this relation, of which only the first may be a `TRUNCATE`.
    pub(super) fn statements<'a>(&'a self, changes: &[&'a Change]) -> Vec<Statement<'a>> {
        let mut groups = BTreeMap::<_, Vec<Operation<'a>>>::new();
        for operation in if self.key.is_empty() { without_key(changes) } else { self.merged(changes) } {
            let unchanged = Vec::from_iter(
                (0..operation.after.len()).filter(|place| operation.after[*place].is_unchanged()),
            );
            groups.entry((operation.level, operation.kind, unchanged)).or_default().push(operation);
        }
        let truncation = changes.first().filter(|first| first.old.is_none() && first.new.is_none());
        let truncation = truncation.map(|_| Statement {
            route: self,
            sql: format!("DELETE FROM {}", self.table),
            arrays: Vec::new(),
            expected: 0,
        });
        truncation
            .into_iter()
            .chain(
                groups
                    .into_iter()
                    .map(|((_, kind, unchanged), rows)| self.statement(kind, &unchanged, &rows)),
            )
            .collect()
    }

    fn merged<'a>(&self, changes: &[&'a Change]) -> Vec<Operation<'a>> {
        let (mut operations, mut latest) = (
            Vec::<Operation<'a>>::new(),
            HashMap::<Vec<&[u8]>, usize, foldhash::fast::FixedState>::default(),
        );
        for change in changes {
            let key = |row: &'a [Value]| Vec::from_iter(self.key.iter().map(|place| row[*place].as_bytes()));
            let (before, after) = (change.before(), change.new.as_deref());
            let kind = match (before, after) {
                (None, None) => continue,
                (None, Some(_)) => Kind::Insert,
                (Some(_), None) => Kind::Delete,
                (Some(_), Some(_)) if change.changes_key(&self.key) => Kind::Move,
                (Some(_), Some(_)) => Kind::Update,
            };
            let keys = [before.filter(|_| kind != Kind::Update).map(key), after.map(key)];
            let earlier = keys.each_ref().map(|key| latest.get(key.as_ref()?).copied());
            // An update follows an operation that has left a row with its key.
            if let Some(at) = earlier[1].filter(|at| {
                kind == Kind::Update && matches!(operations[*at].kind, Kind::Insert | Kind::Update)
            }) {
                let values = operations[at].after.iter_mut().zip(after.unwrap_or_default());
                values.filter(|(_, new)| !new.is_unchanged()).for_each(|(old, new)| *old = new);
                continue;
            }
            let level = earlier.into_iter().flatten().map(|at| operations[at].level + 1).max().unwrap_or(0);
            latest.extend(keys.into_iter().flatten().map(|key| (key, operations.len())));
            operations.push(Operation {
                level,
                kind,
                before: before.unwrap_or_default(),
                after: after.into_iter().flatten().collect(),
            });
        }
        operations
    }

    fn statement<'a>(&'a self, kind: Kind, unchanged: &[usize], rows: &[Operation<'a>]) -> Statement<'a> {
        let is_key = |column: &&Column| self.key.contains(&column.place);
        let old = Vec::from_iter(
            self.columns
                .iter()
                .filter(|column| kind != Kind::Insert && (self.key.is_empty() || is_key(column))),
        );
        let new = Vec::from_iter(
            self.columns.iter().filter(|column| kind != Kind::Delete && !unchanged.contains(&column.place)),
        );
        let new = Vec::from_iter(new.into_iter().filter(|column| kind != Kind::Update || !is_key(column)));
        let befores = old.iter().map(|column| rows.iter().map(|row| &row.before[column.place]).collect());
        let arrays: Vec<_> = befores
            .chain(new.iter().map(|column| rows.iter().map(|row| row.after[column.place]).collect()))
            .collect();
        let names = old
            .iter()
            .map(|column| format!("o{}", column.place))
            .chain(new.iter().map(|column| format!("n{}", column.place)));
        let given = format!(
            "ROWS FROM ({}) given({})",
            joined((1..=arrays.len()).map(|at| format!("unnest(${at})")), ", "),
            joined(names, ", ")
        );
        let value = |column: &&Column| format!("CAST(given.n{} AS {})", column.place, column.type_name);
        let equal = |Column { place, quoted, base: (base, equality), .. }: &Column| {
            format!("CAST(old.{quoted} AS {base}) {equality} CAST(given.o{place} AS {base})")
        };
        let (table, condition) = (&self.table, joined(old.iter().copied().map(equal), " AND "));
        let sql = match kind {
            Kind::Insert => {
                self.insert(&new, &[], &format!("{} FROM {given}", joined(new.iter().map(value), ", ")))
            }
            Kind::Delete if self.key.is_empty() => self.delete_equal(&given),
            Kind::Delete => format!("DELETE FROM {table} old USING {given} WHERE {condition}"),
            // No update can set a `GENERATED ALWAYS` identity.
            Kind::Update | Kind::Move if new.is_empty() || new.iter().any(|column| column.is_always) => {
                let kept = self
                    .columns
                    .iter()
                    .filter(|column| new.iter().all(|own| own.place != column.place))
                    .map(|column| column.quoted.clone());
                let kept = Vec::from_iter(kept.chain(self.others.iter().map(|name| quote(name))));
                let values =
                    joined(new.iter().map(value).chain(kept.iter().map(|name| format!("old.{name}"))), ", ");
                format!(
                    "WITH gone AS (DELETE FROM {table} old USING {given} WHERE {condition} RETURNING {values}) {}",
                    self.insert(&new, &kept, "* FROM gone")
                )
            }
            Kind::Update | Kind::Move => {
                let assignments =
                    joined(new.iter().map(|column| format!("{} = {}", column.quoted, value(column))), ", ");
                format!("UPDATE {table} old SET {assignments} FROM {given} WHERE {condition}")
            }
        };
        Statement { route: self, sql, arrays, expected: if kind == Kind::Insert { 0 } else { rows.len() } }
    }

    fn insert(&self, columns: &[&Column], more: &[String], query: &str) -> String {
        let names =
            joined(columns.iter().map(|column| column.quoted.clone()).chain(more.iter().cloned()), ", ");
        format!("INSERT INTO {} ({names}) OVERRIDING SYSTEM VALUE SELECT {query}", self.name.quoted())
    }

    /// Deletes one row for each given one. Texts are compared, because some types have no `=`, and others a loose one.
    fn delete_equal(&self, given: &str) -> String {
        let row = |value: fn(&Column) -> String| {
            format!("ROW({})::text COLLATE \"C\"", joined(self.columns.iter().map(value), ", "))
        };
        format!(
            "DELETE FROM {0} WHERE (tableoid, ctid) IN (SELECT part, id FROM (
               SELECT old.tableoid, old.ctid, row_number() OVER (PARTITION BY wanted.content) <= wanted.count
               FROM {0} old JOIN (SELECT {1}, count(*) FROM {given} GROUP BY 1) wanted(content, count) ON {2} = wanted.content
             ) found(part, id, is_wanted) WHERE is_wanted)",
            self.table,
            row(|column| format!("CAST(given.o{} AS {})", column.place, column.type_name)),
            row(|column| format!("old.{}", column.quoted))
        )
    }
}

/// Equal rows are interchangeable, so all insertions can come first. A single update frees its unique values first.
fn without_key<'a>(changes: &[&'a Change]) -> Vec<Operation<'a>> {
    let of_change = |change: &&'a Change| {
        let level = usize::from(changes.len() > 1);
        let deletion = change.old.as_deref().map(|before| Operation {
            level,
            kind: Kind::Delete,
            before,
            after: Vec::new(),
        });
        let insertion = change.new.as_ref().map(|row| Operation {
            level: 0,
            kind: Kind::Insert,
            before: &[],
            after: row.iter().collect(),
        });
        deletion.into_iter().chain(insertion)
    };
    changes.iter().flat_map(of_change).collect()
}
