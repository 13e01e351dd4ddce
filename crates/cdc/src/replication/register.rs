//! What a destination stores about its tables. It does not grow with their rows.

use super::halt::Halt;
use super::plan;
use super::shape::{Catalog, Column, Name, Shape};
use jobs::{Warning, WarningKind};
use postgres::ledger::Position;
use postgres::pgoutput::Relation;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use worker_base::cluster::Offsets;

/// In place of the id of a destination that has no rows of the job yet.
const NOT_WRITTEN: &str = "none";

/// How far a destination is written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// That of the job's definition. A rebuild starts over.
    pub(super) generation: u32,
    pub(super) position: Position,
    /// Whether all tables have been copied once.
    pub(super) is_loaded: bool,
}

/// A table whose rows in the destination the job has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    pub(super) shape: Shape,
    /// `None` while it is being copied, and after the source has dropped it.
    pub(super) snapshot_lsn: Option<u64>,
    /// Whether it has to be copied, although it still gets changes.
    pub(super) is_stale: bool,
    /// The columns that the table has lost, whose values its rows may still have.
    pub(super) former_columns: BTreeSet<String>,
    /// The oid of its target table, or the id of its topic. Empty for a target table during a rebuild.
    pub(super) destination_id: String,
    pub(super) topic: String,
    /// The partitions of that topic which its keys are spread over.
    pub(super) partitions: i32,
    /// The offsets in that topic from which the events fit its shape. Empty if all do.
    pub(super) starts: Offsets,
    /// Whether its next copy deletes all rows and moves those offsets.
    pub(super) is_restated: bool,
    /// Whether the keys of its events also name the partition, because they are not unique in its topic.
    pub(super) is_scoped: bool,
    /// Why its rows may differ from those of the source.
    pub(super) doubt: Option<String>,
}

#[derive(Default)]
pub(super) struct Register {
    entries: BTreeMap<Name, Entry>,
    /// The entries that get the changes of each table.
    by_oid: HashMap<u32, Name>,
    /// Those that the next commit has to store.
    changed: BTreeSet<Name>,
    /// The columns that each table is known to have had, by their names and types.
    columns: HashMap<u32, BTreeMap<(String, u32), Known>>,
}

struct Known {
    number: i16,
    base_type: String,
    is_generated: bool,
}

impl Entry {
    /// Whether it only [keeps a topic](Register::keep_topic).
    pub(super) const fn has_no_table(&self) -> bool {
        self.shape.name.0.is_empty()
    }

    pub(super) fn regains_column(&self, shape: &Shape) -> bool {
        shape.columns.iter().any(|column| self.former_columns.contains(&column.name))
    }
}

impl Register {
    /// After a rebuild, the entries only say which rows are the job's.
    pub(super) fn new(entries: Vec<Entry>, is_current: bool) -> Self {
        let mut register = Self::default();
        for entry in entries {
            register.put(Entry { snapshot_lsn: entry.snapshot_lsn.filter(|_| is_current), ..entry });
        }
        register.changed.retain(|_| !is_current);
        register
    }

    pub(super) fn get(&self, name: &Name) -> Option<&Entry> {
        self.entries.get(name)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// The entry that gets the changes of a table, and the LSN of its snapshot.
    pub(super) fn live(&self, oid: u32) -> Option<(&Entry, u64)> {
        let entry = self.entries.get(self.by_oid.get(&oid)?).filter(|entry| entry.shape.oid == oid)?;
        Some((entry, entry.snapshot_lsn?))
    }

    pub(super) fn put(&mut self, mut entry: Entry) {
        let name = entry.shape.name.clone();
        self.learn(&entry.shape);
        if let Some(old) = self.entries.get(&name) {
            let known = old.shape.columns.iter().map(|column| &column.name);
            entry.former_columns.extend(known.chain(&old.former_columns).cloned());
            entry.former_columns.retain(|column| entry.shape.column(column).is_none());
        }
        self.by_oid.extend(entry.snapshot_lsn.map(|_| (entry.shape.oid, name.clone())));
        if self.entries.get(&name) != Some(&entry) {
            self.changed.insert(name.clone());
            self.entries.insert(name, entry);
        }
    }

    pub(super) fn update(&mut self, name: &Name, change: impl FnOnce(&mut Entry)) {
        if let Some(mut entry) = self.entries.get(name).cloned() {
            change(&mut entry);
            self.put(entry);
        }
    }

    /// Notes the shape that a target table has been given, so that it can follow DDL that precedes its copy.
    pub(super) fn await_copy(&mut self, shape: &Shape) {
        let old = self.entries.get(&shape.name).cloned();
        let old = old.unwrap_or_else(|| Entry { destination_id: NOT_WRITTEN.to_owned(), ..Entry::default() });
        self.put(Entry { shape: shape.clone(), snapshot_lsn: None, ..old });
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// The name and the content of each entry that has changed since the last call, as JSON.
    pub(super) fn take_changes(&mut self) -> Vec<[String; 2]> {
        let json = |name: Name| {
            [serde_json::json!(name), serde_json::json!(self.entries[&name])].map(|json| json.to_string())
        };
        std::mem::take(&mut self.changed).into_iter().map(json).collect()
    }

    /// Notes the columns that changes of a table can have.
    pub(super) fn learn(&mut self, shape: &Shape) {
        let known = |own: &Column| Known {
            number: own.number,
            base_type: shape.base_type(own).0.to_owned(),
            is_generated: own.generated.is_some(),
        };
        let columns = shape.columns.iter().map(|own| ((own.name.clone(), own.type_oid), known(own)));
        self.columns.entry(shape.oid).or_default().extend(columns);
    }

    /// The base type of each column. `None` for one that DDL has added and removed between two looks at the catalog,
    /// and for all if names have passed from one column to another meanwhile.
    pub(super) fn types(&self, relation: &Relation) -> Vec<Option<&String>> {
        let known = self.columns.get(&relation.oid);
        let columns = Vec::from_iter(
            relation.columns.iter().map(|own| known?.get(&(own.name.to_string(), own.type_id))),
        );
        let numbers = Vec::from_iter(columns.iter().flatten().map(|own| own.number));
        // A change that has a new column has the new ones before it too.
        let first_new = self.live(relation.oid).map_or(i16::MAX, |(entry, _)| entry.shape.last_column + 1);
        let earlier = first_new..numbers.last().copied().unwrap_or(0);
        let mut expected = known
            .into_iter()
            .flat_map(BTreeMap::values)
            .filter(|own| !own.is_generated && earlier.contains(&own.number));
        let fits = numbers.is_sorted() && expected.all(|own| numbers.contains(&own.number));
        columns.into_iter().map(|column| column.filter(|_| fits).map(|own| &own.base_type)).collect()
    }

    /// Whether the rows of a table have to be copied, if its destination has this id.
    pub(super) fn needs_copy(&self, shape: &Shape, destination_id: Option<&str>) -> bool {
        self.entries.get(&shape.name).is_none_or(|entry| {
            entry.snapshot_lsn.is_none()
                || entry.is_stale
                || Some(&*entry.destination_id) != destination_id
                || plan::needs_copy(&entry.shape, shape)
                || entry.regains_column(shape)
        })
    }

    /// Whether the job has written the rows of a target table or a topic.
    pub(super) fn owns(&self, destination_id: &str) -> bool {
        self.entries.values().any(|entry| entry.destination_id == destination_id)
    }

    /// The entries of tables that the source no longer has, and that are not yet [retired](Self::retire).
    pub(super) fn dropped(&self, catalog: &Catalog) -> Vec<Entry> {
        let is_dropped = |entry: &&Entry| {
            entry.shape.oid != 0 && !catalog.get(&entry.shape.name).is_some_and(Shape::is_leaf)
        };
        self.entries.values().filter(is_dropped).cloned().collect()
    }

    /// Keeps only the fact that the job has written the rows of a table.
    pub(super) fn retire(&mut self, entry: Entry) {
        let shape = Shape { name: entry.shape.name, ..Shape::default() };
        self.put(Entry { shape, snapshot_lsn: None, doubt: None, ..entry });
    }

    /// Keeps the topic of an entry as the job's, although its table moves to another: a partition is attached or detached.
    pub(super) fn keep_topic(&mut self, entry: Entry) {
        let shape = Shape { name: Name(String::new(), entry.topic.clone()), ..Shape::default() };
        self.retire(Entry { shape, ..entry });
    }

    /// Takes the shapes of the tables whose rows DDL has left as they were.
    pub(super) fn adopt(&mut self, catalog: &Catalog) {
        for shape in catalog.values() {
            if self
                .entries
                .get(&shape.name)
                .is_some_and(|own| own.shape != *shape && !plan::needs_copy(&own.shape, shape))
            {
                self.update(&shape.name, |entry| entry.shape = shape.clone());
            }
        }
    }

    pub(super) fn warnings(&self, job: &str) -> impl Iterator<Item = Warning> {
        self.entries.values().filter_map(move |Entry { shape, doubt, .. }| {
            let remedy = format!("Copy it again: ottla job recopy {job} {}", shape.name.as_argument());
            Some(Warning {
                kind: WarningKind::NotReplicated,
                cause: format!("{}: {}", shape.name, doubt.as_ref()?),
                remedy,
            })
        })
    }
}

/// The error for rows in a destination that the job has not written.
pub(super) fn foreign_rows(what: &str) -> Halt {
    Halt::Wait(format!(
        "{what} has rows that this job has not written: empty it, or replace the job with 'existing-rows' = 'replace'"
    ))
}
